//! The times that a user types.

use jiff::Timestamp;
use trawl_text::parse_duration;

/// Parses how long before `now` a time is, such as `15m`, `-2h` or `7d`, or a time in RFC 3339.
pub fn parse_time(text: &str, now: Timestamp) -> Result<Timestamp, &'static str> {
    let time = match parse_duration(text.strip_prefix('-').unwrap_or(text)) {
        Ok(ago) => now.checked_sub(ago).ok(),
        Err(_) => text.parse().ok(),
    };
    time.map(|time| time.max(Timestamp::UNIX_EPOCH)).ok_or(
        "write how long ago, such as 15m, 2h or 7d, or a time with its zone, such as 2026-03-01T12:00:00Z",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_relative_times_and_times_with_a_zone() {
        let now = "2026-03-10T12:00:00Z".parse().unwrap();
        for (text, expected) in [
            ("15m", "2026-03-10T11:45:00Z"),
            ("-1h30m", "2026-03-10T10:30:00Z"),
            ("7d", "2026-03-03T12:00:00Z"),
            ("2026-03-01T13:00:00+01:00", "2026-03-01T12:00:00Z"),
            ("1900-01-01T00:00:00Z", "1970-01-01T00:00:00Z"),
        ] {
            assert_eq!(parse_time(text, now).unwrap().to_string(), expected);
        }
        for text in ["", "15", "yesterday", "2026-03-01T12:00:00", "--1h"] {
            assert!(parse_time(text, now).is_err(), "{text}");
        }
    }
}
