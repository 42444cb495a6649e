//! The history of an AF_PACKET queue: which frames are in which block. Pure bookkeeping, no frame memory is touched.

use std::collections::VecDeque;

use crate::ring::queue::Position;

/// Bits of a hint that hold the offset in a block. The bits above hold the block number plus one, so that 0 means
/// unknown.
const PLACE_BITS: u32 = 24;

/// A block that the kernel filled and has not got back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FilledBlock {
    /// Number of its first frame.
    pub first: u64,
    /// Number of frames.
    pub frames: u64,
    /// Offset of its first frame.
    pub place: usize,
    /// Stamp of its last frame, or of an earlier one when that is later.
    pub last_ns: u64,
    /// Offset up to which frames were fixed up, and the stamp of the last of them.
    pub fixed_up: (usize, u64),
}

/// Filled blocks in the order of the ring. Block numbers keep increasing; the oldest blocks go back to the kernel
/// first.
#[derive(Debug, Default)]
pub(super) struct BlockHistory {
    held: VecDeque<FilledBlock>,
    head: u64,
    next: u64,
    last_ns: u64,
}

impl BlockHistory {
    /// Number of the oldest block.
    pub fn head(&self) -> u64 {
        self.head
    }

    /// Number of the block that the kernel fills next.
    pub fn tail(&self) -> u64 {
        self.head + self.held.len() as u64
    }

    /// Number of filled blocks.
    pub fn len(&self) -> usize {
        self.held.len()
    }

    /// Number of the oldest frame, or of the next one when there is none.
    pub fn first(&self) -> u64 {
        self.held.front().map_or(self.next, |b| b.first)
    }

    /// Number of the next frame.
    pub fn next(&self) -> u64 {
        self.next
    }

    /// Stamp of the newest frame; 0 when there was none.
    pub fn newest_ns(&self) -> u64 {
        self.last_ns
    }

    /// Appends the block that the kernel filled next.
    pub fn push(&mut self, frames: u64, place: usize, last_ns: u64) {
        let before = self.last_ns;
        if frames > 0 {
            self.last_ns = before.max(last_ns);
        }
        self.held.push_back(FilledBlock {
            first: self.next,
            frames,
            place,
            last_ns: self.last_ns,
            fixed_up: (place, before),
        });
        self.next += frames;
    }

    /// Removes the oldest block and returns its number.
    pub fn pop(&mut self) -> Option<u64> {
        self.held.pop_front()?;
        self.head += 1;
        Some(self.head - 1)
    }

    /// Allows new stamps to be less than old ones. No block may be left.
    pub fn reset_stamps(&mut self) {
        debug_assert!(self.held.is_empty());
        self.last_ns = 0;
    }

    /// A filled block by its number.
    pub fn get(&mut self, number: u64) -> Option<&mut FilledBlock> {
        self.held
            .get_mut(usize::try_from(number.checked_sub(self.head)?).ok()?)
    }

    /// Position of the next frame to arrive.
    pub fn end(&self) -> Position {
        Position {
            number: self.next,
            hint: hint(self.tail(), 0),
        }
    }

    /// Finds the block of a position, the offset in it (0: its first frame), and how many frames were recycled before
    /// the position reached them. The position moves to the oldest frame when necessary.
    pub fn find(&self, at: &mut Position) -> (u64, usize, u64) {
        let overrun = self.first().saturating_sub(at.number);
        if overrun > 0 {
            at.number = self.first();
        }
        let (block, place) = (at.hint >> PLACE_BITS, at.hint & ((1 << PLACE_BITS) - 1));
        if overrun == 0 && block > self.head && block <= self.tail() + 1 {
            return (block - 1, place as usize, 0);
        }
        let behind = self.held.partition_point(|b| b.first + b.frames <= at.number);
        (self.head + behind as u64, 0, overrun)
    }

    /// Number of the first block whose last frame was received at or after this time.
    pub fn seek(&self, stamp_ns: u64) -> u64 {
        self.head + self.held.partition_point(|b| b.last_ns < stamp_ns) as u64
    }
}

/// The hint for an offset in a block.
pub(super) fn hint(block: u64, place: usize) -> u64 {
    ((block + 1) << PLACE_BITS) | place as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn blocks() -> BlockHistory {
        let mut blocks = BlockHistory::default();
        for (frames, last_ns) in [(3, 30), (0, 99), (4, 20), (2, 60)] {
            blocks.push(frames, 48, last_ns);
        }
        blocks
    }

    #[test]
    fn numbers_frames_and_keeps_stamps_in_order() {
        let mut blocks = blocks();
        let rows: Vec<_> = (0..4).map(|n| *blocks.get(n).unwrap()).collect();
        assert_eq!(rows.iter().map(|b| b.first).collect::<Vec<_>>(), [0, 3, 3, 7]);
        // The time at which an empty block was retired is no frame's stamp.
        assert_eq!(
            rows.iter().map(|b| b.last_ns).collect::<Vec<_>>(),
            [30, 30, 30, 60]
        );
        assert_eq!((blocks.next(), blocks.newest_ns(), blocks.tail()), (9, 60, 4));
        assert_eq!([0, 30, 31, 60, 61].map(|ns| blocks.seek(ns)), [0, 0, 3, 3, 4]);
    }

    #[test]
    fn stamps_decrease_only_after_a_reset() {
        let mut blocks = blocks();
        while blocks.pop().is_some() {}
        blocks.reset_stamps();
        assert_eq!((blocks.first(), blocks.next(), blocks.newest_ns()), (9, 9, 0));
        blocks.push(1, 48, 10);
        assert_eq!(blocks.get(4).unwrap().last_ns, 10);
        assert_eq!((blocks.seek(5), blocks.seek(11)), (4, 5));
    }

    #[test]
    fn finds_a_position_with_and_without_a_hint() {
        let mut blocks = blocks();
        let look = |number| Position { number, hint: 0 };
        assert_eq!(blocks.find(&mut look(5)), (2, 0, 0));
        let hint = hint(2, 700);
        assert_eq!(blocks.find(&mut Position { number: 5, hint }), (2, 700, 0));
        assert_eq!(blocks.find(&mut blocks.end()), (4, 0, 0));
        // The frame was recycled, so the hint is stale.
        for number in 0..3 {
            assert_eq!(blocks.pop(), Some(number));
        }
        let mut late = Position { number: 5, hint };
        assert_eq!(blocks.find(&mut late), (3, 0, 2));
        assert_eq!(late.number, 7);
        assert!(blocks.get(2).is_none());
        assert_eq!((blocks.pop(), blocks.pop(), blocks.first()), (Some(3), None, 9));
    }

    #[test]
    fn the_end_of_a_released_block_is_the_next_start() {
        let mut blocks = blocks();
        let mut read = Position {
            number: 3,
            hint: hint(0, 900),
        };
        blocks.pop();
        assert_eq!(blocks.find(&mut read), (2, 0, 0));
    }
}
