//! Decides which days of the engine to delete.

use std::time::{Duration, SystemTime};

use jiff::civil::Date;
use jiff::tz::TimeZone;
use trawl_clock::ExpiryClock;

const DAY: Duration = Duration::from_hours(24);
/// The worker accepts rows that are two days ahead, whose day ends within a third.
const MAX_AHEAD: Duration = Duration::from_hours(72);

/// The observations of one UTC date.
#[derive(Debug, PartialEq, Eq)]
pub struct Day {
    /// Such as 20270105.
    pub name: String,
    pub end: SystemTime,
    /// When the engine began the day. For a day in the future, when it was first found there.
    pub created: SystemTime,
}

impl Day {
    /// `None` if `name` is no date. `created` is corrected where another clock has written it.
    pub fn new(name: &str, created: SystemTime, now: SystemTime) -> Option<Self> {
        let next = Date::strptime("%Y%m%d", name).ok()?.tomorrow().ok()?;
        let end = SystemTime::from(next.to_zoned(TimeZone::UTC).ok()?);
        let earliest = end - MAX_AHEAD;
        Some(Self {
            name: name.into(),
            end,
            created: match earliest > now {
                true => created.min(now),
                false => created.clamp(earliest, now),
            },
        })
    }

    fn is_ahead(&self, now: SystemTime) -> bool {
        self.end - MAX_AHEAD > now
    }

    /// A day that a wrong clock has dated ages from its creation, and not from its date.
    fn last_written(&self, now: SystemTime) -> SystemTime {
        match self.is_ahead(now) || self.created > self.end {
            true => self.created + DAY,
            false => self.end,
        }
    }

    pub fn is_expired(&self, retention: Duration, clock: &ExpiryClock, now: SystemTime) -> bool {
        let end = self.last_written(now);
        let age = now.duration_since(end).unwrap_or_default();
        age.saturating_sub(clock.skipped_after(end - DAY..=end)) >= retention
    }
}

/// The day that was written first, if it is dated in the future. A full engine goes by dates, so it would spare that day
/// and delete today's. `days` are in the order of their dates.
pub fn misdated_oldest(days: &[Day], now: SystemTime) -> Option<&Day> {
    let (first, ahead) = (days.first()?, days.iter().find(|day| day.is_ahead(now))?);
    (!first.is_ahead(now) && first.end > ahead.created).then_some(ahead)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time(date: &str) -> SystemTime {
        let time: jiff::Timestamp = format!("{date}T08:00:00Z").parse().unwrap();
        time.into()
    }

    #[test]
    fn day_expires_by_its_date_or_else_by_its_creation() {
        for (name, created, last_kept, expired) in [
            ("20260601", "2026-06-01", "2026-07-01", "2026-07-02"),
            ("20260601", "2020-01-01", "2026-07-01", "2026-07-02"),
            ("20200101", "2026-06-01", "2026-07-01", "2026-07-02"),
            ("20400101", "2026-06-01", "2026-07-01", "2026-07-02"),
        ] {
            let is_expired = |now| {
                let day = Day::new(name, time(created), time(now)).unwrap();
                day.is_expired(30 * DAY, &ExpiryClock::default(), time(now))
            };
            assert_eq!([last_kept, expired].map(is_expired), [false, true], "{name}");
        }
        assert_eq!(
            Day::new(".snapshot", time("2026-06-01"), time("2026-06-01")),
            None
        );
    }

    #[test]
    fn second_clock_in_the_past_does_not_age_a_day() {
        let mut created = time("2026-06-01");
        for now in ["2020-01-01", "2026-06-02", "2023-01-01"].map(time) {
            let day = Day::new("20260601", created, now).unwrap();
            assert!(!day.is_expired(DAY, &ExpiryClock::default(), now));
            created = day.created;
        }
    }

    #[test]
    fn future_day_yields_space_only_after_the_days_before_it() {
        let now = time("2026-06-10");
        let days =
            ["20260601", "20260609", "20400101"].map(|name| Day::new(name, time("2026-06-05"), now).unwrap());
        assert_eq!(misdated_oldest(&days, now), None);
        assert_eq!(misdated_oldest(&days[1..], now), Some(&days[2]));
        assert_eq!(misdated_oldest(&days[2..], now), None);
    }
}
