//! The part of a feed in one receive thread: collects frames into batches for the sender.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use trawl_filter::flow_table::FlowMark;

use super::SendReport;
use super::pending::PendingBatch;
use super::sender::{Feed, ToSender};
use crate::buffers::batch::Batch;
use crate::buffers::merged_queues::QueueMessage;
use crate::buffers::pool::BufferPool;
use crate::overload::Priority;
use crate::ring::queue::Frame;

/// Number of frames after which a batch is sent.
const BATCH_FRAMES: usize = 256;
/// Copied bytes that a batch has room for.
const BATCH_BYTES: usize = 64 << 10;
/// Limit for copied bytes on their way to the senders of one feed. All receive threads share it, because traffic is uneven:
/// a busy queue finds room that the others do not need. Each thread may have one batch beyond it that it still fills.
const MAX_PENDING_BYTES: usize = 8 << 20;

/// The last part of that room, which goes to frames by their priority. Frames that only wait for a silent queue never use it.
const PRIORITY_BYTES: usize = MAX_PENDING_BYTES / 4;

/// The part of a feed in one receive thread.
pub(crate) struct FeedSink {
    pub id: u64,
    pub feed: Arc<Feed>,
    batch: Batch,
    out: ToSender,
    /// What became of the frames that are in no batch.
    left_out: SendReport,
}

impl FeedSink {
    pub fn new(id: u64, feed: Arc<Feed>, out: ToSender, pool: &mut BufferPool) -> Self {
        Self {
            id,
            feed,
            batch: pool.batch(),
            out,
            left_out: SendReport::default(),
        }
    }

    /// Adds a frame. Drops it when the sender is behind.
    #[inline]
    pub fn offer(&mut self, frame: &Frame<'_>, mark: FlowMark, pool: &mut BufferPool) {
        if self
            .feed
            .selection
            .cuts_before_copy(frame, mark, &mut self.left_out)
        {
            return;
        }
        let length = frame.bytes.len();
        let is_full = self.batch.copied.len() + length > BATCH_BYTES;
        if is_full || self.batch.packets.len() >= BATCH_FRAMES {
            self.flush(pool);
        }
        let limit = MAX_PENDING_BYTES - PRIORITY_BYTES
            + Priority::of(mark).fill_limit(PRIORITY_BYTES as u64) as usize;
        if self.feed.pending_bytes.load(Ordering::Relaxed) + length <= limit {
            self.batch.push(frame, mark);
        } else {
            self.left_out.dropped += 1;
        }
    }

    /// Counts frames that were recycled before this feed reached them.
    pub fn overrun(&mut self, frames: u64) {
        self.left_out.dropped += frames;
    }

    /// Passes the batch to the sender.
    pub fn flush(&mut self, pool: &mut BufferPool) {
        self.feed.add(&std::mem::take(&mut self.left_out));
        if self.batch.packets.is_empty() {
            return;
        }
        let full = std::mem::replace(&mut self.batch, pool.batch());
        let packets = QueueMessage::Packets {
            packets: PendingBatch::new(pool.lend(self.id, full), &self.feed),
            lacks_room: self.uses(2),
        };
        self.out.send(packets);
        if self.uses(3) {
            self.out.send(QueueMessage::ForceFlush);
        }
    }

    /// Whether frames on their way to the sender use more than so many quarters of the room for them.
    fn uses(&self, quarters: usize) -> bool {
        self.feed.pending_bytes.load(Ordering::Relaxed) > MAX_PENDING_BYTES / 4 * quarters
    }

    /// Passes the batch to the sender, and reports that it has all frames until this time.
    pub fn report(&mut self, complete_until_ns: u64, pool: &mut BufferPool) {
        self.flush(pool);
        let report = QueueMessage::CompleteUntil(complete_until_ns);
        self.out.send(report);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use rustix::event::{EventfdFlags, eventfd};

    use super::*;
    use crate::buffers::pool::QueuePosition;
    use crate::buffers::returns::Returns;

    /// Offers 8 MiB to each queue of a feed whose sender is stuck. Returns the bytes that are kept for it.
    fn backlog(queues: usize, mark: FlowMark) -> usize {
        let feed = Feed::new("stuck".into(), 1, &crate::feed::Selection::default(), None);
        let (out, unread) = channel();
        let (returns, _returned) = Returns::channel(Arc::new(eventfd(0, EventfdFlags::CLOEXEC).unwrap()));
        let bytes = [0; 1500];
        let frame = Frame {
            bytes: &bytes,
            wire_length: 1500,
            stamp_ns: 1,
            unfinished_checksum: false,
        };
        for queue in 0..queues {
            let mut pool = BufferPool::new(
                QueuePosition {
                    number: queue,
                    count: queues,
                },
                Arc::clone(&returns),
            );
            let mut sink = FeedSink::new(
                1,
                Arc::clone(&feed),
                ToSender {
                    place: queue,
                    batches: out.clone(),
                },
                &mut pool,
            );
            (0..MAX_PENDING_BYTES / bytes.len()).for_each(|_| sink.offer(&frame, mark, &mut pool));
            sink.flush(&mut pool);
        }
        let kept = unread.try_iter().map(|sent| match sent.message {
            QueueMessage::Packets { packets, .. } => packets.copied.len(),
            _ => 0,
        });
        kept.sum()
    }

    #[test]
    fn bulk_leaves_room_for_other_frames() {
        let bulk = FlowMark {
            is_encrypted_bulk: true,
            ..FlowMark::default()
        };
        let kept = backlog(2, bulk);
        assert!(kept > MAX_PENDING_BYTES - PRIORITY_BYTES, "{kept}");
        assert!(
            kept + PRIORITY_BYTES / 4 < backlog(2, FlowMark::default()),
            "{kept}"
        );
    }

    #[test]
    fn backlog_of_a_feed_does_not_grow_with_its_queues() {
        for queues in [1, 2, 64] {
            let kept = backlog(queues, FlowMark::default());
            assert!(kept > MAX_PENDING_BYTES / 2, "{queues} queues: {kept}");
            assert!(
                kept <= MAX_PENDING_BYTES + queues * BATCH_BYTES,
                "{queues} queues: {kept}"
            );
        }
    }
}
