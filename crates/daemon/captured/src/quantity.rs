//! Parses and formats times, durations, sizes and rates.

use bytesize::ByteSize;
use jiff::Timestamp;
use trawl_control::validation::MAX_HISTORY_BYTES;
use trawl_dataplane::clock;
use trawl_history::DiskSpace;
use trawl_text::TypedTime;

/// Parses `52428800`, `50Mi`, `50M`, `1Gi`.
pub(crate) fn parse_size(text: &str) -> Result<u64, String> {
    let advice = "not a size; write bytes, or a number with Ki, Mi, Gi, Ti, k, M, G or T, such as 50Mi";
    // `bytesize` takes the time `10m` for megabytes, rounds `0.5` down to no byte, and saturates where a size does not fit.
    let is_mistyped = text.ends_with('m') || text.contains('.') && text.parse::<f64>().is_ok();
    match text.parse() {
        Ok(ByteSize(bytes)) if !is_mistyped && bytes < u64::MAX => Ok(bytes),
        _ => Err(advice.into()),
    }
}

/// Parses a history size: as [`parse_size`], 0 to 4 GiB.
pub(crate) fn parse_history_size(text: &str) -> Result<u64, String> {
    match parse_size(text)? {
        bytes if bytes <= MAX_HISTORY_BYTES => Ok(bytes),
        _ => Err("at most 4Gi for each tap".into()),
    }
}

/// Parses a size, or `25%`.
pub(crate) fn parse_disk_space(text: &str) -> Result<DiskSpace, String> {
    match text.strip_suffix('%').map(str::parse) {
        None => parse_size(text).map(DiskSpace::Bytes),
        Some(Ok(percent @ 0..=100)) => Ok(DiskSpace::Percent(percent)),
        Some(_) => Err("a share is 0% to 100%".into()),
    }
}

/// Parses the start of a period into nanoseconds since the epoch.
pub(crate) fn parse_start(text: &str) -> Result<u64, &'static str> {
    parse_time(text, TypedTime::start)
}

/// The same for its end.
pub(crate) fn parse_end(text: &str) -> Result<u64, &'static str> {
    parse_time(text, TypedTime::end)
}

fn parse_time(text: &str, resolve: fn(TypedTime, Timestamp) -> Timestamp) -> Result<u64, &'static str> {
    let now = Timestamp::from_nanosecond(clock::realtime_ns().into()).unwrap_or_default();
    Ok(resolve(text.parse()?, now)
        .as_nanosecond()
        .clamp(0, u64::MAX.into()) as u64)
}

/// Nanoseconds since the epoch as `2026-03-01T12:00:00.000Z`.
pub(crate) fn format_time(ns: u64) -> String {
    format!("{:.3}", Timestamp::from_nanosecond(ns.into()).unwrap_or_default())
}

/// Two times and the seconds between them.
pub(crate) fn format_period(from_ns: u64, until_ns: u64) -> String {
    let length = format_seconds(until_ns.saturating_sub(from_ns));
    format!("{} to {} ({length})", format_time(from_ns), format_time(until_ns))
}

/// `7 B`, `1.5 MiB`.
pub(crate) fn format_bytes(bytes: u64) -> String {
    ByteSize(bytes).to_string()
}

/// Nanoseconds as `1.2 s`.
pub(crate) fn format_seconds(nanoseconds: u64) -> String {
    match nanoseconds / 1_000_000 {
        ms @ 1..100 => format!("{ms} ms"),
        _ => format!("{:.1} s", nanoseconds as f64 / 1e9),
    }
}

/// `950 bit/s`, `9.50 Gbit/s`.
pub(crate) fn format_bit_rate(per_second: f64) -> String {
    match per_second {
        r if r < 1e3 => format!("{r:.0} bit/s"),
        r if r < 1e6 => format!("{:.1} kbit/s", r / 1e3),
        r if r < 1e9 => format!("{:.1} Mbit/s", r / 1e6),
        r => format!("{:.2} Gbit/s", r / 1e9),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_binary_or_decimal_as_written() {
        for (power, decimal, binary) in [(1, "k", "Ki"), (2, "M", "Mi"), (3, "G", "Gi"), (4, "T", "Ti")] {
            assert_eq!(parse_size(&format!("50{decimal}")), Ok(50 * 1000_u64.pow(power)));
            assert_eq!(parse_size(&format!("50{binary}")), Ok(50 * 1024_u64.pow(power)));
        }
        assert_eq!(parse_size("7"), Ok(7));
        assert_eq!(parse_size("1.5GiB"), Ok(3 << 29));
        assert_eq!(parse_size("9007199254740993"), Ok((1 << 53) + 1));
        assert_eq!(parse_size("9007199254740993k"), Ok(9_007_199_254_740_993_000));
        for bad in ["", "Mi", "5x", "1e6", "10m", "0.5", "99999999999Gi", "-5"] {
            assert!(parse_size(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn history_sizes_over_four_gibibytes_are_refused() {
        assert_eq!(parse_history_size("0"), Ok(0));
        assert_eq!(parse_history_size("4Gi"), Ok(4 << 30));
        assert!(parse_history_size("5Gi").is_err());
    }

    #[test]
    fn times_are_absolute_or_in_the_past() {
        assert_eq!(parse_start("1970-01-01T01:00:01.5+01:00"), Ok(1_500_000_000));
        let (earlier, now) = (parse_start("-10m").unwrap(), parse_start("now").unwrap());
        assert!((600..660).contains(&((now - earlier) / 1_000_000_000)));
        assert_eq!(parse_end("1970-01-01"), Ok(86_400_000_000_000));
        assert_eq!(parse_start("-9999999h"), Ok(0));
        for bad in ["", "10", "-", "01/03/2026"] {
            assert!(parse_start(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn disk_space_is_a_size_or_a_share() {
        let bytes = |text| parse_disk_space(text).map(|space| space.bytes(1000));
        assert_eq!((bytes("25%"), bytes("1Ti")), (Ok(250), Ok(1 << 40)));
        assert!(bytes("101%").is_err() && bytes("%").is_err());
    }

    #[test]
    fn formats_rates_and_sizes_in_readable_units() {
        assert_eq!(format_bit_rate(999.0), "999 bit/s");
        assert_eq!(format_bit_rate(9_500_000_000.0), "9.50 Gbit/s");
        assert_eq!(format_bytes(3 << 30), "3.0 GiB");
        assert_eq!(format_seconds(1_250_000_000), "1.2 s");
    }
}
