//! Frames whose verdicts can be cached: those with the usual headers.

use crate::decode::{is_tzsp_port, mirrored_frame};
use crate::view::{FrameStart, IP4, IP6, MAX_TAGS, PAYLOAD, TCP, UDP, VLAN, be16};

/// Headers of a frame: VLAN tags, IPv4 without options or IPv6 without extension headers, and TCP or UDP. No later
/// fragment has a shape.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FrameShape {
    tags: usize,
    ip6: bool,
    udp: bool,
}

/// The bits of a byte that are equal in all frames of a shape.
#[derive(Clone, Copy, Debug)]
pub(super) struct KnownBits {
    pub mask: u8,
    pub value: u8,
}

impl KnownBits {
    const NONE: Self = Self { mask: 0, value: 0 };

    fn all(value: u8) -> Self {
        Self { mask: 0xff, value }
    }
}

impl FrameShape {
    pub(super) const COUNT: usize = 4 * (MAX_TAGS + 1);

    /// `None` when the frame has other headers, or is too short.
    #[inline]
    pub(super) fn of(frame: &[u8]) -> Option<Self> {
        let start = FrameStart::of(frame)?;
        let ip6 = start.payload == IP6;
        let is_plain_ip4 = (start.payload == IP4) & start.has_no_ip4_options() & !start.is_later_fragment();
        let protocol = start.protocol(ip6);
        let udp = protocol == UDP;
        // Without branches: the headers of neighbouring frames differ.
        ((ip6 | is_plain_ip4) & (udp | (protocol == TCP))).then_some(Self {
            tags: start.tags / 4,
            ip6,
            udp,
        })
    }

    /// Whether a frame of this shape carries a mirrored one.
    #[inline]
    pub(super) fn is_tzsp(self, frame: &[u8]) -> bool {
        let port = || be16(frame, PAYLOAD + self.tag_bytes() + if self.ip6 { 42 } else { 22 });
        self.udp && port().is_some_and(is_tzsp_port) && mirrored_frame(frame).is_some()
    }

    /// A number below [`Self::COUNT`].
    #[inline]
    pub(super) fn index(self) -> usize {
        4 * self.tags + 2 * usize::from(self.ip6) + usize::from(self.udp)
    }

    /// Bytes of VLAN tags.
    pub(super) fn tag_bytes(self) -> usize {
        4 * self.tags
    }

    /// Bits of a byte that are equal in all frames of this shape, and their values.
    pub(super) fn known_bits(self, at: usize) -> KnownBits {
        let ip = PAYLOAD + self.tag_bytes();
        match at.checked_sub(ip) {
            Some(at) => self.known_bits_of_ip(at),
            None if at >= ip - 2 => KnownBits::all(if self.ip6 { IP6 } else { IP4 }.to_be_bytes()[at % 2]),
            None if at >= 12 && at % 4 < 2 => {
                let [first, others @ ..] = VLAN.map(|tag| tag.to_be_bytes()[at % 2]);
                let known = others.iter().fold(0xff, |known, other| known & !(first ^ other));
                KnownBits {
                    mask: known,
                    value: first & known,
                }
            }
            None => KnownBits::NONE,
        }
    }

    fn known_bits_of_ip(self, at: usize) -> KnownBits {
        match (self.ip6, at) {
            (false, 0) => KnownBits::all(0x45),
            // The fragment offset.
            (false, 6) => KnownBits { mask: 0x1f, value: 0 },
            (false, 7) => KnownBits::all(0),
            (false, 9) | (true, 6) => KnownBits::all(if self.udp { UDP } else { TCP }),
            _ => KnownBits::NONE,
        }
    }

    /// Whether this byte is one of the tags, the type, the addresses, the protocol or the ports, or marks a fragment.
    pub(super) fn identifies_flow(self, at: usize) -> bool {
        match at.checked_sub(PAYLOAD + self.tag_bytes()) {
            None => at >= 12,
            Some(in_ip) if self.ip6 => matches!(in_ip, 6 | 8..44),
            Some(in_ip) => matches!(in_ip, 0 | 6 | 7 | 9 | 12..24),
        }
    }

    /// Whether most packets of a flow have the same value in this byte: lengths, checksums, numbers and payload differ.
    pub(super) fn is_stable(self, at: usize) -> bool {
        let Some(in_ip) = at.checked_sub(PAYLOAD + self.tag_bytes()) else {
            return true;
        };
        match (in_ip.checked_sub(if self.ip6 { 40 } else { 20 }), self.ip6) {
            // Ports, and the flags of TCP.
            (Some(in_transport), _) => in_transport < 4 || (!self.udp && matches!(in_transport, 12 | 13)),
            (None, true) => !matches!(in_ip, 4 | 5),
            (None, false) => !matches!(in_ip, 2..=5 | 10 | 11),
        }
    }
}
