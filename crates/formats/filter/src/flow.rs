//! Addresses, ports and protocol of a frame, found in the same way as filters find them.

use std::net::IpAddr;

use crate::decode::{IP4_IN_IP, IP6_IN_IP, Packet, Packets, is_tunnel_port};
use crate::view::{GRE, SCTP, TCP, Transport, UDP};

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

/// Whether all packets of an event's flow have this protocol. An analyzer names a packet by an extension header if it stops
/// there, as with a fragment of IPv6, or else by 255.
#[must_use]
pub fn names_transport(protocol: u8) -> bool {
    !matches!(protocol, 0 | 43 | 44 | 51 | 60 | 255)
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
        let packet = Packets::of(frame).innermost_ip()?;
        let flow = Self::of_packet(&packet)?;
        let role = match packet.layers.transport(frame) {
            None => Role::LaterFragment,
            Some(Transport { protocol: TCP, at })
                if frame.get(at + 13).is_some_and(|flags| flags & 0x12 == 0x02) =>
            {
                Role::Syn
            }
            Some(_) => Role::Other,
        };
        Some((flow, role))
    }

    /// The flow of one IP packet, whatever it carries or is carried by.
    #[must_use]
    pub fn of_packet(packet: &Packet<'_>) -> Option<Self> {
        let (addresses, ports) = (packet.addresses()?, packet.ports());
        let [source, destination] = [0, 1].map(|side| Endpoint {
            address: addresses[side],
            port: ports.map(|ports| ports[side]),
        });
        Some(Self {
            protocol: packet.protocol()?,
            endpoints: [source.min(destination), source.max(destination)],
        })
    }

    /// Whether it has the protocol or a port of a tunnel, whatever one of its packets carries.
    #[must_use]
    pub fn may_be_tunnel(&self) -> bool {
        let mut ports = self.endpoints.iter().filter_map(|end| end.port);
        matches!(self.protocol, GRE | IP4_IN_IP | IP6_IN_IP)
            || (self.protocol == UDP && ports.any(is_tunnel_port))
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
