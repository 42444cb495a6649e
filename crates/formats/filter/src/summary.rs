//! The protocol and the flow of a packet, as a listing names them.

use std::borrow::Cow;
use std::net::IpAddr;

use crate::decode::{Packet, Packets};

/// Address and port. The port is 0 where the protocol or the packet has none.
pub type Endpoint = (IpAddr, u16);

/// A flow in both directions: the smaller endpoint first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct FlowKey {
    /// IP protocol number.
    pub protocol: u8,
    pub low: Endpoint,
    pub high: Endpoint,
}

impl FlowKey {
    /// The flow between two endpoints, in any order.
    #[inline]
    pub fn between(protocol: u8, one: Endpoint, other: Endpoint) -> Self {
        let (low, high) = if one <= other { (one, other) } else { (other, one) };
        Self { protocol, low, high }
    }

    /// The other endpoint.
    pub fn peer(&self, from: Endpoint) -> Endpoint {
        if from == self.low { self.high } else { self.low }
    }

    /// Name of the protocol.
    pub fn protocol_name(&self) -> Cow<'static, str> {
        known_name(self.protocol).map_or_else(|| format!("IP {}", self.protocol).into(), Cow::from)
    }
}

/// Protocol and flow of a packet.
#[derive(Debug, PartialEq, Eq)]
pub struct DecodedPacket {
    /// The highest protocol that is decoded.
    pub protocol: Cow<'static, str>,
    /// The flow with the sender of this packet; only of IP packets.
    pub flow: Option<(FlowKey, Endpoint)>,
}

/// Decodes an Ethernet frame, which may be truncated. The flow is that of the innermost IP packet.
pub fn decode(frame: &[u8]) -> DecodedPacket {
    let innermost = Packets::of(frame).innermost_ip();
    if let Some(decoded) = innermost.as_ref().and_then(of_ip) {
        return decoded;
    }
    let Some(packet) = Packets::of(frame).next() else {
        return other("not decoded");
    };
    match (packet.ethertype(), packet.network()) {
        (0x0800 | 0x86dd, _) => other("not decoded"),
        (0x0806, _) => other("ARP"),
        // A value up to 1500 is the length of an 802.3 frame. Cisco's spanning tree for each VLAN is in SNAP.
        (..=1500, [0x42, 0x42, ..] | [0xaa, 0xaa, 3, 0, 0, 0x0c, 1, 0x0b, ..]) => other("STP"),
        (..=1500, _) => other("LLC"),
        (ethertype, _) => DecodedPacket {
            protocol: format!("EtherType 0x{ethertype:04x}").into(),
            flow: None,
        },
    }
}

#[inline(always)]
fn of_ip(packet: &Packet<'_>) -> Option<DecodedPacket> {
    let (addresses, number) = (packet.addresses()?, packet.protocol()?);
    let ports = packet.ports().unwrap_or_default();
    let [from, to] = [0, 1].map(|side| (addresses[side], ports[side]));
    Some(DecodedPacket {
        protocol: known_name(number).map_or_else(|| format!("IP protocol {number}").into(), Cow::from),
        flow: Some((FlowKey::between(number, from, to), from)),
    })
}

fn known_name(protocol: u8) -> Option<&'static str> {
    Some(match protocol {
        1 => "ICMP",
        2 => "IGMP",
        6 => "TCP",
        17 => "UDP",
        58 => "ICMPv6",
        132 => "SCTP",
        _ => return None,
    })
}

fn other(protocol: &'static str) -> DecodedPacket {
    DecodedPacket {
        protocol: protocol.into(),
        flow: None,
    }
}
