//! Unwraps the encapsulations that Trawl decodes and Suricata does not.
//!
//! Suricata gets the tunnel's own packet too: the *carrier*. It is *sealed*, so that no alert is raised twice. The innermost
//! payload is blanked, and a field of the tunnel's header gets a value at which every Suricata stops without an event.
//! Headers before the first IP header carry nothing to inspect, and are removed.

mod hop;
#[cfg(test)]
mod tests;

use std::ops::Range;

use trawl_filter::decode::{self, Header, MAX_DEPTH, Packet, Packets, Reassembly};
use trawl_filter::{Conversation, TzspUnwrapper};

use crate::Frame;
use crate::checksums::{fold, sum};
use crate::numbers::{GRE, UDP};
use hop::{Hop, MAX_TAGS};

const ETHERNET_BYTES: usize = 14;
const IP4: u16 = 0x0800;
const IP6: u16 = 0x86dd;
const ARP: u16 = 0x0806;
const IP4_IN_IP: u8 = 4;
const IP6_IN_IP: u8 = 41;
const DESTINATION_OPTIONS: u8 = 60;

/// Why a frame is delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Suricata decodes the frame down to its innermost packet.
    Inspected,
    /// Suricata stops at a tunnel, whose content is delivered in a frame of its own.
    Carrier,
}

/// Unwraps the frames of one link, in their order. Its memory is bounded.
#[derive(Debug, Default)]
pub struct Tunnels {
    reassembly: Reassembly,
    buffers: Vec<Vec<u8>>,
}

/// How a frame has come about.
#[derive(Clone, Copy)]
struct Origin {
    /// How often it was unwrapped or reassembled.
    depth: usize,
    /// Suricata has its fragments, and reassembles it too.
    is_reassembled: bool,
    /// [`TzspUnwrapper`] has seen its outermost packet.
    has_passed_tzsp: bool,
}

impl Tunnels {
    /// Takes the next frame that [`TzspUnwrapper`] has passed on. The content of a fragmented tunnel follows the fragment that
    /// completes it.
    #[inline]
    pub fn push(&mut self, frame: Frame<'_>, mut deliver: impl FnMut(Frame<'_>, Role)) {
        if decode::is_plain(frame.bytes) {
            return deliver(frame, Role::Inspected);
        }
        let origin = Origin {
            depth: 0,
            is_reassembled: false,
            has_passed_tzsp: TzspUnwrapper::may_change(frame.bytes),
        };
        self.unwrap_frame(frame, origin, &mut deliver);
    }

    /// Returns how many datagrams of tunnels were given up since the last call, because a fragment is overdue at `now_ns`.
    pub fn take_errors(&mut self, now_ns: u64) -> u64 {
        self.reassembly.take_incomplete(now_ns)
    }

    fn unwrap_frame(&mut self, frame: Frame<'_>, origin: Origin, deliver: &mut dyn FnMut(Frame<'_>, Role)) {
        let walk = match origin.depth {
            0..=MAX_DEPTH => Walk::of(frame, origin.has_passed_tzsp),
            _ => Walk::default(),
        };
        let mut buffer = self.buffers.pop().unwrap_or_default();
        match &walk.undecoded {
            _ if origin.is_reassembled => {}
            None => deliver(frame, Role::Inspected),
            Some(hop) if hop.outer.is_none() => {}
            Some(hop) => {
                let bytes = seal(frame.bytes, hop, walk.checksum_at, &mut buffer);
                deliver(Frame { bytes, ..frame }, Role::Carrier);
            }
        }
        if let Some((wire_length, is_reassembled)) = self.write_next(frame, &walk, &mut buffer) {
            let origin = Origin {
                depth: origin.depth + 1,
                is_reassembled,
                has_passed_tzsp: origin.has_passed_tzsp && is_reassembled,
            };
            let bytes = &buffer;
            self.unwrap_frame(
                Frame {
                    bytes,
                    wire_length,
                    ..frame
                },
                origin,
                deliver,
            );
        }
        self.buffers.push(buffer);
    }

    /// Writes the frame that this one completes or carries. Returns its length on the wire, and whether it is reassembled.
    fn write_next(&mut self, frame: Frame<'_>, walk: &Walk<'_>, out: &mut Vec<u8>) -> Option<(u32, bool)> {
        // A fragment that snaplen has cut cannot be reassembled, so it is treated as a cut carrier.
        if let Some(packet) = &walk.fragment
            && let Some(part) = packet.fragment_part()
            && part.payload.bytes.len() == part.payload.length
        {
            let (protocol, payload) =
                self.reassembly
                    .add_fragment(&part, walk.undecoded.is_some(), frame.stamp_ns)?;
            walk.write_link(frame.bytes, packet, out);
            write_datagram(packet, protocol, payload, out)?;
            return Some((out.len() as u32, true));
        }
        let packet = &walk.undecoded.as_ref()?.inner;
        walk.write_link(frame.bytes, packet, out);
        out.extend_from_slice(packet.network());
        let cut_bytes = frame.wire_length.saturating_sub(frame.bytes.len() as u32);
        Some((cut_bytes.saturating_add(out.len() as u32), false))
    }
}

/// The way through a frame, as far as Suricata decodes it.
#[derive(Default)]
struct Walk<'a> {
    /// The first hop that Suricata may not take.
    undecoded: Option<Hop<'a>>,
    /// The first fragment before that hop whose datagram may be a tunnel.
    fragment: Option<Packet<'a>>,
    /// The offset of the last Ethernet header, and the VLAN tags, up to the fragment or else the hop's inner packet.
    link: usize,
    tags: [[u8; 2]; MAX_TAGS],
    tag_count: usize,
    /// The offset of the innermost UDP checksum that covers the hop.
    checksum_at: Option<usize>,
}

impl<'a> Walk<'a> {
    fn of(frame: Frame<'a>, has_passed_tzsp: bool) -> Self {
        let (mut walk, mut packets) = (Self::default(), Packets::of(frame.bytes));
        let mut previous = None;
        while let Some(hop) = Hop::next(&mut packets, frame.bytes, previous.as_ref(), |header, at| {
            walk.note_header(frame.bytes, header, at);
        }) {
            if has_passed_tzsp && hop.is_outermost_tzsp() {
                break;
            }
            if !hop.is_decoded {
                let has_content = match hop.outer {
                    // Other traffic has the port of a tunnel by chance, and its payload would raise decoder alerts.
                    Some(_) => hop.inner.is_ip() || hop.inner.ethertype() == ARP,
                    // Nothing can be removed from spanning tree, for example.
                    None => hop.inner.offset() > ETHERNET_BYTES + 4 * walk.tag_count,
                };
                walk.undecoded = has_content.then_some(hop);
                break;
            }
            walk.note_packet(frame.bytes, &hop.inner);
            previous = Some(hop);
        }
        walk
    }

    fn note_header(&mut self, frame: &[u8], header: Header, at: usize) {
        match header {
            _ if self.fragment.is_some() => {}
            Header::Ethernet => self.link = at,
            Header::Vlan if self.tag_count < MAX_TAGS => {
                self.tags[self.tag_count] = [frame[at], frame[at + 1]];
                self.tag_count += 1;
            }
            // The tags around a remote mirror are not those of the mirrored link.
            Header::Erspan1 | Header::Erspan2 | Header::Erspan3 | Header::Tzsp => self.tag_count = 0,
            _ => {}
        }
    }

    fn note_packet(&mut self, frame: &[u8], packet: &Packet<'a>) {
        let may_be_tunnel =
            |protocol| matches!(protocol, UDP | GRE | IP4_IN_IP | IP6_IN_IP | DESTINATION_OPTIONS);
        if self.fragment.is_none()
            && packet
                .fragment_part()
                .is_some_and(|part| may_be_tunnel(part.next_header))
        {
            self.fragment = Some(*packet);
        }
        if packet.protocol() == Some(UDP)
            && let Some(at) = packet.payload_offset()
            && frame
                .get(at + 6..at + 8)
                .is_some_and(|checksum| checksum != [0, 0])
        {
            self.checksum_at = Some(at + 6);
        }
    }

    /// Begins a frame for this packet.
    fn write_link(&self, frame: &[u8], packet: &Packet<'_>, out: &mut Vec<u8>) {
        out.clear();
        out.extend_from_slice(&frame[self.link..][..12]);
        for [high, low] in &self.tags[..self.tag_count] {
            out.extend([0x81, 0, *high, *low]);
        }
        out.extend(packet.ethertype().to_be_bytes());
    }
}

/// Appends a reassembled datagram, with the addresses of one of its fragments. Only the decoder reads its header.
fn write_datagram(fragment: &Packet<'_>, protocol: u8, payload: &[u8], out: &mut Vec<u8>) -> Option<()> {
    let length = |header: usize| u16::try_from(header + payload.len()).ok().map(u16::to_be_bytes);
    if fragment.ethertype() == IP4 {
        let [high, low] = length(20)?;
        out.extend([0x45, 0, high, low, 0, 0, 0, 0, 64, protocol, 0, 0]);
        out.extend_from_slice(fragment.network().get(12..20)?);
    } else {
        let [high, low] = length(0)?;
        out.extend([0x60, 0, 0, 0, high, low, protocol, 64]);
        out.extend_from_slice(fragment.network().get(8..40)?);
    }
    out.extend_from_slice(payload);
    Some(())
}

/// The carrier of a hop, sealed in `buffer`. The payload of a fragment stays, because only a part of it is here.
fn seal<'a>(frame: &[u8], hop: &Hop<'_>, checksum_at: Option<usize>, buffer: &'a mut Vec<u8>) -> &'a [u8] {
    buffer.clear();
    buffer.extend_from_slice(frame);
    if let Some((start, values)) = hop.seal(frame) {
        let end = frame.len().min(start + values.len());
        edit(buffer, start..end, checksum_at, |part| {
            part.copy_from_slice(&values[..part.len()]);
        });
    }
    let conversation = Conversation::of(frame);
    let segment = conversation.segment.filter(|_| !conversation.is_fragment);
    if let Some(payload @ [_, ..]) = segment.map(|segment| segment.payload(frame)) {
        let start = payload.as_ptr().addr() - frame.as_ptr().addr();
        if start > hop.inner.offset() {
            edit(buffer, start..start + payload.len(), checksum_at, |part| {
                part.fill(0);
            });
        }
    }
    buffer
}

/// Changes a part of a frame. The UDP checksum before it stays as right as it was (RFC 1624).
fn edit(frame: &mut [u8], part: Range<usize>, checksum_at: Option<usize>, change: impl FnOnce(&mut [u8])) {
    let Some(field) = checksum_at else {
        return change(&mut frame[part]);
    };
    let shift = 8 * ((part.start - field) % 2) as u32;
    let old = sum(&frame[part.clone()]).rotate_left(shift);
    change(&mut frame[part.clone()]);
    let new = sum(&frame[part]).rotate_left(shift);
    let checksum = u16::from_be_bytes([frame[field], frame[field + 1]]);
    let checksum = fold([checksum, old, !new].map(u64::from).iter().sum());
    frame[field..field + 2].copy_from_slice(&checksum.to_be_bytes());
}
