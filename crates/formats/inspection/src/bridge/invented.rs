//! Builds the empty segments that a bridge invents, and recognises them.

use std::ops::Range;

use trawl_filter::decode::{Packet, Packets};

use super::segment::Segment;
use crate::checksums::{pseudo_header_sum, sum};
use crate::numbers::{TCP, UDP};

/// An option for experiments (RFC 6994). Suricata raises an event for most of its lengths, but not for this one.
const MARK: &[u8; 12] = b"\xfd\x0ctrawl feed";

pub(crate) fn is_invented(frame: &[u8]) -> bool {
    let packet = Packets::of(frame)
        .innermost_ip()
        .filter(|packet| packet.protocol() == Some(TCP));
    let tcp = packet.and_then(|packet| packet.payload());
    tcp.is_some_and(|tcp| tcp.length <= 36 && tcp.bytes.get(20..32) == Some(MARK))
}

/// Builds a segment in the tags and tunnels of `model`, a whole frame of the same connection. For the other side's
/// segment, only the innermost addresses change places, because Suricata finds a flow by those alone.
pub(super) fn build(model: &[u8], segment: &Segment, is_reversed: bool, frame: &mut Vec<u8>) -> Option<()> {
    let offset = |part: &[u8]| part.as_ptr().addr() - model.as_ptr().addr();
    let packets = Vec::from_iter(Packets::of(model).filter(Packet::is_ip));
    let (inner, outer) = packets.split_last()?;
    let ports = inner.payload()?.bytes.get(..4)?;
    let (ip_at, tcp_at) = (offset(inner.network()), offset(ports));
    frame.clear();
    frame.extend(&model[..tcp_at + 4]);
    frame.extend(
        [segment.sequence, segment.acknowledgment]
            .map(u32::to_be_bytes)
            .as_flattened(),
    );
    let words = if segment.scale.is_some() { 9 } else { 8 };
    frame.extend([words << 4, segment.flags]);
    frame.extend([segment.window, 0, 0].map(u16::to_be_bytes).as_flattened());
    frame.extend(MARK);
    frame.extend(segment.scale.into_iter().flat_map(|scale| [1, 3, 3, scale]));
    let addresses = addresses_at(frame, ip_at);
    if is_reversed {
        let link = inner.ethernet().map(|link| offset(link)..offset(link) + 12);
        for pair in [addresses.clone(), tcp_at..tcp_at + 4].into_iter().chain(link) {
            let half = pair.len() / 2;
            frame[pair].rotate_left(half);
        }
    }
    set_length(frame, ip_at);
    set_checksum(frame, addresses, TCP, tcp_at, 16);
    for packet in outer.iter().rev() {
        let ip_at = offset(packet.network());
        set_length(frame, ip_at);
        if packet.protocol() == Some(UDP) {
            let (at, end) = (offset(packet.payload()?.bytes.get(..8)?), frame.len());
            put(frame, at + 4, (end - at) as u16);
            let addresses = addresses_at(frame, ip_at);
            set_checksum(frame, addresses, UDP, at, 6);
        }
    }
    Some(())
}

fn is_ip4(frame: &[u8], ip_at: usize) -> bool {
    frame[ip_at] >> 4 == 4
}

fn addresses_at(frame: &[u8], ip_at: usize) -> Range<usize> {
    match is_ip4(frame, ip_at) {
        true => ip_at + 12..ip_at + 20,
        false => ip_at + 8..ip_at + 40,
    }
}

/// Makes an IP packet end with the frame.
fn set_length(frame: &mut [u8], ip_at: usize) {
    let length = frame.len() - ip_at;
    if !is_ip4(frame, ip_at) {
        return put(frame, ip_at + 4, (length - 40) as u16);
    }
    put(frame, ip_at + 2, length as u16);
    put(frame, ip_at + 10, 0);
    let header = (4 * usize::from(frame[ip_at] & 0xf)).min(length);
    let checksum = !sum(&frame[ip_at..][..header]);
    put(frame, ip_at + 10, checksum);
}

/// Sets the checksum of the header at `at`, which has it at the distance `field`.
fn set_checksum(frame: &mut [u8], addresses: Range<usize>, protocol: u8, at: usize, field: usize) {
    let pseudo_header = pseudo_header_sum(&frame[addresses], protocol, frame.len() - at);
    put(frame, at + field, pseudo_header);
    let checksum = !sum(&frame[at..]);
    put(frame, at + field, if checksum == 0 { 0xffff } else { checksum });
}

fn put(frame: &mut [u8], at: usize, value: u16) {
    frame[at..at + 2].copy_from_slice(&value.to_be_bytes());
}
