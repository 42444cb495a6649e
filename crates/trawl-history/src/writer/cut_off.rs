//! Keeps only the first bytes of each flow. Frames that are not IP, and later fragments, are always kept.

use std::hash::{BuildHasher, RandomState};

use trawl_filter::{Flow, Role};

use crate::SECOND_NS;
use crate::block::Packet;

/// 4 MiB. A flow that loses its slot to another one begins anew.
const SLOTS: usize = 1 << 18;
/// A flow that was silent for so many seconds begins anew.
const IDLE_SECONDS: u32 = 60;

#[derive(Clone, Copy, Default)]
struct Slot {
    /// Hash of the flow. Its key is random, so an attacker cannot get a flow cut off by a collision.
    hash: u64,
    bytes: u32,
    last_second: u32,
}

pub(super) struct CutOff {
    limit: u64,
    hasher: RandomState,
    slots: Vec<Slot>,
}

impl CutOff {
    pub fn new(limit: u64) -> Self {
        Self {
            limit,
            hasher: RandomState::new(),
            slots: vec![Slot::default(); SLOTS],
        }
    }

    /// Counts a packet for its flow. The one that crosses the limit is kept whole.
    pub fn keeps(&mut self, packet: &Packet<'_>) -> bool {
        let Some((flow, role)) = Flow::of(packet.bytes).filter(|(_, role)| *role != Role::LaterFragment)
        else {
            return true;
        };
        let (hash, second) = (self.hasher.hash_one(flow), (packet.stamp_ns / SECOND_NS) as u32);
        let slot = &mut self.slots[hash as usize % SLOTS];
        let is_new =
            slot.hash != hash || role == Role::Syn || second.abs_diff(slot.last_second) > IDLE_SECONDS;
        let before = if is_new { 0 } else { slot.bytes };
        *slot = Slot {
            hash,
            bytes: before.saturating_add(packet.wire_length),
            last_second: second,
        };
        u64::from(before) < self.limit
    }
}
