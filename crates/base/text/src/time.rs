//! Times as people type them, for every command and page. A time without a zone is in UTC, which all tables show.

use std::str::FromStr;
use std::time::Duration;

use jiff::civil::{Date, Time};
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};

use crate::{parse_duration, unwrap_pasted};

const DAY: SignedDuration = SignedDuration::from_hours(24);
const ADVICE: &str = "not a time; write how long ago, such as 15m, 2h or 7d, or now, yesterday, 08:05, 2026-03-01, \
                      2026-03-01 08:05 (all in UTC) or 2026-03-01T09:05:00+01:00";
/// The longer of two words comes first.
const UNITS: [(&str, &str); 15] = [
    ("seconds", "s"),
    ("second", "s"),
    ("secs", "s"),
    ("sec", "s"),
    ("minutes", "m"),
    ("minute", "m"),
    ("mins", "m"),
    ("min", "m"),
    ("hours", "h"),
    ("hour", "h"),
    ("hrs", "h"),
    ("hr", "h"),
    ("days", "d"),
    ("day", "d"),
    (" ", ""),
];

/// A time that may depend on the present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TypedTime {
    Ago(Duration),
    At(Timestamp),
    /// A whole day, by its start.
    Day(Timestamp),
    /// A whole day: 0 is today.
    DaysAgo(u8),
    TimeOfDay(Time),
}

impl TypedTime {
    /// The first instant that it names. A time of day is the last such time until `now`.
    pub fn start(self, now: Timestamp) -> Timestamp {
        let start = match self {
            Self::Ago(age) => now.checked_sub(age).unwrap_or_default(),
            Self::At(time) | Self::Day(time) => time,
            Self::DaysAgo(days) => shift(on_day_of(now, Time::midnight()), DAY * -i32::from(days)),
            Self::TimeOfDay(time) => match on_day_of(now, time) {
                later if later > now => shift(later, -DAY),
                today => today,
            },
        };
        start.max(Timestamp::UNIX_EPOCH)
    }

    /// The end of a period that reaches until it, and so includes a named day.
    pub fn end(self, now: Timestamp) -> Timestamp {
        match self {
            Self::Day(_) | Self::DaysAgo(_) => shift(self.start(now), DAY),
            _ => self.start(now),
        }
    }

    /// Both ends of a period. A time of day takes its day from the other end, or else is the last one until `latest`.
    pub fn period(
        since: Option<Self>,
        until: Option<Self>,
        now: Timestamp,
        latest: Timestamp,
    ) -> (Option<Timestamp>, Option<Timestamp>) {
        let reference = |time: Self| match time {
            Self::TimeOfDay(_) => latest,
            _ => now,
        };
        let start = since.map(|since| since.start(reference(since)));
        let end = until.map(|until| until.end(reference(until)));
        match (since, until) {
            (Some(Self::Ago(_)), _) => (start, end),
            (Some(_), Some(clock @ Self::TimeOfDay(_))) => {
                (start, start.map(|start| clock.start(shift(start, DAY))))
            }
            (Some(clock @ Self::TimeOfDay(_)), Some(_)) => {
                let before = |end| clock.start(shift(end, SignedDuration::from_nanos(-1)));
                (end.map(|end| before(end.min(latest))), end)
            }
            _ => (start, end),
        }
    }
}

impl FromStr for TypedTime {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = unwrap_pasted(text);
        match text.to_ascii_lowercase().as_str() {
            "now" => Ok(Self::Ago(Duration::ZERO)),
            "today" => Ok(Self::DaysAgo(0)),
            "yesterday" => Ok(Self::DaysAgo(1)),
            _ => age(&text)
                .or_else(|| epoch(&text))
                .or_else(|| calendar(&text))
                .ok_or(ADVICE),
        }
    }
}

/// `time + by`, or `time` at the ends of the range of times.
pub fn shift(time: Timestamp, by: SignedDuration) -> Timestamp {
    time.checked_add(by).unwrap_or(time)
}

fn on_day_of(day: Timestamp, time: Time) -> Timestamp {
    let date = Offset::UTC.to_datetime(day).date();
    Offset::UTC.to_timestamp(date.to_datetime(time)).unwrap_or(day)
}

/// Such as `15m`, `-2h` or `3 days ago`.
fn age(text: &str) -> Option<TypedTime> {
    let text = text
        .strip_prefix('-')
        .or(text.strip_suffix("ago"))
        .unwrap_or(text);
    let short = UNITS
        .iter()
        .fold(text.to_owned(), |text, (word, unit)| text.replace(word, unit));
    parse_duration(&short).ok().map(TypedTime::Ago)
}

/// Seconds since 1970 with ten digits, as Zeek and tcpdump write them.
fn epoch(text: &str) -> Option<TypedTime> {
    let whole = text.split('.').next()?;
    let is_epoch = whole.len() == 10 && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let since_epoch = parse_duration(&format!("{text}s")).ok().filter(|_| is_epoch)?;
    Timestamp::UNIX_EPOCH
        .checked_add(since_epoch)
        .ok()
        .map(TypedTime::At)
}

fn calendar(text: &str) -> Option<TypedTime> {
    let text = text.to_ascii_uppercase();
    let text = text.strip_suffix("UTC").unwrap_or(&text).trim_end();
    let in_utc = |date: Date, time| Offset::UTC.to_timestamp(date.to_datetime(time)).ok();
    match text.split_once([' ', 'T']) {
        None if text.contains(':') => clock(text.trim_end_matches('Z')).map(TypedTime::TimeOfDay),
        None => in_utc(text.parse().ok()?, Time::midnight()).map(TypedTime::Day),
        Some((date, time)) => {
            let time = with_two_digit_hour(&time.replace(' ', ""));
            let with_zone = format!("{date}T{time}").parse().ok();
            with_zone
                .or_else(|| in_utc(date.parse().ok()?, clock(&time)?))
                .map(TypedTime::At)
        }
    }
}

/// Refuses a zone, which the parser of [`Time`] would ignore.
fn clock(text: &str) -> Option<Time> {
    let is_plain = text
        .bytes()
        .all(|byte| matches!(byte, b'0'..=b'9' | b':' | b'.' | b','));
    with_two_digit_hour(text)
        .parse()
        .ok()
        .filter(|_| is_plain && text.contains(':'))
}

fn with_two_digit_hour(time: &str) -> String {
    match time.find(':') {
        Some(1) => format!("0{time}"),
        _ => time.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Timestamp {
        format!("2026-03-{text}Z").parse().unwrap()
    }

    #[test]
    fn reads_times_as_people_type_them() {
        for (texts, expected) in [
            ("now|NOW| now |0s", "10T12:00"),
            (
                "15m|-15m|15 min|15 mins|900 secs|0.25hrs|15 minutes ago|15m ago|11:45|11:45:00Z|11:45 UTC",
                "10T11:45",
            ),
            (
                "8:05|08:05|2026-03-10 8:05|2026-03-10t08:05|2026-03-10 08:05:00 UTC",
                "10T08:05",
            ),
            (
                "2026-03-10T09:05:00+01:00|2026-03-10 9:05 +0100|\"2026-03-10T08:05:00.000000+0000\"|1773129900.0",
                "10T08:05",
            ),
            ("23:50", "09T23:50"),
            ("yesterday|2026-03-09|36h|1 day 12 hours", "09T00:00"),
        ] {
            for text in texts.split('|') {
                let time = text.parse::<TypedTime>().map(|time| time.start(at("10T12:00")));
                assert_eq!(time, Ok(at(expected)), "{text}");
            }
        }
        let old: TypedTime = "1900-01-01".parse().unwrap();
        assert_eq!(old.start(at("10T12:00")), Timestamp::UNIX_EPOCH);
    }

    #[test]
    fn refuses_what_has_several_meanings() {
        for text in
            "|15|--1h|5M|01/02/2026|8:05 pm|08:05+01:00|2026-03-10 08:05 CET|2026-02-30|25:00|2026-03-10 8"
                .split('|')
        {
            assert_eq!(text.parse::<TypedTime>(), Err(ADVICE), "{text}");
        }
    }

    #[test]
    fn period_includes_its_last_day_and_keeps_a_time_of_day_near_its_other_end() {
        for (since, until, start, end) in [
            ("2026-03-05", "2026-03-05", "05T00:00", "06T00:00"),
            ("yesterday", "today", "09T00:00", "11T00:00"),
            ("2026-03-05", "08:05", "05T00:00", "05T08:05"),
            ("08:05", "2026-03-05", "05T08:05", "06T00:00"),
            ("23:00", "1:00", "09T23:00", "10T01:00"),
            ("11:00", "18:00", "10T11:00", "10T18:00"),
            ("18:00", "today", "09T18:00", "11T00:00"),
            ("24h", "18:00", "09T12:00", "09T18:00"),
        ] {
            let now = at("10T12:00");
            let period = TypedTime::period(since.parse().ok(), until.parse().ok(), now, now);
            assert_eq!(period, (Some(at(start)), Some(at(end))), "{since} to {until}");
        }
    }
}
