//! Byte ranges of an interrupted download (RFC 9110): the gateway reads `Range`, `trawlctl` reads `Content-Range`.

use std::ops::Range;

/// Bytes that a `Range` header selects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selection {
    /// All of them.
    Whole,
    /// Some of them.
    Part(Range<u64>),
    /// The range begins behind the end.
    Unsatisfiable,
}

/// Reads the `Range` header of a request for an object of `size` bytes.
///
/// A header that is not understood (several ranges, other units, bad syntax) is ignored, as the RFC asks.
pub fn select(header: &str, size: u64) -> Selection {
    parse_range(header, size).unwrap_or(Selection::Whole)
}

fn parse_range(header: &str, size: u64) -> Option<Selection> {
    let (first, last) = header.strip_prefix("bytes=")?.trim().split_once('-')?;
    let range = match (optional_number(first)?, optional_number(last)?) {
        (None, None) => return None,
        (None, Some(suffix)) if suffix == 0 || size == 0 => return Some(Selection::Unsatisfiable),
        (None, Some(suffix)) => size.saturating_sub(suffix)..size,
        (Some(first), Some(last)) if last < first => return None,
        (Some(first), _) if first >= size => return Some(Selection::Unsatisfiable),
        (Some(first), None) => first..size,
        (Some(first), Some(last)) => first..last.saturating_add(1).min(size),
    };
    Some(Selection::Part(range))
}

/// Where a part lies in its object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ContentRange {
    /// Offset of the first byte of the part.
    pub first: u64,
    /// Size of the whole object.
    pub total: u64,
}

/// Reads the `Content-Range` header `bytes first-last/total`.
///
/// `None` also for a header that contradicts itself: the RFC forbids to combine such a part with another.
pub fn content_range(header: &str) -> Option<ContentRange> {
    let (range, total) = header.strip_prefix("bytes ")?.split_once('/')?;
    let (first, last) = range.split_once('-')?;
    let (first, last, total) = (number(first)?, number(last)?, number(total)?);
    (first <= last && last < total).then_some(ContentRange { first, total })
}

/// Total size of the `Content-Range` header `bytes */total`, which answers a range behind the end.
pub fn unsatisfied_range(header: &str) -> Option<u64> {
    number(header.strip_prefix("bytes */")?)
}

/// Empty is `Some(None)`; anything but digits is `None`.
fn optional_number(text: &str) -> Option<Option<u64>> {
    if text.is_empty() {
        return Some(None);
    }
    number(text).map(Some)
}

fn number(digits: &str) -> Option<u64> {
    let plain = digits.bytes().all(|b| b.is_ascii_digit());
    digits.parse().ok().filter(|_| plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selects_one_range_of_bytes_and_ignores_other_headers() {
        let table = [
            ("bytes=0-", Selection::Part(0..100)),
            ("bytes=40-", Selection::Part(40..100)),
            ("bytes=40-49", Selection::Part(40..50)),
            ("bytes=0-0", Selection::Part(0..1)),
            ("bytes=99-500", Selection::Part(99..100)),
            ("bytes=0-18446744073709551615", Selection::Part(0..100)),
            ("bytes=-10", Selection::Part(90..100)),
            ("bytes=-500", Selection::Part(0..100)),
            ("bytes=100-", Selection::Unsatisfiable),
            ("bytes=-0", Selection::Unsatisfiable),
            ("bytes=50-40", Selection::Whole),
            ("bytes=-", Selection::Whole),
            ("bytes=0-1,5-6", Selection::Whole),
            ("bytes=+1-2", Selection::Whole),
            ("bytes=18446744073709551616-", Selection::Whole),
            ("lines=1-2", Selection::Whole),
            ("", Selection::Whole),
        ];
        for (header, expected) in table {
            assert_eq!(select(header, 100), expected, "{header}");
        }
    }

    #[test]
    fn content_range_has_first_byte_and_total_size() {
        assert_eq!(
            content_range("bytes 40-99/100"),
            Some(ContentRange {
                first: 40,
                total: 100
            })
        );
        assert_eq!(
            content_range("bytes 0-0/1"),
            Some(ContentRange { first: 0, total: 1 })
        );
        assert_eq!(unsatisfied_range("bytes */100"), Some(100));
    }

    #[test]
    fn contradictory_or_incomplete_content_range_is_refused() {
        for header in [
            "bytes 50-40/100",
            "bytes 0-100/100",
            "bytes 0-99/*",
            "bytes 0-/100",
            "bytes +1-9/100",
            "bytes 0-99/18446744073709551616",
            "items 0-99/100",
            "bytes */100",
            "",
        ] {
            assert_eq!(content_range(header), None, "{header}");
        }
        for header in ["bytes */*", "bytes */+1", "bytes 0-99/100", "bytes */", ""] {
            assert_eq!(unsatisfied_range(header), None, "{header}");
        }
    }
}
