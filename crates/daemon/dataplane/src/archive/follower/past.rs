//! Puts together the past of a flow: first from the complete history of each queue, then from the flow history.

use std::mem::take;
use std::ops::Range;

use trawl_control::{ArchiveEvent, OmissionCause};
use trawl_filter::Conversation;
use trawl_history::Packet;
use trawl_history::archive::Gap;

use super::{Follower, STAMP_DELAY_NS, UNSEEN_START_NS};
use crate::archive::flow_starts::FlowStarts;
use crate::archive::messages::QueuePast;
use crate::archive::{SAME_STAMP_NS, gaps, limit, tcp};
use crate::clock::EVENT_PRECISION_NS;
use crate::ring::flow_history::whole_second;

/// What the flow history may add when the later frames have taken all the room. The start of a flow is smaller.
const START_BYTES: usize = 64 << 10;

pub(super) struct PendingPast {
    event_ns: u64,
    /// For each queue that has answered, where its complete history began.
    seams_ns: Vec<Option<u64>>,
    /// Whether a flow table has the flow as open.
    is_open: bool,
    /// Events that want to join.
    pub deferred: Vec<ArchiveEvent>,
}

impl PendingPast {
    pub fn new(queues: usize, event_ns: u64) -> Self {
        Self {
            event_ns,
            seams_ns: vec![None; queues],
            is_open: false,
            deferred: Vec::new(),
        }
    }

    pub fn awaits_queues(&self) -> bool {
        self.seams_ns.contains(&None)
    }

    fn seam_ns(&self) -> u64 {
        self.seams_ns.iter().flatten().copied().max().unwrap_or(0)
    }
}

fn size(packet: &Packet<'_>) -> usize {
    packet.bytes.len()
}

impl Follower {
    /// Takes the answer of a queue. After the last one, returns the events that have waited for it.
    pub fn add_past(&mut self, answer: QueuePast) -> Vec<ArchiveEvent> {
        let is_own = |packet: &Packet<'_>| packet.stamp_ns >= answer.from_ns && self.has(packet);
        let are_all_own = answer.records.packets().all(|packet| is_own(&packet));
        let own = match are_all_own {
            true => answer.records,
            false => Vec::from_iter(answer.records.packets().filter(is_own))[..].into(),
        };
        // The live frames so far are few, and must follow past frames with the same stamp.
        let live = std::mem::replace(&mut self.records, own);
        live.packets().for_each(|packet| self.records.push(&packet));
        self.gaps.extend(answer.gaps);
        let Some(past) = &mut self.past else {
            return Vec::new();
        };
        past.seams_ns[answer.queue] = Some(answer.from_ns);
        past.is_open |= answer.is_open;
        if past.awaits_queues() {
            return Vec::new();
        }
        let (event_ns, deferred) = (past.event_ns, take(&mut past.deferred));
        let mut packets = self.records.sorted();
        let cuts = limit::apply(&mut packets, event_ns, self.max_bytes(), size);
        let room = self.max_bytes().saturating_sub(packets.iter().map(size).sum());
        if !cuts.is_empty() {
            self.records = packets[..].into();
            self.gaps.extend(cuts);
        }
        self.note_cuts(event_ns);
        // Much room is left when only a storm has cut the past.
        let goes_on = self.uncut_until_ns == u64::MAX || room > self.max_bytes() / 2;
        self.room = self.room.and(goes_on.then_some(room));
        deferred
    }

    fn note_cuts(&mut self, event_ns: u64) {
        for Gap { period, .. } in self
            .gaps
            .iter()
            .filter(|gap| gap.cause == OmissionCause::FlowLimit)
        {
            match period.start >= event_ns + EVENT_PRECISION_NS {
                true => self.uncut_until_ns = self.uncut_until_ns.min(period.start),
                false => self.uncut_from_ns = self.uncut_from_ns.max(period.end.min(event_ns)),
            }
        }
    }

    /// The period that it needs from the flow history, which may be empty. `None` unless its past can be finished now
    /// that all queues have come to this time.
    pub fn wanted_flow_start(&self, reached_ns: u64) -> Option<Range<u64>> {
        let past = self.past.as_ref().filter(|past| !past.awaits_queues())?;
        (reached_ns > past.seam_ns().max(past.event_ns + SAME_STAMP_NS)).then(|| self.from_ns..past.seam_ns())
    }

    /// Adds the frames of the flow history, and decides where the flow begins and what it lacks.
    pub fn finish_past(&mut self, starts: &FlowStarts) {
        let Some(past) = self.past.take() else { return };
        let (later, mut packets) = (take(&mut self.records), self.take_flow_start(&past, starts));
        // Later fragments share the allowance of their two hosts, so no mark says that this flow lacks some.
        let has_fragments = packets
            .iter()
            .any(|packet| Conversation::of(packet.bytes).is_fragment);
        let sure_from_ns = past.seam_ns().min(if has_fragments {
            u64::MAX
        } else {
            starts.sure_from_ns
        });
        packets.extend(later.packets());
        packets.sort_by_key(|packet| packet.stamp_ns);

        let has_opening = self.start_ns == self.from_ns && self.find_start(&packets, past.event_ns);
        packets.retain(|packet| packet.stamp_ns >= self.from_ns);
        let first_hole_ns =
            tcp::holes(&packets).map(|holes| holes.iter().map(|hole| hole.start).min().unwrap_or(u64::MAX));
        // The flow history drops a closed flow, and only later packets would show that.
        let has_end = past.is_open || packets.last().is_some_and(|last| last.stamp_ns >= sure_from_ns);
        if !(has_opening && has_end && first_hole_ns >= Some(sure_from_ns)) {
            self.gaps.push(Gap::new(
                OmissionCause::OnlyFlowStarts,
                self.from_ns..sure_from_ns,
            ));
        }
        gaps::join(&mut self.gaps, 0);
        self.note_cuts(past.event_ns);
        self.records = packets[..].into();
    }

    /// The frames from before the complete history, as far as they have room. Notes their gaps.
    fn take_flow_start<'a>(&mut self, past: &PendingPast, starts: &'a FlowStarts) -> Vec<Packet<'a>> {
        let mut packets = Vec::new();
        for (queue, record) in starts.records(self.tag) {
            let (packet, period) = (
                record.frame.packet(self.snaplen()),
                self.from_ns..past.seams_ns[queue].unwrap_or(0),
            );
            if record.marks_bulk {
                let bulk = gaps::overlap(&(packet.stamp_ns..whole_second(packet.stamp_ns).end), &period);
                self.gaps
                    .extend(bulk.map(|bulk| Gap::new(OmissionCause::OnlyFlowStarts, bulk)));
            } else if period.contains(&packet.stamp_ns) && self.has(&packet) {
                packets.push(packet);
            }
        }
        packets.sort_by_key(|packet| packet.stamp_ns);
        let room = self.room.unwrap_or(0).max(START_BYTES.min(self.max_bytes() / 8));
        self.gaps
            .extend(limit::apply(&mut packets, past.event_ns, room, size));
        self.room = self
            .room
            .map(|room| room.saturating_sub(packets.iter().map(size).sum()));
        packets
    }

    /// Moves the start up to the flow's first packet, behind earlier connections. Returns whether that packet is a SYN.
    fn find_start(&mut self, packets: &[Packet<'_>], event_ns: u64) -> bool {
        let latest_ns = self.flow.start_ns.unwrap_or(event_ns).min(event_ns);
        let earlier =
            &packets[..packets.partition_point(|packet| packet.stamp_ns <= latest_ns + SAME_STAMP_NS)];
        let opening_ns = tcp::last_opening_ns(earlier);
        let otherwise_ns = match earlier.first() {
            Some(first) => first.stamp_ns.min(self.stated_start_ns()),
            None if self.flow.start_ns.is_some() => latest_ns.saturating_sub(STAMP_DELAY_NS),
            None => self.stated_start_ns(),
        };
        self.start_ns = opening_ns
            .unwrap_or(otherwise_ns)
            .min(latest_ns)
            .max(self.from_ns);
        self.from_ns = self.start_ns;
        self.loss_lead_ns = opening_ns.map_or(UNSEEN_START_NS, |_| 0);
        opening_ns.is_some()
    }
}
