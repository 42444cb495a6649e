//! The numbers of a TCP segment, and how they compare.

use trawl_filter::decode::Packets;

use crate::numbers::{ACK, FIN, RST, SYN};

pub(super) const MAX_SCALE: u8 = 14;
/// A number that lies further back has gone round, in a transfer of gigabytes.
pub(super) const MAX_BEHIND: u32 = 16 << 20;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Segment {
    /// Which end of the connection has sent it: 0 or 1.
    pub side: usize,
    pub sequence: u32,
    pub acknowledgment: u32,
    pub payload_bytes: u32,
    pub flags: u8,
    pub window: u16,
    /// The window scale that a SYN offers.
    pub scale: Option<u8>,
}

impl Segment {
    #[inline]
    pub fn has(&self, flags: u8) -> bool {
        self.flags & flags != 0
    }

    /// A SYN that answers none.
    #[inline]
    pub fn opens(&self) -> bool {
        self.flags & (SYN | ACK | RST | FIN) == SYN
    }

    #[inline]
    pub fn end_of_payload(&self) -> u32 {
        self.sequence
            .wrapping_add(self.payload_bytes + u32::from(self.has(SYN)))
    }

    #[inline]
    pub fn end(&self) -> u32 {
        self.end_of_payload().wrapping_add(self.has(FIN).into())
    }

    #[inline]
    pub fn acknowledged(&self) -> Option<u32> {
        self.has(ACK).then_some(self.acknowledgment)
    }
}

/// How far a number is ahead of another; 0 when it is not.
#[inline]
pub(super) fn ahead(number: u32, of: u32) -> u32 {
    match of.wrapping_sub(number) <= MAX_BEHIND {
        true => 0,
        false => number.wrapping_sub(of),
    }
}

/// The later of two numbers that are less than 2 GiB apart.
#[inline]
pub(super) fn later(one: u32, other: u32) -> u32 {
    if one.wrapping_sub(other).cast_signed() > 0 {
        one
    } else {
        other
    }
}

/// The window scale among the options of a frame's innermost TCP header.
pub(super) fn offered_scale(frame: &[u8]) -> Option<u8> {
    let tcp = Packets::of(frame).innermost_ip()?.payload()?.bytes;
    let mut options = tcp.get(20..4 * usize::from(tcp.get(12)? >> 4))?;
    loop {
        options = match *options {
            // Suricata takes a scale that is too large for 0.
            [3, 3, scale, ..] => return Some(if scale > MAX_SCALE { 0 } else { scale }),
            [1, ..] => &options[1..],
            [2..=255, length @ 2..=255, ..] => options.get(length.into()..)?,
            _ => return None,
        };
    }
}
