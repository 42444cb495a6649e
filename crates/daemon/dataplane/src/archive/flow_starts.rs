//! Takes from the flow history what it has of some flows, in one pass.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::frame_index::{FlowTag, TagFilter, TagMap};
use crate::ring::flow_history::{Chunk, FlowHistory, Record, whole_second};

#[derive(Default)]
pub(super) struct FlowStarts {
    /// The chunks that have frames of each flow, with their queues.
    chunks: TagMap<Vec<(usize, Arc<Chunk>)>>,
    /// From this time on, no frame is missing that a mark of bulk does not stand for.
    pub sure_from_ns: u64,
}

impl FlowStarts {
    /// All queues must have filled the flow history until the end of each period.
    pub fn read(history: &FlowHistory, wanted: impl Iterator<Item = (FlowTag, Range<u64>)>) -> Self {
        let (mut starts, mut from_ns, mut until_ns) = (
            Self {
                sure_from_ns: u64::MAX,
                ..Self::default()
            },
            u64::MAX,
            0,
        );
        for (tag, period) in wanted {
            starts.chunks.insert(tag, Vec::new());
            (from_ns, until_ns) = (from_ns.min(period.start), until_ns.max(period.end));
        }
        if starts.chunks.is_empty() || !history.is_on() {
            return starts;
        }
        let (snapshot, filter) = (
            history.snapshot(whole_second(from_ns).start, until_ns, Duration::ZERO),
            TagFilter::of(&starts.chunks),
        );
        for (queue, chunks) in snapshot.queues.iter().enumerate() {
            // Those that have given way meanwhile are older than the time that is read below.
            for chunk in chunks.iter().filter_map(std::sync::Weak::upgrade) {
                for hash in chunk.hashes().iter().filter(|hash| filter.may_have(**hash)) {
                    if let Some(own) = starts.chunks.get_mut(&FlowTag::of(*hash))
                        && own.last().is_none_or(|(_, last)| !Arc::ptr_eq(last, &chunk))
                    {
                        own.push((queue, Arc::clone(&chunk)));
                    }
                }
            }
        }
        starts.sure_from_ns = snapshot.sure_from_ns.max(history.sure_from_ns());
        starts
    }

    /// The records of a flow, with their queues.
    pub fn records(&self, tag: FlowTag) -> impl Iterator<Item = (usize, Record<'_>)> {
        let chunks = self.chunks.get(&tag).into_iter().flatten();
        let records = chunks.flat_map(|(queue, chunk)| chunk.records().map(|record| (*queue, record)));
        records.filter(move |(_, record)| FlowTag::of(record.hash) == tag)
    }
}
