//! The part of a history that belongs to one queue. Its receive thread alone writes and parses it, but any other may take
//! its oldest blocks at any moment.

use std::mem::take;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use trawl_history::{RecordHeader, Run, SharedBytes};

use super::block::Block;
use super::excluded::{ExcludedFrames, ExclusionTest, QueueExclusion};
use super::pool::Pool;
use super::record::{self, BlockIndex, HEADER_BYTES, header_at};
use super::{HistoryState, Recycling};
use crate::ring::prefetch::{prefetch, prefetch_bytes};
use crate::ring::queue::Frame;

/// The memory that is written next has left the cache long ago. It is prefetched this many bytes ahead.
const WRITE_AHEAD: usize = 2048;
/// A reader prefetches the header this many frames ahead, guessing that they are as long as the present one.
const READ_AHEAD: usize = 4;

/// A position in the frame sequence of a queue.
#[derive(Clone, Copy, Debug, Default)]
pub struct Position {
    /// Number of the next frame to read.
    pub number: u64,
    /// Where the header of that frame is, if that is known.
    place: Option<Place>,
}

impl Position {
    /// The position of the frame with this number.
    #[must_use]
    #[inline]
    pub fn of(number: u64) -> Self {
        Self { number, place: None }
    }
}

#[derive(Clone, Copy, Debug)]
struct Place {
    block: u64,
    offset: usize,
}

/// Where a frame is in the history of its queue.
#[derive(Clone, Debug)]
pub struct FramePlace {
    pub number: u64,
    /// Its record among the bytes of all blocks that the queue has filled.
    pub record: Range<u64>,
}

/// Result of [`QueueHistory::visit`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VisitTotals {
    /// Frames passed to the visitor.
    pub frames: u64,
    /// Frames before them that were recycled before this position reached them.
    pub overrun: u64,
}

/// The frames of one queue.
#[derive(Debug)]
pub struct QueueHistory {
    pool: Arc<Pool>,
    queue: usize,
    /// The block that is being written, and how many of its bytes are.
    open: Block,
    index: BlockIndex,
    filled: usize,
    /// Room to put together a frame that lies in several blocks.
    joined: Vec<u8>,
    undelivered: Arc<AtomicU64>,
    exclusion: QueueExclusion,
}

impl QueueHistory {
    pub(super) fn new(pool: Arc<Pool>, opened_ns: u64) -> Option<Self> {
        let undelivered = Arc::default();
        let (queue, open) = pool.add_queue(opened_ns, Arc::clone(&undelivered))?;
        Some(Self {
            pool,
            queue,
            open,
            index: BlockIndex::default(),
            filled: 0,
            joined: Vec::new(),
            undelivered,
            exclusion: QueueExclusion::default(),
        })
    }

    /// Sets which received frames stay out of the history.
    pub fn exclude(&mut self, test: Option<ExclusionTest>) {
        self.exclusion.test = test;
    }

    /// Takes a frame from the ring.
    #[inline]
    pub fn receive(&mut self, frame: &Frame<'_>) {
        match self.exclusion.test.as_mut().map(|test| test(frame)) {
            None => self.push(frame),
            Some(is_excluded) => self.receive_tested(frame, is_excluded),
        }
    }

    /// Feeds get both kinds of frames, so their stamps form one sequence.
    #[inline(never)]
    fn receive_tested(&mut self, frame: &Frame<'_>, is_excluded: bool) {
        let stamp_ns = frame.stamp_ns.max(self.newest_ns().unwrap_or(0));
        let frame = Frame { stamp_ns, ..*frame };
        if is_excluded {
            self.exclusion.frames.push(self.index.end_frame, &frame);
            self.exclusion.newest_ns = stamp_ns;
        } else {
            self.push(&frame);
        }
    }

    #[must_use]
    #[inline]
    pub fn has_excluded(&self) -> bool {
        !self.exclusion.frames.is_empty()
    }

    /// Replaces `frames` with those that were excluded since the last call.
    #[inline]
    pub fn take_excluded(&mut self, frames: &mut ExcludedFrames) {
        frames.clear();
        std::mem::swap(frames, &mut self.exclusion.frames);
    }

    /// Appends a copy of a frame. Raises its stamp to that of the frame before, because CPUs stamp frames before they
    /// queue them.
    #[inline]
    pub fn push(&mut self, frame: &Frame<'_>) {
        if self.open.len() - self.filled < HEADER_BYTES {
            self.seal();
        }
        let index = &mut self.index;
        if index.first_frame == index.end_frame {
            index.first_offset = self.filled;
        }
        index.end_frame += 1;
        index.last_ns = index.last_ns.max(frame.stamp_ns);
        let (mut rest, ahead) = (frame.bytes, self.filled + WRITE_AHEAD);
        // The memory behind the block may be that of another thread.
        let prefetched = (HEADER_BYTES + rest.len()).min(self.open.len().saturating_sub(ahead));
        prefetch_bytes(
            self.open.as_ptr().wrapping_add(ahead),
            prefetched.min(WRITE_AHEAD),
        );
        let header = RecordHeader {
            stamp_ns: index.last_ns,
            wire_length: frame.wire_length,
            length: rest.len(),
            padding: record::padding(self.filled + HEADER_BYTES + rest.len(), self.open.len()),
            unfinished_checksum: frame.unfinished_checksum,
            marks_bulk: false,
        };
        self.open[self.filled..][..HEADER_BYTES].copy_from_slice(&header.to_bytes());
        self.filled += HEADER_BYTES;
        loop {
            let room = &mut self.open[self.filled..];
            let (part, later) = rest.split_at(rest.len().min(room.len()));
            room[..part.len()].copy_from_slice(part);
            self.filled += part.len();
            if later.is_empty() {
                break;
            }
            rest = later;
            self.seal();
        }
        if header.padding > 0 {
            // It goes to the disk, and must not have bytes of older frames.
            self.open[self.filled..].fill(0);
        }
    }

    #[cold]
    fn seal(&mut self) {
        self.open = self.pool.exchange(self.queue, self.index, take(&mut self.open));
        (self.index, self.filled) = (self.index.next(), 0);
        prefetch_bytes(self.open.as_ptr(), WRITE_AHEAD);
    }

    /// Position of the next frame to arrive.
    #[must_use]
    #[inline]
    pub fn end(&self) -> Position {
        Position {
            number: self.index.end_frame,
            place: Some(self.header_place(self.index.number, self.filled)),
        }
    }

    /// Position of the first frame in the history that was received at or after this time; [`Self::end`] when there is
    /// none. No frame since that time is missing before it if [`Self::state`] says so afterwards.
    pub fn seek(&mut self, stamp_ns: u64) -> Position {
        let block = self.pool.find_stamp(self.queue, stamp_ns).unwrap_or(self.index);
        let (mut at, mut is_found) = (Position::of(block.first_frame), false);
        while !is_found && at.number < self.index.end_frame {
            self.visit_while(&mut at, u64::MAX, &mut |_, frame| {
                is_found = frame.stamp_ns >= stamp_ns;
                !is_found
            });
        }
        at
    }

    /// The stamp of the next frame that a position can read, or else of the newest one.
    pub fn stamp_at(&mut self, mut at: Position) -> u64 {
        let mut stamp_ns = self.index.last_ns;
        self.visit(&mut at, 1, &mut |frame| stamp_ns = frame.stamp_ns);
        stamp_ns
    }

    /// Passes a frame to `each` unless it has left the history, and returns whether it did. `record` has the low bits of
    /// the start of [`FramePlace::record`], which saves a walk through headers that have left the cache.
    pub fn read(&mut self, number: u64, record: u32, mut each: impl FnMut(&Frame<'_>)) -> bool {
        let size = self.open.len() as u64;
        let end = (self.index.number + 1) * size;
        let start = end.saturating_sub((end as u32).wrapping_sub(record).into());
        let place = Some(Place {
            block: start / size,
            offset: (start % size) as usize,
        });
        let visited = self.visit_while(&mut Position { number, place }, 1, &mut |found, frame| {
            if found.number == number {
                each(frame);
            }
            found.number == number
        });
        visited.frames == 1
    }

    /// Passes up to `limit` consecutive frames to the visitor, and moves the position behind the last one. A position
    /// whose frames were recycled first moves to the oldest frame in the history. The visit ends early when another queue
    /// recycles its next frame; the next visit counts that.
    #[inline]
    pub fn visit(&mut self, at: &mut Position, limit: u64, each: &mut impl FnMut(&Frame<'_>)) -> VisitTotals {
        self.visit_while(at, limit, &mut |_, frame| {
            each(frame);
            true
        })
    }

    /// Like [`Self::visit`], and stops before the first frame for which `accept` returns false.
    #[inline]
    pub fn visit_while(
        &mut self,
        at: &mut Position,
        limit: u64,
        accept: &mut impl FnMut(FramePlace, &Frame<'_>) -> bool,
    ) -> VisitTotals {
        let (mut totals, mut joined) = (VisitTotals::default(), take(&mut self.joined));
        'blocks: while totals.frames < limit && at.number < self.index.end_frame {
            let (first, sealed) = if at.number < self.index.first_frame {
                let likely_block = at.place.map_or(0, |place| place.block);
                self.pool.find_frame(self.queue, at.number, likely_block)
            } else {
                (at.number, None)
            };
            if first > at.number {
                if totals.frames > 0 {
                    break;
                }
                totals.overrun += first - at.number;
                *at = Position::of(first);
            }
            let (block, index) = match &sealed {
                Some(sealed) => (&sealed[..], sealed.index),
                None => (&self.open[..], self.index),
            };
            let mut offset = offset_of(at, block, &index);
            while totals.frames < limit && at.number < index.end_frame {
                let header = header_at(block, offset);
                let (start, length) = (offset + HEADER_BYTES, header.length);
                prefetch(
                    block
                        .as_ptr()
                        .wrapping_add(offset + READ_AHEAD * (HEADER_BYTES + length)),
                );
                let record = index.number * block.len() as u64 + offset as u64;
                let place = FramePlace {
                    number: at.number,
                    record: record..record + (HEADER_BYTES + length + header.padding) as u64,
                };
                offset = start + length;
                let (bytes, next) = if let Some(bytes) = block.get(start..offset) {
                    (bytes, self.header_place(index.number, offset))
                } else if let Some(next) = self.join(&block[start..], length, index.number, &mut joined) {
                    (&joined[..], next)
                } else {
                    continue 'blocks;
                };
                if !accept(place, &record::frame(header, bytes)) {
                    break 'blocks;
                }
                (at.number, at.place) = (at.number + 1, Some(next));
                totals.frames += 1;
            }
        }
        self.joined = joined;
        totals
    }

    /// Puts together a frame whose `first` bytes are at the end of the block with this number. Returns the place of the
    /// next header, or `None` when the frame was recycled meanwhile.
    fn join(&self, first: &[u8], length: usize, mut block: u64, out: &mut Vec<u8>) -> Option<Place> {
        out.clear();
        out.extend_from_slice(first);
        let mut count = 0;
        while out.len() < length {
            (block, count) = (block + 1, (length - out.len()).min(self.open.len()));
            if block == self.index.number {
                out.extend_from_slice(&self.open[..count]);
            } else {
                out.extend_from_slice(&self.pool.find_block(self.queue, block)?[..count]);
            }
        }
        Some(self.header_place(block, count))
    }

    /// The place of the header behind a frame that ends at this offset of a block.
    #[inline]
    fn header_place(&self, block: u64, offset: usize) -> Place {
        if offset + HEADER_BYTES <= self.open.len() {
            Place { block, offset }
        } else {
            Place {
                block: block + 1,
                offset: 0,
            }
        }
    }

    /// Lets a run refer to the beginning of some records, as far as they fill sealed blocks to their end.
    pub fn share_blocks(&self, records: &mut Range<u64>, run: &mut Run) {
        let size = self.open.len() as u64;
        self.share_until(size * self.index.number.min(records.end / size), records, run);
    }

    /// The same for all of them. Copies the part in the block that is still being written.
    pub fn share_rest(&self, records: &mut Range<u64>, run: &mut Run) {
        self.share_until(records.end, records, run);
    }

    fn share_until(&self, end: u64, records: &mut Range<u64>, run: &mut Run) {
        let size = self.open.len() as u64;
        while records.start < end {
            let number = records.start / size;
            let part = (records.start % size) as usize..size.min(end - number * size) as usize;
            records.start += part.len() as u64;
            if number == self.index.number {
                run.copy(&self.open[part]);
            } else {
                let block = self.pool.find_block(self.queue, number);
                run.share(block.map(|block| block as SharedBytes).as_ref(), part);
            }
        }
    }

    /// Pins the sealed blocks from a position on, up to a small share of the history.
    pub fn pin_from(&self, at: Position) -> Vec<SharedBytes> {
        let (_, first) = self.pool.find_frame(self.queue, at.number, 0);
        let numbers = first.map_or(self.index.number, |block| block.index.number)..self.index.number;
        let blocks =
            numbers.filter_map(|number| Some(self.pool.find_block(self.queue, number)? as SharedBytes));
        blocks.take(self.pool.max_pinned()).collect()
    }

    /// Notes that live captures and feeds have read all frames. Until then a frame is recycled only when nothing else can
    /// be, however long this thread is held up.
    #[inline]
    pub fn mark_delivered(&mut self) {
        self.undelivered.store(self.index.end_frame, Ordering::Relaxed);
    }

    /// When the next frame of a position is recycled, or the oldest one if that is gone already.
    #[must_use]
    pub fn recycling(&self, at: Position) -> Recycling {
        let (_, block) = self.pool.find_frame(self.queue, at.number, 0);
        self.pool.recycling(block.map(|block| block.index.sequence))
    }

    /// The share of the history that can still be filled before the next frame of a position is recycled, from 0 to 1.
    #[must_use]
    pub fn reserve_of(&self, at: Position) -> f64 {
        let Recycling { now, due } = self.recycling(at);
        due.saturating_sub(now) as f64 / self.pool.blocks() as f64
    }

    /// The extent of the history.
    #[must_use]
    pub fn state(&self) -> HistoryState {
        self.pool.state(self.queue, self.index.end_frame)
    }

    /// Receive time of the newest frame, also if that was excluded.
    #[must_use]
    pub fn newest_ns(&self) -> Option<u64> {
        Some(self.index.last_ns.max(self.exclusion.newest_ns)).filter(|ns| *ns > 0)
    }

    /// The time from which on this queue stays complete when the traffic of all queues since `since_ns` comes once more.
    /// Leaves out at most a quarter of the history.
    #[must_use]
    pub fn lasting_from_ns(&self, since_ns: u64) -> u64 {
        self.pool
            .lasting_from_ns(since_ns)
            .max(self.state().complete_from_ns)
    }

    /// Discards frames that are older than the age of the history, except those from `needed` on. Call it several times a
    /// second.
    pub fn expire(&mut self, now_ns: u64, needed: Position) {
        self.pool.expire(self.queue, now_ns, needed.number);
    }

    /// Discards all frames, because the clock was set back to this time: stamps from before and after cannot be compared.
    pub fn reset(&mut self, now_ns: u64) {
        self.pool.reset(self.queue, self.index.end_frame, now_ns);
        (self.index, self.filled) = (self.index.next(), 0);
        (self.index.last_ns, self.exclusion.newest_ns) = (0, 0);
    }
}

/// The offset of the header of a position in its block.
#[inline]
fn offset_of(at: &Position, block: &[u8], index: &BlockIndex) -> usize {
    match at.place {
        Some(place) if place.block == index.number => place.offset,
        _ => (index.first_frame..at.number).fold(index.first_offset, |offset, _| {
            offset + HEADER_BYTES + header_at(block, offset).length
        }),
    }
}
