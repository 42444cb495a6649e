//! Addresses, ports and protocol of a frame, found in the same way as filters find them.

use std::net::IpAddr;

use crate::view::{IP4, IP6, Layers, TCP, UDP, be16};
use crate::{erspan, tunnel};

const SCTP: u8 = 132;
const WITH_PORTS: [u8; 3] = [TCP, UDP, SCTP];
pub(crate) const PROTOCOLS: [(u8, &str); 5] = [
    (1, "icmp"),
    (TCP, "tcp"),
    (UDP, "udp"),
    (58, "icmp6"),
    (SCTP, "sctp"),
];

/// The word for an IP protocol in filters.
#[must_use]
pub fn protocol_name(number: u8) -> Option<&'static str> {
    PROTOCOLS
        .iter()
        .find(|(known, _)| *known == number)
        .map(|(_, name)| *name)
}

/// One side of a flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Endpoint {
    pub address: IpAddr,
    /// Absent in protocols without ports, and in later fragments.
    pub port: Option<u16>,
}

/// The flow of the innermost IP packet of a frame. Both directions have the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Flow {
    pub protocol: u8,
    /// The lower one first.
    pub endpoints: [Endpoint; 2],
}

/// A packet within a frame: the frame itself, or what ERSPAN or a tunnel carries.
#[derive(Clone, Copy)]
pub(crate) struct Headers<'a> {
    pub bytes: &'a [u8],
    pub layers: Layers,
}

impl<'a> Headers<'a> {
    fn of(bytes: &'a [u8]) -> Option<Self> {
        Layers::of(bytes).map(|layers| Self { bytes, layers })
    }

    /// Visits every packet of a frame that a filter may test, from the outside in.
    #[inline]
    pub fn visit(frame: &'a [u8], mut each: impl FnMut(Self)) {
        for packet in [Some(frame), erspan::mirrored_frame(frame)] {
            if let Some(outer) = packet.and_then(Self::of) {
                each(outer);
                outer.tunneled().map(&mut each);
            }
        }
    }

    fn tunneled(&self) -> Option<Self> {
        let inner = tunnel::inner(self.bytes, &self.layers)?;
        match inner.ethertype {
            Some(ethertype) => Some(Self {
                bytes: self.bytes,
                layers: Layers::from_payload(self.bytes, ethertype, inner.at, 0),
            }),
            None => Self::of(self.bytes.get(inner.at..)?),
        }
    }

    /// The address of `N` bytes at this offset behind the Ethernet header.
    pub fn address<const N: usize>(&self, at: usize) -> Option<IpAddr>
    where
        IpAddr: From<[u8; N]>,
    {
        let rest = self.bytes.get(self.layers.payload + at..)?;
        rest.first_chunk().map(|octets| IpAddr::from(*octets))
    }

    /// Source and destination.
    pub fn addresses(&self) -> [Option<IpAddr>; 2] {
        match self.layers.ethertype {
            IP4 => [self.address::<4>(12), self.address::<4>(16)],
            IP6 => [self.address::<16>(8), self.address::<16>(24)],
            _ => [None; 2],
        }
    }

    /// Source and destination.
    pub fn ports(&self) -> [Option<u16>; 2] {
        match self.layers.transport(self.bytes) {
            Some((protocol, at)) if WITH_PORTS.contains(&protocol) => {
                [be16(self.bytes, at), be16(self.bytes, at + 2)]
            }
            _ => [None; 2],
        }
    }

    /// Also of later fragments.
    pub fn protocol(&self) -> Option<u8> {
        let layers = Layers {
            later_fragment: false,
            ..self.layers
        };
        layers.transport(self.bytes).map(|(protocol, _)| protocol)
    }

    fn flow(&self) -> Option<Flow> {
        let (addresses, ports) = (self.addresses(), self.ports());
        let endpoint = |side: usize| {
            addresses[side].map(|address| Endpoint {
                address,
                port: ports[side],
            })
        };
        let (source, destination) = (endpoint(0)?, endpoint(1)?);
        Some(Flow {
            protocol: self.protocol()?,
            endpoints: [source.min(destination), source.max(destination)],
        })
    }
}

/// What a frame is to its flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A TCP segment with SYN and without ACK.
    Syn,
    /// A fragment other than the first. It has no ports, so its flow is that of the two hosts.
    LaterFragment,
    Other,
}

impl Flow {
    /// `None` when the frame has no IP packet.
    #[must_use]
    pub fn of(frame: &[u8]) -> Option<(Self, Role)> {
        let mut innermost = None;
        Headers::visit(frame, |headers| {
            innermost = headers.flow().map(|flow| (flow, headers)).or(innermost);
        });
        let (flow, Headers { bytes, layers }) = innermost?;
        let role = match layers.transport(bytes) {
            None => Role::LaterFragment,
            Some((TCP, at)) if bytes.get(at + 13).is_some_and(|flags| flags & 0x12 == 0x02) => Role::Syn,
            Some(_) => Role::Other,
        };
        Some((flow, role))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{Shape, gre};

    #[test]
    fn both_directions_and_tunnels_have_the_same_flow() {
        let out = Shape::tcp();
        let back = Shape {
            hosts: (out.hosts.1, out.hosts.0),
            ports: (out.ports.1, out.ports.0),
            ..Shape::tcp()
        };
        let tunnel = Shape {
            hosts: (8, 9),
            ..Shape::tcp()
        };
        let flow = |frame: &[u8]| Flow::of(frame).unwrap().0;
        assert_eq!(flow(&out.frame()), flow(&back.frame()));
        assert_eq!(
            flow(&out.frame()),
            flow(&tunnel.with_gre(gre(0, 0x6558), &back.frame()))
        );
        assert_ne!(flow(&out.frame()), flow(&tunnel.frame()));
        assert_eq!(Flow::of(&[0; 60]), None);
    }
}
