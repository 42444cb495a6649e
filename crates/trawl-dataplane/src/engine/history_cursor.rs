//! Reads the history for one capture, until it has caught up with live traffic.

use trawl_filter::Filter;

use super::capture_set::CaptureSet;
use crate::buffers::pool::BufferPool;
use crate::capture::sink::CaptureSink;
use crate::ring::queue::{Position, Queue};

/// Time that a capture may need until it reads the history of all queues.
const START_NS: u64 = 50_000_000;
/// The same with a wide margin, where the disk has the frames that this leaves out.
const START_WITH_DISK_NS: u64 = 500_000_000;

/// A capture that reads the history: it started in the past, or its writer was slow.
pub(crate) struct HistoryCursor {
    /// The capture alone.
    pub captures: CaptureSet,
    pub at: Position,
    /// It has reached a frame of its window, so no later frame lies before the window.
    entered_window: bool,
    /// It is paused until its writer has room.
    waits_for_writer: bool,
    /// While it is paused: the writer must go on once the history begins with this frame.
    flush_at: Option<u64>,
    /// Number of the first frame behind its window, once that has arrived.
    window_end: Option<u64>,
    /// Stamp of the last frame that it has read.
    pub reached_ns: u64,
}

impl HistoryCursor {
    pub fn new(filter: Filter, sink: CaptureSink, at: Position) -> Self {
        let mut captures = CaptureSet::new(1);
        captures.add(filter, sink);
        Self {
            captures,
            at,
            entered_window: false,
            waits_for_writer: false,
            flush_at: None,
            window_end: None,
            reached_ns: 0,
        }
    }

    /// Creates the cursor of a capture that was live up to the frame with this number.
    pub fn resume_at(filter: Filter, sink: CaptureSink, number: u64) -> Self {
        Self {
            entered_window: true,
            waits_for_writer: true,
            ..Self::new(filter, sink, Position { number, hint: 0 })
        }
    }

    /// Advances by up to `limit` frames, unless the writer is behind.
    pub fn advance(&mut self, queue: &mut impl Queue, limit: u64, pool: &mut BufferPool) {
        let Some(sink) = self.captures.sinks().next() else {
            return;
        };
        let Some(start_ns) = sink.window.start_ns() else {
            return;
        };
        // Another queue may have moved the start. Frames before it are no loss when they are recycled.
        if !self.entered_window && queue.history().complete_from_ns <= start_ns {
            self.at = queue.seek(start_ns);
        }
        let end_ns = sink.window.end_ns();
        if self.window_end.is_none() && queue.newest_ns() >= Some(end_ns) {
            self.window_end = Some(queue.seek(end_ns).number);
        }
        self.waits_for_writer &= !sink.has_room(pool);
        self.captures.close_until(start_ns);
        if self.waits_for_writer || self.captures.sinks().all(|sink| sink.is_closed()) {
            return;
        }
        let (captures, entered_window) = (&mut self.captures, &mut self.entered_window);
        let (from, mut index, mut reached_ns) = (self.at.number, 0, self.reached_ns);
        let visited = queue.visit(&mut self.at, limit, &mut |frame| {
            reached_ns = frame.stamp_ns;
            if *entered_window || frame.stamp_ns >= start_ns {
                *entered_window = true;
                captures.offer(frame, (index, frame.len()), pool);
            }
            index += 1;
        });
        self.count_lost(from, from + visited.overrun);
        if let Some((filter, sink, index)) = self.captures.take_blocked() {
            self.captures.add(filter, sink);
            (self.waits_for_writer, self.flush_at) = (true, None);
            self.at = Position {
                number: from + visited.overrun + index,
                hint: 0,
            };
        } else {
            self.reached_ns = reached_ns;
        }
    }

    /// Skips all frames up to the end and counts them as lost.
    pub fn skip_to(&mut self, end: Position) {
        if self.entered_window {
            self.count_lost(self.at.number, end.number);
        }
    }

    /// Counts the frames between two numbers as lost, as far as they belong to the window.
    fn count_lost(&mut self, from: u64, until: u64) {
        let until = until.min(self.window_end.unwrap_or(u64::MAX));
        self.captures.overrun(until.saturating_sub(from));
    }

    /// Whether it has reached this position.
    pub fn is_at(&self, end: Position) -> bool {
        self.at.number == end.number
    }

    /// Whether it has frames to read and its writer has room.
    pub fn can_advance(&self, end: Position) -> bool {
        !self.waits_for_writer && !self.is_at(end)
    }

    /// Whether it is paused until its writer has room.
    pub fn waits_for_writer(&self) -> bool {
        self.waits_for_writer
    }

    /// Whether it is paused and frames that it needs will be recycled soon: the history begins with frame `oldest` now, and
    /// `held` frames are held for writers. Its writer must go on then, and has time for it until this is true again.
    pub fn must_flush(&mut self, oldest: u64, held: usize) -> bool {
        if !self.waits_for_writer {
            return false;
        }
        let next_limit = flush_at(oldest, self.at.number, held);
        let is_urgent = oldest >= *self.flush_at.get_or_insert(next_limit);
        if is_urgent {
            self.flush_at = Some(next_limit);
        }
        is_urgent
    }

    /// Whether it has reached a frame of its window.
    pub fn has_entered_window(&self) -> bool {
        self.entered_window
    }
}

/// The earliest time at which a capture that starts `now` can begin without gaps. Leaves out the oldest frames, up to a
/// quarter of the history, when the present traffic would recycle them before they are read.
pub(super) fn readable_from_ns(queue: &mut impl Queue, now: u64, has_disk: bool) -> u64 {
    let start_ns = if has_disk { START_WITH_DISK_NS } else { START_NS };
    let (history, end) = (queue.history(), queue.end().number);
    let oldest = end - history.packets;
    let recent = end - queue.seek(now.saturating_sub(start_ns)).number;
    let margin = recent.min(history.packets / 4);
    let mut from_ns = history.complete_from_ns;
    if oldest > 0 && margin > 0 {
        let number = oldest + margin;
        queue.visit(&mut Position { number, hint: 0 }, 1, &mut |frame| {
            from_ns = from_ns.max(frame.stamp_ns);
        });
    }
    from_ns
}

/// Number of the first frame in the history at which the writer of a cursor that is paused at frame `next` must go on.
/// New frames recycle those between `oldest` and `next` first. Held ones among them give no room, and half of the others
/// are left for the time that the writer needs. While nothing is recycled, a cursor can wait even at the oldest frame.
fn flush_at(oldest: u64, next: u64, held: usize) -> u64 {
    let spare = next.saturating_sub(oldest).saturating_sub(held as u64);
    oldest + (spare / 2).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flush_is_forced_when_half_of_the_spare_frames_are_recycled() {
        // Live until it was paused, with a quarter of the history held.
        assert_eq!(flush_at(1000, 2000, 250), 1375);
        // It reads the oldest frames: any new frame recycles one that it needs.
        assert_eq!(flush_at(1000, 1250, 250), 1001);
        assert_eq!(flush_at(1000, 1000, 0), 1001);
        // Frames beyond it are held by others.
        assert_eq!(flush_at(1000, 1100, 250), 1001);
    }
}
