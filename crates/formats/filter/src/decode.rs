//! The one decoder of encapsulations: it finds the packets of a frame, from the outside in.
//!
//! An analyzer reports the innermost addresses, whatever surrounds them. Filters, the index of the history, the hash of
//! feeds and the view of a file must find the same addresses, or a capture misses its flow. So all of them use [`Packets`].
//! It knows what Suricata and Zeek decode, and TZSP. Every header that it skips moves it forward within the
//! frame, so it ends on any input.

mod ether_type;
mod header;
mod link;
pub(crate) mod mirror;
mod packet;
mod ports;
mod problem;
#[cfg(test)]
mod tests;
mod tunnel;
pub(crate) mod tzsp;
mod undecoded;

pub use crate::unwrap::Reassembly;
pub use ether_type::{LLC, ether_type_unknown_to_suricata, undecoded_ether_type};
pub use header::Header;
use header::Next;
pub use mirror::mirrored_frame;
pub(crate) use packet::FragmentId;
pub(crate) use packet::ip_address;
pub use packet::{FragmentPart, Packet, Payload};
pub use ports::{configure_ports, configured_ports};
pub(crate) use ports::{is_tunnel_port, is_tzsp_port};
pub use problem::{Problem, is_sliced, may_hide_addresses, problem, sliced_length};
pub(crate) use tunnel::{IP4_IN_IP, IP6_IN_IP, may_carry_packet, resembles_tunnel, udp_tunnel};
pub use tzsp::PORT as TZSP_PORT;
pub(crate) use undecoded::has_undecoded_part;

use crate::view::{ARP, FrameStart, IP4, IP6, Layers, PAYLOAD, Transport, UDP, be16, is_tag};

/// Most IP headers of one frame that are decoded. Tags and other headers between them do not count.
pub const MAX_DEPTH: usize = 16;

/// The packets of a frame, the outermost first.
#[derive(Clone, Debug)]
pub struct Packets<'a> {
    frame: &'a [u8],
    /// What comes next, and its offset.
    pending: Option<(Next, usize)>,
    /// Offset of the last Ethernet header.
    link: Option<usize>,
    depth: usize,
    tunnel_port: Option<u16>,
    /// Why decoding ended early.
    problem: Option<Problem>,
}

impl<'a> Packets<'a> {
    /// The packets of an Ethernet frame, which may be truncated.
    #[must_use]
    #[inline]
    pub fn of(frame: &'a [u8]) -> Self {
        Self::starting_with(Header::Ethernet, frame)
    }

    /// The packets of bytes that begin with an IP header.
    #[must_use]
    pub fn of_ip(packet: &'a [u8]) -> Self {
        Self::starting_with(Header::Ip, packet)
    }

    #[inline]
    fn starting_with(header: Header, frame: &'a [u8]) -> Self {
        Self {
            frame,
            pending: Some((Next::Header(header), 0)),
            link: None,
            depth: 0,
            tunnel_port: None,
            problem: None,
        }
    }

    /// Also recognises a tunnel on this UDP port, by its header.
    #[must_use]
    #[inline]
    pub fn with_tunnel_port(self, tunnel_port: Option<u16>) -> Self {
        Self { tunnel_port, ..self }
    }

    /// The innermost IP packet, which is the one that analyzers report.
    #[must_use]
    #[inline(always)]
    pub fn innermost_ip(self) -> Option<Packet<'a>> {
        match self.only_packet() {
            Some(packet) => packet.is_ip().then_some(packet),
            None => self.innermost_by_headers(),
        }
    }

    /// The next packet. `visit` gets each header before it, with its offset in the frame.
    pub fn next_with_headers(&mut self, mut visit: impl FnMut(Header, usize)) -> Option<Packet<'a>> {
        self.next_visiting(|header, at, _| visit(header, at))
    }

    /// Why the packets ended before the frame did, once the last one was taken.
    #[must_use]
    pub fn problem(&self) -> Option<Problem> {
        self.problem
    }
}

impl<'a> Iterator for Packets<'a> {
    type Item = Packet<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<Packet<'a>> {
        self.pending?;
        let Some(packet) = self.only_packet() else {
            return self.next_by_headers();
        };
        self.pending = None;
        Some(packet)
    }
}

impl<'a> Packets<'a> {
    /// The packet of a usual frame, found without a walk over its headers: IP behind at most two VLAN tags, which is no
    /// fragment and carries no further packet. `None` for any other frame, and once a packet was taken.
    #[inline(always)]
    fn only_packet(&self) -> Option<Packet<'a>> {
        let is_at_start = matches!(self.pending, Some((Next::Header(Header::Ethernet), 0)));
        let (frame, start) = (self.frame, FrameStart::of(self.frame).filter(|_| is_at_start)?);
        let ip6 = match start.payload {
            IP4 if !start.is_fragment() => false,
            IP6 if !start.is_extended() => true,
            _ => return None,
        };
        if resembles_tunnel(frame, &start, ip6, self.tunnel_port)
            || mirror::resembles_carrier(frame, &start, ip6)
        {
            return None;
        }
        Some(Packet {
            frame,
            layers: Layers {
                tags: 0,
                ethertype: start.payload,
                payload: PAYLOAD + start.tags,
                extensions: None,
                later_fragment: false,
            },
            own_link: Some(0),
            link: Some(0),
            carrier: None,
        })
    }

    #[inline(never)]
    fn next_by_headers(&mut self) -> Option<Packet<'a>> {
        self.next_visiting(|_, _, _| {})
    }

    #[inline(never)]
    fn innermost_by_headers(mut self) -> Option<Packet<'a>> {
        std::iter::from_fn(|| self.next_by_headers())
            .filter(Packet::is_ip)
            .last()
    }

    /// The next packet. `visit` gets each header before it, with its offset and what follows it.
    #[inline(always)]
    fn next_visiting(&mut self, mut visit: impl FnMut(Header, usize, Next)) -> Option<Packet<'a>> {
        let (mut next, mut at) = self.pending.take()?;
        if self.depth == MAX_DEPTH {
            self.problem = Some(Problem::TooDeep);
            return None;
        }
        let (mut own_link, mut carrier, mut payload) = (None, None, None);
        loop {
            let header = match next {
                Next::Header(header) => header,
                Next::EtherType(ethertype) => {
                    payload = Some((ethertype, at));
                    match Header::of(ethertype) {
                        Some(header) => header,
                        None => break,
                    }
                }
                Next::Unknown => break,
                Next::Malformed => {
                    self.problem = Some(Problem::Malformed);
                    break;
                }
            };
            let skipped = self.frame.get(at..).and_then(|bytes| header.skip(bytes));
            let Some(step) = skipped.filter(|step| at + step.length <= self.frame.len()) else {
                self.problem = Some(Problem::Truncated);
                break;
            };
            visit(header, at, step.next);
            match header {
                Header::Ethernet => (self.link, own_link) = (Some(at), own_link.or(Some(at))),
                Header::Vlan => {}
                Header::Erspan1 | Header::Erspan2 | Header::Erspan3 | Header::Tzsp
                    if self.enter_mirrored_frame(at + step.length) => {}
                _ => carrier = carrier.or(Some(header)),
            }
            (next, at) = (step.next, at + step.length);
        }
        let (ethertype, payload) = payload?;
        if own_link.is_none() && !matches!(ethertype, IP4 | IP6) && !ARP.contains(&ethertype) {
            return None;
        }
        let packet = Packet {
            frame: self.frame,
            layers: Layers::from_payload(self.frame, ethertype, payload, 0),
            own_link,
            link: self.link,
            carrier,
        };
        self.depth += 1;
        self.pending = tunnel::of(&packet, self.tunnel_port).map(|(header, at)| (Next::Header(header), at));
        Some(packet)
    }

    /// Starts over if the mirrored frame of the outermost packet begins at this offset, and returns whether it does.
    /// Filters judge that frame as if it had arrived by itself, so its carrier does not count.
    #[cold]
    fn enter_mirrored_frame(&mut self, at: usize) -> bool {
        let Some((_, place)) = mirror::locate(self.frame).filter(|(_, place)| place.start == at) else {
            return false;
        };
        (self.frame, self.depth) = (&self.frame[..place.end], 0);
        true
    }
}

/// Whether a frame certainly has no encapsulation but two VLAN tags, and no fragment of a tunnel.
#[must_use]
#[inline(always)]
pub fn is_plain(frame: &[u8]) -> bool {
    FrameStart::of(frame).is_none_or(|start| {
        let is_fragment = || start.payload == IP4 && start.is_fragment();
        start.is_tcp() || !(is_fragment() || may_carry_packet(frame, &start, &[]))
    })
}

/// The VLAN ids behind the Ethernet header of a frame, the outermost first. Of ERSPAN and TZSP, they are the ids of the
/// mirrored frame.
pub fn vlans(frame: &[u8]) -> impl Iterator<Item = u16> {
    let tags = mirrored_frame(frame)
        .unwrap_or(frame)
        .get(12..)
        .unwrap_or_default();
    tags.as_chunks::<4>()
        .0
        .iter()
        .map_while(|tag| is_tag(be16(tag, 0)?).then_some(be16(tag, 2)? & 0xfff))
}

/// Whether a frame has a VLAN tag in any layer, with this id if there is one. The carrier of a mirrored frame does not count,
/// but a tag that the switch has moved into its ERSPAN header does.
pub(crate) fn has_tag(frame: &[u8], wanted: Option<u16>) -> bool {
    let start = mirror::locate(frame).map_or(0, |(_, place)| place.start);
    let (mut packets, mut is_found) = (Packets::of(frame), false);
    let mut visit = |header, at, _| {
        let id = || be16(frame, at).map(|field| field & 0xfff);
        let id = match header {
            Header::Vlan if at >= start => id(),
            Header::Erspan2 | Header::Erspan3 => id().filter(|id| *id != 0),
            _ => None,
        };
        is_found |= id.is_some() && (wanted.is_none() || id == wanted);
    };
    while packets.next_visiting(&mut visit).is_some() {}
    is_found
}

/// The id 0 only carries a priority, and names no VLAN.
fn count_vlans(ids: impl Iterator<Item = u16>) -> usize {
    ids.filter(|id| *id != 0).count()
}

/// Whether a frame has the VLAN tags of an alert. A NIC may have removed a tag for only one of the two programs.
#[must_use]
pub fn has_vlans(frame: &[u8], ids: &[u16]) -> bool {
    let shared = count_vlans(vlans(frame).filter(|id| ids.contains(id)));
    shared > 0 && shared >= count_vlans(vlans(frame)).min(count_vlans(ids.iter().copied()))
}

/// Whether a frame cannot belong to an alert with these tags. A mirror may tag only one direction, so a frame without tags
/// fits every alert. So does a tunnel, whose tags may be inside.
#[must_use]
pub fn is_in_other_vlan(frame: &[u8], ids: &[u16], tunnel_port: Option<u16>) -> bool {
    count_vlans(ids.iter().copied()) > 0
        && count_vlans(vlans(frame)) > 0
        && !has_vlans(frame, ids)
        && Packets::of(frame).with_tunnel_port(tunnel_port).count() == 1
}

/// The UDP destination port of a tunnel that [`Packets`] decodes only when it is given that port. The header of a tunnel
/// has few fixed bits, so an IP packet must follow that ends with the datagram.
#[must_use]
pub fn unknown_tunnel_port(frame: &[u8]) -> Option<u16> {
    /// Padding and checksum of the inner frame.
    const MAX_TRAILER: usize = 30;
    let (depth, outer) = Packets::of(frame).enumerate().last()?;
    let Transport { protocol: UDP, at } = outer.layers.transport(frame)? else {
        return None;
    };
    let (port, end) = (be16(frame, at + 2)?, at + usize::from(be16(frame, at + 4)?));
    let inner = Packets::of(frame).with_tunnel_port(Some(port)).nth(depth + 1)?;
    (inner.is_ip() && end.checked_sub(inner.stated_end()?)? <= MAX_TRAILER).then_some(port)
}
