//! A table of flows with a fixed size. It counts the bytes of each flow, and tells bulk from the starts of flows.
//!
//! Each direction has an allowance that refills with time, and all of its frames are charged. So a transfer has none left
//! until it pauses, while a slow flow always has some. In doubt a frame is within its allowance: a flow that has lost its
//! place begins anew.

#[cfg(test)]
mod tests;

use std::hash::{BuildHasher, RandomState};

use crate::decode::Packets;
use crate::{Conversation, ConversationHash};

const WAYS: usize = 4;
/// The table takes its memory in pages of so many sets, when a flow needs them.
const PAGE_SETS: usize = 128;
/// A tick is about a millisecond.
const TICK_BITS: u32 = 20;
const TICKS_PER_SECOND: u32 = 954;
/// The count of a flow that was silent for so long begins anew.
const IDLE_TICKS: u32 = 60 * TICKS_PER_SECOND;
/// Suricata raises the last alerts of a silent connection after ten minutes.
const TCP_IDLE_TICKS: u32 = 660 * TICKS_PER_SECOND;
/// The time from the alert on a closing packet to its capture.
const CLOSED_TICKS: u32 = 2 * TICKS_PER_SECOND;
/// A probe and its answer are no open flow.
const MIN_OPEN_PACKETS: u8 = 3;
/// A longer frame needs only so much allowance.
const MAX_COST: u16 = 1514;
/// For frames with payload, and for empty TCP segments. The acknowledgments of a download must not use up the allowance
/// of the next request.
const BUCKETS: [Bucket; 2] = [
    Bucket {
        bytes: 32 << 10,
        bytes_per_tick: 4,
    },
    Bucket {
        bytes: 4 << 10,
        bytes_per_tick: 1,
    },
];
const FIN: u8 = 0x01;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;

/// The size of a token bucket, and how fast it refills.
struct Bucket {
    bytes: u16,
    bytes_per_tick: u32,
}

/// What the table needs of a frame.
#[derive(Clone, Copy, Debug, Default)]
pub struct FlowPacket {
    /// Identifies the flow within its table.
    pub hash: u64,
    stamp_ns: u64,
    wire_length: u32,
    direction: u8,
    tcp_flags: Option<u8>,
    is_empty: bool,
    has_own_flow: bool,
}

/// Whether a frame is the start of its flow, or part of a slow one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Allowance {
    Within,
    /// The first frame beyond the allowance that its flow has in this second of the clock.
    FirstBeyond,
    Beyond,
}

/// What the table knows of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tracked {
    /// The bytes on the wire that precede it in its flow, in both directions. 0 for frames without IP, and for later
    /// fragments, whose flow is not known.
    pub offset: u32,
    pub allowance: Allowance,
}

#[derive(Clone, Copy, Debug, Default)]
struct Entry {
    hash: u64,
    last_tick: u32,
    bytes: u32,
    /// What each direction has taken from each bucket.
    spent: [[u16; 2]; 2],
    /// The last second with a frame beyond the allowance.
    beyond_second: u32,
    packets: u8,
    is_tcp: bool,
    is_closed: [bool; 2],
}

/// The entries among which a flow can be.
#[derive(Clone, Copy, Debug, Default)]
#[repr(align(128))]
pub struct FlowSet([Entry; WAYS]);

/// The flows of one receive queue.
#[derive(Debug)]
pub struct FlowTable {
    /// Secret, so that a sender cannot choose addresses that collide.
    seed: [u64; 2],
    pages: Box<[Option<Box<[FlowSet; PAGE_SETS]>>]>,
}

impl FlowTable {
    /// A table that takes up to so much memory, 32 bytes for each flow.
    #[must_use]
    pub fn new(bytes: usize) -> Self {
        let random = RandomState::new();
        Self {
            seed: [0, 1].map(|n: u8| random.hash_one(n)),
            pages: vec![None; (bytes / size_of::<[FlowSet; PAGE_SETS]>()).max(1)].into(),
        }
    }

    /// Reads the headers of a frame.
    #[must_use]
    pub fn decode(&self, frame: &[u8], wire_length: u32, stamp_ns: u64) -> FlowPacket {
        let conversation = Conversation::of(frame);
        let ConversationHash { value, direction } = conversation.hash(self.seed);
        let tcp = conversation.segment.and_then(|segment| segment.tcp);
        let portless = (!conversation.has_ports() && !conversation.is_fragment)
            .then(|| Packets::of(frame).innermost_ip()?.protocol())
            .flatten();
        FlowPacket {
            hash: value
                .wrapping_add(portless.map_or(0, |protocol| self.seed[0].wrapping_mul(protocol.into()))),
            stamp_ns,
            wire_length,
            direction: direction as u8,
            tcp_flags: tcp.map(|tcp| tcp.flags),
            is_empty: tcp.is_some()
                && conversation
                    .segment
                    .is_some_and(|segment| segment.payload_bytes == 0),
            has_own_flow: conversation.has_ports() || portless.is_some(),
        }
    }

    /// The memory that [`Self::track`] will read for a flow, so that it can be prefetched.
    #[must_use]
    #[inline]
    pub fn set_of(&self, hash: u64) -> Option<&FlowSet> {
        let index = self.index(hash);
        Some(&self.pages[index / PAGE_SETS].as_ref()?[index % PAGE_SETS])
    }

    #[inline]
    fn index(&self, hash: u64) -> usize {
        ((u128::from(hash) * (self.pages.len() * PAGE_SETS) as u128) >> 64) as usize
    }

    /// Counts a frame for its flow.
    pub fn track(&mut self, packet: &FlowPacket) -> Tracked {
        let now = tick(packet.stamp_ns);
        let index = self.index(packet.hash);
        let FlowSet(set) = &mut self.pages[index / PAGE_SETS].get_or_insert_with(new_page)[index % PAGE_SETS];
        let way = set.iter().position(|entry| entry.hash == packet.hash);
        let way = way.unwrap_or_else(|| {
            let way = (0..WAYS).min_by_key(|way| set[*way].worth(now)).unwrap_or(0);
            set[way] = Entry::default();
            way
        });
        set[way].add(packet, now)
    }

    /// Whether an analyzer may still raise an alert on a flow.
    #[must_use]
    pub fn is_open(&self, hash: u64, now_ns: u64) -> bool {
        let mut entries = self.set_of(hash).into_iter().flat_map(|set| &set.0);
        entries.any(|entry| {
            entry.hash == hash && entry.packets >= MIN_OPEN_PACKETS && !entry.has_ended(tick(now_ns))
        })
    }
}

#[cold]
#[inline(never)]
fn new_page() -> Box<[FlowSet; PAGE_SETS]> {
    Box::new(std::array::from_fn(|_| FlowSet::default()))
}

#[inline]
fn tick(ns: u64) -> u32 {
    (ns >> TICK_BITS) as u32
}

impl Entry {
    #[inline]
    fn has_ended(&self, now: u32) -> bool {
        let timeout = match (self.is_closed, self.is_tcp) {
            ([true, _] | [_, true], _) => CLOSED_TICKS,
            (_, true) => TCP_IDLE_TICKS,
            (_, false) => IDLE_TICKS,
        };
        now.wrapping_sub(self.last_tick) > timeout
    }

    /// A new flow replaces the entry that is worth least, so a flood of single packets replaces only its own kind.
    #[inline]
    fn worth(&self, now: u32) -> u8 {
        if self.has_ended(now) { 0 } else { self.packets }
    }

    #[inline]
    fn add(&mut self, packet: &FlowPacket, now: u32) -> Tracked {
        let flags = packet.tcp_flags.unwrap_or(0);
        if flags & (SYN | ACK) == SYN {
            *self = Self::default();
        }
        let idle = now.wrapping_sub(self.last_tick);
        if idle > 0 {
            self.refill(idle);
        }
        let offset = if idle > IDLE_TICKS { 0 } else { self.bytes };
        let direction = usize::from(packet.direction);
        let closes = flags & (FIN | RST) != 0 && !std::mem::replace(&mut self.is_closed[direction], true);
        (self.hash, self.last_tick) = (packet.hash, now);
        self.bytes = offset.saturating_add(packet.wire_length);
        self.packets = self.packets.saturating_add(1);
        self.is_tcp |= packet.tcp_flags.is_some();
        let allowance = if self.charge(packet) || closes {
            Allowance::Within
        } else {
            let second = (packet.stamp_ns / 1_000_000_000) as u32;
            match std::mem::replace(&mut self.beyond_second, second) == second {
                true => Allowance::Beyond,
                false => Allowance::FirstBeyond,
            }
        };
        Tracked {
            offset: if packet.has_own_flow { offset } else { 0 },
            allowance,
        }
    }

    #[inline]
    fn refill(&mut self, ticks: u32) {
        for direction in &mut self.spent {
            for (spent, bucket) in direction.iter_mut().zip(&BUCKETS) {
                *spent = u32::from(*spent).saturating_sub(ticks.saturating_mul(bucket.bytes_per_tick)) as u16;
            }
        }
    }

    /// Returns whether the bucket had enough.
    #[inline]
    fn charge(&mut self, packet: &FlowPacket) -> bool {
        let kind = usize::from(packet.is_empty);
        let (spent, size) = (
            &mut self.spent[usize::from(packet.direction)][kind],
            BUCKETS[kind].bytes,
        );
        let cost = u16::try_from(packet.wire_length).unwrap_or(u16::MAX);
        let had_enough = size - *spent >= cost.min(MAX_COST);
        *spent = spent.saturating_add(cost).min(size);
        had_enough
    }
}
