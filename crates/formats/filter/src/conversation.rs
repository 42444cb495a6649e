//! The conversation that a frame belongs to: the innermost addresses and ports, whatever tags and tunnels surround them.
//! The two directions of a tunnel often differ in their outer ports, keys and tags.

#[cfg(test)]
mod tests;

use std::net::IpAddr;

use crate::decode::FragmentId;
use crate::decode::{Packet, Packets, ip_address, udp_tunnel};
use crate::view::{IP4, TCP, Transport, UDP, be16, is_tag};

/// The hash of a conversation, and the direction of one of its frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConversationHash {
    /// The same for both directions.
    pub value: u64,
    /// 0 or 1.
    pub direction: usize,
}

/// What a frame says about its conversation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Conversation<'a> {
    /// Source and destination. Those of Ethernet for a frame without IP.
    addresses: [&'a [u8]; 2],
    /// Zero where there are none.
    pub(crate) ports: [u16; 2],
    pub(crate) protocol: u8,
    /// Present for TCP and UDP, unless the innermost packet is a fragment.
    pub segment: Option<Segment>,
    /// Whether any of its IP headers is that of a fragment; see [`Fragment::visit`].
    pub is_fragment: bool,
    /// Whether it is a single, whole packet of TCP or UDP, and so has no other addresses and ports.
    pub is_plain: bool,
    /// Whether an IP packet surrounds the innermost one.
    pub is_tunneled: bool,
}

/// The part of a flow that a frame carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segment {
    pub payload_bytes: u32,
    /// Where the payload begins in the frame.
    payload_at: u32,
    /// Absent for UDP.
    pub tcp: Option<Tcp>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tcp {
    pub sequence: u32,
    pub acknowledgment: u32,
    pub flags: u8,
    /// Not scaled.
    pub window: u16,
}

/// What the fragments of one IP datagram have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Datagram {
    addresses: [u8; 32],
    id: u32,
    protocol: u8,
}

/// A fragment. Only the first has the headers that say which conversation its datagram belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fragment {
    pub datagram: Datagram,
    pub is_first: bool,
}

impl Fragment {
    /// Visits the fragment headers of a frame, from the outside in. Only the last can be of a later fragment.
    pub fn visit(frame: &[u8], each: impl FnMut(Self)) {
        Packets::of(frame)
            .filter_map(|packet| Self::of(&packet))
            .for_each(each);
    }

    pub(crate) fn of(packet: &Packet<'_>) -> Option<Self> {
        let FragmentId { id, protocol } = packet.fragment_id()?;
        let mut addresses = [0; 32];
        for (place, address) in addresses.chunks_mut(16).zip(packet.address_bytes()?) {
            place[..address.len()].copy_from_slice(address);
        }
        Some(Self {
            datagram: Datagram {
                addresses,
                id,
                protocol,
            },
            is_first: !packet.layers.later_fragment,
        })
    }
}

impl<'a> Conversation<'a> {
    #[must_use]
    #[inline]
    pub fn of(frame: &'a [u8]) -> Self {
        Self::of_plain(frame).unwrap_or_else(|| Self::of_any(frame))
    }

    /// The conversation of two hosts, without ports.
    pub(crate) fn between(addresses: [&'a [u8]; 2]) -> Self {
        Self {
            addresses,
            ..Self::default()
        }
    }

    /// The addresses of a frame that is plain TCP or UDP in IPv4. Any other frame must be decoded.
    #[must_use]
    #[inline]
    pub fn plain_addresses(frame: &'a [u8]) -> Option<[IpAddr; 2]> {
        Self::of_plain(frame)?.ip_addresses()
    }

    /// A shortcut for most frames: TCP or UDP in a whole IPv4 packet with at most one tag, without options or tunnel.
    #[inline]
    pub(crate) fn of_plain(frame: &'a [u8]) -> Option<Self> {
        let tag_bytes = 4 * u32::from(is_tag(be16(frame, 12)?));
        let frame = &frame[tag_bytes as usize..];
        let head: &[u8; 48] = frame.first_chunk()?;
        let short = |at: usize| u16::from_be_bytes([head[at], head[at + 1]]);
        let word = |at: usize| u32::from(short(at)) << 16 | u32::from(short(at + 2));
        if short(12) != IP4 || head[14] != 0x45 || short(20) & 0x3fff != 0 {
            return None;
        }
        let (protocol, ports) = (head[23], [short(34), short(36)]);
        let (headers, tcp) = match protocol {
            TCP => {
                let tcp = Tcp {
                    sequence: word(38),
                    acknowledgment: word(42),
                    flags: head[47],
                    window: be16(frame, 48).unwrap_or(0),
                };
                (20 + 4 * u32::from(head[46] >> 4), Some(tcp))
            }
            UDP if udp_tunnel(&frame[34..]).is_none() => (28, None),
            _ => return None,
        };
        let payload_bytes = u32::from(short(16)).checked_sub(headers)?;
        Some(Self {
            addresses: [&head[26..30], &head[30..34]],
            ports,
            protocol,
            segment: Some(Segment {
                payload_bytes,
                payload_at: 14 + tag_bytes + headers,
                tcp,
            }),
            is_fragment: false,
            is_plain: true,
            is_tunneled: false,
        })
    }

    fn of_any(frame: &'a [u8]) -> Self {
        let (mut innermost, mut is_fragment, mut is_tunneled, mut packets) = (None, false, false, 0);
        for packet in Packets::of(frame).inspect(|_| packets += 1).filter(Packet::is_ip) {
            is_fragment |= packet.fragment_id().is_some();
            is_tunneled = innermost.replace(packet).is_some();
        }
        let Some(packet) = innermost else {
            return Self::between([6..12, 0..6].map(|place| frame.get(place).unwrap_or_default()));
        };
        let (protocol, ports) = packet.protocol().zip(packet.ports()).unwrap_or_default();
        let segment = Segment::of(&packet).filter(|_| !is_fragment || packet.fragment_id().is_none());
        Self {
            addresses: packet.address_bytes().unwrap_or_default(),
            ports,
            protocol,
            segment,
            is_fragment,
            is_plain: packets == 1 && protocol != 0 && segment.is_some(),
            is_tunneled,
        }
    }

    /// Whether it has ports. Otherwise all such flows of two hosts are one conversation.
    #[inline]
    pub(crate) fn has_ports(&self) -> bool {
        self.protocol != 0
    }

    #[inline]
    pub(crate) fn address_length(&self) -> usize {
        self.addresses[0].len()
    }

    /// Source and destination. `None` for a frame without IP.
    #[must_use]
    #[inline]
    pub fn ip_addresses(&self) -> Option<[IpAddr; 2]> {
        Some([ip_address(self.addresses[0])?, ip_address(self.addresses[1])?])
    }

    /// The ports of the source and of the destination. Zero where there are none.
    #[must_use]
    #[inline]
    pub fn ports(&self) -> [u16; 2] {
        self.ports
    }

    /// Whether the frame does more than ask for a connection, grant one or refuse one. A flow is answered once each side
    /// has sent such a frame, so the replies to a scan or to forged SYNs answer nothing.
    #[must_use]
    #[inline]
    pub fn speaks(&self) -> bool {
        const SYN_OR_RST: u8 = 0x06;
        let tcp = self.segment.and_then(|segment| segment.tcp);
        tcp.is_none_or(|tcp| tcp.flags & SYN_OR_RST == 0)
    }

    /// 0 or 1, and the other number for the frames that go the other way.
    #[must_use]
    #[inline]
    pub fn side(&self) -> usize {
        usize::from((self.addresses[0], self.ports[0]) > (self.addresses[1], self.ports[1]))
    }

    /// Hashes the addresses, ports and protocol.
    #[must_use]
    #[inline(always)]
    pub fn hash(&self, seed: [u64; 2]) -> ConversationHash {
        let mix = |a: u64, b: u64| {
            let product = u128::from(a ^ seed[0]) * u128::from(b ^ seed[1]);
            product as u64 ^ (product >> 64) as u64
        };
        let end = |side: usize| {
            let address = self.addresses[side];
            let number = match (address.try_into(), address.try_into()) {
                (Ok(four), _) => u32::from_be_bytes(four).into(),
                (_, Ok(sixteen)) => u128::from_be_bytes(sixteen),
                _ => address
                    .iter()
                    .fold(0, |number, byte| number << 8 | u128::from(*byte)),
            };
            let port = u64::from(self.ports[side]) << 8 | u64::from(self.protocol);
            mix(mix(number as u64, (number >> 64) as u64), port)
        };
        let (source, destination) = (end(0), end(1));
        let hash = mix(source.min(destination), source.max(destination));
        ConversationHash {
            value: hash,
            direction: usize::from(source > destination),
        }
    }
}

impl Segment {
    /// `None` unless the packet has a header of TCP or UDP.
    #[must_use]
    #[inline]
    pub fn of(packet: &Packet<'_>) -> Option<Self> {
        let (payload, tcp) = match packet.layers.transport(packet.frame)? {
            Transport { protocol: UDP, at } => (at + 8, None),
            Transport { protocol: TCP, at } => {
                let header: &[u8; 14] = packet.frame.get(at..)?.first_chunk()?;
                let word = |at: usize| u32::from_be_bytes([0, 1, 2, 3].map(|byte| header[at + byte]));
                let tcp = Tcp {
                    sequence: word(4),
                    acknowledgment: word(8),
                    flags: header[13],
                    window: be16(packet.frame, at + 14).unwrap_or(0),
                };
                (at + 4 * usize::from(header[12] >> 4), Some(tcp))
            }
            _ => return None,
        };
        let payload_bytes = packet.stated_end()?.checked_sub(payload)? as u32;
        Some(Self {
            payload_bytes,
            payload_at: payload as u32,
            tcp,
        })
    }

    /// As much of the payload as its frame has.
    #[inline]
    #[must_use]
    pub fn payload<'a>(&self, frame: &'a [u8]) -> &'a [u8] {
        let rest = frame.get(self.payload_at as usize..).unwrap_or_default();
        &rest[..rest.len().min(self.payload_bytes as usize)]
    }
}
