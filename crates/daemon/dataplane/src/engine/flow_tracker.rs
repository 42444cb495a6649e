//! Looks each frame of a queue up in its flow table, and fills the flow history and the frame index.

use std::mem::take;
use std::sync::Arc;

use trawl_filter::flow_table::{Allowance, FlowPacket, FlowTable, TrackedFrame};
use trawl_history::Loss;

use super::mirror::MirrorSampler;
use crate::archive::frame_index::FrameIndex;
use crate::ring::flow_history::{Chunk, FlowHistory, Record};
use crate::ring::history::{Position, QueueHistory, VisitTotals};
use crate::ring::prefetch::prefetch_bytes;
use crate::ring::queue::Frame;

/// Frames whose entries are prefetched before the first one is used.
const BATCH: u64 = 64;
/// The entries of all tables of a tap take this fraction of the size of its history, within these bounds.
const TABLE_SHARE: u64 = 8;
const MIN_TABLE_BYTES: u64 = 128 << 10;
const MAX_TABLE_BYTES: u64 = 16 << 20;

pub(crate) struct FlowTracker {
    pub table: FlowTable,
    pub index: FrameIndex,
    pub mirror: MirrorSampler,
    /// The frames of the last batch, of which the first has the number `first`.
    packets: Vec<FlowPacket>,
    tracked: Vec<TrackedFrame>,
    first: u64,
    flows: Arc<FlowHistory>,
    queue: usize,
    chunk: Chunk,
}

impl FlowTracker {
    /// Creates the tracker of one of `queues` queues.
    pub fn new(flows: Arc<FlowHistory>, history: &QueueHistory, queues: usize) -> Self {
        let state = history.state();
        let bytes = (state.budget_bytes / TABLE_SHARE).min(MAX_TABLE_BYTES) / queues as u64;
        Self {
            table: FlowTable::new(bytes.max(MIN_TABLE_BYTES) as usize),
            index: FrameIndex::new(state.budget_bytes),
            mirror: MirrorSampler::default(),
            packets: Vec::new(),
            tracked: Vec::new(),
            first: 0,
            queue: flows.add_queue(state.complete_from_ns),
            flows,
            chunk: Chunk::default(),
        }
    }

    fn has_flow_history(&self) -> bool {
        self.flows.is_on()
    }

    /// Looks up a batch of frames, and moves the position behind them.
    pub fn look_up(&mut self, history: &mut QueueHistory, at: &mut Position) -> &[TrackedFrame] {
        let (table, packets) = (&mut self.table, &mut self.packets);
        packets.clear();
        let decoded = history.visit_while(at, BATCH, &mut |place, frame| {
            let packet = table.decode(frame.bytes, frame.wire_length, frame.stamp_ns);
            table.visit_memory(packet.hash, prefetch_bytes);
            self.index.push(
                place.number,
                place.record.start as u32,
                packet.hash,
                frame.wire_length,
            );
            if packet.is_tunneled {
                self.index.add_tunnels(place.number, frame.bytes);
            }
            self.mirror.offer(frame, packet.hash);
            packets.push(packet);
            true
        });
        self.first = at.number - decoded.frames;
        self.tracked.clear();
        let numbered = packets.iter().zip(self.first..at.number);
        self.tracked
            .extend(numbered.map(|(packet, number)| table.track(packet, number)));
        for (place, _) in self
            .tracked
            .iter()
            .enumerate()
            .filter(|(_, tracked)| tracked.mark.is_fragment)
        {
            // The flow history keeps a fragment under its flow too.
            let (number, hash) = (self.first + place as u64, &mut packets[place].hash);
            *hash = self.index.add_fragment(history, number).unwrap_or(*hash);
        }
        if decoded.overrun > 0 {
            self.flows.note_overrun(history.newest_ns().unwrap_or(0));
        }
        &self.tracked
    }

    /// The frames of the last batch, each with its number and the hash of its flow.
    #[inline]
    pub fn batch(&self) -> impl Iterator<Item = (u64, u64, &TrackedFrame)> {
        let numbered = (self.first..).zip(&self.packets).zip(&self.tracked);
        numbered.map(|((number, packet), tracked)| (number, packet.hash, tracked))
    }

    /// The number behind the last frame of the batch that belongs into the flow history.
    pub fn end_of_flow_starts(&self) -> Option<u64> {
        let last = self
            .tracked
            .iter()
            .rposition(|tracked| tracked.allowance != Allowance::Beyond);
        last.filter(|_| self.has_flow_history())
            .map(|last| self.first + last as u64 + 1)
    }

    /// Passes the frames of the batch before the number `end` to the flow history, and to `each` with their numbers.
    /// Stops early as [`QueueHistory::visit`] does.
    #[inline]
    pub fn visit(
        &mut self,
        history: &mut QueueHistory,
        at: &mut Position,
        end: u64,
        mut each: impl FnMut(u64, &Frame<'_>, &TrackedFrame, &mut FlowTable),
    ) -> VisitTotals {
        let (has_flow_history, newest_ns) = (self.has_flow_history(), history.newest_ns().unwrap_or(0));
        let visited = history.visit_while(at, end - at.number, &mut |place, frame| {
            let index = (place.number - self.first) as usize;
            let Some(tracked) = self.tracked.get(index) else {
                return false;
            };
            if tracked.allowance != Allowance::Beyond && has_flow_history {
                self.chunk.push(&Record {
                    hash: self.packets[index].hash,
                    frame: *frame,
                    marks_bulk: tracked.allowance == Allowance::FirstBeyond,
                });
                if self.packets[index].is_tunneled || tracked.mark.is_fragment {
                    self.index
                        .outer_tags(place.number)
                        .for_each(|tag| self.chunk.push_outer_hash(tag.bits()));
                }
                if self.chunk.is_full() {
                    self.flush(newest_ns);
                }
            }
            each(place.number, frame, &self.tracked[index], &mut self.table);
            true
        });
        if visited.overrun > 0 {
            self.flows.note_overrun(newest_ns);
        }
        visited
    }

    /// Passes its frames to the flow history. No frame so far is later than `now_ns`.
    #[cold]
    fn flush(&mut self, now_ns: u64) {
        self.flows.add(self.queue, take(&mut self.chunk));
        self.chunk = self
            .flows
            .retain_open_flows(self.queue, |hash| self.table.is_open(hash, now_ns));
    }

    /// Tells the flow history that it has all frames and losses of this queue until a time.
    pub fn complete_until(&mut self, until_ns: u64) {
        self.flush(until_ns);
        self.flows.complete_until(self.queue, until_ns);
    }

    pub fn note_loss(&self, loss: Loss) {
        self.flows.note_loss(loss);
    }

    /// Starts anew, because the clock was set back to this time.
    pub fn reset(&mut self, now_ns: u64) {
        self.chunk = Chunk::default();
        self.flows.reset(self.queue, now_ns);
    }
}
