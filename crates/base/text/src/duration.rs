//! The grammar of durations, for all flags, files and resources.

use std::time::Duration;

const SECOND: u128 = 1_000_000_000;

/// Parses Go's form without a sign, and with `d` for days: `500ms`, `1m30s`, `1.5h`, `1d12h` or `0`.
pub fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    let nanos = parse_nanos(text)
        .ok_or("not a duration; write numbers with ms, s, m, h or d, such as 30s, 1h30m or 7d")?;
    let seconds = u64::try_from(nanos / SECOND).map_err(|_| "the duration is too long")?;
    Ok(Duration::new(seconds, (nanos % SECOND) as u32))
}

fn parse_nanos(mut rest: &str) -> Option<u128> {
    if rest == "0" {
        return Some(0);
    }
    let is_number = |c: char| c.is_ascii_digit() || c == '.';
    let mut nanos: u128 = 0;
    loop {
        let (number, unit);
        (number, rest) = rest.split_at(rest.find(|c| !is_number(c))?);
        (unit, rest) = rest.split_at(rest.find(is_number).unwrap_or(rest.len()));
        let scale = match unit {
            "ns" => 1,
            "us" | "µs" | "μs" => 1_000,
            "ms" => 1_000_000,
            "s" => SECOND,
            "m" => 60 * SECOND,
            "h" => 3600 * SECOND,
            "d" => 86_400 * SECOND,
            _ => return None,
        };
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let digits: u128 = [whole, fraction].concat().parse().ok()?;
        let divisor = (fraction.len() <= 15).then(|| 10_u128.pow(fraction.len() as u32))?;
        nanos = nanos.checked_add(digits.checked_mul(scale)? / divisor)?;
        if rest.is_empty() {
            return Some(nanos);
        }
    }
}

/// A duration in the largest unit that divides it: days, hours, minutes or seconds. The CRDs accept this form.
pub fn format_duration(duration: Duration) -> String {
    let (seconds, nanos) = (duration.as_secs(), duration.subsec_nanos());
    if nanos > 0 {
        return format!("{seconds}.{nanos:09}s");
    }
    let mut units = [(86_400, 'd'), (3600, 'h'), (60, 'm')].into_iter();
    let whole = units.find(|(length, _)| seconds > 0 && seconds.is_multiple_of(*length));
    let (length, unit) = whole.unwrap_or((1, 's'));
    format!("{}{unit}", seconds / length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_released_form_keeps_its_value() {
        for (reader, texts, millis) in [
            ("resources", "0 0s 0d 0.1ns", 0),
            (
                "resources",
                ".5s 0.5s 500000us 500000µs 500000μs 500000000ns",
                500,
            ),
            ("resources", "1h30m 1.5h 90.m 1.500000000000000h", 5_400_000),
            (
                "trawl-captured",
                "1d12h 12h1d 18h18h 35h59m59s1000ms",
                129_600_000,
            ),
            (
                "trawl-captured",
                "0000000000000000000000000000000000000001s",
                1000,
            ),
            ("trawl-captured", "18446744073709551615ms", u64::MAX),
            ("trawl-traffic", "120000ms 120s 02m", 120_000),
            ("trawl.json", "3600s 60m 1h", 3_600_000),
            ("retention.ceiling", "720h 30d 030d", 2_592_000_000),
        ] {
            let value = Duration::from_millis(millis);
            for text in texts.split(' ').chain([format_duration(value).as_str()]) {
                assert_eq!(parse_duration(text), Ok(value), "{reader}: {text}");
            }
        }
    }

    #[test]
    fn refuses_what_is_not_a_duration() {
        for text in ",10,00,s,.s,1..5s,1w,1S,-1s,+1s,1s x,1m30,١s,99999999999999999999h".split(',') {
            assert!(parse_duration(text).is_err(), "{text:?}");
        }
    }
}
