//! Puts together the past of a flow: first from the complete history of each queue, then from the flow history.

use std::mem::take;
use std::ops::Range;

use trawl_control::{ArchiveEvent, OmissionCause};
use trawl_history::Packet;
use trawl_history::archive::Gap;
use trawl_proof::{Connection, Decoder, FlowKind, Frame};

use super::{Follower, STAMP_DELAY_NS, UNSEEN_START_NS};
use crate::archive::flow_starts::FlowStarts;
use crate::archive::messages::QueuePast;
use crate::archive::{REORDER_NS, SAME_STAMP_NS, gaps, limit, proof_frame, start};
use crate::clock::EVENT_PRECISION_NS;
use crate::ring::flow_history::whole_second;

/// What the flow history may add when the later frames have taken all the room. The start of a flow is smaller.
const START_BYTES: usize = 64 << 10;

pub(super) struct PendingPast {
    pub event_ns: u64,
    /// For each queue that has answered, where its complete history began.
    seams_ns: Vec<Option<u64>>,
    /// Events that want to join.
    pub deferred: Vec<ArchiveEvent>,
}

impl PendingPast {
    pub fn new(queues: usize, event_ns: u64) -> Self {
        Self {
            event_ns,
            seams_ns: vec![None; queues],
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
        for packet in answer.records.packets() {
            self.vlans.observe(packet.bytes, &self.flow.vlans);
        }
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
        if past.awaits_queues() {
            return Vec::new();
        }
        let (event_ns, deferred) = (past.event_ns, take(&mut past.deferred));
        let mut packets = self.records.sorted();
        let count = packets.len();
        // An earlier connection must not take the room.
        if packets.iter().map(size).sum::<usize>() > self.max_bytes() / 2
            && let Some(start_ns) = self
                .find_start(&packets, event_ns)
                .filter(|ns| *ns > packets[0].stamp_ns)
        {
            (self.start_ns, self.from_ns) = (start_ns, start_ns);
            packets.retain(|packet| packet.stamp_ns >= start_ns);
        }
        let cuts = limit::apply(&mut packets, event_ns, self.max_bytes(), size);
        let room = self.max_bytes().saturating_sub(packets.iter().map(size).sum());
        if packets.len() < count {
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
        (reached_ns > past.seam_ns().max(past.event_ns + 2 * REORDER_NS))
            .then(|| self.from_ns..past.seam_ns())
    }

    /// Adds the frames of the flow history, and decides where the flow begins and what it lacks.
    pub fn finish_past(&mut self, starts: &FlowStarts) {
        let Some(past) = self.past.take() else { return };
        let (later, mut packets) = (take(&mut self.records), self.read_flow_start(&past, starts));
        let with_later = |earlier: &[_]| {
            let mut all = Vec::from_iter(earlier.iter().copied().chain(later.packets()));
            all.sort_by_key(|packet| packet.stamp_ns);
            all
        };
        if let Some(start_ns) = self.find_start(&with_later(&packets), past.event_ns) {
            (self.start_ns, self.from_ns, self.loss_lead_ns) = (start_ns, start_ns, UNSEEN_START_NS);
        }
        packets.retain(|packet| packet.stamp_ns >= self.from_ns);
        let room = self.room.unwrap_or(0).max(START_BYTES.min(self.max_bytes() / 8));
        self.gaps
            .extend(limit::apply(&mut packets, past.event_ns, room, size));
        self.room = self
            .room
            .map(|room| room.saturating_sub(packets.iter().map(size).sum()));

        let mut packets = with_later(&packets);
        // The first live frames were taken before the past showed the VLANs of the flow.
        packets.retain(|packet| {
            packet.stamp_ns >= self.from_ns && self.vlans.belongs(packet.bytes, &self.flow.vlans)
        });
        self.last_frame.wall_ns = packets
            .last()
            .map_or(0, |last| last.stamp_ns)
            .max(self.last_frame.wall_ns);
        let recorded_from_ns = self.recorded_from_ns(&packets, past.seam_ns(), starts);
        self.gaps.push(Gap::new(
            OmissionCause::OnlyFlowStarts,
            self.from_ns..recorded_from_ns,
        ));
        gaps::join(&mut self.gaps, 0);
        self.note_cuts(past.event_ns);
        self.records = packets[..].into();
    }

    /// The time from which the histories vouch for every frame of the flow, apart from marked bulk.
    fn recorded_from_ns(&self, packets: &[Packet<'_>], seam_ns: u64, starts: &FlowStarts) -> u64 {
        if seam_ns <= self.from_ns {
            return seam_ns;
        }
        let (mut decoder, mut connection) = (Decoder::default(), Connection::default());
        let (mut openings, mut has_handshake) = (Vec::new(), false);
        for segment in packets
            .iter()
            // What a mirror has sliced off says nothing about the histories.
            .filter_map(|packet| {
                decoder.add(Frame {
                    wire_length: u32::MAX,
                    ..proof_frame(packet)
                })
            })
        {
            openings.extend(connection.add(segment));
            has_handshake |= connection.has_handshake()
                && matches!(openings[..], [syn] if syn.stamp_ns <= self.from_ns + SAME_STAMP_NS);
        }
        let sure_from_ns = starts.history.sure_from_ns.min(seam_ns);
        let is_any_before = |holes: Vec<Range<u64>>, ns: u64| holes.iter().any(|hole| hole.start < ns);
        if is_any_before(decoder.take_holes(u64::MAX), seam_ns) {
            // Later fragments share the allowance of their two hosts, so no mark says that this flow lacks some.
            seam_ns
        } else if self.kind == FlowKind::Tcp
            && has_handshake
            && self.from_ns >= starts.history.unbroken_from_ns
            && !is_any_before(connection.take_holes(u64::MAX), sure_from_ns)
        {
            // The queues of both directions have kept the connection since its first frames.
            self.from_ns
        } else {
            sure_from_ns
        }
    }

    /// The frames from before the complete history, in order. Notes the bulk that they lack.
    fn read_flow_start<'a>(&mut self, past: &PendingPast, starts: &'a FlowStarts) -> Vec<Packet<'a>> {
        let from_ns = self.from_ns;
        let period = |queue: usize| from_ns..past.seams_ns[queue].unwrap_or(0);
        for (queue, ns) in starts.bulk_marks(self.tag) {
            let bulk = gaps::overlap(&(ns..whole_second(ns).end), &period(queue));
            self.gaps
                .extend(bulk.map(|bulk| Gap::new(OmissionCause::OnlyFlowStarts, bulk)));
        }
        let mut packets = Vec::from_iter(starts.records(self.tag).filter_map(|(queue, record)| {
            let packet = record.frame.packet(self.snaplen());
            (!record.marks_bulk && period(queue).contains(&packet.stamp_ns)).then_some(packet)
        }));
        for packet in &packets {
            self.vlans.observe(packet.bytes, &self.flow.vlans);
        }
        packets.retain(|packet| self.has(packet));
        packets.sort_by_key(|packet| packet.stamp_ns);
        packets
    }

    /// Where the flow begins, behind earlier connections. `None` for a follower that continues another one.
    fn find_start(&self, packets: &[Packet<'_>], event_ns: u64) -> Option<u64> {
        if self.start_ns != self.from_ns {
            return None;
        }
        let (stated_ns, is_late) = (
            self.stated_start_ns(),
            self.events.iter().any(|(_, event)| event.is_late),
        );
        let mut stamps = packets.iter().map(|packet| packet.stamp_ns);
        let last_ns = stamps.rfind(|ns| (is_late || stated_ns <= *ns) && *ns <= event_ns + SAME_STAMP_NS);
        let latest_ns = self.flow.start_ns.or(last_ns).unwrap_or(event_ns).min(event_ns);
        let found_ns = start::find(self.kind, packets, latest_ns..=event_ns)
            .filter(|ns| *ns <= latest_ns + SAME_STAMP_NS);
        let start_ns = match (found_ns, self.flow.start_ns, self.kind) {
            (Some(ns), None, FlowKind::Connectionless) => ns.saturating_sub(SAME_STAMP_NS).min(stated_ns),
            (Some(ns), ..) => ns,
            (None, Some(_), _) => latest_ns.saturating_sub(STAMP_DELAY_NS),
            (None, None, _) => stated_ns,
        };
        Some(start_ns.min(latest_ns).max(self.from_ns))
    }
}
