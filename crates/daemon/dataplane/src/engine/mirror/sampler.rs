//! Takes two samples of a queue between two ticks: its first frames, and all segments of some flows. Any other frame costs
//! two comparisons.

use std::collections::HashMap;
use std::hash::BuildHasher;

use trawl_filter::decode::{ether_type_unknown_to_suricata, sliced_length, undecoded_ether_type};
use trawl_filter::{Conversation, Tcp, mirrored_frame};

use super::{EtherTypes, FrameCounts, MirrorFacts};
use crate::capture::recent_frames::{HASHED_BYTES, MAX_DISTANCE_NS};
use crate::ring::queue::Frame;

const FIRST_FRAMES: u64 = 256;
/// After so many frames of the selected flows, half as many flows are selected.
pub(super) const MAX_SELECTED_FRAMES: u32 = 1024;
/// A frame with more copies is repeated by its sender.
const MAX_COPIES: u64 = 2;
/// Ethernet, IPv4 and TCP. No mirror cuts frames shorter.
const MIN_CUT_BYTES: u32 = 54;
/// Any seed serves that all queues share.
const DIRECTION_SEED: [u64; 2] = [0x9e37_79b9_7f4a_7c15, 0xbf58_476d_1ce4_e5b9];
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;

/// A segment of an established connection.
pub(super) struct Segment {
    pub flow: u64,
    pub direction: usize,
    pub tcp: Tcp,
}

#[derive(Default)]
pub(super) struct Sample {
    examined: u64,
    counts: FrameCounts,
    pub undecoded: EtherTypes,
    pub undecoded_by_suricata: EtherTypes,
    /// By the hash of a frame: when it last arrived, and how many copies it had.
    repeats: HashMap<u64, (u64, u64)>,
    /// Destination and source of each unicast frame.
    pub unicasts: Vec<[[u8; 6]; 2]>,
    pub last_unicast_ns: Option<u64>,
    /// A flow is selected if its hash ends with so many zeros.
    pub level: u32,
    pub selected_frames: u32,
    pub segments: Vec<Segment>,
}

impl Sample {
    pub fn multicasts(&self) -> u64 {
        self.examined - self.counts.all
    }

    /// A count of the sample, among so many frames.
    pub fn scale(&self, count: u64, frames: u64) -> u64 {
        count * frames / self.examined.max(1)
    }

    /// The counts among so many frames.
    pub fn estimate(&self, frames: u64) -> FrameCounts {
        let scale = |count| self.scale(count, frames);
        let copies = self.repeats.values().map(|(_, copies)| *copies);
        FrameCounts {
            all: scale(self.counts.all),
            doubled: scale(copies.filter(|copies| *copies <= MAX_COPIES).sum()),
            cut: scale(self.counts.cut),
            ..self.counts
        }
    }

    #[cold]
    fn add_frame(&mut self, frame: &Frame<'_>) {
        self.examined += 1;
        let inner = mirrored_frame(frame.bytes).unwrap_or(frame.bytes);
        match inner.as_chunks().0 {
            [destination, source, ..] if destination[0] & 1 == 0 => {
                self.unicasts.push([*destination, *source]);
            }
            _ => return,
        }
        self.last_unicast_ns = Some(frame.stamp_ns);
        self.counts.all += 1;
        self.undecoded.count(undecoded_ether_type(frame.bytes));
        self.undecoded_by_suricata
            .count(ether_type_unknown_to_suricata(frame.bytes));
        let hash = self
            .repeats
            .hasher()
            .hash_one((inner.len(), &inner[..inner.len().min(HASHED_BYTES)]));
        let repeat = |(last_ns, copies): &mut (u64, u64)| {
            *copies += u64::from(frame.stamp_ns.abs_diff(*last_ns) <= MAX_DISTANCE_NS);
            *last_ns = frame.stamp_ns;
        };
        self.repeats
            .entry(hash)
            .and_modify(repeat)
            .or_insert((frame.stamp_ns, 0));
        // The packet in a fragmented tunnel continues in the next fragment.
        let cut = sliced_length(frame.bytes, frame.wire_length)
            .filter(|length| *length >= MIN_CUT_BYTES && !Conversation::of(frame.bytes).is_fragment);
        if cut.is_some() {
            self.counts.cut += 1;
            self.counts.longest_cut = self.counts.longest_cut.max(cut);
        } else {
            self.counts.longest_whole = self.counts.longest_whole.max(Some(inner.len() as u32));
        }
    }

    #[cold]
    fn add_selected(&mut self, frame: &[u8], flow: u64) {
        self.selected_frames += 1;
        self.level += u32::from(self.selected_frames.is_multiple_of(MAX_SELECTED_FRAMES));
        let conversation = Conversation::of(frame);
        if let Some(tcp) = conversation.segment.and_then(|segment| segment.tcp)
            && tcp.flags & (SYN | RST | ACK) == ACK
        {
            let direction = conversation.hash(DIRECTION_SEED).direction;
            self.segments.push(Segment { flow, direction, tcp });
        }
    }
}

#[derive(Default)]
pub(crate) struct MirrorSampler {
    sample: Sample,
    /// The frames that the queue had received before this sample.
    received: u64,
}

impl MirrorSampler {
    /// `flow` is the same hash for both directions, in all queues.
    #[inline]
    pub fn offer(&mut self, frame: &Frame<'_>, flow: u64) {
        if self.sample.examined < FIRST_FRAMES {
            self.sample.add_frame(frame);
        }
        if flow.trailing_zeros() >= self.sample.level {
            self.sample.add_selected(frame.bytes, flow);
        }
    }

    /// Passes the sample on, and begins the next. `received` counts all frames of the queue.
    pub fn flush(&mut self, facts: &mut MirrorFacts, received: u64, now: u64) {
        facts.add(&self.sample, received - self.received, now);
        self.received = received;
        self.sample = Sample {
            level: facts.directions.level,
            ..Sample::default()
        };
    }
}
