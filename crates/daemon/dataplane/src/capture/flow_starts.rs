//! The part of a capture that comes from the flow history, and what the file lacks in that time.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use trawl_control::{Omission, OmissionCause};
use trawl_filter::IndexKey;
use trawl_filter::Selection;
use trawl_history::{Keys, Packet, Selector};
use trawl_pcapng::write;
use trawl_proof::Periods;

use super::CaptureSpec;
use super::past::{EventFlow, Past};
use super::recent_frames::RecentFrames;
use crate::buffers::packet_blocks::PacketSummary;
use crate::past::starts::StartsRead;
use crate::ring::flow_history::whole_second;
use crate::ring::queue::Frame;

/// The part waits in memory for its file.
const MAX_BYTES: u64 = 4 << 20;
/// Memory for finding duplicates.
const RECENT_BYTES: usize = 256 << 10;
/// Of one cause. The last one includes all later ones.
const MAX_OMISSIONS: usize = 16;

/// What the part may take of the room of a file.
pub(crate) fn room_within(room: u64) -> u64 {
    (room / 8).min(MAX_BYTES)
}

/// The first packets of a file.
#[derive(Debug, Default)]
pub(crate) struct FlowStarts {
    pub from_ns: u64,
    pub blocks: Vec<u8>,
    pub packets: PacketSummary,
    pub duplicates: u64,
    pub omissions: Vec<Omission>,
}

/// A matching frame. They are ordered as in the file.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CollectedFrame {
    stamp_ns: u64,
    /// Keeps frames with equal stamps in the order of their queue.
    number: u64,
    queue: Option<u32>,
    wire_length: u32,
    bytes: Vec<u8>,
    is_archived: bool,
}

impl CollectedFrame {
    /// Whether another store, or another rule's part of the archive, has given the same frame with at least as many bytes.
    fn is_replaced_by(&self, other: &Self) -> bool {
        let rank = |frame: &Self| (frame.bytes.len(), !frame.is_archived);
        (self.is_archived || other.is_archived)
            && (self.stamp_ns, self.wire_length) == (other.stamp_ns, other.wire_length)
            && rank(other) > rank(self)
            && other.bytes.starts_with(&self.bytes)
    }

    fn size(&self) -> u64 {
        write::packet_length(self.bytes.len(), self.queue) as u64
    }
}

/// Collects matching frames within a size. The event's flow keeps its oldest frames, and other flows their newest.
pub(crate) struct Collector<'a> {
    spec: &'a CaptureSpec,
    past: Option<&'a Past>,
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
    /// The stamp of the oldest frame that it has taken from the archive.
    archived_from_ns: u64,
    /// When the event's flow lacks frames.
    hole: Option<Range<u64>>,
}

impl<'a> Collector<'a> {
    pub fn new(spec: &'a CaptureSpec, past: Option<&'a Past>, period: Range<u64>, room: u64) -> Self {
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
            archived_from_ns: u64::MAX,
            hole: None,
        }
    }

    fn insert(&mut self, frame: &Frame<'_>, is_own: bool, queue: Option<u32>, is_archived: bool) {
        let stamp_ns = frame.stamp_ns;
        if !self.period.contains(&stamp_ns) || (!is_own && stamp_ns < self.others_from_ns) {
            return;
        }
        self.count += 1;
        if is_archived {
            self.archived_from_ns = self.archived_from_ns.min(stamp_ns);
        }
        let kept = CollectedFrame {
            stamp_ns,
            number: self.count,
            queue,
            wire_length: frame.wire_length,
            bytes: frame.bytes[..frame.bytes.len().min(self.spec.max_kept())].into(),
            is_archived,
        };
        self.bytes += kept.size();
        if is_own {
            self.own.push(kept);
        } else {
            self.others.push(Reverse(kept));
        }
        self.shrink();
    }

    /// Returns whether it has kept the frame.
    pub fn add_archived(&mut self, packet: &Packet<'_>) -> bool {
        let count = self.count;
        self.offer(packet, true);
        self.count > count
    }

    fn offer(&mut self, packet: &Packet<'_>, is_archived: bool) {
        let frame = Frame::from(packet);
        if self.selection.keeps(frame.bytes, frame.wire_length) {
            let is_own = self.flow.as_mut().is_some_and(|flow| flow.has(&frame));
            self.insert(&frame, is_own, packet.queue.map(u32::from), is_archived);
        }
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

    fn omissions(&self, period: &Range<u64>, offered: &StartsRead) -> Vec<Omission> {
        let unrecorded = offered.without_history();
        let (recorded, unrecorded) = (unrecorded.missing_in(period), unrecorded.within(period));
        let mut causes = vec![(OmissionCause::OnlyFlowStarts, recorded)];
        if let Some(past) = self.past {
            let unsure = Periods::from_iter(
                offered
                    .covered
                    .missing_in(period)
                    .into_iter()
                    .chain(self.hole.clone()),
            );
            let asked_from_ns = past.others_from_ns.max(period.start);
            let others_from_ns = self.others_from_ns.clamp(period.start, period.end);
            let sure = unsure
                .missing_in(period)
                .into_iter()
                .chain(unrecorded.iter().cloned());
            causes = vec![
                (
                    OmissionCause::OnlyFlowStarts,
                    Periods::from_iter(sure).missing_in(period),
                ),
                (
                    OmissionCause::NoRoomForOtherFlows,
                    Vec::from_iter(Some(asked_from_ns..others_from_ns)),
                ),
                (
                    OmissionCause::OnlyOtherFlowStarts,
                    unsure.missing_in(&(others_from_ns..period.end)),
                ),
            ];
        }
        causes.push((OmissionCause::NotRecorded, unrecorded));
        let mut omissions = Vec::new();
        for (cause, periods) in causes {
            let until_ns = periods.last().map_or(0, |last| last.end);
            let stated = periods.into_iter().filter(|period| !period.is_empty());
            omissions.extend((1..=MAX_OMISSIONS).zip(stated).map(|(count, period)| Omission {
                cause,
                from_ns: period.start,
                until_ns: if count == MAX_OMISSIONS {
                    until_ns
                } else {
                    period.end
                },
                interface: None,
                packets: None,
            }));
        }
        omissions
    }

    /// `None` when no frame matches.
    pub fn finish(self, offered: &StartsRead) -> Option<FlowStarts> {
        let from_ns = match self.past {
            Some(_) => self.period.start,
            None => self.period.start.max(self.others_from_ns),
        };
        let from_ns = from_ns.max(offered.from_ns.min(self.archived_from_ns));
        if from_ns >= self.period.end {
            return None;
        }
        let mut part = FlowStarts {
            from_ns,
            omissions: self.omissions(&(from_ns..self.period.end), offered),
            ..FlowStarts::default()
        };
        let mut frames = self.own.into_vec();
        frames.extend(self.others.into_iter().map(|Reverse(kept)| kept));
        frames.retain(|kept| kept.stamp_ns >= from_ns);
        frames.sort_unstable();
        let mut recent = self.spec.drop_duplicates.then(|| RecentFrames::new(RECENT_BYTES));
        let distinct = frames
            .chunk_by(|one, other| one.stamp_ns == other.stamp_ns)
            .flat_map(|same| {
                let has_archived = same.iter().any(|frame| frame.is_archived);
                same.iter().filter(move |frame| {
                    !has_archived || !same.iter().any(|other| frame.is_replaced_by(other))
                })
            });
        for kept in distinct {
            let packet = Packet {
                stamp_ns: kept.stamp_ns,
                wire_length: kept.wire_length,
                queue: kept.queue.map(|queue| queue as u16),
                bytes: &kept.bytes,
            };
            let is_cut = kept.bytes.len() < kept.wire_length as usize;
            // Frames that snaplen has cut may differ further on.
            if !is_cut
                && recent
                    .as_mut()
                    .is_some_and(|recent| recent.is_duplicate(&Frame::from(&packet)))
            {
                part.duplicates += 1;
                continue;
            }
            part.packets.encode(&packet, &mut part.blocks);
        }
        (part.packets.packets > 0).then_some(part)
    }
}

impl Selector for Collector<'_> {
    fn may_match(&self, period: &Range<u64>, keys: Keys<'_>) -> bool {
        self.past.is_some_and(|past| keys.may_match(&past.flow))
            || (period.end > self.others_from_ns && keys.may_match(&self.spec.filter))
            || (self.selection.follows_fragments() && keys.has(IndexKey::Fragment))
    }

    fn add(&mut self, packet: &Packet<'_>, marks_bulk: bool) {
        let frame = Frame::from(packet);
        if marks_bulk {
            // Other VLANs and the later fragments of other flows share the mark of the event's flow.
            if self
                .past
                .is_some_and(|past| past.flow.matches(frame.bytes, frame.wire_length))
            {
                self.add_hole(frame.stamp_ns..whole_second(frame.stamp_ns).end);
            }
        } else {
            self.offer(packet, false);
        }
    }
}
