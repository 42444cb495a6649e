//! Looks many flows up by their hashes in the flow history in memory, in one pass and without waiting.

use std::cell::OnceCell;
use std::ops::Range;

use crate::flow_tag::{FlowTag, TagFilter, TagMap};
use crate::ring::flow_history::{FlowHistory, PinnedChunks, Record, whole_second};

/// A queue, and the time from which a flow lacks frames there until the end of the second.
type BulkMark = (usize, u64);

#[derive(Default)]
pub(crate) struct FlowsInMemory {
    pub history: PinnedChunks,
    /// The places of the chunks that have frames of each flow.
    places: TagMap<Vec<usize>>,
    /// Of all flows, once a tunnel needs them.
    marks: OnceCell<TagMap<Vec<BulkMark>>>,
}

impl FlowsInMemory {
    /// All queues must have filled the flow history until the end of each period.
    pub fn read(history: &FlowHistory, wanted: impl Iterator<Item = (FlowTag, Range<u64>)>) -> Self {
        let (mut starts, mut from_ns, mut until_ns) = (Self::default(), u64::MAX, 0);
        for (tag, period) in wanted {
            starts.places.insert(tag, Vec::new());
            (from_ns, until_ns) = (from_ns.min(period.start), until_ns.max(period.end));
        }
        if starts.places.is_empty() {
            return starts;
        }
        starts.history = history.pin(whole_second(from_ns).start, until_ns);
        let filter = TagFilter::of(&starts.places);
        let chunks = &starts.history.chunks;
        for (place, (_, chunk)) in chunks.iter().enumerate() {
            if let Some((_, next)) = chunks.get(place + 1) {
                next.prefetch_hashes();
            }
            chunk.visit_hashes(|hash| {
                if filter.may_have(hash)
                    && let Some(own) = starts.places.get_mut(&FlowTag::of(hash))
                    && own.last() != Some(&place)
                {
                    own.push(place);
                }
            });
        }
        starts
    }

    /// The records of a flow, with their queues.
    pub fn records(&self, tag: FlowTag) -> impl Iterator<Item = (usize, Record<'_>)> {
        self.places
            .get(&tag)
            .into_iter()
            .flatten()
            .flat_map(move |place| {
                let (queue, chunk) = &self.history.chunks[*place];
                let records = chunk.records_of(move |hash| FlowTag::of(hash) == tag);
                records.map(|record| (*queue, record))
            })
    }

    /// A tunnel also gets the marks of the flows inside it, because the marked frame may have taken another tunnel.
    pub fn bulk_marks(&self, tag: FlowTag) -> Vec<BulkMark> {
        let (mut marks, mut inner) = (Vec::new(), TagMap::default());
        for (queue, record) in self.records(tag) {
            let own = FlowTag::of(record.hash);
            if own == tag {
                marks.extend(record.marks_bulk.then_some((queue, record.frame.stamp_ns)));
            } else if inner.insert(own, ()).is_none() {
                marks.extend(
                    self.marks
                        .get_or_init(|| self.all_marks())
                        .get(&own)
                        .into_iter()
                        .flatten(),
                );
            }
        }
        marks
    }

    fn all_marks(&self) -> TagMap<Vec<BulkMark>> {
        let mut marks = TagMap::<Vec<BulkMark>>::default();
        for (queue, chunk) in &self.history.chunks {
            for record in chunk.records().filter(|record| record.marks_bulk) {
                marks
                    .entry(FlowTag::of(record.hash))
                    .or_default()
                    .push((*queue, record.frame.stamp_ns));
            }
        }
        marks
    }
}
