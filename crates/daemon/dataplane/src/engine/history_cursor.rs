//! Reads the history for one capture, until it has caught up with live traffic.

use trawl_filter::Selection;

use super::capture_set::{BlockedCapture, CaptureSet};
use crate::buffers::pool::BufferPool;
use crate::capture::sink::CaptureSink;
use crate::ring::history::{Position, QueueHistory, Recycling};

/// Time that a capture may need until it reads the history of all queues.
const START_NS: u64 = 50_000_000;
/// The same with a wide margin, where the disk has the frames that this leaves out.
const START_WITH_DISK_NS: u64 = 500_000_000;
/// With less of the history as its reserve, a capture is written by the fastest method.
const LAGGING_RESERVE: f64 = 0.5;
/// With less, its writer may get the CPU before the receive thread.
const LAST_RESERVE: f64 = 0.25;

/// A capture that reads the history: it started in the past, or its writer was slow.
pub(crate) struct HistoryCursor {
    /// The capture alone.
    pub captures: CaptureSet,
    pub at: Position,
    /// The cursor has reached a frame of its window, so no later frame lies before the window.
    entered_window: bool,
    /// The cursor is paused until its writer has room.
    waits_for_writer: bool,
    /// While the cursor is paused: the number of filled blocks, of all queues, at which the writer must go on.
    flush_at: Option<u64>,
    /// Number of the first frame behind its window, once that has arrived.
    window_end: Option<u64>,
    /// The share of the history that may be filled before its next frame is recycled.
    reserve: f64,
    has_starved_writer: bool,
    /// Stamp of the last frame that the cursor has read.
    pub reached_ns: u64,
}

impl HistoryCursor {
    pub fn new(selection: Selection, sink: CaptureSink, at: Position) -> Self {
        let mut captures = CaptureSet::new();
        captures.add(selection, sink);
        Self {
            captures,
            at,
            entered_window: false,
            waits_for_writer: false,
            flush_at: None,
            window_end: None,
            reserve: 1.0,
            has_starved_writer: false,
            reached_ns: 0,
        }
    }

    /// Creates the cursor of a capture that was live until its writer fell behind.
    pub fn resume(blocked: BlockedCapture) -> Self {
        Self {
            entered_window: true,
            waits_for_writer: true,
            ..Self::new(blocked.selection, blocked.sink, Position::of(blocked.number))
        }
    }

    /// Advances by up to `limit` frames, unless the writer is behind.
    pub fn advance(&mut self, history: &mut QueueHistory, limit: u64, pool: &mut BufferPool) {
        let Some(sink) = self.captures.sinks().next() else {
            return;
        };
        let Some(start_ns) = sink.window.start_ns() else {
            return;
        };
        // Another queue may have moved the start. Frames before it are no loss when they are recycled.
        if !self.entered_window {
            let at = history.seek(start_ns);
            // Checked after the search, during which another queue may recycle frames of the window.
            if history.state().complete_from_ns <= start_ns {
                self.at = at;
            }
        }
        self.reserve = history.reserve_of(self.at);
        if self.reserve < LAGGING_RESERVE {
            sink.window.mark_lagging();
            self.has_starved_writer = sink.window.is_starved();
        }
        let end_ns = sink.window.end_ns();
        if self.window_end.is_none() && history.newest_ns() >= Some(end_ns) {
            self.window_end = Some(history.seek(end_ns).number);
        }
        self.waits_for_writer &= !sink.has_room(pool);
        self.captures.close_until(start_ns);
        if self.waits_for_writer || self.captures.sinks().all(|sink| sink.is_closed()) {
            return;
        }
        let (captures, entered_window) = (&mut self.captures, &mut self.entered_window);
        let (from, mut reached_ns) = (self.at.number, self.reached_ns);
        let visited = history.visit_while(&mut self.at, limit, &mut |place, frame| {
            reached_ns = frame.stamp_ns;
            if *entered_window || frame.stamp_ns >= start_ns {
                *entered_window = true;
                captures.offer(frame, place.number, None, pool);
            }
            true
        });
        self.count_lost(from, from + visited.overrun);
        if let Some(blocked) = self.captures.take_blocked() {
            self.captures.add(blocked.selection, blocked.sink);
            self.waits_for_writer = true;
            self.flush_at = None;
            self.at = Position::of(blocked.number);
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

    /// Whether the cursor has reached this position.
    pub fn is_at(&self, end: Position) -> bool {
        self.at.number == end.number
    }

    /// Whether the cursor has frames to read and its writer has room.
    pub fn can_advance(&self, end: Position) -> bool {
        !self.waits_for_writer && !self.is_at(end)
    }

    /// Whether the cursor is paused until its writer has room.
    pub fn waits_for_writer(&self) -> bool {
        self.waits_for_writer
    }

    /// Whether the cursor has nearly used up the history while it is paused for a writer that is short of CPU.
    pub fn is_starved(&self) -> bool {
        self.waits_for_writer && self.reserve < LAST_RESERVE && self.has_starved_writer
    }

    /// Whether the cursor is paused and frames that it needs will be recycled soon, by any queue. Its writer must go on
    /// then, and has time for it until this is true again.
    pub fn must_flush(&mut self, history: &QueueHistory) -> bool {
        if !self.waits_for_writer {
            return false;
        }
        let recycling = history.recycling(self.at);
        let next_limit = flush_at(recycling);
        let is_urgent = recycling.now >= *self.flush_at.get_or_insert(next_limit);
        if is_urgent {
            self.flush_at = Some(next_limit);
        }
        is_urgent
    }

    /// Whether the cursor has reached a frame of its window.
    pub fn has_entered_window(&self) -> bool {
        self.entered_window
    }
}

/// The earliest time at which a capture that starts `now` can begin without gaps. Leaves out the oldest frames, up to a
/// quarter of the history, when the present traffic would recycle them before they are read.
pub(super) fn readable_from_ns(history: &QueueHistory, now: u64, has_disk: bool) -> u64 {
    let start_ns = if has_disk { START_WITH_DISK_NS } else { START_NS };
    history.lasting_from_ns(now.saturating_sub(start_ns))
}

/// A position from which the history has no gap.
pub(super) struct CompleteFrom {
    pub at: Position,
    /// No frame is missing since this time. It is later than requested when another queue has just recycled frames.
    pub from_ns: u64,
}

/// Finds the first frame at or after a time.
pub(super) fn seek_complete(history: &mut QueueHistory, from_ns: u64) -> CompleteFrom {
    let at = history.seek(from_ns);
    CompleteFrom {
        at,
        from_ns: from_ns.max(history.state().complete_from_ns),
    }
}

/// The number of filled blocks at which the writer of a paused cursor must go on. Half of the blocks until its frame is
/// recycled are left for the time that the writer needs. While no block is filled, a cursor can wait even at the oldest frame.
fn flush_at(Recycling { now, due }: Recycling) -> u64 {
    now + (due.saturating_sub(now) / 2).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flush_is_forced_when_half_of_the_spare_blocks_are_filled() {
        for (due, wanted) in [(2000, 1500), (1001, 1001), (990, 1001)] {
            assert_eq!(flush_at(Recycling { now: 1000, due }), wanted);
        }
    }
}
