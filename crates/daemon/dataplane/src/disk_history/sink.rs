//! Passes frames from the history in memory to the writer of the history on disk. A frame is lost only if it is recycled
//! before it is written.
//!
//! Without a cut, runs only refer to the blocks of the history. With one, the few frames that remain are copied.

use std::collections::VecDeque;
use std::ops::Range;

use trawl_history::{Loss, Run, Stage};

use super::lookups::Lookups;
use super::losses::losses_between;
use super::writer::{FromQueue, ToWriter};
use crate::buffers::pool::BufferPool;
use crate::capture::loss_samples::LossSample;
use crate::ring::history::{Position, QueueHistory};
use crate::ring::queue::Losses;

/// Frames that are taken before the receive ring is polled again.
const FRAMES_PER_POLL: u64 = 512;

/// The part of the history on disk in one receive thread.
pub(crate) struct DiskSink {
    pub id: u64,
    at: Position,
    /// Frames that it has not taken have this stamp or a later one.
    reached_ns: u64,
    run: Run,
    /// Where the history has the records that were added to the run without their bytes.
    records: Range<u64>,
    /// The number of the first frame of each run that the writer has not returned, and their memory.
    pending: VecDeque<u64>,
    pending_memory: usize,
    out: ToWriter,
    /// The loss counters when they were read last.
    sample: LossSample,
    pub lookups: Lookups,
}

impl DiskSink {
    /// Starts at this position. `sample` is the time since when no frame is missing, with the loss counters then.
    pub fn new(
        id: u64,
        out: ToWriter,
        at: Position,
        sample: LossSample,
        lookups: Lookups,
        pool: &mut BufferPool,
    ) -> Self {
        let from_ns = sample.at_ns;
        let sink = Self {
            id,
            at,
            reached_ns: from_ns,
            run: pool.run(),
            records: 0..0,
            pending: VecDeque::new(),
            pending_memory: 0,
            out,
            sample,
            lookups,
        };
        sink.send(FromQueue::Start(from_ns), pool);
        sink
    }

    /// Bounds what it remembers of frames while the disk hangs.
    pub fn forget_recycled(&mut self, history: &QueueHistory) {
        self.lookups
            .forget_before(history.end().number - history.state().packets);
    }

    /// The first frame that the disk may not have yet.
    pub fn oldest_unwritten(&self) -> Position {
        Position::of(self.pending.front().copied().unwrap_or(self.first_of_run()))
    }

    fn first_of_run(&self) -> u64 {
        self.at.number - self.run.frames() as u64
    }

    /// Whether it has frames to take and its writer has room.
    pub fn can_advance(&self, end: Position) -> bool {
        self.at.number != end.number && self.has_room()
    }

    pub fn has_room(&self) -> bool {
        self.pending_memory < self.out.limits.memory
    }

    /// Takes some frames.
    pub fn advance(&mut self, history: &mut QueueHistory, pool: &mut BufferPool) {
        if !self.can_advance(history.end()) {
            return;
        }
        let (limits, may_cut) = (self.out.limits, self.lookups.may_cut());
        let (mut at, mut next, from_ns) = (self.at, self.at.number, self.reached_ns);
        let visited = history.visit_while(&mut at, FRAMES_PER_POLL, &mut |place, frame| {
            // A run has consecutive frames.
            if (place.number != next && (self.run.frames() > 0 || !may_cut))
                || self.run.bytes() >= limits.bytes
            {
                return false;
            }
            match self.lookups.get(place.number) {
                Err(cut) => self.run.add_cut(frame.stamp_ns, cut),
                Ok(keys_age) if may_cut => {
                    self.run
                        .add_copy(frame.stamp_ns, frame.bytes, frame.wire_length, keys_age);
                }
                Ok(keys_age) => {
                    let Range { start, end } = place.record;
                    self.run
                        .add(frame.stamp_ns, frame.bytes, (end - start) as usize, keys_age);
                    self.records = if self.records.is_empty() {
                        start
                    } else {
                        self.records.start
                    }..end;
                }
            }
            (next, self.reached_ns) = (place.number + 1, frame.stamp_ns);
            true
        });
        if visited.overrun > 0 {
            let mut loss = Loss {
                stage: Stage::Disk,
                from_ns,
                until_ns: self.reached_ns,
                packets: Some(visited.overrun),
            };
            if visited.frames == 0 {
                self.flush(history, pool);
                // Without a copy, the oldest frames would be recycled too before they are written, again and again.
                let skipped = if may_cut {
                    0
                } else {
                    (history.end().number - at.number) / 4
                };
                at = Position::of(at.number + skipped);
                loss.until_ns = history.stamp_at(at);
                loss.packets = Some(visited.overrun + skipped);
            }
            self.send(FromQueue::Loss(loss), pool);
        }
        self.at = at;
        self.lookups.forget_before(at.number);
        history.share_blocks(&mut self.records, &mut self.run);
        if self.run.bytes() >= limits.bytes
            || self.run.frames() >= Run::FULL_FRAMES
            || self.run.memory() >= limits.memory / 4
        {
            self.flush(history, pool);
        }
    }

    fn flush(&mut self, history: &QueueHistory, pool: &mut BufferPool) {
        if self.run.frames() == 0 {
            return;
        }
        history.share_rest(&mut self.records, &mut self.run);
        self.run.end_piece();
        self.pending.push_back(self.first_of_run());
        self.pending_memory += self.run.memory();
        let full = std::mem::replace(&mut self.run, pool.run());
        self.send(FromQueue::Run(pool.lend(self.id, full)), pool);
    }

    /// Passes its frames on, and reports how far it is. The history has all frames until `live_ns`.
    pub fn report(&mut self, history: &QueueHistory, live_ns: u64, pool: &mut BufferPool) {
        if self.out.is_stalled() {
            return;
        }
        if self.at.number == history.end().number {
            self.reached_ns = self.reached_ns.max(live_ns);
        }
        self.flush(history, pool);
        self.send(FromQueue::CompleteUntil(self.reached_ns), pool);
    }

    /// Reports what the receive ring and the NIC have lost since the last call. The counters were read during `read_ns`.
    pub fn count_losses(&mut self, read_ns: Range<u64>, losses: Losses, pool: &BufferPool) {
        // They are reported later, together.
        if self.out.is_stalled() {
            return;
        }
        let sample = |at_ns| LossSample { at_ns, losses };
        let then = std::mem::replace(&mut self.sample, sample(read_ns.start));
        for loss in losses_between(then, sample(read_ns.end)) {
            self.send(FromQueue::Loss(loss), pool);
        }
    }

    /// Subtracts a run that the writer returned.
    pub fn returned(&mut self, run: &Run) {
        self.pending.pop_front();
        self.pending_memory -= run.memory();
    }

    /// Tells the writer that this queue sends no more, and that the last losses of a NIC with a lag are not known.
    pub fn finish(self, history: &QueueHistory, now_ns: u64, pool: &BufferPool) {
        let LossSample {
            at_ns: read_ns,
            losses,
        } = self.sample;
        let from_ns = losses.nic_counted_until_ns(read_ns);
        if from_ns < read_ns {
            let unknown = Loss {
                stage: Stage::Nic,
                from_ns,
                until_ns: now_ns.max(read_ns),
                packets: None,
            };
            self.send(FromQueue::Loss(unknown), pool);
        }
        self.send(FromQueue::End(history.pin_from(self.oldest_unwritten())), pool);
    }

    fn send(&self, message: FromQueue, pool: &BufferPool) {
        self.out.send(pool.queue, message);
    }
}
