//! Finds and copies the past of flows in the history of one queue, a little between two polls.

use std::collections::BTreeMap;
use std::sync::Arc;

use trawl_control::OmissionCause;
use trawl_history::archive::Gap;

use super::frame_index::FrameIndex;
use super::limit;
use super::messages::{FollowerId, QueuePast, SharedState, WantedPast};
use crate::clock::EVENT_PRECISION_NS;
use crate::flow_tag::{FlowTag, TagFilter, TagMap};
use crate::ring::history::{Position, QueueHistory};

/// The work of one step: entries of the index, and frames to copy.
const SCAN_FRAMES: u64 = 32_768;
const COPY_FRAMES: usize = 128;

/// A flow whose frames are sent live from the number `live_from` on.
struct Request {
    wanted: WantedPast,
    live_from: u64,
}

/// The number of a frame, and its length in the lowest 16 bits.
#[derive(Clone, Copy)]
struct FoundFrame(u64);

impl FoundFrame {
    fn number(self) -> u64 {
        self.0 >> 16
    }

    fn length(self) -> u16 {
        self.0 as u16
    }
}

/// One pass over the index, for all requests that have waited.
struct Scan {
    requests: Vec<Request>,
    filter: TagFilter,
    found: TagMap<Vec<FoundFrame>>,
    next: u64,
    end: u64,
}

/// With the frames of its flow, which other requests may share.
type ScannedRequest = (Request, Arc<Vec<FoundFrame>>);

/// A past that is being copied.
struct PastCopy {
    wanted: WantedPast,
    numbers: std::vec::IntoIter<u64>,
    past: QueuePast,
}

#[derive(Default)]
pub(super) struct LookBack {
    waiting: Vec<Request>,
    scan: Option<Scan>,
    /// The most severe first.
    scanned: BTreeMap<(u8, FollowerId), ScannedRequest>,
    copy: Option<PastCopy>,
}

impl LookBack {
    pub fn add(&mut self, wanted: WantedPast, live_from: u64) {
        self.waiting.push(Request { wanted, live_from });
    }

    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.scan.is_none() && self.scanned.is_empty() && self.copy.is_none()
    }

    /// Takes one step, and returns a past if that has finished it.
    pub fn advance(
        &mut self,
        history: &mut QueueHistory,
        index: &FrameIndex,
        shared: &SharedState,
    ) -> Option<(WantedPast, QueuePast)> {
        self.advance_scan(history, index);
        if self.copy.is_none() {
            let (_, (request, found)) = self.scanned.pop_first()?;
            let max_bytes = shared.max_past_bytes(request.wanted.severity);
            self.copy = Some(PastCopy::plan(&request, &found, history, index, max_bytes));
        }
        self.copy
            .take_if(|copy| copy.advance(history, index))
            .map(|copy| (copy.wanted, copy.past))
    }

    fn advance_scan(&mut self, history: &mut QueueHistory, index: &FrameIndex) {
        if self.scan.is_none()
            && let Some(from_ns) = self.waiting.iter().map(|request| request.wanted.from_ns).min()
        {
            let requests = std::mem::take(&mut self.waiting);
            let found = requests
                .iter()
                .map(|request| (FlowTag::of(request.wanted.hash), Vec::new()))
                .collect();
            let next = history.seek(from_ns).number.max(index.frames.start);
            self.scan = Some(Scan {
                requests,
                filter: TagFilter::of(&found),
                found,
                next,
                end: index.frames.end,
            });
        }
        if let Some(scan) = self.scan.take_if(|scan| scan.advance(index)) {
            let found: TagMap<_> = scan
                .found
                .into_iter()
                .map(|(tag, frames)| (tag, Arc::new(frames)))
                .collect();
            for request in scan.requests {
                let WantedPast {
                    hash,
                    severity,
                    follower,
                    ..
                } = request.wanted;
                self.scanned.insert(
                    (severity, follower),
                    (request, Arc::clone(&found[&FlowTag::of(hash)])),
                );
            }
        }
    }
}

impl Scan {
    /// Returns whether it is done.
    fn advance(&mut self, index: &FrameIndex) -> bool {
        let until = self.end.min(self.next + SCAN_FRAMES);
        index.visit(
            std::mem::replace(&mut self.next, until)..until,
            Some(&self.filter),
            |number, tag, length| {
                if let Some(frames) = self.found.get_mut(&tag) {
                    frames.push(FoundFrame(number << 16 | u64::from(length)));
                }
            },
        );
        until == self.end
    }
}

impl PastCopy {
    fn plan(
        request: &Request,
        found: &[FoundFrame],
        history: &mut QueueHistory,
        index: &FrameIndex,
        max_bytes: usize,
    ) -> Self {
        let wanted = request.wanted;
        let first = history.seek(wanted.from_ns).number;
        let mut past = QueuePast {
            from_ns: index.complete_from_ns(history),
            ..QueuePast::default()
        };
        let before =
            |frames: &[FoundFrame], number: u64| frames.partition_point(|frame| frame.number() < number);
        let found = &found[..before(found, request.live_from)];
        let mut found = &found[before(found, first)..];
        let size = |frame: &FoundFrame| wanted.snaplen.min(frame.length().into());
        let max_bytes = wanted.max_bytes.min(max_bytes);
        if found
            .iter()
            .map(size)
            .try_fold(max_bytes, usize::checked_sub)
            .is_none()
        {
            found = &found[before(found, history.seek(wanted.likely_from_ns).number)..];
            past.from_ns = past.from_ns.max(wanted.likely_from_ns);
        }
        let until_event = before(found, history.seek(wanted.event_ns + EVENT_PRECISION_NS).number);
        let [earlier, later] = limit::cuts(found, until_event, max_bytes, size);
        let kept = found[..earlier.start]
            .iter()
            .chain(&found[earlier.end..later.start]);
        let numbers = Vec::from_iter(kept.map(|frame| frame.number())).into_iter();
        for cut in [&found[earlier], &found[later]]
            .into_iter()
            .filter(|cut| !cut.is_empty())
        {
            let [from_ns, last_ns] =
                [cut[0], cut[cut.len() - 1]].map(|frame| history.stamp_at(Position::of(frame.number())));
            past.gaps.push(Gap {
                packets: cut.len() as u64,
                bytes: cut.iter().map(|frame| u64::from(frame.length())).sum(),
                ..Gap::new(OmissionCause::FlowLimit, from_ns..last_ns + 1)
            });
        }
        Self {
            wanted,
            numbers,
            past,
        }
    }

    /// Returns whether it is done.
    fn advance(&mut self, history: &mut QueueHistory, index: &FrameIndex) -> bool {
        for number in self.numbers.by_ref().take(COPY_FRAMES) {
            if !index.read(history, number, |frame| {
                self.past.records.push(&frame.packet(self.wanted.snaplen));
            }) {
                self.past.from_ns = self.past.from_ns.max(index.complete_from_ns(history));
            }
        }
        self.numbers.len() == 0
    }
}
