//! The conversation that a frame belongs to: the innermost addresses and ports, whatever tags and tunnels surround them.
//! The two directions of a tunnel often differ in their outer ports, keys and tags.

#[cfg(test)]
mod tests;

use std::net::IpAddr;

use crate::erspan;
use crate::tunnel::{self, GreHeader};
use crate::view::{GRE, IP4, IP6, Layers, TCP, UDP, VLAN, be16};

/// Most IP headers of one frame that are read.
const MAX_DEPTH: usize = 4;
const SCTP: u8 = 132;
const MPLS: [u16; 2] = [0x8847, 0x8848];
const PPPOE: u16 = 0x8864;
const VN_TAG: u16 = 0x8926;
const GTP_PORT: u16 = 2152;
const TEREDO_PORT: u16 = 3544;

/// What a frame says about its conversation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Conversation<'a> {
    /// Source and destination. Those of Ethernet for a frame without IP.
    addresses: [&'a [u8]; 2],
    /// Zero where there are none.
    ports: [u16; 2],
    protocol: u8,
    /// Present for TCP and UDP, unless the frame is a fragment.
    pub segment: Option<Segment>,
    /// Whether any of its IP headers is that of a fragment; see [`Fragment::visit`].
    pub is_fragment: bool,
}

/// The part of a flow that a frame carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segment {
    pub payload_bytes: u32,
    /// Absent for UDP.
    pub tcp: Option<Tcp>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tcp {
    pub sequence: u32,
    pub acknowledgment: u32,
    pub flags: u8,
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
    pub fn visit(frame: &[u8], mut each: impl FnMut(Self)) {
        IpPacket::visit(frame, |packet| packet.fragment().into_iter().for_each(&mut each));
    }
}

impl<'a> Conversation<'a> {
    #[must_use]
    #[inline]
    pub fn of(frame: &'a [u8]) -> Self {
        Self::of_plain(frame).unwrap_or_else(|| Self::of_any(frame))
    }

    /// A shortcut for most frames: TCP or UDP in a whole IPv4 packet without tag, options or tunnel.
    #[inline]
    fn of_plain(frame: &'a [u8]) -> Option<Self> {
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
                };
                (20 + 4 * u32::from(head[46] >> 4), Some(tcp))
            }
            UDP if !(tunnel::has_port(ports[1]) || ports[1] == GTP_PORT || ports.contains(&TEREDO_PORT)) => {
                (28, None)
            }
            _ => return None,
        };
        let payload_bytes = u32::from(short(16)).checked_sub(headers)?;
        Some(Self {
            addresses: [&head[26..30], &head[30..34]],
            ports,
            protocol,
            segment: Some(Segment { payload_bytes, tcp }),
            is_fragment: false,
        })
    }

    fn of_any(frame: &'a [u8]) -> Self {
        let (mut innermost, mut is_fragment) = (None, false);
        IpPacket::visit(frame, |packet| {
            is_fragment |= packet.fragment_id().is_some();
            innermost = Some(*packet);
        });
        let Some(packet) = innermost else {
            return Self {
                addresses: [6..12, 0..6].map(|place| frame.get(place).unwrap_or_default()),
                ..Self::default()
            };
        };
        let transport = packet
            .transport
            .filter(|(protocol, _)| matches!(*protocol, TCP | UDP | SCTP));
        let ports = transport.and_then(|(protocol, at)| {
            Some((protocol, [be16(packet.bytes, at)?, be16(packet.bytes, at + 2)?]))
        });
        let (protocol, ports) = ports.unwrap_or_default();
        Self {
            addresses: packet.addresses,
            ports,
            protocol,
            segment: packet.segment().filter(|_| !is_fragment),
            is_fragment,
        }
    }

    /// Source and destination. `None` for a frame without IP.
    #[must_use]
    pub fn ip_addresses(&self) -> Option<[IpAddr; 2]> {
        let address = |bytes: &[u8]| {
            let four = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            four.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
                .ok()
        };
        Some([address(self.addresses[0])?, address(self.addresses[1])?])
    }

    /// A hash that is the same for both directions, and which of the two the frame has: 0 or 1.
    #[must_use]
    #[inline]
    pub fn hash(&self, seed: [u64; 2]) -> (u64, usize) {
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
        (hash, usize::from(source > destination))
    }
}

/// An IP packet, from its header to the end of the frame.
#[derive(Clone, Copy)]
struct IpPacket<'a> {
    bytes: &'a [u8],
    layers: Layers,
    addresses: [&'a [u8]; 2],
    transport: Option<(u8, usize)>,
}

impl<'a> IpPacket<'a> {
    #[inline]
    fn visit(frame: &'a [u8], mut each: impl FnMut(&Self)) {
        let mut next = Self::in_frame(frame);
        for _ in 0..MAX_DEPTH {
            let Some(packet) = next else { return };
            each(&packet);
            next = packet.inner();
        }
    }

    #[inline]
    fn in_frame(frame: &'a [u8]) -> Option<Self> {
        let mut at = 12;
        loop {
            match be16(frame, at)? {
                tag if VLAN.contains(&tag) => at += 4,
                VN_TAG => at += 6,
                ethertype => return Self::behind(ethertype, frame.get(at + 2..)?),
            }
        }
    }

    #[inline]
    fn behind(ethertype: u16, bytes: &'a [u8]) -> Option<Self> {
        Self::new(match ethertype {
            IP4 | IP6 => bytes,
            PPPOE if matches!(be16(bytes, 6)?, 0x21 | 0x57) => bytes.get(8..)?,
            _ if MPLS.contains(&ethertype) => {
                let last = bytes
                    .as_chunks::<4>()
                    .0
                    .iter()
                    .position(|label| label[2] & 1 == 1)?;
                bytes.get(4 * last + 4..)?
            }
            _ => return None,
        })
    }

    #[inline]
    fn new(bytes: &'a [u8]) -> Option<Self> {
        let (ethertype, addresses) = match bytes.first()? >> 4 {
            4 => (IP4, [bytes.get(12..16)?, bytes.get(16..20)?]),
            6 => (IP6, [bytes.get(8..24)?, bytes.get(24..40)?]),
            _ => return None,
        };
        let layers = Layers::from_payload(bytes, ethertype, 0, 0);
        Some(Self {
            bytes,
            layers,
            addresses,
            transport: layers.transport(bytes),
        })
    }

    /// The packet that this one tunnels.
    #[inline]
    fn inner(&self) -> Option<Self> {
        let (bytes, (protocol, at)) = (self.bytes, self.transport?);
        if !matches!(protocol, 4 | 41 | GRE | UDP) {
            return None;
        }
        if let Some(inner) = tunnel::inner(bytes, &self.layers) {
            let rest = bytes.get(inner.at..)?;
            return inner
                .ethertype
                .map_or_else(|| Self::in_frame(rest), |_| Self::new(rest));
        }
        match protocol {
            GRE => {
                let gre = GreHeader::at(bytes, at)?;
                let mirrored = erspan::frame_behind(bytes, &gre).and_then(Self::in_frame);
                mirrored.or_else(|| Self::behind(gre.protocol, bytes.get(gre.end..)?))
            }
            UDP => match [be16(bytes, at)?, be16(bytes, at + 2)?] {
                [_, GTP_PORT] => Self::new(behind_gtp(bytes.get(at + 8..)?)?),
                [TEREDO_PORT, _] | [_, TEREDO_PORT] => {
                    let inner = Self::new(bytes.get(at + 8..)?)?;
                    // Any flow can have this port, so the lengths must agree.
                    let is_whole = inner.length()? + at + 8 == self.length()?;
                    (inner.layers.ethertype == IP6 && is_whole).then_some(inner)
                }
                _ => None,
            },
            _ => Self::new(bytes.get(at..)?),
        }
    }

    /// With its header, as that states it.
    #[inline]
    fn length(&self) -> Option<usize> {
        match self.layers.ethertype {
            IP4 => be16(self.bytes, 2).map(usize::from),
            _ => be16(self.bytes, 4).map(|payload| usize::from(payload) + 40),
        }
    }

    #[inline]
    fn segment(&self) -> Option<Segment> {
        let (header, tcp) = match self.transport? {
            (UDP, at) => (at + 8, None),
            (TCP, at) => {
                let header: &[u8; 14] = self.bytes.get(at..)?.first_chunk()?;
                let word = |at: usize| u32::from_be_bytes([0, 1, 2, 3].map(|byte| header[at + byte]));
                let tcp = Tcp {
                    sequence: word(4),
                    acknowledgment: word(8),
                    flags: header[13],
                };
                (at + 4 * usize::from(header[12] >> 4), Some(tcp))
            }
            _ => return None,
        };
        let payload_bytes = self.length()?.checked_sub(header)? as u32;
        Some(Segment { payload_bytes, tcp })
    }

    /// Identification and protocol, if it is a fragment.
    #[inline]
    fn fragment_id(&self) -> Option<(u32, u8)> {
        let bytes = self.bytes;
        if self.layers.ethertype == IP4 {
            return (be16(bytes, 6)? & 0x3fff != 0).then_some((be16(bytes, 4)?.into(), *bytes.get(9)?));
        }
        let (end, mut protocol, mut at) = (self.layers.extensions?.end, *bytes.get(6)?, 40);
        while at < end && protocol != 44 {
            let length = usize::from(*bytes.get(at + 1)?);
            let header = if protocol == 51 {
                4 * (length + 2)
            } else {
                8 * (length + 1)
            };
            (protocol, at) = (*bytes.get(at)?, at + header);
        }
        let id = bytes.get(at + 4..)?.first_chunk().filter(|_| at < end)?;
        Some((u32::from_be_bytes(*id), 0))
    }

    fn fragment(&self) -> Option<Fragment> {
        let (id, protocol) = self.fragment_id()?;
        let mut addresses = [0; 32];
        for (place, address) in addresses.chunks_mut(16).zip(self.addresses) {
            place[..address.len()].copy_from_slice(address);
        }
        Some(Fragment {
            datagram: Datagram {
                addresses,
                id,
                protocol,
            },
            is_first: !self.layers.later_fragment,
        })
    }
}

/// The user's packet in GTP-U, version 1.
fn behind_gtp(bytes: &[u8]) -> Option<&[u8]> {
    let &[flags, kind] = bytes.first_chunk()?;
    if flags & 0xf0 != 0x30 || kind != 0xff {
        return None;
    }
    let mut at = if flags & 7 == 0 { 8 } else { 12 };
    // Each extension header begins with its length in words, and ends with the type of the next.
    while flags & 4 != 0 && *bytes.get(at - 1)? != 0 {
        at += 4 * usize::from(*bytes.get(at).filter(|words| **words > 0)?);
    }
    bytes.get(at..)
}
