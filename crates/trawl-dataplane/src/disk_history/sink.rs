//! Copies frames from the history in memory to the writer of the history on disk. A frame is lost only if it is recycled
//! before it is copied.

use std::ops::Range;

use trawl_history::{Loss, Stage};

use super::cut_off::CutOff;
use super::writer::{FromQueue, ToWriter};
use crate::buffers::batch::Batch;
use crate::buffers::merged_queues::QueueMessage;
use crate::buffers::packet_blocks::FULL_BYTES;
use crate::buffers::pool::BufferPool;
use crate::capture::loss_samples::LossSample;
use crate::ring::history::{Position, QueueHistory};
use crate::ring::queue::{Frame, Losses};

/// Frames that are copied before the receive ring is polled again, and before the room is checked again.
const FRAMES_PER_POLL: u64 = 512;
const FRAMES_PER_VISIT: u64 = 32;

/// The part of the history on disk in one receive thread.
pub(crate) struct DiskSink {
    pub id: u64,
    pub at: Position,
    /// Frames that it has not copied have this stamp or a later one.
    reached_ns: u64,
    batch: Batch,
    /// Bytes that the writer has not returned yet.
    pending_bytes: usize,
    out: ToWriter,
    /// The loss counters when they were read last.
    sample: LossSample,
    cut_off: Option<CutOff>,
}

impl DiskSink {
    /// Starts at this position. `sample` is the time since when no frame is missing, with the loss counters then.
    pub fn new(
        id: u64,
        out: ToWriter,
        at: Position,
        sample: LossSample,
        cut_off_bytes: Option<u64>,
        pool: &mut BufferPool,
    ) -> Self {
        let from_ns = sample.at_ns;
        let sink = Self {
            id,
            at,
            reached_ns: from_ns,
            batch: pool.batch(),
            pending_bytes: 0,
            out,
            sample,
            cut_off: cut_off_bytes.map(CutOff::new),
        };
        sink.send(FromQueue::Start(from_ns), pool);
        sink
    }

    pub fn has_cut_off(&self) -> bool {
        self.cut_off.is_some()
    }

    /// Notes how many bytes of its flow precede the frame with this number.
    #[inline]
    pub fn note_offset(&mut self, number: u64, offset: u32) {
        if let Some(cut_off) = &mut self.cut_off {
            cut_off.add(number, offset);
        }
    }

    /// Bounds what it remembers of frames while the disk hangs.
    pub fn forget_recycled(&mut self, history: &QueueHistory) {
        if let Some(cut_off) = &mut self.cut_off {
            cut_off.forget_before(history.end().number - history.state().packets);
        }
    }

    /// Whether it has frames to copy and its writer has room.
    pub fn can_advance(&self, end: Position, pool: &BufferPool) -> bool {
        self.at.number != end.number && self.has_room(pool)
    }

    pub fn has_room(&self, pool: &BufferPool) -> bool {
        self.pending_bytes < pool.full_share
    }

    /// Copies some frames.
    pub fn advance(&mut self, history: &mut QueueHistory, pool: &mut BufferPool) {
        for _ in 0..FRAMES_PER_POLL / FRAMES_PER_VISIT {
            if !self.can_advance(history.end(), pool) {
                return;
            }
            self.visit(history, pool);
            if self.batch.size() >= FULL_BYTES.min(pool.full_share / 4) {
                self.flush(pool);
            }
        }
    }

    fn visit(&mut self, history: &mut QueueHistory, pool: &BufferPool) {
        let (first, batch) = (self.batch.packets.len(), &mut self.batch);
        let cut_off = self.cut_off.as_ref();
        let visited = history.visit_numbered(&mut self.at, FRAMES_PER_VISIT, &mut |number, frame| {
            // A frame beyond the cut-off is passed on without its bytes, so that its block counts it.
            let is_beyond = cut_off.is_some_and(|cut_off| cut_off.is_beyond(number));
            let bytes = if is_beyond { &[] } else { frame.bytes };
            batch.push(&Frame { bytes, ..*frame });
        });
        if let Some(cut_off) = &mut self.cut_off {
            cut_off.forget_before(self.at.number);
        }
        let copied = &self.batch.packets[first..];
        if visited.overrun > 0 {
            let next_ns = copied.first().map(|packet| packet.stamp_ns);
            let loss = Loss {
                stage: Stage::Disk,
                from_ns: self.reached_ns,
                until_ns: next_ns.unwrap_or_else(|| history.state().complete_from_ns),
                packets: Some(visited.overrun),
            };
            self.send(FromQueue::Loss(loss), pool);
        }
        self.reached_ns = copied.last().map_or(self.reached_ns, |packet| packet.stamp_ns);
    }

    fn flush(&mut self, pool: &mut BufferPool) {
        if self.batch.packets.is_empty() {
            return;
        }
        let full = std::mem::replace(&mut self.batch, pool.batch());
        self.pending_bytes += full.size();
        let packets = QueueMessage::Packets {
            packets: pool.lend(self.id, full),
            lacks_room: self.pending_bytes > pool.full_share / 4,
        };
        self.send(FromQueue::Packets(packets), pool);
    }

    /// Passes its frames on, and reports how far it is. All frames until `live_ns` are before `end`.
    pub fn report(&mut self, end: Position, live_ns: u64, pool: &mut BufferPool) {
        if self.out.is_stalled() {
            return;
        }
        if self.at.number == end.number {
            self.reached_ns = self.reached_ns.max(live_ns);
        }
        self.flush(pool);
        let report = QueueMessage::CompleteUntil(self.reached_ns);
        self.send(FromQueue::Packets(report), pool);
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

    /// Subtracts a batch that the writer returned.
    pub fn returned(&mut self, batch: &Batch) {
        self.pending_bytes -= batch.size();
    }

    /// Tells the writer that this queue sends no more, and that the last losses of a NIC with a lag are not known.
    pub fn finish(self, now_ns: u64, pool: &BufferPool) {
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
        self.send(FromQueue::End, pool);
    }

    fn send(&self, message: FromQueue, pool: &BufferPool) {
        self.out.send(pool.queue, message);
    }
}

/// What was lost, or may have been, between two readings of the counters.
fn losses_between(
    LossSample {
        at_ns: from_ns,
        losses: then,
    }: LossSample,
    LossSample {
        at_ns: until_ns,
        losses: now,
    }: LossSample,
) -> impl Iterator<Item = Loss> {
    let ring = Loss {
        stage: Stage::ReceiveRing,
        from_ns,
        until_ns: until_ns.max(from_ns),
        packets: now
            .ring
            .zip(then.ring)
            .and_then(|(now, then)| now.checked_sub(then)),
    };
    let nic = Loss {
        stage: Stage::Nic,
        from_ns: then.nic_counted_until_ns(from_ns),
        packets: now.nic_since(&then),
        ..ring
    };
    let has_nic_loss = now.nic_reading.is_some() && nic.packets != Some(0);
    [
        (then.ring != now.ring).then_some(ring),
        has_nic_loss.then_some(nic),
    ]
    .into_iter()
    .flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::queue::NicReading;

    #[test]
    fn nic_losses_reach_back_by_the_age_of_the_counters() {
        let nic = |total| {
            Losses::of_nic(Some(NicReading {
                total,
                age_ns: 300,
                ..NicReading::default()
            }))
        };
        let found = |then, now| {
            let sample = |at_ns, losses| LossSample { at_ns, losses };
            let losses = losses_between(sample(1000, then), sample(1200, now));
            Vec::from_iter(losses.map(|loss| (loss.from_ns, loss.packets)))
        };
        assert_eq!(found(nic(Some(2)), nic(Some(7))), [(700, Some(5))]);
        assert_eq!(found(nic(None), nic(None)), [(700, None)], "unreadable is not 0");
        assert_eq!(found(nic(Some(2)), nic(Some(2))), []);
        assert_eq!(found(Losses::default(), Losses::default()), []);
    }
}
