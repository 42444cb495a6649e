//! Reads the TCP segments of frames, also from fragments, and finds datagrams that lack a fragment.

use std::collections::HashMap;
use std::ops::Range;

use trawl_filter::Datagram;
use trawl_filter::decode::{FragmentPart, Packet, Packets, Payload, is_sliced};
use trawl_inspection::checksums;

use crate::{Frame, Periods};

pub(crate) const TCP: u8 = 6;
pub(crate) const FIN: u8 = 0x01;
pub(crate) const SYN: u8 = 0x02;
pub(crate) const RST: u8 = 0x04;
pub(crate) const ACK: u8 = 0x10;
/// A TCP header up to its flags.
const HEADER_BYTES: usize = 14;
/// The reassembled part of a datagram, which leaves room for extension headers.
const HEAD_BYTES: usize = 128;
/// Beyond this, the last fragments count as missing, so that scattered fragments cost little time.
const MAX_MISSING_RANGES: usize = 32;
/// A missing fragment is taken to be sent within this time of the others.
pub const FRAGMENT_SPREAD_NS: u64 = 10_000_000;
/// For this time after a whole datagram, a fragment with its id and bytes is a duplicate.
const ID_REUSE_NS: u64 = 1_000_000_000;
/// How long a host waits for a missing fragment.
const REASSEMBLY_TIMEOUT_NS: u64 = 30 * ID_REUSE_NS;

/// The numbers and flags of a TCP segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segment {
    pub stamp_ns: u64,
    /// 0 if the sender has the lower address and port, or else 1.
    pub direction: usize,
    pub sequence: u32,
    pub acknowledgment: Option<u32>,
    pub(crate) flags: u8,
    /// The sequence numbers that the segment takes: its payload, SYN and FIN.
    pub(crate) length: u32,
    /// Verified only for a SYN or a reset. A FIN needs no check, because a FIN counts only when it is acknowledged.
    pub(crate) has_right_checksum: Option<bool>,
}

impl Segment {
    /// Reads a packet that is no fragment, and does not verify its checksum.
    pub fn of(packet: &Packet<'_>, stamp_ns: u64) -> Option<Self> {
        Self::parse(packet, tcp_of(packet)?, stamp_ns)
    }

    fn parse(packet: &Packet<'_>, tcp: Payload<'_>, stamp_ns: u64) -> Option<Self> {
        let header: &[u8; HEADER_BYTES] = tcp.bytes.first_chunk()?;
        let ([source, destination], flags) = (packet.addresses()?, header[13]);
        let word = |at: usize| u32::from_be_bytes(std::array::from_fn(|byte| header[at + byte]));
        let header_bytes = Some(4 * usize::from(header[12] >> 4)).filter(|bytes| *bytes >= 20)?;
        Some(Self {
            stamp_ns,
            direction: ((source, &header[..2]) > (destination, &header[2..4])).into(),
            sequence: word(4),
            acknowledgment: (flags & ACK != 0).then(|| word(8)),
            flags,
            length: tcp.length.checked_sub(header_bytes)? as u32 + (flags & (SYN | FIN)).count_ones(),
            has_right_checksum: None,
        })
    }

    pub(crate) fn has(self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// Whether the segment is a SYN or a SYN-ACK.
    pub fn is_syn(self) -> bool {
        self.flags & (SYN | RST) == SYN
    }

    pub fn is_fin(self) -> bool {
        self.has(FIN)
    }

    pub fn is_reset(self) -> bool {
        self.has(RST)
    }

    /// The number that the segment states for a direction: its sequence number, or its acknowledgment.
    pub(crate) fn number_of(self, direction: usize) -> Option<u32> {
        if direction == self.direction {
            Some(self.sequence)
        } else {
            self.acknowledgment
        }
    }

    /// Whether a number can be the next one after this SYN. A receiver may discard the data of a SYN.
    pub(crate) fn is_followed_by(self, number: u32) -> bool {
        (1..=self.length).contains(&number.wrapping_sub(self.sequence))
    }

    pub(crate) fn repeats(self, other: Self) -> bool {
        (self.direction, self.sequence) == (other.direction, other.sequence)
    }

    /// Whether the segment is the SYN of a client.
    pub fn is_opening(self) -> bool {
        self.flags & (SYN | ACK | RST) == SYN
    }
}

/// The fragments of one datagram.
#[derive(Debug)]
struct Reassembly {
    period: Range<u64>,
    /// The offsets that no fragment has had.
    missing: Vec<Range<u64>>,
    length: usize,
    /// `None` where a fragment is absent or cut short.
    head: [Option<u8>; HEAD_BYTES],
    tcp_offset: Option<usize>,
}

impl Reassembly {
    fn new(stamp_ns: u64) -> Self {
        Self {
            period: stamp_ns..stamp_ns,
            missing: Vec::from_iter(Some(0..u64::MAX)),
            length: 0,
            head: [None; HEAD_BYTES],
            tcp_offset: None,
        }
    }

    fn hole(&self) -> Option<Range<u64>> {
        let Range { start, end } = self.period;
        (!self.missing.is_empty())
            .then(|| start.saturating_sub(FRAGMENT_SPREAD_NS)..end.saturating_add(FRAGMENT_SPREAD_NS))
    }

    /// Whether a fragment has other bytes than an earlier one at the same offsets, and so is of another datagram.
    fn contradicts(&self, part: &FragmentPart<'_>) -> bool {
        let mut pairs = self.head.iter().skip(part.offset).zip(part.payload.bytes);
        pairs.any(|(known, byte)| known.is_some_and(|known| known != *byte))
    }

    /// Returns the segment that this fragment completes.
    fn add(&mut self, packet: &Packet<'_>, part: &FragmentPart<'_>, stamp_ns: u64) -> Option<Segment> {
        let end = part.offset + part.payload.length;
        let covered = Periods::from_iter(Some(
            part.offset as u64..if part.is_last { u64::MAX } else { end as u64 },
        ));
        self.missing = self
            .missing
            .iter()
            .flat_map(|offsets| covered.missing_in(offsets))
            .collect();
        if let Some(Range { end, .. }) = self.missing.get(MAX_MISSING_RANGES).cloned() {
            self.missing.pop();
            self.missing[MAX_MISSING_RANGES - 1].end = end;
        }
        (self.period.end, self.length) = (stamp_ns, self.length.max(end));
        for (place, byte) in self.head.iter_mut().skip(part.offset).zip(part.payload.bytes) {
            *place = Some(*byte);
        }
        if let Some(tcp) = tcp_of(packet) {
            self.tcp_offset = part.payload.length.checked_sub(tcp.length);
        }
        let offset = self.tcp_offset.filter(|_| self.missing.is_empty())?;
        let bytes = Vec::from_iter(self.head.iter().skip(offset).map_while(|byte| *byte));
        Segment::parse(
            packet,
            Payload {
                bytes: &bytes,
                length: self.length - offset,
            },
            self.period.start,
        )
    }
}

fn tcp_of<'a>(packet: &Packet<'a>) -> Option<Payload<'a>> {
    packet.payload().filter(|_| packet.protocol() == Some(TCP))
}

/// Takes the frames of a flow in the order of their stamps.
#[derive(Debug, Default)]
pub struct Decoder {
    datagrams: HashMap<Datagram, Reassembly>,
    /// The periods of the datagrams whose id was used again, and of the segments that a mirror has sliced.
    holes: Vec<Range<u64>>,
}

impl Decoder {
    /// Returns the segment that the frame has, or completes.
    pub fn add(
        &mut self,
        Frame {
            stamp_ns,
            bytes,
            wire_length,
        }: Frame<'_>,
    ) -> Option<Segment> {
        Packets::of(bytes).filter(Packet::is_ip).find_map(|packet| {
            let Some(part) = packet.fragment_part() else {
                let tcp = tcp_of(&packet)?;
                let mut segment = Segment::parse(&packet, tcp, stamp_ns)?;
                if segment.has(SYN | RST) {
                    segment.has_right_checksum = checksums::is_right(bytes);
                }
                if tcp.bytes.len() < tcp.length && is_sliced(bytes, wire_length) {
                    self.holes.push(stamp_ns..stamp_ns.saturating_add(1));
                }
                return Some(segment);
            };
            let datagram = self
                .datagrams
                .entry(part.datagram)
                .or_insert_with(|| Reassembly::new(stamp_ns));
            let kept_ns = datagram.hole().map_or(ID_REUSE_NS, |_| REASSEMBLY_TIMEOUT_NS);
            if stamp_ns.saturating_sub(datagram.period.end) >= kept_ns || datagram.contradicts(&part) {
                self.holes
                    .extend(std::mem::replace(datagram, Reassembly::new(stamp_ns)).hole());
            }
            datagram.add(&packet, &part, stamp_ns)
        })
    }

    /// The periods of the datagrams that lack a fragment. Forgets the datagrams until this time, and leaves later ones.
    pub fn take_holes(&mut self, until_ns: u64) -> Vec<Range<u64>> {
        let mut holes = std::mem::take(&mut self.holes);
        let old = self
            .datagrams
            .extract_if(|_, datagram| datagram.period.end <= until_ns);
        holes.extend(old.filter_map(|(_, datagram)| datagram.hole()));
        self.datagrams.shrink_to_fit();
        holes.sort_by_key(|hole| hole.start);
        holes
    }
}
