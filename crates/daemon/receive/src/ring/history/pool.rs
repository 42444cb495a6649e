//! The blocks that the queues of a history share.
//!
//! A queue writes its newest block without a lock. When that is full it is sealed: it never changes again, and waits here
//! until any queue needs it. A sealed block that is being read at that moment leaves the history all the same, and its
//! reader puts it among the spare blocks afterwards. So no receive thread waits for another to read.
//!
//! Blocks are reused in the order in which they were sealed, not by their stamps: a queue with a backlog seals blocks with
//! old stamps, which its captures and feeds have not read yet.

use std::collections::VecDeque;
use std::mem::take;
use std::ops::Deref;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use super::block::{Block, Pages};
use super::record::BlockIndex;
use super::{HistoryState, Recycling};
use crate::clock;
use crate::sys::available_memory::PromisedMemory;

/// Frames stay this much longer than the age, for the time from an event to its capture.
const AGE_MARGIN: Duration = Duration::from_secs(1);
/// A block that no queue has needed for this long goes back to the kernel.
const SPARE_NS: u64 = 2_000_000_000;
/// Blocks that go back per call: each costs the receive thread some microseconds.
const MAX_RELEASED: usize = 128;
/// The most that a disk which hangs may pin of a history that has ended.
const MAX_PINNED_BYTES: usize = 16 << 20;

#[derive(Debug)]
pub(super) struct Pool {
    blocks: usize,
    block_bytes: usize,
    max_age: Option<Duration>,
    pages: Pages,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    queues: Vec<SealedBlocks>,
    /// The sequence number of the block that is sealed next.
    sequence: u64,
    /// Empty blocks that have memory. The newest is last.
    spare: VecDeque<SpareBlock>,
    /// Empty blocks that have no memory yet, and the memory that is reserved for them.
    released: Vec<Block>,
    promised: PromisedMemory,
}

/// The sealed blocks of one queue.
#[derive(Debug, Default)]
struct SealedBlocks {
    /// Oldest first.
    blocks: VecDeque<(BlockIndex, Arc<SealedBlock>)>,
    /// Number of the oldest frame in the history, or of the next one when there is none.
    first_frame: u64,
    complete_from_ns: u64,
    is_full: bool,
    /// Number of the first frame that live captures and feeds have not read.
    undelivered: Arc<AtomicU64>,
}

impl SealedBlocks {
    fn oldest(&self) -> Option<&BlockIndex> {
        self.blocks.front().map(|(index, _)| index)
    }

    /// Whether live captures and feeds have read its oldest block.
    fn is_oldest_delivered(&self) -> bool {
        let undelivered = self.undelivered.load(Ordering::Relaxed);
        self.oldest().is_some_and(|index| index.end_frame <= undelivered)
    }

    /// Takes the oldest block out of the history. Returns it, unless it is being read.
    fn evict(&mut self) -> Option<Block> {
        let (index, block) = self.blocks.pop_front()?;
        self.first_frame = index.end_frame;
        self.complete_from_ns = self.complete_from_ns.max(index.last_ns + 1);
        self.is_full = true;
        Arc::into_inner(block).map(|mut sealed| take(&mut sealed.block))
    }

    fn by_number(&self, number: u64) -> Option<&(BlockIndex, Arc<SealedBlock>)> {
        let place = number.checked_sub(self.oldest()?.number)?;
        self.blocks.get(usize::try_from(place).ok()?)
    }
}

/// An empty block that has memory.
#[derive(Debug)]
struct SpareBlock {
    /// The monotonic time at which it became empty.
    since_ns: u64,
    block: Block,
}

impl State {
    /// Takes an empty block, or else the oldest. Takes one with undelivered frames only when there is no other.
    fn take(&mut self) -> Option<Block> {
        if let Some(SpareBlock { block, .. }) = self.spare.pop_back() {
            return Some(block);
        }
        if let Some(block) = self.released.pop() {
            self.promised.set((self.released.len() * block.len()) as u64);
            return Some(block);
        }
        loop {
            let mut queue = self.queue_with_oldest(|_| true)?;
            // Rare. Asking every queue each time would read a cache line of every receive thread.
            if !self.queues[queue].is_oldest_delivered() {
                queue = self
                    .queue_with_oldest(SealedBlocks::is_oldest_delivered)
                    .unwrap_or(queue);
            }
            if let Some(block) = self.queues[queue].evict() {
                return Some(block);
            }
        }
    }

    fn queue_with_oldest(&self, is_eligible: impl Fn(&SealedBlocks) -> bool) -> Option<usize> {
        let eligible = self
            .queues
            .iter()
            .enumerate()
            .filter(|(_, sealed)| is_eligible(sealed));
        let oldest = eligible.filter_map(|(queue, sealed)| Some((sealed.oldest()?.sequence, queue)));
        oldest.min().map(|(_, queue)| queue)
    }

    /// Makes the oldest blocks of a queue spare, as long as `is_unwanted` holds for them.
    fn discard_while(&mut self, queue: usize, is_unwanted: impl Fn(&BlockIndex) -> bool) {
        let (sealed, now) = (&mut self.queues[queue], clock::monotonic_ns());
        while sealed.oldest().is_some_and(&is_unwanted) {
            self.spare
                .extend(sealed.evict().map(|block| SpareBlock { since_ns: now, block }));
        }
    }

    fn empty_blocks(&self) -> usize {
        self.spare.len() + self.released.len()
    }
}

impl Pool {
    pub fn new(blocks: Vec<Block>, pages: Pages, max_age: Option<Duration>) -> Self {
        let (count, block_bytes) = (blocks.len(), blocks.first().map_or(0, |block| block.len()));
        let (mut state, lowest_last) = (State::default(), blocks.into_iter().rev());
        if pages == Pages::OnDemand {
            state.released.extend(lowest_last);
            state.promised.set((count * block_bytes) as u64);
        } else {
            state
                .spare
                .extend(lowest_last.map(|block| SpareBlock { since_ns: 0, block }));
        }
        Self {
            blocks: count,
            block_bytes,
            max_age,
            pages,
            state: Mutex::new(state),
        }
    }

    /// The number of all blocks.
    pub fn blocks(&self) -> usize {
        self.blocks
    }

    /// Returns the number of a new queue and its first block. `None` when the other queues write all blocks.
    pub fn add_queue(&self, opened_ns: u64, undelivered: Arc<AtomicU64>) -> Option<(usize, Block)> {
        let mut state = self.state.lock();
        let block = state.take()?;
        state.queues.push(SealedBlocks {
            complete_from_ns: opened_ns,
            undelivered,
            ..SealedBlocks::default()
        });
        Some((state.queues.len() - 1, block))
    }

    /// Seals the newest block of a queue, and returns the next one to write.
    pub fn exchange(self: &Arc<Self>, queue: usize, index: BlockIndex, block: Block) -> Block {
        let pool = Arc::downgrade(self);
        let mut state = self.state.lock();
        let index = BlockIndex {
            sequence: state.sequence,
            ..index
        };
        state.sequence += 1;
        state.queues[queue]
            .blocks
            .push_back((index, Arc::new(SealedBlock { index, block, pool })));
        state
            .take()
            .expect("nothing reads the block that was just sealed")
    }

    /// Finds the oldest frame of a queue from this number on. Returns its number and, unless it begins in the block that
    /// the queue writes, its block. `likely_block` saves the search.
    pub fn find_frame(&self, queue: usize, frame: u64, likely_block: u64) -> (u64, Option<Arc<SealedBlock>>) {
        let state = self.state.lock();
        let sealed = &state.queues[queue];
        let frame = frame.max(sealed.first_frame);
        let likely = sealed.by_number(likely_block);
        let found = likely
            .filter(|(index, _)| (index.first_frame..index.end_frame).contains(&frame))
            .or_else(|| {
                let before = sealed
                    .blocks
                    .partition_point(|(index, _)| index.end_frame <= frame);
                sealed.blocks.get(before)
            });
        (frame, found.map(|(_, block)| Arc::clone(block)))
    }

    /// A sealed block of a queue by its number.
    pub fn find_block(&self, queue: usize, number: u64) -> Option<Arc<SealedBlock>> {
        let state = self.state.lock();
        state.queues[queue]
            .by_number(number)
            .map(|(_, block)| Arc::clone(block))
    }

    /// How many blocks each queue may pin for long.
    pub fn max_pinned(&self) -> usize {
        (self.blocks / 4).min(MAX_PINNED_BYTES / self.block_bytes) / self.state.lock().queues.len()
    }

    /// The first sealed block of a queue with a frame at or after this time.
    pub fn find_stamp(&self, queue: usize, stamp_ns: u64) -> Option<BlockIndex> {
        let state = self.state.lock();
        let blocks = &state.queues[queue].blocks;
        let before = blocks.partition_point(|(index, _)| index.last_ns < stamp_ns);
        blocks.get(before).map(|(index, _)| *index)
    }

    /// The state of a queue whose next frame has this number.
    pub fn state(&self, queue: usize, end_frame: u64) -> HistoryState {
        let state = self.state.lock();
        let sealed = &state.queues[queue];
        HistoryState {
            packets: end_frame - sealed.first_frame,
            complete_from_ns: sealed.complete_from_ns,
            is_full: sealed.is_full,
            budget_bytes: (self.blocks * self.block_bytes) as u64,
            used_bytes: ((self.blocks - state.empty_blocks()) * self.block_bytes) as u64,
            max_age_ms: self.max_age.map(|age| age.as_millis() as u64),
        }
    }

    /// The time from which on the history stays complete while all queues fill as many blocks as they did since `since_ns`,
    /// and one more. Leaves out at most a quarter of the history. 0 when no frame has to leave for them.
    pub fn lasting_from_ns(&self, since_ns: u64) -> u64 {
        let state = self.state.lock();
        let recent = state.queues.iter().map(|sealed| {
            let before = sealed
                .blocks
                .partition_point(|(index, _)| index.last_ns < since_ns);
            sealed.blocks.len() - before
        });
        let needed = (recent.sum::<usize>() + 1).min(self.blocks / 4);
        let leaving = needed.saturating_sub(state.empty_blocks());
        let oldest = state
            .queues
            .iter()
            .flat_map(|sealed| sealed.blocks.iter().take(leaving));
        let mut oldest: Vec<_> = oldest.map(|(index, _)| (index.sequence, index.last_ns)).collect();
        drop(state);
        if leaving < oldest.len() {
            oldest.select_nth_unstable(leaving);
        }
        oldest
            .iter()
            .take(leaving)
            .map(|(_, last_ns)| last_ns + 1)
            .max()
            .unwrap_or(0)
    }

    /// When the block with this sequence number is reused; without one, a block that is sealed now.
    pub fn recycling(&self, sequence: Option<u64>) -> Recycling {
        let state = self.state.lock();
        let sealed_blocks = (self.blocks - state.queues.len()) as u64;
        Recycling {
            now: state.sequence,
            due: sequence.unwrap_or(state.sequence) + sealed_blocks + 1,
        }
    }

    /// Discards the blocks of a queue that are older than the age and have no frame from `needed_frame` on. Gives the
    /// memory of blocks that stayed spare back to the kernel.
    pub fn expire(&self, queue: usize, now_ns: u64, needed_frame: u64) {
        let Some(max_age) = self.max_age else { return };
        let kept_ns = u64::try_from(max_age.saturating_add(AGE_MARGIN).as_nanos()).unwrap_or(u64::MAX);
        let oldest_ns = now_ns.saturating_sub(kept_ns);
        let is_expired = |index: &BlockIndex| index.last_ns < oldest_ns && index.end_frame <= needed_frame;
        self.state.lock().discard_while(queue, is_expired);
        if self.pages == Pages::OnDemand {
            self.release_spare(clock::monotonic_ns().saturating_sub(SPARE_NS));
        }
    }

    /// Releases some of the blocks that are spare since before this monotonic time.
    fn release_spare(&self, before_ns: u64) {
        let mut state = self.state.lock();
        let count = state.spare.partition_point(|spare| spare.since_ns < before_ns);
        if count == 0 {
            return;
        }
        let idle = state.spare.drain(..count.min(MAX_RELEASED));
        let mut idle: Vec<Block> = idle.map(|spare| spare.block).collect();
        drop(state);
        idle.iter_mut().for_each(Block::release);
        let mut state = self.state.lock();
        state.released.append(&mut idle);
        let bytes = state.released.len() * self.block_bytes;
        state.promised.set(bytes as u64);
    }

    /// Discards all frames of a queue before this number, and lets its history begin at this time.
    pub fn reset(&self, queue: usize, end_frame: u64, now_ns: u64) {
        let mut state = self.state.lock();
        state.discard_while(queue, |_| true);
        let sealed = &mut state.queues[queue];
        (sealed.first_frame, sealed.complete_from_ns, sealed.is_full) = (end_frame, now_ns, false);
    }
}

impl Drop for Pool {
    /// One pinned block keeps the whole mapping, for as long as a disk hangs. The next history needs that memory.
    fn drop(&mut self) {
        let state = self.state.get_mut();
        for queue in 0..state.queues.len() {
            state.discard_while(queue, |_| true);
        }
        if state.empty_blocks() + state.queues.len() < self.blocks && self.pages != Pages::Huge {
            state.spare.iter_mut().for_each(|spare| spare.block.release());
        }
    }
}

/// A block that is not written while it is referred to, even if it leaves the history. A reader must not drop it while the
/// pool is locked.
#[derive(Debug)]
pub(super) struct SealedBlock {
    pub index: BlockIndex,
    block: Block,
    pool: Weak<Pool>,
}

impl Deref for SealedBlock {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.block
    }
}

impl AsRef<[u8]> for SealedBlock {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl Drop for SealedBlock {
    fn drop(&mut self) {
        // Of the readers and the queue that evicts the block, exactly one gets it.
        if !self.block.is_empty()
            && let Some(pool) = self.pool.upgrade()
        {
            pool.state.lock().spare.push_back(SpareBlock {
                since_ns: clock::monotonic_ns(),
                block: take(&mut self.block),
            });
        }
    }
}
