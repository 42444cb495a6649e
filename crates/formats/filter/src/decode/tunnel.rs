//! Tunnels over IP. Each function for a header returns `None` when the bytes end before a field that it needs.

use super::header::{Header, MAX_802_3_LENGTH, Next, Step};
use super::ports::{is_configured, is_tunnel_port, is_tzsp_port};
use super::{Packet, tzsp};
use crate::view::{FrameStart, GRE, IP4, IP6, TCP, Transport, UDP, be16};

/// The protocol type of a whole Ethernet frame.
const ETHERNET: u16 = 0x6558;
pub(crate) const IP4_IN_IP: u8 = 4;
pub(crate) const IP6_IN_IP: u8 = 41;
pub(super) const UDP_HEADER: usize = 8;
pub(super) const TEREDO_PORT: u16 = 3544;

/// The header of the tunnel that a packet carries, and its offset in the frame.
#[inline]
pub(super) fn of(packet: &Packet<'_>, tunnel_port: Option<u16>) -> Option<(Header, usize)> {
    let Transport { protocol, at } = packet.layers.transport(packet.frame)?;
    match protocol {
        UDP => {
            let datagram = packet.frame.get(at..)?;
            let header = udp_tunnel(datagram).or_else(|| on_port(datagram, tunnel_port?))?;
            Some((header, at + UDP_HEADER))
        }
        GRE => Some((Header::Gre, at)),
        // A header that states a length of 0 would contain itself.
        IP4_IN_IP | IP6_IN_IP if at > packet.layers.payload => Some((Header::Ip, at)),
        _ => None,
    }
}

/// Whether a frame may have a packet that its first headers do not show; `false` is certain. `tunnel_ports` count
/// beside the ports of the process.
#[inline(always)]
pub(crate) fn may_carry_packet(frame: &[u8], start: &FrameStart<'_>, tunnel_ports: &[u16]) -> bool {
    let ip6 = start.payload == IP6;
    if !ip6 && start.payload != IP4 {
        return Header::of(start.payload).is_some();
    }
    match start.protocol(ip6) {
        UDP => frame.get(start.transport(ip6)..).is_some_and(|datagram| {
            udp_tunnel(datagram).is_some()
                || tunnel_ports.iter().any(|port| on_port(datagram, *port).is_some())
        }),
        GRE | IP4_IN_IP | IP6_IN_IP => true,
        _ => ip6 && start.is_extended(),
    }
}

/// A coarser [`may_carry_packet`] for IP without extension headers, which has few branches.
#[inline(always)]
pub(crate) fn resembles_tunnel(
    frame: &[u8],
    start: &FrameStart<'_>,
    ip6: bool,
    tunnel_port: Option<u16>,
) -> bool {
    match start.protocol(ip6) {
        TCP => false,
        UDP => {
            let head = frame.get(start.transport(ip6)..).and_then(<[u8]>::first_chunk);
            tunnel_port.is_some() || head.is_some_and(resembles_udp_tunnel)
        }
        protocol => matches!(protocol, GRE | IP4_IN_IP | IP6_IN_IP),
    }
}

/// Whether a datagram has the port of a tunnel, or begins like IPv6.
#[inline(always)]
fn resembles_udp_tunnel(head: &[u8; UDP_HEADER + 4]) -> bool {
    let is_listed = |at: usize| is_tunnel_port(u16::from_be_bytes([head[at], head[at + 1]]));
    is_listed(0) || is_listed(2) || head[UDP_HEADER] >> 4 == 6
}

/// The tunnel in a UDP datagram, which begins with its header. Analyzers accept a tunnel's port on either side, and any
/// flow can have that port by chance, so the fixed bits of the tunnel's header must fit too.
#[inline]
pub(crate) fn udp_tunnel(datagram: &[u8]) -> Option<Header> {
    let head = datagram.first_chunk().filter(|head| resembles_udp_tunnel(head))?;
    let short = |at: usize| u16::from_be_bytes([head[at], head[at + 1]]);
    let [.., first, second, third, fourth] = *head;
    // Nothing answers a mirror, so only the destination port counts.
    if is_tzsp_port(short(2)) && tzsp::announces_frame(&head[UDP_HEADER..]) {
        return Some(Header::Tzsp);
    }
    let by_port = |port: u16| match port {
        // 8472 is the older default of Linux, which overlay networks still use.
        4789 | 8472 if first & 0x08 != 0 => Some(Header::Vxlan),
        6081 if first >> 6 == 0 => Some(Header::Geneve),
        2152 | 2123 if first & 0xf0 == 0x30 && second == 0xff => Some(Header::Gtp),
        4754 if second & 0x7e == 0 => Some(Header::Gre),
        5072 if third & 0x0f == 1 && matches!(fourth, IP4_IN_IP | IP6_IN_IP) => Some(Header::Ayiya),
        _ if is_configured(port) => on_port(datagram, port),
        _ => None,
    };
    by_port(short(2)).or_else(|| by_port(short(0))).or_else(|| {
        let has_port = short(0) == TEREDO_PORT || short(2) == TEREDO_PORT;
        ((has_port || first >> 4 == 6) && is_teredo(datagram, has_port)).then_some(Header::Teredo)
    })
}

/// The tunnel in a datagram that has `port`, which does not say what kind of tunnel it is.
fn on_port(datagram: &[u8], port: u16) -> Option<Header> {
    let is_destination = be16(datagram, 2)? == port;
    if !is_destination && be16(datagram, 0)? != port {
        return None;
    }
    let payload = datagram.get(UDP_HEADER..)?;
    match (*payload.first()?, be16(payload, 2)?) {
        _ if tzsp::announces_frame(payload) => is_destination.then_some(Header::Tzsp),
        // The length of Geneve's options can have the flag of VXLAN, but VXLAN has no protocol type.
        (0..0x40, ETHERNET | IP4 | IP6 | 0x0806) => Some(Header::Geneve),
        _ if is_teredo(datagram, true) => Some(Header::Teredo),
        (flags, _) => (flags & 0x08 != 0).then_some(Header::Vxlan),
    }
}

/// Teredo has no fixed bits, so the lengths of UDP and IPv6 must agree. Its peers talk on any port; there one of the
/// addresses must have the prefix of Teredo.
fn is_teredo(datagram: &[u8], has_port: bool) -> bool {
    const NO_NEXT_HEADER: u8 = 59;
    const PREFIX: [u8; 4] = [0x20, 1, 0, 0];
    let fits = || {
        let at = UDP_HEADER + teredo(&datagram[UDP_HEADER..])?.length;
        let ip: &[u8; 40] = datagram.get(at..)?.first_chunk()?;
        let length = at + ip.len() + usize::from(be16(ip, 4)?);
        let has_prefix = ip[8..12] == PREFIX || ip[24..28] == PREFIX;
        let udp_length = usize::from(be16(datagram, 4)?);
        // Trailers may follow an empty packet (RFC 6081).
        let has_trailers = ip[4..7] == [0, 0, NO_NEXT_HEADER] && length < udp_length;
        Some(ip[0] >> 4 == 6 && (length == udp_length || has_trailers) && (has_port || has_prefix))
    };
    fits() == Some(true)
}

/// The optional indicators of authentication and origin (RFC 4380).
pub(super) fn teredo(bytes: &[u8]) -> Option<Step> {
    let mut length = 0;
    if let [0, 1, identifier, value] = *bytes.first_chunk()? {
        length = 13 + usize::from(identifier) + usize::from(value);
    }
    if be16(bytes, length)? == 0 {
        length += 8;
    }
    Some(Step::to(Header::Ip, length))
}

/// Version 0 (RFC 1701, 2784, 2890), and version 1 of PPTP (RFC 2637).
pub(super) fn gre(bytes: &[u8]) -> Option<Step> {
    const CHECKSUM: u16 = 0x8000;
    const ROUTING: u16 = 0x4000;
    const KEY: u16 = 0x2000;
    const SEQUENCE: u16 = 0x1000;
    const ACKNOWLEDGMENT: u16 = 0x0080;
    const PPP: u16 = 0x880b;
    let (flags, protocol) = (be16(bytes, 0)?, be16(bytes, 2)?);
    let word = |bits: u16| if flags & bits == 0 { 0 } else { 4 };
    let mut length = 4 + word(CHECKSUM | ROUTING) + word(KEY) + word(SEQUENCE);
    match flags & 7 {
        0 => {}
        // A packet that only acknowledges states a payload of 0 bytes.
        1 if protocol == PPP && be16(bytes, 4)? != 0 => length += word(ACKNOWLEDGMENT),
        _ => return Some(Step::UNKNOWN),
    }
    if flags & ROUTING != 0 {
        length += source_route_bytes(bytes.get(length..)?)?;
    }
    let next = match protocol {
        PPP => Next::Header(Header::Ppp),
        0x88be if flags & SEQUENCE == 0 => Next::Header(Header::Erspan1),
        0x88be => Next::Header(Header::Erspan2),
        0x22eb => Next::Header(Header::Erspan3),
        0x8200..=0x8370 | 0x9000 if protocol & 0x0f == 0 => Next::Header(Header::Wlan),
        _ => of_protocol_type(protocol),
    };
    Some(Step { length, next })
}

/// The entries of a source route end with one whose family and length are 0.
fn source_route_bytes(bytes: &[u8]) -> Option<usize> {
    let mut at = 0;
    loop {
        match *bytes.get(at..)?.first_chunk()? {
            [0, 0, _, 0] => return Some(at + 4),
            [.., length] => at += 4 + usize::from(length),
        }
    }
}

/// What the protocol type of GRE or Geneve announces.
fn of_protocol_type(protocol: u16) -> Next {
    match protocol {
        ETHERNET => Next::Header(Header::Ethernet),
        0..=MAX_802_3_LENGTH => Next::Unknown,
        _ => Next::EtherType(protocol),
    }
}

/// ERSPAN is described in draft-foschiano-erspan-03.
pub(super) fn erspan_2(bytes: &[u8]) -> Option<Step> {
    Some(match bytes.first()? >> 4 {
        1 => Step::to(Header::Ethernet, 8),
        _ => Step::UNKNOWN,
    })
}

pub(super) fn erspan_3(bytes: &[u8]) -> Option<Step> {
    let (version, flags) = (bytes.first()? >> 4, be16(bytes, 10)?);
    let has_platform_subheader = flags & 1 != 0;
    let length = if has_platform_subheader { 20 } else { 12 };
    Some(match (version, flags >> 10 & 0x1f) {
        (2, 0) => Step::to(Header::Ethernet, length),
        (2, 2) => Step::to(Header::Ip, length),
        _ => Step::UNKNOWN,
    })
}

/// RFC 8926.
pub(super) fn geneve(bytes: &[u8]) -> Option<Step> {
    Some(Step {
        length: 8 + 4 * usize::from(bytes.first()? & 0x3f),
        next: of_protocol_type(be16(bytes, 2)?),
    })
}

/// A G-PDU of GTP version 1 (3GPP TS 29.281).
pub(super) fn gtp(bytes: &[u8]) -> Option<Step> {
    let flags = bytes.first()?;
    let mut length = if flags & 7 == 0 { 8 } else { 12 };
    // Each extension header begins with its length in words, and ends with the type of the next.
    while flags & 4 != 0 && *bytes.get(length - 1)? != 0 {
        match *bytes.get(length)? {
            0 => return Some(Step::MALFORMED),
            words => length += 4 * usize::from(words),
        }
    }
    Some(Step::to(Header::Ip, length))
}

/// draft-massar-v6ops-ayiya-02.
pub(super) fn ayiya(bytes: &[u8]) -> Option<Step> {
    let &[identity, signature] = bytes.first_chunk()?;
    let length = 8 + (1 << (identity >> 4)) + 4 * usize::from(signature >> 4);
    Some(Step::to(Header::Ip, length))
}
