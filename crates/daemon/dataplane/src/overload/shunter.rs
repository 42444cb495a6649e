//! Decides which flows of a queue the kernel drops.
//!
//! Every decision holds until the end of its second on the clock. The flow history has marked a fast flow as lacking frames
//! for just that long, so it needs to know nothing of the shunt. Each second begins without a shunt, and names its flows anew.

use trawl_filter::flow_table::{Allowance, FlowMark, TrackedFrame};

use super::Priority;
use super::log::ShuntLog;
use super::pressure::Pressure;
use crate::flow_tag::{FlowTag, TagMap};
use crate::kernel_cut::UnwantedBulk;
use crate::ring::flow_history::whole_second;
use crate::ring::shunt::{Fill, ShuntReason, ShuntSlot};

/// How long a flow is fast before it can be shunted. An alert on its handshake arrives within this time, and spares it.
pub(super) const GRACE_NS: u64 = 250_000_000;
/// A flow that was not fast for so long gets that time again.
const FAST_KEPT_NS: u64 = 2_000_000_000;
/// Further flows are not shunted.
const MAX_FAST_FLOWS: usize = 65_536;

#[derive(Debug)]
struct FastFlow {
    since_ns: u64,
    seen_ns: u64,
    /// Whether it is left alone for the rest of this second.
    is_spared: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Shunter {
    ring: Pressure,
    now_ns: u64,
    /// The highest priority whose flows are named now. A backlog that shrinks costs no further flow.
    level: Option<Priority>,
    /// The flows that were named in this second.
    named: Vec<(FlowTag, ShuntSlot)>,
    fast: TagMap<FastFlow>,
    pub unwanted: UnwantedBulk,
    /// Of the shunts under overload.
    pub log: ShuntLog,
}

impl Shunter {
    /// Judges the overload by the state of the buffers, before a batch is received. In another second, returns the slots of all named
    /// flows, which the caller must lift: the kernel ends a shunt by another clock, which a step of this one does not move.
    pub fn observe(&mut self, ring: Fill, for_analyzers: Option<Priority>, now_ns: u64) -> Vec<ShuntSlot> {
        let mut released = Vec::new();
        if !self.is_current(now_ns) {
            released.extend(self.release(|_| true));
            self.fast.retain(|_, flow| {
                flow.is_spared = false;
                now_ns.abs_diff(flow.seen_ns) < FAST_KEPT_NS
            });
        }
        self.now_ns = now_ns;
        let for_ring = self.ring.observe(ring, Priority::EncryptedBulk);
        self.level = for_analyzers.max(for_ring);
        released
    }

    /// Takes each frame of the queue. Returns why its flow should be shunted, unless something wants it.
    #[inline]
    pub fn shunt_reason(&mut self, tag: FlowTag, tracked: &TrackedFrame) -> Option<ShuntReason> {
        match tracked.allowance {
            Allowance::Within => {
                if tracked.offset == 0 {
                    // A new connection on the ports of a fast one gets its own grace.
                    self.fast.remove(&tag);
                }
                return None;
            }
            Allowance::FirstBeyond => self.note_fast(tag),
            Allowance::Beyond => {}
        }
        let reason = if self.unwanted.has(tracked.mark) {
            ShuntReason::Unwanted
        } else if self.is_shed(tracked.mark) {
            ShuntReason::Overload
        } else {
            return None;
        };
        let flow = self.fast.get(&tag)?;
        (!flow.is_spared && self.now_ns >= flow.since_ns + GRACE_NS).then_some(reason)
    }

    /// Whether the overload costs a flow with this mark.
    #[inline]
    fn is_shed(&self, mark: FlowMark) -> bool {
        Some(Priority::of(mark)) <= self.level
    }

    /// Shunts a flow under overload, and otherwise spares it for this second. For flows that the log of cuts has no room for.
    pub fn shunt_or_spare(&mut self, tag: FlowTag, mark: FlowMark) -> Option<ShuntReason> {
        let reason = self.is_shed(mark).then_some(ShuntReason::Overload);
        if reason.is_none() {
            self.spare(tag);
        }
        reason
    }

    fn note_fast(&mut self, tag: FlowTag) {
        let known = self.fast.get(&tag);
        let flow = FastFlow {
            since_ns: known.map_or(self.now_ns, |known| known.since_ns),
            seen_ns: self.now_ns,
            is_spared: false,
        };
        if self.fast.len() < MAX_FAST_FLOWS || self.fast.contains_key(&tag) {
            self.fast.insert(tag, flow);
        }
    }

    /// Whether a frame is of the present second, and so can name its flow.
    pub fn is_current(&self, stamp_ns: u64) -> bool {
        whole_second(self.now_ns).contains(&stamp_ns)
    }

    pub fn spare(&mut self, tag: FlowTag) {
        self.fast.entry(tag).and_modify(|flow| flow.is_spared = true);
    }

    pub fn note_named(&mut self, tag: FlowTag, slot: ShuntSlot) {
        self.named.push((tag, slot));
    }

    /// Returns the slots of the named flows that `is_wanted` accepts, which the caller must lift.
    pub fn release(&mut self, is_wanted: impl Fn(FlowTag) -> bool) -> impl Iterator<Item = ShuntSlot> {
        self.named
            .extract_if(.., move |(tag, _)| is_wanted(*tag))
            .map(|(_, slot)| slot)
    }
}
