//! Interface descriptions and the unit of their timestamps.

use crate::block::{ByteOrder, Options, option};

/// An interface description block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interface {
    /// LINKTYPE value; 1 is Ethernet.
    pub link_type: u16,
    /// Bytes kept of each packet; 0 is no limit.
    pub snaplen: u32,
    /// `if_name`.
    pub name: Option<String>,
    /// `if_filter`, if it is the text of a capture filter.
    pub filter: Option<String>,
    /// Unit of the interface's timestamps (`if_tsresol`).
    pub resolution: TimestampResolution,
    /// `if_tsoffset`, in seconds: added to every timestamp.
    pub offset_secs: i64,
}

impl Interface {
    /// Reads the body of an interface description (link type to options), which has at least 8 bytes.
    ///
    /// # Errors
    /// The code of the first malformed option.
    pub(crate) fn parse(order: ByteOrder, body: &[u8]) -> Result<Self, u16> {
        let mut interface = Self {
            link_type: order.u16(body, 0),
            snaplen: order.u32(body, 4),
            name: None,
            filter: None,
            resolution: TimestampResolution::default(),
            offset_secs: 0,
        };
        for option in Options::new(order, &body[8..]) {
            let (code, value) = option?;
            match code {
                option::IF_NAME => interface.name = Some(text(value)),
                option::IF_FILTER => interface.filter = value.strip_prefix(&[0]).map(text),
                option::IF_TSRESOL => {
                    interface.resolution = TimestampResolution::from_option(value).ok_or(code)?;
                }
                option::IF_TSOFFSET => interface.offset_secs = order.i64(value).ok_or(code)?,
                _ => {}
            }
        }
        Ok(interface)
    }

    /// Nanoseconds since the epoch of a timestamp, or `None` when they do not fit into 64 bits.
    #[inline]
    pub(crate) fn nanoseconds(&self, ticks: u64) -> Option<u64> {
        self.resolution.nanoseconds(ticks, self.offset_secs)
    }

    /// Bytes that a simple packet block holds of a packet with this length on the wire: it has no field for them.
    pub(crate) fn captured(&self, wire_length: u32) -> u32 {
        if self.snaplen == 0 {
            wire_length
        } else {
            wire_length.min(self.snaplen)
        }
    }
}

/// Unit of an interface's timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampResolution {
    /// 10^-n seconds, n at most 18.
    Decimal(u8),
    /// 2^-n seconds, n at most 63.
    Binary(u8),
}

impl Default for TimestampResolution {
    /// Microseconds, as the format demands where the option is absent.
    fn default() -> Self {
        Self::Decimal(6)
    }
}

impl TimestampResolution {
    /// From the value of `if_tsresol`.
    pub(crate) fn from_option(value: &[u8]) -> Option<Self> {
        match *value {
            [n] if n & 0x80 == 0 && n <= 18 => Some(Self::Decimal(n)),
            [n] if n & 0x80 != 0 && n & 0x7F <= 63 => Some(Self::Binary(n & 0x7F)),
            _ => None,
        }
    }

    /// Nanoseconds since the epoch of `ticks`, or `None` when they do not fit into 64 bits.
    #[inline]
    pub fn nanoseconds(self, ticks: u64, offset_secs: i64) -> Option<u64> {
        let ticks = i128::from(ticks);
        let nanos = match self {
            // Nearly every file has one of these two, which need no power of ten.
            Self::Decimal(9) => ticks,
            Self::Decimal(6) => ticks * 1000,
            Self::Decimal(n) if n <= 9 => ticks * 10i128.pow(9 - u32::from(n)),
            Self::Decimal(n) => ticks / 10i128.pow(u32::from(n) - 9),
            Self::Binary(n) => (ticks * 1_000_000_000) >> n,
        };
        u64::try_from(nanos + i128::from(offset_secs) * 1_000_000_000).ok()
    }
}

/// Text of an option: UTF-8 as the format demands, damaged bytes replaced, without trailing NULs.
pub(crate) fn text(value: &[u8]) -> String {
    String::from_utf8_lossy(value).trim_end_matches('\0').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_time_stamps_of_every_resolution_to_nanoseconds() {
        use TimestampResolution::{Binary, Decimal};
        let table = [
            (Decimal(9), 1_500_000_001, 0, Some(1_500_000_001)),
            (Decimal(6), 1_500_000, 0, Some(1_500_000_000)),
            (Decimal(0), 7, 0, Some(7_000_000_000)),
            (Decimal(12), 1_500, 0, Some(1)),
            (Binary(10), 1_536, 0, Some(1_500_000_000)),
            (Binary(0), 3, 0, Some(3_000_000_000)),
            (Decimal(9), 5, 2, Some(2_000_000_005)),
            (Decimal(9), 5, -1, None),
            (Decimal(0), u64::MAX, 0, None),
            (Binary(63), u64::MAX, i64::MAX, None),
        ];
        for (resolution, ticks, offset, expected) in table {
            assert_eq!(
                resolution.nanoseconds(ticks, offset),
                expected,
                "{resolution:?} {ticks} {offset}"
            );
        }
    }
}
