//! Checks the clock and the certificates of k3s.

use std::ops::Range;

use jiff::{SignedDuration, Timestamp};

use super::Outcome;
use crate::facts::Facts;

/// k3s renews a certificate in its last 120 days, so one with less than this left was missed several times.
const MIN_VALIDITY: SignedDuration = SignedDuration::from_hours(60 * 24);

pub fn clock(facts: &Facts) -> Outcome {
    match &facts.is_clock_synchronized {
        Ok(true) => Ok("synchronized".into()),
        Ok(false) => Err(format!(
            "not synchronized, and its date is {}; captures get their timestamps from this clock; set management.ntp, or allow UDP port 123",
            date(facts.now)
        )),
        Err(error) => Err(format!("unknown whether it is synchronized ({error})")),
    }
}

pub fn certificates(&Range { start, end }: &Range<Timestamp>, now: Timestamp) -> Outcome {
    let advice = "check the clock, and see journalctl -u trawl-renew-certificates";
    match () {
        () if now < start => Err(format!("not valid before {}; {advice}", date(start))),
        () if now > end => Err(format!("expired on {}; {advice}", date(end))),
        () if end.duration_since(now) < MIN_VALIDITY => {
            Err(format!("not renewed, and they expire on {}; {advice}", date(end)))
        }
        () => Ok(format!("valid until {}, and renewed automatically", date(end))),
    }
}

fn date(time: Timestamp) -> impl std::fmt::Display {
    time.strftime("%Y-%m-%d")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_are_a_problem_before_they_expire() {
        let time = |date: &str| format!("{date}T00:00:00Z").parse().unwrap();
        let on = |date| certificates(&(time("2026-01-01")..time("2027-01-01")), time(date));
        assert_eq!(
            on("2026-10-01").unwrap(),
            "valid until 2027-01-01, and renewed automatically"
        );
        for (date, start) in [
            ("2025-12-31", "not valid before 2026-01-01"),
            ("2026-11-15", "not renewed"),
            ("2027-02-05", "expired on"),
        ] {
            assert!(on(date).unwrap_err().starts_with(start), "{date}");
        }
    }
}
