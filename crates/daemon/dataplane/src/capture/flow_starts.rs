//! The few packets that an event or the present takes from the flow history and the archive, and what the file lacks in that time.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::hash::{BuildHasher, RandomState};
use std::ops::{ControlFlow, Range};

use trawl_control::{Omission, OmissionCause};
use trawl_filter::{Selection, mirrored_frame};
use trawl_history::archive::Gap;
use trawl_history::{Keys, Packet};
use trawl_pcapng::write;
use trawl_proof::Periods;

use super::CaptureSpec;
use super::balance::PastPart;
use super::encoder::{Encoded, PacketEncoder};
use super::past::{EventFlow, EventPast};
use crate::gaps;
use crate::past::{Recorded, Selector};
use crate::ring::flow_history::whole_second;

/// The part waits in memory for its file.
const MAX_BYTES: u64 = 4 << 20;

/// What the part may take of the room of a file.
pub(crate) fn room_within(room: u64) -> u64 {
    (room / 8).min(MAX_BYTES)
}

/// The first packets of a file.
#[derive(Debug)]
pub(crate) struct FlowStarts {
    pub encoded: Encoded,
    pub part: PastPart,
    pub omissions: Vec<Omission>,
    pub is_unauthenticated: bool,
}

/// A matching frame. Frames are ordered as in the file.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CollectedFrame {
    stamp_ns: u64,
    /// Keeps frames with equal stamps in the order of their queue.
    number: u64,
    queue: Option<u16>,
    wire_length: u32,
    bytes: Vec<u8>,
    /// A hash of the whole frame, by which duplicates are found after the snaplen has cut `bytes`.
    digest: Option<[u8; 8]>,
}

impl CollectedFrame {
    fn size(&self) -> u64 {
        write::packet_length(self.bytes.len(), self.queue.map(u32::from)) as u64
    }
}

/// Collects matching frames within a size. The event's flow keeps its oldest frames, and other flows their newest.
pub(crate) struct Collector<'a> {
    spec: &'a CaptureSpec,
    past: Option<&'a EventPast>,
    selection: Selection,
    flow: Option<EventFlow>,
    period: Range<u64>,
    room: u64,
    own: BinaryHeap<CollectedFrame>,
    others: BinaryHeap<Reverse<CollectedFrame>>,
    bytes: u64,
    count: u64,
    /// Frames of other flows are kept from this time on.
    others_from_ns: u64,
    hasher: RandomState,
    /// When the event's flow lacks frames.
    hole: Option<Range<u64>>,
}

impl<'a> Collector<'a> {
    pub fn new(spec: &'a CaptureSpec, past: Option<&'a EventPast>, period: Range<u64>, room: u64) -> Self {
        Self {
            spec,
            past,
            selection: spec.filter.clone().into(),
            flow: past.map(EventFlow::of),
            others_from_ns: past.map_or(0, |past| past.others_from_ns).max(period.start),
            period,
            room,
            own: BinaryHeap::new(),
            others: BinaryHeap::new(),
            bytes: 0,
            count: 0,
            hasher: RandomState::new(),
            hole: None,
        }
    }

    fn insert(&mut self, packet: &Packet<'_>, is_own: bool) {
        let (stamp_ns, length) = (packet.stamp_ns, packet.bytes.len());
        if !self.period.contains(&stamp_ns) || (!is_own && stamp_ns < self.others_from_ns) {
            return;
        }
        self.count += 1;
        let needs_digest = self.spec.drop_duplicates
            && length > self.spec.max_kept()
            && length >= packet.wire_length as usize;
        let compared = needs_digest.then(|| mirrored_frame(packet.bytes).unwrap_or(packet.bytes));
        let kept = CollectedFrame {
            stamp_ns,
            number: self.count,
            queue: packet.queue,
            wire_length: packet.wire_length,
            bytes: packet.bytes[..length.min(self.spec.max_kept())].into(),
            digest: compared.map(|bytes| self.hasher.hash_one(bytes).to_ne_bytes()),
        };
        self.bytes += kept.size();
        if is_own {
            self.own.push(kept);
        } else {
            self.others.push(Reverse(kept));
        }
        self.shrink();
    }

    fn shrink(&mut self) {
        while let Some(Reverse(oldest)) = self.others.peek()
            && (self.bytes > self.room || oldest.stamp_ns < self.others_from_ns)
        {
            self.bytes -= oldest.size();
            self.others_from_ns = self.others_from_ns.max(oldest.stamp_ns + 1);
            self.others.pop();
        }
        while self.bytes > self.room
            && let Some(newest) = self.own.pop()
        {
            self.bytes -= newest.size();
            self.add_hole(newest.stamp_ns..self.period.end);
        }
    }

    fn add_hole(&mut self, more: Range<u64>) {
        let more = more.start.max(self.period.start)..more.end.min(self.period.end);
        if !more.is_empty() {
            let hole = self.hole.get_or_insert(more.clone());
            *hole = hole.start.min(more.start)..hole.end.max(more.end);
        }
    }

    fn gaps(&self, period: &Range<u64>, recorded: &Recorded) -> Vec<Gap> {
        let Some(past) = self.past else {
            return recorded.gaps(period, &period.clone().into());
        };
        let mut gaps = recorded.gaps(period, &Periods::from_iter(self.hole.clone()));
        let others_from_ns = self.others_from_ns.clamp(period.start, period.end);
        let with_whole_flow = gaps::periods(&gaps).missing_in(&(others_from_ns..period.end));
        gaps.extend(gaps::explain(
            with_whole_flow,
            &[],
            OmissionCause::OnlyOtherFlowStarts,
        ));
        let without_room = past.others_from_ns.max(period.start)..others_from_ns;
        gaps.push(Gap::new(OmissionCause::NoRoomForOtherFlows, without_room));
        gaps
    }

    /// `None` when no frame matches.
    pub fn finish(self, recorded: &Recorded) -> Option<FlowStarts> {
        let stored_from_ns = recorded.stored.span().map(|span| span.start);
        let oldest_ns = stored_from_ns
            .into_iter()
            .chain(recorded.archived_from_ns)
            .min()?;
        let from_ns = if self.past.is_some() {
            self.period.start
        } else {
            self.others_from_ns
        };
        let period = Some(from_ns.max(oldest_ns)..self.period.end).filter(|period| !period.is_empty())?;
        let omissions = gaps::omissions(self.gaps(&period, recorded));
        let mut frames = self.own.into_vec();
        frames.extend(self.others.into_iter().map(|Reverse(kept)| kept));
        frames.retain(|kept| kept.stamp_ns >= period.start);
        frames.sort_unstable();
        let mut encoder = PacketEncoder::new(self.spec, self.room);
        for kept in &frames {
            let packet = |bytes| Packet {
                stamp_ns: kept.stamp_ns,
                wire_length: kept.wire_length,
                queue: kept.queue,
                bytes,
            };
            if !kept
                .digest
                .as_ref()
                .is_some_and(|digest| encoder.is_duplicate(&packet(&digest[..])))
            {
                // The collector has kept only what has room.
                let _ = encoder.push(&packet(&kept.bytes));
            }
        }
        (encoder.written > 0).then(|| FlowStarts {
            part: encoder.part(period.start),
            encoded: encoder.encoded,
            omissions,
            is_unauthenticated: recorded.unauthenticated.overlaps(&period),
        })
    }
}

impl Selector for Collector<'_> {
    fn may_match(&self, period: &Range<u64>, keys: Keys<'_>) -> bool {
        self.past.is_some_and(|past| keys.may_match(&past.flow))
            || (period.end > self.others_from_ns && keys.may_match(&self.spec.filter))
            || (self.selection.follows_fragments() && keys.has_fragments())
    }

    fn may_want(&self, packet: &Packet<'_>) -> bool {
        let may_keep = |selection: &Selection| selection.may_keep(packet.bytes, packet.wire_length);
        may_keep(&self.selection)
            && (packet.stamp_ns >= self.others_from_ns
                || self.flow.as_ref().is_some_and(|flow| may_keep(&flow.selection)))
    }

    fn add(&mut self, packet: &Packet<'_>) -> ControlFlow<()> {
        if self.selection.keeps(packet.bytes, packet.wire_length) {
            let is_own = self.flow.as_mut().is_some_and(|flow| flow.has(&packet.into()));
            self.insert(packet, is_own);
        }
        ControlFlow::Continue(())
    }

    fn add_mark(&mut self, mark: &Packet<'_>) {
        // Other VLANs and the later fragments of other flows share the mark of the event's flow.
        if self
            .past
            .is_some_and(|past| past.flow.matches(mark.bytes, mark.wire_length))
        {
            self.add_hole(mark.stamp_ns..whole_second(mark.stamp_ns).end);
        }
    }
}
