//! Whether a frame may have a packet that the decoder does not find.

use super::header::{Header, Next};
use super::tzsp::{self, Content};
use super::{Packet, Packets};
use crate::view::{ARP, IP4, IP6, SCTP, TCP, UDP, is_extension};

const AH: u8 = 51;
const PIM: u8 = 103;

/// EtherTypes of protocols that never carry IP.
pub(super) const WITHOUT_IP: [u16; 18] = [
    0x0842, // Wake-on-LAN
    0x22ea, // SRP
    0x6002, // MOP
    0x8808, // flow control
    0x8809, // LACP
    0x8863, // PPPoE discovery
    0x888e, // 802.1X
    0x8892, // PROFINET
    0x88b8, // GOOSE
    0x88ba, // sampled values
    0x88cc, // LLDP
    0x88e3, // MRP
    0x88f5, // MVRP
    0x88f6, // MMRP
    0x88f7, // PTP
    0x88fb, // supervision of PRP and HSR
    0x8902, // CFM
    0x9000, // loopback
];

/// IP protocols that carry packets, and are not decoded.
const TUNNEL_PROTOCOLS: [u8; 9] = [
    55,  // minimal encapsulation
    94,  // IP in IP of KA9Q
    97,  // EtherIP
    98,  // ENCAP
    108, // IPComp
    115, // L2TP
    137, // MPLS
    141, // wrapped ESP
    143, // Ethernet of SRv6
];

/// The same for UDP ports.
const TUNNEL_PORTS: [u16; 9] = [
    1701,  // L2TP
    2268,  // AMT
    4341,  // LISP
    4790,  // VXLAN-GPE
    5247,  // CAPWAP
    6080,  // GUE
    6343,  // sFlow, whose samples are the beginnings of frames
    6635,  // MPLS
    12222, // LWAPP
];

/// Whether the headers end in an unknown one, are cut off or nested too deeply, or announce a tunnel that is not decoded.
pub(crate) fn has_undecoded_part(frame: &[u8]) -> bool {
    let (mut packets, mut last_header, mut innermost) = (Packets::of(frame), None, None);
    while let Some(packet) = packets.next_visiting(|header, at, next| last_header = Some((header, at, next)))
    {
        innermost = Some(packet);
    }
    let Some((header, at, next)) = last_header.filter(|_| packets.problem().is_none()) else {
        return true;
    };
    match next {
        Next::EtherType(IP4 | IP6) => {
            innermost.is_none_or(|packet| may_carry_more(&packet))
                || tzsp::content(frame) == Some(Content::Undecodable)
        }
        Next::EtherType(other) => !ARP.contains(&other) && !WITHOUT_IP.contains(&other),
        _ => !is_link_control(header, frame.get(at..).unwrap_or_default()),
    }
}

/// Whether an IP packet is such a tunnel, or ends before its ports.
fn may_carry_more(packet: &Packet<'_>) -> bool {
    if !packet.is_ip() {
        return true;
    }
    if packet.layers.later_fragment {
        return false;
    }
    let first_byte = || packet.payload()?.bytes.first().copied();
    let protocol = match packet.protocol() {
        Some(AH) if packet.ethertype() == IP4 => first_byte(),
        Some(TCP | UDP | SCTP) if packet.ports().is_none() => None,
        protocol => protocol,
    };
    match protocol {
        None => true,
        // A client of a well-known service has the port of a tunnel only by chance.
        Some(UDP) => packet.ports().is_some_and(|ports| {
            ports.iter().any(|port| TUNNEL_PORTS.contains(port)) && ports.iter().all(|port| *port >= 1024)
        }),
        // A Register message carries a multicast packet.
        Some(PIM) => first_byte() == Some(0x21),
        Some(other) => {
            TUNNEL_PROTOCOLS.contains(&other) || (packet.ethertype() == IP6 && is_extension(other))
        }
    }
}

/// Whether the header that begins with these bytes announces a protocol that never carries IP.
pub(super) fn is_link_control(header: Header, bytes: &[u8]) -> bool {
    match (header, bytes) {
        // Spanning tree, IS-IS, IPX and NetBIOS.
        (Header::Llc, [0x42, 0x42, ..] | [0xfe, 0xfe, ..] | [0xe0, 0xe0, ..] | [0xf0, 0xf0 | 0xf1, ..]) => {
            true
        }
        // Cisco's CDP, VTP, DTP, PVST and UDLD. Its ISL begins in the same way, and carries frames.
        (Header::Llc, [0xaa, 0xaa, 3, 0, 0, 0x0c, high, low, ..]) => {
            matches!([high, low], [0x20, 0 | 3 | 4] | [1, 0x0b | 0x11])
        }
        (Header::Ppp, [0xff, 3, protocol, ..] | [protocol, ..]) => matches!(protocol, 0x80 | 0xc0 | 0xc2),
        _ => false,
    }
}
