//! One queue of the flow history in memory as a source.

use std::cell::Cell;
use std::ops::ControlFlow;
use std::sync::{Arc, Weak};

use trawl_history::Packet;

use super::merge::{MEMORY, Merge, Source};
use crate::ring::flow_history::{Chunk, whole_second};

pub(super) struct QueueSource<'a> {
    pub queue: Option<u16>,
    /// The history may give these chunks up while they are read.
    pub chunks: std::slice::Iter<'a, Weak<Chunk>>,
    pub next: Option<Arc<Chunk>>,
    /// The time from which no queue has lost a chunk.
    pub sure_from_ns: &'a Cell<u64>,
}

impl Source for QueueSource<'_> {
    fn next_ns(&mut self) -> Option<u64> {
        let mut has_lost_chunk = false;
        while self.next.is_none()
            && let Some(chunk) = self.chunks.next()
        {
            self.next = chunk.upgrade();
            has_lost_chunk |= self.next.is_none();
        }
        let first_ns = self.next.as_ref().map(|chunk| chunk.first_ns);
        if has_lost_chunk {
            let after_loss_ns = first_ns.map_or(u64::MAX, |ns| whole_second(ns).end);
            self.sure_from_ns.update(|ns| ns.max(after_loss_ns));
        }
        first_ns
    }

    fn step(&mut self, merge: &mut Merge<'_>) -> ControlFlow<()> {
        let Some(chunk) = self
            .next
            .take()
            .filter(|chunk| chunk.last_ns >= merge.period.start)
        else {
            return ControlFlow::Continue(());
        };
        merge.recorded.read_bytes += chunk.size();
        let (queue, is_direct) = (self.queue, merge.has_one_store && merge.wants_only_starts);
        let records = chunk.records().map(|record| {
            let packet = record.frame.packet(usize::MAX);
            (Packet { queue, ..packet }, record.marks_bulk)
        });
        merge.take(MEMORY, records, is_direct)?;
        merge.go_on()
    }
}
