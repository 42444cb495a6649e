//! The history in memory: copies of the newest frames of all queues of a tap.
//!
//! Receive buffers make a poor history: each takes 2 KiB however short its frame is, and belongs to one queue however
//! little that receives. So each queue copies its frames, one behind the other, into blocks from a pool that all queues
//! share. When the pool is empty, a queue takes the oldest block of any queue.
//!
//! The frames of a queue form one sequence, numbered from 0. A capture or feed reads them through a [`Position`] that
//! moves along the sequence. A capture that starts in the past and one that starts now differ only in their first
//! position, so no frame is lost or duplicated where history ends and live traffic begins.

mod block;
mod excluded;
mod pool;
mod queue_history;
mod record;
#[cfg(test)]
mod tests;

use std::io;
use std::sync::Arc;

use self::block::{Block, Pages};
pub use self::excluded::{ExcludedFrames, ExclusionTest};
use self::pool::Pool;
pub use self::queue_history::{Position, QueueHistory, VisitTotals};
use super::flow_history::FlowHistory;
use super::memory_budget::{self, Allocation, ChargedTo};
use super::{OpenError, RingOptions};
use crate::interface::InterfaceName;
use crate::sys::available_memory;

/// A history has about so many blocks. Each queue wastes up to two: the empty part of its newest, and the part of its
/// oldest that other queues no longer cover. More and smaller blocks would take the lock of the pool more often.
const BLOCKS: u64 = 4096;
const MIN_BLOCK_BYTES: u64 = 16 << 10;
const MAX_BLOCK_BYTES: u64 = 128 << 10;
/// Captures and feeds read live frames from the history too, so it must hold a few batches of every queue.
const MIN_BYTES: u64 = 8 << 20;
/// By default the flow history is up to so much larger than the complete one.
const MORE_FOR_FLOWS: u64 = 64 << 20;

/// The memory for the history of one tap. It is freed when this and all of its queues are dropped.
#[derive(Debug)]
pub struct History {
    pool: Arc<Pool>,
    pub flows: Arc<FlowHistory>,
}

/// The extent of the history of one queue, and the memory of the whole history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HistoryState {
    /// Frames of the queue in the history.
    pub packets: u64,
    /// The history contains every frame that the queue received since this time, in nanoseconds since the epoch.
    pub complete_from_ns: u64,
    /// Whether frames of the queue have left the history, for room or for their age.
    pub is_full: bool,
    /// Memory limit for all queues, in bytes.
    pub budget_bytes: u64,
    /// The part of it that has frames.
    pub used_bytes: u64,
    /// The age that was asked for.
    pub max_age_ms: Option<u64>,
}

/// When a frame leaves the history, measured in blocks that all queues have filled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recycling {
    /// The blocks that were filled so far.
    pub now: u64,
    /// The frame may be gone once so many are.
    pub due: u64,
}

impl History {
    /// Takes the memory of a history, from huge pages when enough of them are free. A history with an age takes other
    /// memory only as it needs it. Call this before the rings are opened: it takes a moment, in which they would overflow.
    ///
    /// # Errors
    /// [`OpenError::NoMemory`], or that of the system.
    pub fn new(interface: &InterfaceName, options: &RingOptions) -> Result<Self, OpenError> {
        let (name, bytes) = (interface.as_str(), Self::bytes(options));
        let block_bytes = block_bytes(bytes);
        let allocate = |pages| Block::allocate((bytes / block_bytes) as usize, block_bytes as usize, pages);
        let of = |blocks, pages| Self {
            pool: Arc::new(Pool::new(blocks, pages, options.history_age)),
            flows: Arc::new(FlowHistory::new(
                options
                    .flow_history_bytes
                    .unwrap_or(bytes + bytes.min(MORE_FOR_FLOWS)),
                options.history_age,
            )),
        };
        // A pod may use only the huge pages that it has requested, however many are free.
        if available_memory::in_huge_pages() >= bytes
            && let Ok(blocks) = allocate(Pages::Huge)
        {
            return Ok(of(blocks, Pages::Huge));
        }
        memory_budget::check(name, &[Allocation::new(bytes, ChargedTo::Cgroup)])?;
        let pages = options.history_age.map_or(Pages::Resident, |_| Pages::OnDemand);
        let blocks = allocate(pages).map_err(|e| OpenError::at(name, "map the memory of the history", e))?;
        Ok(of(blocks, pages))
    }

    /// The memory of a history with these options, in bytes.
    pub(super) fn bytes(options: &RingOptions) -> u64 {
        let bytes = options.history_bytes.max(MIN_BYTES);
        bytes - bytes % block_bytes(bytes)
    }

    /// The smallest history, without a check of the memory.
    pub(super) fn smallest() -> io::Result<Self> {
        Self::of_blocks((MIN_BYTES / MIN_BLOCK_BYTES) as usize, MIN_BLOCK_BYTES as usize)
    }

    /// A history of so many blocks of this size, without a check of the memory.
    pub fn of_blocks(count: usize, bytes: usize) -> io::Result<Self> {
        let blocks = Block::allocate(count, bytes, Pages::Resident)?;
        Ok(Self {
            pool: Arc::new(Pool::new(blocks, Pages::Resident, None)),
            flows: Arc::default(),
        })
    }

    /// Adds a queue that receives since this time.
    ///
    /// # Errors
    /// There are more queues than blocks.
    pub fn add_queue(&self, opened_ns: u64) -> io::Result<QueueHistory> {
        let too_small = || io::Error::other("the history is too small for so many queues; raise `--history`");
        QueueHistory::new(Arc::clone(&self.pool), opened_ns).ok_or_else(too_small)
    }
}

/// The size of the blocks of a history of so many bytes: a power of two.
fn block_bytes(history_bytes: u64) -> u64 {
    1 << (history_bytes / BLOCKS)
        .clamp(MIN_BLOCK_BYTES, MAX_BLOCK_BYTES)
        .ilog2()
}
