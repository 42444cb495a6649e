//! Tables and short forms in the manner of kubectl.

use jiff::Timestamp;
use textwrap::core::display_width;

/// Column heads and rows, padded to the widest cell and three spaces.
pub fn render(head: &[&str], rows: &[Vec<String>]) -> String {
    let head = Vec::from_iter(head.iter().map(ToString::to_string));
    let (rows, mut widths) = ([&head].into_iter().chain(rows), vec![0; head.len()]);
    rows.clone().for_each(|row| widen(&mut widths, row));
    let line = |row: &Vec<String>| {
        let cells = row
            .iter()
            .zip(&widths)
            .map(|(cell, width)| padded(cell, width + 3));
        String::from_iter(cells).trim_end().to_owned()
    };
    Vec::from_iter(rows.map(line)).join("\n")
}

/// Makes each column at least as wide as its cell is in a terminal.
pub fn widen(widths: &mut [usize], row: &[String]) {
    for (width, cell) in widths.iter_mut().zip(row) {
        *width = display_width(cell).max(*width);
    }
}

pub fn padded(cell: &str, width: usize) -> String {
    cell.to_owned() + &" ".repeat(width.saturating_sub(display_width(cell)))
}

/// How long ago `then` was: `45s`, `3m20s`, `5h`, `12d`. What lies ahead is `0s`.
pub fn age(then: Timestamp, now: Timestamp) -> String {
    short_duration(now.as_second().saturating_sub(then.as_second()))
}

/// How long until `then`, or `passed`.
pub fn until(then: Timestamp, now: Timestamp) -> String {
    if then <= now {
        "passed".into()
    } else {
        short_duration(then.as_second() - now.as_second())
    }
}

fn short_duration(seconds: i64) -> String {
    let s = seconds.max(0);
    match s {
        0..120 => format!("{s}s"),
        120..600 if s % 60 != 0 => format!("{}m{}s", s / 60, s % 60),
        120..10_800 => format!("{}m", s / 60),
        10_800..172_800 => format!("{}h", s / 3600),
        _ => format!("{}d", s / 86_400),
    }
}

/// Bytes with a binary unit and one decimal: `512 B`, `1.5 KiB`, `50.0 MiB`.
pub fn bytes(count: u64) -> String {
    bytesize::ByteSize(count).to_string()
}

/// Formats nanoseconds: `128ms`, `1.5s`, `61m1s`.
pub fn duration_ns(ns: u64) -> String {
    match ns {
        0..1_000_000 => format!("{:.0}us", ns as f64 / 1e3),
        1_000_000..1_000_000_000 => format!("{}ms", ns / 1_000_000),
        1_000_000_000..120_000_000_000 => format!("{:.1}s", ns as f64 / 1e9),
        120_000_000_000..7_200_000_000_000 => format!("{}m{}s", ns / 60_000_000_000, ns / 1_000_000_000 % 60),
        _ => format!("{}h{}m", ns / 3_600_000_000_000, ns / 60_000_000_000 % 60),
    }
}

/// A number with a decimal prefix and its unit.
pub fn si(value: f64, what: &str) -> String {
    let mut value = value;
    for prefix in ["", "k", "M"] {
        if value < 1000.0 {
            let digits = usize::from(!prefix.is_empty());
            return format!("{value:.digits$} {prefix}{what}");
        }
        value /= 1000.0;
    }
    format!("{value:.1} G{what}")
}

/// `1 packet has`, `2 packets have`.
pub fn packets_have(count: u64) -> String {
    trawl_text::counted_with_verb(count, "packet", ["has", "have"])
}

/// The value, or `-` where nothing was reported: an absent number is not a zero.
pub fn or_dash<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "-".into(), |value| value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let table = render(
            &["NAME", "PHASE"],
            &[
                vec!["a-long-name".into(), "Failed".into()],
                vec!["恶".into(), "-".into()],
            ],
        );
        assert_eq!(
            table,
            "NAME          PHASE\na-long-name   Failed\n恶            -"
        );
    }

    #[test]
    fn numbers_are_short() {
        for (ns, words) in [
            (999, "1us"),
            (128_000_000, "128ms"),
            (1_500_000_000, "1.5s"),
            (3_661_000_000_000, "61m1s"),
            (86_460_000_000_000, "24h1m"),
        ] {
            assert_eq!(duration_ns(ns), words);
        }
        for (value, words) in [
            (0.0, "0 bit"),
            (999.0, "999 bit"),
            (1500.0, "1.5 kbit"),
            (2.5e9, "2.5 Gbit"),
        ] {
            assert_eq!(si(value, "bit"), words);
        }
    }

    #[test]
    fn times_are_short() {
        let at = |s| Timestamp::from_second(s).expect("time");
        for (seconds, text) in [
            (0, "0s"),
            (119, "119s"),
            (120, "2m"),
            (200, "3m20s"),
            (3600, "60m"),
            (86_400, "24h"),
            (1_000_000, "11d"),
        ] {
            assert_eq!(age(at(0), at(seconds)), text);
        }
        assert_eq!(age(at(10), at(0)), "0s");
        assert_eq!(until(at(10), at(10)), "passed");
        assert_eq!(until(at(70), at(10)), "60s");
    }

    #[test]
    fn sizes_are_short_and_an_absent_number_is_no_zero() {
        for (count, text) in [
            (0, "0 B"),
            (1023, "1023 B"),
            (1536, "1.5 KiB"),
            (52_428_800, "50.0 MiB"),
            (1 << 40, "1.0 TiB"),
        ] {
            assert_eq!(bytes(count), text);
        }
        assert_eq!(or_dash(None::<i64>), "-");
        assert_eq!(or_dash(Some(0)), "0");
    }
}
