//! Checks the clock and the certificates of k3s.

use std::ops::Range;

use jiff::{SignedDuration, Timestamp};

use super::Outcome;
use crate::facts::Facts;

/// k3s renews a certificate in its last 120 days, so one with less than this left was missed several times.
const MIN_VALIDITY: SignedDuration = SignedDuration::from_hours(60 * 24);

/// Postponed expiry is no problem, because it follows every night that a sensor was off.
pub fn clock(facts: &Facts) -> Outcome {
    let objects = facts.objects.as_ref().ok();
    let notice = objects.and_then(|objects| objects.expiry_clock.as_ref()?.notice());
    let note = notice.map_or(String::new(), |notice| {
        format!("; {notice}; to end that, see docs/operate/troubleshooting.md#a-wrong-clock")
    });
    match synchronization(facts) {
        Ok(text) => Ok(text + &note),
        Err(text) => Err(text + &note),
    }
}

fn synchronization(facts: &Facts) -> Outcome {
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
    fn clock_tells_of_postponed_expiry() {
        let mut facts = crate::checks::tests::healthy();
        assert_eq!(clock(&facts).unwrap(), "synchronized");
        let saved = facts
            .objects
            .as_mut()
            .unwrap()
            .expiry_clock
            .insert(Default::default());
        for hours in [0, 5] {
            saved.advance((facts.now + SignedDuration::from_hours(hours)).into());
        }
        assert!(clock(&facts).unwrap().contains("postponed for up to 5 h"));
    }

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
