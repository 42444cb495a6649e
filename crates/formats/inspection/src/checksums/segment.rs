//! Reads the innermost TCP segment of a frame, and verifies its checksums.

use trawl_filter::decode::Packets;

use super::sum::{fold, pseudo_header_sum, sum};
use crate::numbers::{ACK, FIN, RST, SYN, TCP};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Checksum {
    Right,
    /// Right, but also zero or unfinished, as one in 65,536 segments of a sender with offload is.
    RightOrUnfinished,
    Wrong,
    /// The frame lacks bytes of the segment, or its final destination.
    Unknown,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Segment {
    /// A hash of addresses and ports, equal for both directions.
    pub connection: u64,
    /// Which end of the connection has sent it, 0 or 1.
    pub side: usize,
    /// A hash of the source address.
    pub source: u64,
    /// The sequence numbers that it occupies. A reset occupies none.
    pub start: u32,
    pub end: u32,
    pub acknowledgment: Option<u32>,
    pub is_syn: bool,
    pub is_reset: bool,
    pub checksum: Checksum,
}

impl Segment {
    pub fn read(frame: &[u8]) -> Option<Self> {
        let packet = Packets::of(frame).innermost_ip()?;
        let tcp = packet.payload().filter(|_| packet.protocol() == Some(TCP))?;
        let header: &[u8; 20] = tcp.bytes.first_chunk()?;
        let data = tcp.length.checked_sub(4 * usize::from(header[12] >> 4))?;
        let ip = packet.network();
        let is_ipv4 = ip.first()? >> 4 == 4;
        let addresses = ip.get(if is_ipv4 { 12..20 } else { 8..40 })?;
        let is_whole = tcp.bytes.len() == tcp.length && packet.fragment_part().is_none();
        let checksum = if is_ipv4 && sum(ip.get(..4 * usize::from(ip[0] & 0xf))?) != 0xffff {
            Checksum::Wrong
        } else if !is_whole || !is_ipv4 && is_source_routed(ip) {
            Checksum::Unknown
        } else {
            verify(addresses, tcp.bytes, u16::from_be_bytes([header[16], header[17]]))
        };
        let word = |at: usize| u32::from_be_bytes([0, 1, 2, 3].map(|byte| header[at + byte]));
        let has = |flag: u8| header[13] & flag != 0;
        let length = data as u32 + u32::from(has(SYN)) + u32::from(has(FIN));
        let (source, destination) = addresses.split_at(addresses.len() / 2);
        let (source, ports) = (hash(source), word(0));
        let (sender, receiver) = (mix(source, ports >> 16), mix(hash(destination), ports & 0xffff));
        Some(Self {
            connection: sender.wrapping_add(receiver),
            side: usize::from(sender > receiver),
            source,
            start: word(4),
            end: word(4).wrapping_add(if has(RST) { 0 } else { length }),
            acknowledgment: has(ACK).then(|| word(8)),
            is_syn: has(SYN) && !has(RST),
            is_reset: has(RST),
            checksum,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.start == self.end
    }
}

fn verify(addresses: &[u8], segment: &[u8], stated: u16) -> Checksum {
    let pseudo_header = pseudo_header_sum(addresses, TCP, segment.len());
    match fold(u64::from(pseudo_header) + u64::from(sum(segment))) {
        0xffff if stated == 0 || stated == pseudo_header => Checksum::RightOrUnfinished,
        0xffff => Checksum::Right,
        _ => Checksum::Wrong,
    }
}

/// Whether an IPv6 routing header has hops left. The checksum then covers another destination than the IP header has.
fn is_source_routed(ip: &[u8]) -> bool {
    const HOP_BY_HOP: u8 = 0;
    const ROUTING: u8 = 43;
    const DESTINATION: u8 = 60;
    let (mut header, mut at) = (ip[6], 40);
    while let (HOP_BY_HOP | ROUTING | DESTINATION, Some(&[next, length, _, hops_left])) =
        (header, ip.get(at..at + 4))
    {
        if header == ROUTING && hops_left > 0 {
            return true;
        }
        (header, at) = (next, at + 8 + 8 * usize::from(length));
    }
    false
}

/// Has no random seed, because each pass over a file must make the same decisions.
fn hash(address: &[u8]) -> u64 {
    let words = address.as_chunks::<4>().0.iter();
    words.fold(1, |hash, word| mix(hash, u32::from_be_bytes(*word)))
}

fn mix(hash: u64, word: u32) -> u64 {
    let product = u128::from(hash ^ u64::from(word)) * 0x9e37_79b9_7f4a_7c15;
    (product as u64 ^ (product >> 64) as u64).rotate_left(29)
}
