//! Puts together the past of a flow: first from the complete history of each queue, then from the flow history in memory, and
//! from disk if these do not reach its beginning.

use std::mem::take;
use std::ops::Range;

use trawl_control::{ArchiveEvent, OmissionCause};
use trawl_history::Packet;
use trawl_history::archive::{Gap, Records};
use trawl_proof::{Connection, Decoder, FlowKind, Frame, Periods};

use super::{Follower, STAMP_DELAY_NS, flow_of};
use crate::archive::flow_search::{FlowQuery, FoundFlow};
use crate::archive::messages::{QueuePast, bytes_of};
use crate::archive::{REORDER_NS, SAME_STAMP_NS, limit, proof_frame, start};
use crate::clock::EVENT_PRECISION_NS;
use crate::gaps;
use crate::past::distinct;
use crate::past::flows_in_memory::FlowsInMemory;
use crate::ring::flow_history::whole_second;

/// What the flow history may add when the later frames have taken all the room. The start of a flow is smaller.
const START_BYTES: usize = 64 << 10;

pub(super) struct PendingPast {
    pub event_ns: u64,
    /// For each queue that has answered, where its complete history began.
    seams_ns: Vec<Option<u64>>,
    /// Events that want to join.
    pub deferred: Vec<ArchiveEvent>,
    /// A copy, because the flow history goes on evicting while the disk is read.
    memory: Option<FlowStart>,
}

/// What the flow history in memory had of a flow before the complete history.
#[derive(Default)]
struct FlowStart {
    records: Records,
    bulk: Vec<Range<u64>>,
    sure_from_ns: u64,
    unbroken_from_ns: u64,
}

impl PendingPast {
    pub fn new(queues: usize, event_ns: u64) -> Self {
        Self {
            event_ns,
            seams_ns: vec![None; queues],
            deferred: Vec::new(),
            memory: None,
        }
    }

    pub fn buffered_bytes(&self) -> usize {
        bytes_of(&self.deferred) + self.memory.as_ref().map_or(0, |memory| memory.records.bytes())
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

fn in_order<'a>(earlier: impl Iterator<Item = Packet<'a>>, later: &'a Records) -> Vec<Packet<'a>> {
    let mut all = Vec::from_iter(earlier.chain(later.packets()));
    all.sort_by_key(|packet| packet.stamp_ns);
    all
}

/// What the frames of a flow show of its numbers.
struct SequenceFacts {
    /// Whether the frames begin with the handshake of their only connection.
    has_handshake: bool,
    has_opening: bool,
    /// The beginning of the first hole in sequence numbers, and in fragments.
    hole_ns: u64,
    fragment_hole_ns: u64,
}

impl SequenceFacts {
    fn of(packets: &[Packet<'_>], from_ns: u64) -> Self {
        let (mut decoder, mut connection) = (Decoder::default(), Connection::default());
        let (mut openings, mut has_handshake) = (Vec::new(), false);
        for packet in packets.iter().filter(|packet| packet.stamp_ns >= from_ns) {
            // What a mirror has sliced off says nothing about the histories.
            let frame = Frame {
                wire_length: u32::MAX,
                ..proof_frame(packet)
            };
            if let Some(segment) = decoder.add(frame) {
                openings.extend(connection.add(segment).begun());
                has_handshake |= connection.has_handshake()
                    && matches!(openings[..], [syn] if syn.stamp_ns <= from_ns + SAME_STAMP_NS);
            }
        }
        let first = |holes: Vec<Range<u64>>| holes.iter().map(|hole| hole.start).fold(u64::MAX, u64::min);
        Self {
            has_handshake,
            has_opening: connection.has_opening() == Some(true),
            hole_ns: first(connection.take_holes(u64::MAX)),
            fragment_hole_ns: first(decoder.take_holes(u64::MAX)),
        }
    }
}

/// The time from which the stores would have every frame of a flow, up to its start. A mark of bulk shows earlier frames.
fn silent_since_ns(memory: &FlowStart, disk: &FoundFlow, start_ns: u64) -> u64 {
    let on_disk = disk.recorded.gave_way.cut_from(disk.recorded.starts.iter());
    let recorded = Periods::from_iter(on_disk.into_iter().chain(Some(memory.sure_from_ns..u64::MAX)));
    let unrecorded = recorded.missing_in(&(0..start_ns));
    let unknown = unrecorded
        .iter()
        .chain(&memory.bulk)
        .chain(&disk.bulk)
        .chain(&disk.cuts);
    unknown
        .filter(|period| period.start < start_ns)
        .map(|period| period.end.min(start_ns))
        .fold(0, u64::max)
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
        if packets.iter().map(size).sum::<usize>() > self.max_bytes / 2
            && let Some(start_ns) = self
                .find_start(&packets, event_ns)
                .filter(|ns| *ns > packets[0].stamp_ns)
        {
            (self.start_ns, self.from_ns) = (start_ns, start_ns);
            packets.retain(|packet| packet.stamp_ns >= start_ns);
        }
        let cuts = limit::apply(&mut packets, event_ns, self.max_bytes, size);
        let room = self.max_bytes.saturating_sub(packets.iter().map(size).sum());
        if packets.len() < count {
            self.records = packets[..].into();
            self.gaps.extend(cuts);
        }
        self.note_cuts(event_ns);
        // Much room is left when only a storm has cut the past.
        let goes_on = self.uncut_until_ns == u64::MAX || room > self.max_bytes / 2;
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

    /// The period that the follower needs from the flow history, which may be empty. `None` unless the past can be finished now
    /// that all queues have come to this time.
    pub fn wanted_flow_start(&self, reached_ns: u64) -> Option<Range<u64>> {
        let past = self
            .past
            .as_ref()
            .filter(|past| !past.awaits_queues() && past.memory.is_none())?;
        (reached_ns > past.seam_ns().max(past.event_ns + 2 * REORDER_NS))
            .then(|| self.from_ns..past.seam_ns())
    }

    /// The flow of a hunt's hit may be only in the archive, under another event.
    pub fn reads_archive(&self) -> bool {
        self.events.iter().any(|(_, event)| event.hints.found_later)
    }

    /// Copies the frames of the flow from the flow history in memory.
    pub fn add_flow_start(&mut self, flows: &FlowsInMemory) {
        let Some(mut past) = self.past.take() else { return };
        let from_ns = self.from_ns;
        let period = |queue: usize| from_ns..past.seams_ns[queue].unwrap_or(0);
        let marks = flows.bulk_marks(self.tag).into_iter();
        let bulk = marks.filter_map(|(queue, ns)| gaps::overlap(&(ns..whole_second(ns).end), &period(queue)));
        let mut start = FlowStart {
            records: Records::default(),
            bulk: bulk.collect(),
            sure_from_ns: flows.history.sure_from_ns.min(past.seam_ns()),
            unbroken_from_ns: flows.history.unbroken_from_ns,
        };
        for (queue, record) in flows.records(self.tag) {
            if !record.marks_bulk && period(queue).contains(&record.frame.stamp_ns) {
                self.vlans.observe(record.frame.bytes, &self.flow.vlans);
                start.records.push(&record.frame.packet(self.snaplen()));
            }
        }
        past.memory = Some(start);
        self.past = Some(past);
    }

    /// What the follower needs from disk. `None` if memory has the flow from its beginning, or lacks only bulk that no ring has.
    pub fn wanted_from_disk(&self, disk_has_bulk: bool) -> Option<FlowQuery> {
        let past = self.past.as_ref()?;
        let memory = past.memory.as_ref()?;
        let packets = in_order(
            memory.records.packets().filter(|packet| self.has(packet)),
            &self.records,
        );
        let found_ns = self.find_start(&packets, past.event_ns);
        let start_ns = found_ns.unwrap_or(self.from_ns);
        let numbers = SequenceFacts::of(&packets, start_ns);
        let lacks_opening = found_ns.is_some() && self.kind == FlowKind::Tcp && !numbers.has_opening;
        let own = &packets[packets.partition_point(|packet| packet.stamp_ns < start_ns)..];
        let needed_ns = found_ns
            .filter(|_| self.kind == FlowKind::Connectionless)
            .and_then(|_| start::silent_from_ns(own, &gaps::periods(&self.gaps)))
            .map_or(start_ns, |ns| ns.min(start_ns));
        let lacks_start = needed_ns < self.recorded_from_ns(memory, &numbers, start_ns);
        let lacks_bulk =
            memory.bulk.iter().any(|bulk| bulk.end > start_ns) || numbers.fragment_hole_ns < past.seam_ns();
        let reads_archive = self.reads_archive();
        (lacks_opening || lacks_start || (lacks_bulk && (disk_has_bulk || reads_archive))).then(|| {
            FlowQuery {
                reads_archive,
                flow: flow_of(&self.flow),
                start_ns,
                may_begin_earlier: found_ns.is_some()
                    && (self.kind != FlowKind::Tcp || !numbers.has_handshake),
                starts_until_ns: memory.sure_from_ns,
                until_ns: past.seam_ns(),
                event_ns: past.event_ns,
                max_bytes: self.max_bytes,
                snaplen: self.snaplen(),
            }
        })
    }

    /// The time from which memory vouches for every frame of the flow, apart from marked bulk and later fragments.
    fn recorded_from_ns(&self, memory: &FlowStart, numbers: &SequenceFacts, from_ns: u64) -> u64 {
        // The queues of both directions have kept such a connection since its first frames.
        let is_unbroken = self.kind == FlowKind::Tcp
            && numbers.has_handshake
            && from_ns >= memory.unbroken_from_ns
            && numbers.hole_ns >= memory.sure_from_ns;
        if is_unbroken { from_ns } else { memory.sure_from_ns }
    }

    /// Adds the frames of the flow history and of the disk, and decides where the flow begins and what it lacks.
    pub fn finish_past(&mut self, disk: FoundFlow) {
        let Some(mut past) = self.past.take() else { return };
        let (later, memory) = (take(&mut self.records), past.memory.take().unwrap_or_default());
        let mut packets = self.earlier_packets(&memory.records, &disk, &later);
        if let Some(start_ns) = self.find_start(&in_order(packets.iter().copied(), &later), past.event_ns) {
            (self.start_ns, self.from_ns, self.loss_lead_ns) = (start_ns, start_ns, start::MIN_SILENCE_NS);
            self.silent_since_ns =
                (self.kind == FlowKind::Connectionless).then(|| silent_since_ns(&memory, &disk, start_ns));
        }
        packets.retain(|packet| packet.stamp_ns >= self.from_ns);
        // The limit must not pass for a hole in the histories, so this comes first.
        let unsure = self.unsure_periods(
            &past,
            &memory,
            &disk,
            &in_order(packets.iter().copied(), &later),
            &later,
        );
        let room = self.room.unwrap_or(0).max(START_BYTES.min(self.max_bytes / 8));
        self.gaps
            .extend(limit::apply(&mut packets, past.event_ns, room, size));
        self.gaps.extend(unsure);
        self.room = self
            .room
            .map(|room| room.saturating_sub(packets.iter().map(size).sum()));

        let mut packets = in_order(packets.into_iter(), &later);
        // The first live frames were taken before the past showed the VLANs of the flow.
        packets.retain(|packet| {
            packet.stamp_ns >= self.from_ns && self.vlans.belongs(packet.bytes, &self.flow.vlans)
        });
        self.last_frame.wall_ns = packets
            .last()
            .map_or(0, |last| last.stamp_ns)
            .max(self.last_frame.wall_ns);
        gaps::join(&mut self.gaps, 0);
        self.gaps.retain(|gap| gap.period.end > self.from_ns);
        self.note_cuts(past.event_ns);
        self.records = packets[..].into();
        self.has_unauthenticated_past = disk.recorded.unauthenticated.overlaps(&(self.from_ns..u64::MAX));
        self.earlier_losses = disk.recorded.losses;
    }

    /// The frames from before the complete history, each once and in order.
    fn earlier_packets<'a>(
        &mut self,
        memory: &'a Records,
        disk: &'a FoundFlow,
        later: &'a Records,
    ) -> Vec<Packet<'a>> {
        let cuts = self
            .gaps
            .iter()
            .filter(|gap| gap.cause == OmissionCause::FlowLimit);
        let (mut packets, counted) = (Vec::from_iter(memory.packets()), gaps::periods(cuts));
        if disk.records.bytes() > 0 {
            let known = memory.packets().chain(later.packets()).map(|packet| (0, packet));
            for (source, packet) in distinct(known.chain(disk.records.packets().map(|packet| (1, packet)))) {
                if source == 1 && !counted.contains(packet.stamp_ns) {
                    self.vlans.observe(packet.bytes, &self.flow.vlans);
                    packets.push(packet);
                }
            }
        }
        packets.retain(|packet| self.has(packet));
        packets.sort_by_key(|packet| packet.stamp_ns);
        packets
    }

    /// The periods before the complete history for which no store vouches. `packets` are those of all stores.
    fn unsure_periods(
        &self,
        past: &PendingPast,
        memory: &FlowStart,
        disk: &FoundFlow,
        packets: &[Packet<'_>],
        later: &Records,
    ) -> Vec<Gap> {
        let mut bulk = Periods::from_iter(memory.bulk.iter().chain(&disk.bulk).cloned());
        let (wanted, mut memory_from_ns) = (self.from_ns..u64::MAX, self.from_ns);
        if self.from_ns < past.seam_ns() {
            let numbers = SequenceFacts::of(packets, self.from_ns);
            let in_memory = (disk.records.bytes() > 0)
                .then(|| SequenceFacts::of(&in_order(memory.records.packets(), later), self.from_ns));
            memory_from_ns =
                self.recorded_from_ns(memory, in_memory.as_ref().unwrap_or(&numbers), self.from_ns);
            if numbers.fragment_hole_ns < past.seam_ns() {
                // Later fragments share the allowance of their two hosts, so no mark says that this flow lacks some.
                bulk.insert(self.from_ns..past.seam_ns());
            }
        }
        let mut recorded = disk.recorded.clone();
        recorded.starts.insert(memory_from_ns..u64::MAX);
        recorded.gave_way = recorded
            .gave_way
            .within(&(0..memory_from_ns))
            .into_iter()
            .collect();
        recorded.stored.clone_from(&recorded.starts);
        // Before the oldest record, the histories are merely too short.
        let first = recorded.starts.missing_in(&wanted).into_iter().next();
        recorded
            .stored
            .extend(first.filter(|first| self.resumed.is_none() && first.start == self.from_ns));
        let mut gaps = recorded.gaps(&wanted, &bulk);
        gaps.extend(
            disk.cuts
                .iter()
                .map(|cut| Gap::new(OmissionCause::FlowLimit, cut.clone())),
        );
        gaps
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
