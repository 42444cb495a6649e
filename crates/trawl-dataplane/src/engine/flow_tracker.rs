//! Looks each frame of a queue up in its flow table, once. The result selects the frames for the flow history, and those
//! beyond the cut-off of the history on disk.

use std::mem::take;
use std::sync::Arc;

use trawl_filter::flow_table::{Allowance, FlowPacket, FlowSet, FlowTable};

use crate::disk_history::sink::DiskSink;
use crate::ring::flow_history::{Chunk, FlowHistory, Record};
use crate::ring::history::{Position, QueueHistory};
use crate::ring::prefetch::prefetch_bytes;

/// Frames whose entries are prefetched before the first one is used.
const BATCH: u64 = 32;
/// The tables of a tap take this fraction of the size of its history, within these bounds.
const TABLE_SHARE: u64 = 8;
const MIN_TABLE_BYTES: u64 = 128 << 10;
const MAX_TABLE_BYTES: u64 = 16 << 20;

pub(crate) struct FlowTracker {
    table: FlowTable,
    /// The next frame to look up.
    at: Position,
    packets: Vec<FlowPacket>,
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
            at: history.end(),
            packets: Vec::new(),
            queue: flows.add_queue(state.complete_from_ns),
            flows,
            chunk: Chunk::default(),
        }
    }

    /// Looks up the frames that have arrived.
    pub fn advance(&mut self, history: &mut QueueHistory, disk: Option<&mut DiskSink>) {
        let mut disk = disk.filter(|disk| disk.has_cut_off());
        if disk.is_none() && !self.flows.is_on() {
            self.at = history.end();
        }
        while self.at.number < history.end().number {
            let (table, packets, mut ahead) = (&self.table, &mut self.packets, self.at);
            packets.clear();
            let decoded = history.visit(&mut ahead, BATCH, &mut |frame| {
                let packet = table.decode(frame.bytes, frame.wire_length, frame.stamp_ns);
                if let Some(set) = table.set_of(packet.hash) {
                    prefetch_bytes(std::ptr::from_ref(set).cast(), size_of::<FlowSet>());
                }
                packets.push(packet);
            });
            let first = ahead.number - decoded.frames;
            let is_whole = decoded.overrun == 0 && self.track(history, disk.as_deref_mut(), first);
            if !is_whole {
                self.flows.note_loss(history.newest_ns().unwrap_or(0));
            }
            self.at = ahead;
            if self.chunk.is_full() {
                self.flush(history.newest_ns().unwrap_or(0));
            }
        }
    }

    /// Counts the decoded frames, of which the first has this number. Returns false when another queue has recycled some.
    fn track(&mut self, history: &mut QueueHistory, mut disk: Option<&mut DiskSink>, first: u64) -> bool {
        let (mut allowances, mut wanted) = ([Allowance::Beyond; BATCH as usize], 0);
        for (index, packet) in self.packets.iter().enumerate() {
            let tracked = self.table.track(packet);
            if let Some(disk) = &mut disk {
                disk.note_offset(first + index as u64, tracked.offset);
            }
            if tracked.allowance != Allowance::Beyond {
                (allowances[index], wanted) = (tracked.allowance, index as u64 + 1);
            }
        }
        if wanted == 0 || !self.flows.is_on() {
            return true;
        }
        let (packets, chunk, mut index) = (&self.packets, &mut self.chunk, 0);
        let copied = history.visit(&mut self.at, wanted, &mut |frame| {
            if allowances[index] != Allowance::Beyond {
                chunk.push(&Record {
                    hash: packets[index].hash,
                    frame: *frame,
                    marks_bulk: allowances[index] == Allowance::FirstBeyond,
                });
            }
            index += 1;
        });
        copied.overrun == 0 && copied.frames == wanted
    }

    /// Passes its frames to the flow history. No frame so far is later than `now_ns`.
    fn flush(&mut self, now_ns: u64) {
        self.flows.add(self.queue, take(&mut self.chunk));
        self.flows
            .keep_open_flows(self.queue, |hash| self.table.is_open(hash, now_ns));
    }

    /// Tells the flow history that it has all frames and losses of this queue until a time.
    pub fn complete_until(&mut self, until_ns: u64) {
        self.flush(until_ns);
        self.flows.complete_until(self.queue, until_ns);
    }

    /// Notes that the ring or the NIC has lost frames.
    pub fn note_loss(&self, now_ns: u64) {
        self.flows.note_loss(now_ns);
    }

    /// Starts anew, because the clock was set back to this time.
    pub fn reset(&mut self, end: Position, now_ns: u64) {
        (self.at, self.chunk) = (end, Chunk::default());
        self.flows.reset(self.queue, now_ns);
    }
}
