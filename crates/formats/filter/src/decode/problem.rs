//! What is wrong with the headers of a frame.

use std::fmt;

use super::tzsp::{self, Content};
use super::{MAX_DEPTH, Packet, Packets, vlans};
use crate::view::{IP4, IP6, TCP, Transport, UDP, be16, is_extension};

/// Why the flow of a frame may be another than the one that was decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Problem {
    /// More than [`MAX_DEPTH`] IP headers.
    TooDeep,
    /// The frame ends within a header.
    Truncated,
    /// A header states a length or an IP version that cannot be true.
    Malformed,
    /// A TZSP datagram without a decodable Ethernet frame.
    Tzsp,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooDeep => write!(f, "headers nested beyond the limit ({MAX_DEPTH} IP headers)"),
            Self::Truncated => f.write_str("a header that is cut off"),
            Self::Malformed => f.write_str("a header with an impossible length or version"),
            Self::Tzsp => f.write_str("a TZSP header that is damaged or carries no Ethernet frame"),
        }
    }
}

/// The first problem of an Ethernet frame. `wire_length` is its length on the wire, of which `frame` may be the beginning.
#[must_use]
pub fn problem(frame: &[u8], wire_length: u32) -> Option<Problem> {
    let limit = (wire_length as usize).max(frame.len());
    match Packets::of(frame).only_packet() {
        Some(packet) => check(&packet, limit).err(),
        None => problem_by_headers(frame, limit),
    }
}

/// `limit` is the offset at which the outermost packet must have ended.
#[inline(never)]
pub(super) fn problem_by_headers(frame: &[u8], mut limit: usize) -> Option<Problem> {
    if tzsp::content(frame) == Some(Content::Undecodable) {
        return Some(Problem::Tzsp);
    }
    let mut packets = Packets::of(frame);
    while let Some(packet) = packets.next_by_headers() {
        if let Err(problem) = check(&packet, limit) {
            return Some(problem);
        }
        // The packet inside a fragment goes on in other frames.
        if packet.fragment_id().is_some() {
            limit = usize::MAX;
        }
    }
    packets.problem()
}

/// Whether an analyzer may log no addresses for the frame. It finds them in a sound IP packet behind Ethernet and a few tags.
#[must_use]
pub fn may_hide_addresses(frame: &[u8], wire_length: u32) -> bool {
    /// Suricata gives up at the fourth.
    const MAX_TAGS: usize = 3;
    let tags = vlans(frame).count();
    let is_plain = |packet: Packet<'_>| {
        packet.layers.payload == 14 + 4 * tags && packet.stated_end() > Some(packet.layers.payload)
    };
    tags > MAX_TAGS
        || !Packets::of(frame).next().is_some_and(is_plain)
        || Packets::of(frame)
            .last()
            .is_none_or(|innermost| !innermost.is_ip())
        || problem(frame, wire_length).is_some()
}

/// The length at which a frame, or the one that it carries, seems to have been cut before it was captured. Its only
/// problem is then an IP packet that ends behind `wire_length`.
#[must_use]
pub fn sliced_length(frame: &[u8], wire_length: u32) -> Option<u32> {
    /// No switch forwards longer frames.
    const MAX_FRAME_BYTES: u32 = 16_384;
    let is_cut = |packet: &Packet<'_>| packet.is_ip() && packet.stated_end() > Some(wire_length as usize);
    let start = Packets::of(frame).find(is_cut)?.link?;
    let is_sound = matches!(problem(frame, MAX_FRAME_BYTES), None | Some(Problem::Truncated));
    wire_length.checked_sub(start as u32).filter(|_| is_sound)
}

/// Whether the frame seems to have been cut before it was captured. A packet inside a fragment may end in a later frame.
#[must_use]
pub fn is_sliced(frame: &[u8], wire_length: u32) -> bool {
    sliced_length(frame, wire_length).is_some() && problem(frame, wire_length) == Some(Problem::Malformed)
}

/// `limit` is the offset at which the packet must have ended.
#[inline(always)]
fn check(packet: &Packet<'_>, limit: usize) -> Result<(), Problem> {
    let (version, fixed_bytes) = match packet.ethertype() {
        IP4 => (4, 20),
        IP6 => (6, 40),
        _ => return Ok(()),
    };
    let (bytes, start) = (packet.network(), packet.layers.payload);
    let first = bytes.first().ok_or(Problem::Truncated)?;
    ensure(first >> 4 == version, Problem::Malformed)?;
    ensure(bytes.len() >= fixed_bytes, Problem::Truncated)?;
    // Segmentation offload and jumbograms leave the length field 0.
    let is_stated = be16(bytes, if version == 4 { 2 } else { 4 }) != Some(0);
    let end = packet.stated_end().filter(|_| is_stated).unwrap_or(limit);
    ensure(end <= limit, Problem::Malformed)?;
    let Some(Transport { protocol, at }) = packet.layers.transport(packet.frame) else {
        return Ok(());
    };
    ensure(version == 4 || !is_extension(protocol), Problem::Truncated)?;
    ensure((start + fixed_bytes..=end).contains(&at), Problem::Malformed)?;
    let transport = packet.frame.get(at..).ok_or(Problem::Truncated)?;
    let room = if packet.fragment_id().is_some() {
        usize::MAX
    } else {
        end - at
    };
    let is_possible = match protocol {
        TCP => (20..=room).contains(&(4 * usize::from(transport.get(12).ok_or(Problem::Truncated)? >> 4))),
        UDP => match usize::from(be16(transport, 4).ok_or(Problem::Truncated)?) {
            0 => !is_stated,
            length => (8..=room).contains(&length),
        },
        _ => true,
    };
    ensure(is_possible, Problem::Malformed)
}

fn ensure(holds: bool, problem: Problem) -> Result<(), Problem> {
    if holds { Ok(()) } else { Err(problem) }
}
