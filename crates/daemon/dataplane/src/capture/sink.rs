//! The part of a capture in one receive thread: counts frames and fills blocks for the writer.

use std::sync::Arc;
use std::sync::mpsc::Sender;

use trawl_control::StopReason;
use trawl_history::RingAndNic;
use trawl_pcapng::write;

use super::event::{EventCapture, QueueProgress};
use super::loss_samples::PendingSummary;
use super::past::PastFilter;
use super::recent_frames::RecentFrames;
use super::window::Window;
use super::writer::{FromQueue, QueueSummary, WriterMessage};
use crate::buffers::merged_queues::{Numbered, QueueMessage};
use crate::buffers::packet_blocks::PacketBlocks;
use crate::buffers::pool::BufferPool;
use crate::clock;
use crate::ring::queue::{Frame, Losses};

/// Memory for finding duplicates in one of many queues: a few jumbo frames.
const MIN_RECENT_BYTES: usize = 256 << 10;

/// Frames that a filter group has seen, and those that matched. A sink derives its own counts from the difference
/// between joining and leaving the group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FilterCounts {
    pub frames: u64,
    pub matched: u64,
}

/// Whether a sink accepts frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SinkState {
    Open,
    /// The writer is behind. The sink was stopped before the frame with this number.
    Blocked(u64),
    Closed,
}

pub(crate) struct CaptureSink {
    pub window: Arc<Window>,
    blocks: PacketBlocks,
    out: Sender<WriterMessage>,
    /// Bytes that the writer has not returned yet.
    pending_bytes: usize,
    /// Counts of the group when the sink joined it.
    base: FilterCounts,
    own: FilterCounts,
    lost_history: u64,
    /// Present when duplicates are dropped.
    recent: Option<RecentFrames>,
    duplicates: u64,
    /// Present in the capture of an event.
    past: Option<Box<PastFilter>>,
    /// Bytes that it has passed to the writer.
    sent_bytes: u64,
    /// The frames that the queue had shunted when the capture began. Its filter matches none of the later ones.
    pub earlier_shunted: u64,
    state: SinkState,
}

impl CaptureSink {
    pub fn new(window: Arc<Window>, out: Sender<WriterMessage>, pool: &mut BufferPool) -> Self {
        Self {
            blocks: pool.blocks(),
            past: window
                .event
                .as_ref()
                .map(EventCapture::filter_for_queue)
                .map(Box::new),
            sent_bytes: 0,
            earlier_shunted: 0,
            window,
            out,
            pending_bytes: 0,
            base: FilterCounts::default(),
            own: FilterCounts::default(),
            lost_history: 0,
            recent: None,
            duplicates: 0,
            state: SinkState::Open,
        }
    }

    /// Drops matching frames that arrived a second time from now on.
    pub fn drop_duplicates(&mut self, pool: &BufferPool) {
        self.recent = Some(RecentFrames::new(
            (pool.max_pending_bytes / 4).max(MIN_RECENT_BYTES),
        ));
    }

    /// Whether it accepts no more frames of this queue.
    pub fn is_closed(&self) -> bool {
        self.state == SinkState::Closed
    }

    /// Whether it accepts frames now.
    pub fn is_open(&self) -> bool {
        self.state == SinkState::Open
    }

    /// Number of the frame before which it was stopped.
    pub fn blocked_at(&self) -> Option<u64> {
        match self.state {
            SinkState::Blocked(number) => Some(number),
            _ => None,
        }
    }

    /// Joins a group with these counts, or continues in it.
    pub fn join(&mut self, counts: FilterCounts) {
        self.base = counts;
        if self.state != SinkState::Closed {
            self.state = SinkState::Open;
        }
    }

    /// Leaves its group. Frames that the group sees after the sink was stopped or closed do not count for the sink.
    pub fn leave(&mut self, counts: FilterCounts) {
        if self.is_open() {
            self.own.frames += counts.frames - self.base.frames;
            self.own.matched += counts.matched - self.base.matched;
            self.base = counts;
        }
    }

    /// Accepts no more frames of this queue.
    pub fn close(&mut self, counts: FilterCounts) {
        self.leave(counts);
        self.state = SinkState::Closed;
    }

    fn block(&mut self, number: u64, before: FilterCounts, pool: &mut BufferPool) {
        self.leave(before);
        self.state = SinkState::Blocked(number);
        self.flush(pool);
    }

    /// Whether the writer has returned enough buffers to continue for more than a few frames.
    pub fn has_room(&self, pool: &BufferPool) -> bool {
        self.pending_bytes <= pool.max_pending_bytes / 2
    }

    /// Counts frames that were recycled before this capture reached them.
    pub fn overrun(&mut self, frames: u64) {
        self.lost_history += frames;
    }

    /// Counts frames that its filter would not have matched.
    pub fn add_filtered(&mut self, frames: u64) {
        self.own.frames += frames;
    }

    /// Adds a matching frame. Closes the capture when the frame exceeds the size limit. Stops before the frame when
    /// the writer is behind; the capture continues with this frame later. `counts` include the frame.
    #[inline]
    pub fn take_frame(
        &mut self,
        frame: &Frame<'_>,
        number: u64,
        counts: FilterCounts,
        pool: &mut BufferPool,
    ) {
        if !self.is_open() {
            return;
        }
        let before = FilterCounts {
            frames: counts.frames - 1,
            matched: counts.matched - 1,
        };
        if self.window.is_over() {
            return self.close(before);
        }
        let kept = self.window.kept(frame.bytes.len());
        // With a small limit, one half is filled while the other is written.
        if self.blocks.is_full() || self.blocks.bytes.len() >= pool.max_pending_bytes / 2 {
            self.flush(pool);
        }
        if !self.can_copy(kept, pool) {
            return self.block(number, before, pool);
        }
        let block = write::packet_length(kept, pool.queue_option);
        if self
            .past
            .as_mut()
            .is_some_and(|past| !past.keeps(frame, block as u64))
        {
            return;
        }
        if let Some(recent) = &mut self.recent
            && recent.is_duplicate(frame)
        {
            self.duplicates += 1;
            return;
        }
        // With several queues the writer limits the size, in the order of the file.
        if pool.queue_option.is_none() && !self.window.reserve(block as u64) {
            self.window.end_now(StopReason::Size, frame.stamp_ns, None);
            return self.close(counts);
        }
        self.blocks.push(frame, kept, pool.queue_option);
    }

    /// Whether the frame can be copied. Always true when nothing is on its way to the writer, since no buffer would
    /// ever come back then.
    fn can_copy(&self, kept: usize, pool: &BufferPool) -> bool {
        let fits = self.pending_bytes + self.blocks.bytes.len() + kept <= pool.max_pending_bytes;
        fits || (self.pending_bytes == 0 && self.blocks.bytes.len() < pool.max_pending_bytes)
    }

    /// Passes the filled blocks to the writer.
    pub fn flush(&mut self, pool: &mut BufferPool) {
        if self.blocks.is_empty() {
            return;
        }
        let full = std::mem::replace(&mut self.blocks, pool.blocks());
        self.pending_bytes += full.bytes.len();
        self.sent_bytes += full.bytes.len() as u64;
        let packets = QueueMessage::Packets {
            packets: pool.lend(self.window.id, full),
            lacks_room: !self.has_room(pool),
        };
        self.send(FromQueue::Packets(packets), pool);
    }

    fn send(&self, message: FromQueue, pool: &BufferPool) {
        if self
            .out
            .send(Numbered {
                queue: pool.queue,
                message,
            })
            .is_err()
        {
            let message = "the writer ended unexpectedly; start a new capture";
            self.window
                .end_now(StopReason::Error, clock::realtime_ns(), Some(message.into()));
        }
    }

    /// Passes the filled blocks to the writer, and reports that it has all packets until this time.
    pub fn report(&mut self, complete_until_ns: u64, pool: &mut BufferPool) {
        self.flush(pool);
        if let Some(event) = &self.window.event {
            let progress = QueueProgress {
                until_ns: complete_until_ns,
                bytes: self.sent_bytes,
                lost_history: self.lost_history,
            };
            event.report(pool.queue, progress);
        }
        let report = QueueMessage::CompleteUntil(complete_until_ns);
        self.send(FromQueue::Packets(report), pool);
    }

    /// Makes the writer write what it has, also if other queues may send earlier packets.
    pub fn force_flush(&self, pool: &BufferPool) {
        if self.pending_bytes > 0 {
            self.send(FromQueue::Packets(QueueMessage::ForceFlush), pool);
        }
    }

    /// Subtracts blocks that the writer returned.
    pub fn returned(&mut self, blocks: &PacketBlocks) {
        self.pending_bytes -= blocks.bytes.len();
    }

    /// Passes the last blocks to the writer. Returns the totals of this queue, which the writer still needs.
    pub fn finish(
        mut self,
        losses: Losses,
        clock_source: &'static str,
        pool: &mut BufferPool,
    ) -> PendingSummary {
        debug_assert!(self.is_closed());
        self.report(u64::MAX, pool);
        let summary = QueueSummary {
            frames: self.own.frames,
            matched: self.own.matched - self.past.as_ref().map_or(0, |past| past.rejected),
            lost_history: self.lost_history,
            duplicates: self.recent.is_some().then_some(self.duplicates),
            losses,
            lost_at_start: RingAndNic::default(),
            clock_source,
        };
        PendingSummary {
            summary,
            window_ns: self.window.start_ns().unwrap_or(u64::MAX)..self.window.ending().at_ns,
            queue: pool.queue,
            out: self.out,
        }
    }
}
