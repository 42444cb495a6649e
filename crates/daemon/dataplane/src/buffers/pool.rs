//! The buffer pool of a receive thread: empty buffers for captures and feeds to fill, and limits for what they may
//! have on their way.

use std::sync::Arc;

use trawl_history::Run;

use super::batch::Batch;
use super::lent::Lent;
use super::packet_blocks::{FULL_BYTES, PacketBlocks};
use super::returns::Returns;

/// Empty buffers that a receive thread keeps for reuse. As many as a writer that is behind has in use: new ones cost
/// page faults when there is least time for them.
const MAX_SPARE: usize = MAX_PENDING_BYTES / FULL_BYTES;
/// The spare buffers of all receive threads of an interface together.
const MAX_SPARE_OF_ALL: usize = 64;
/// Runs for the history on disk are larger, and fewer are on their way.
const MAX_SPARE_RUNS: usize = 4;

/// Limit for copied bytes on their way to the writer of one capture, for all receive threads together.
const MAX_PENDING_BYTES: usize = 8 << 20;
/// The number of readers that get all of [`MAX_PENDING_BYTES`]. More readers share that sum, so that a stalled disk cannot
/// exhaust the memory.
const FULL_SHARES: usize = 2;

/// Buffers that a capture or feed returns.
#[derive(Debug)]
pub(crate) struct ReturnedBuffers {
    /// Id of the capture or feed.
    pub reader: u64,
    pub buffers: Buffers,
}

#[derive(Debug)]
pub(crate) enum Buffers {
    Blocks(PacketBlocks),
    Batch(Batch),
    Run(Run),
}

impl From<Run> for Buffers {
    fn from(run: Run) -> Self {
        Self::Run(run)
    }
}

impl From<PacketBlocks> for Buffers {
    fn from(blocks: PacketBlocks) -> Self {
        Self::Blocks(blocks)
    }
}

impl From<Batch> for Buffers {
    fn from(batch: Batch) -> Self {
        Self::Batch(batch)
    }
}

/// Which of the receive queues of a tap this is.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueuePosition {
    pub number: usize,
    pub count: usize,
}

/// The buffer pool of one receive thread.
pub(crate) struct BufferPool {
    /// Number of the receive queue.
    pub queue: usize,
    /// Queue number to write with each packet. `None` when there is a single queue.
    pub queue_option: Option<u32>,
    /// Limit for copied bytes on their way from this thread to the writer of one capture.
    pub max_pending_bytes: usize,
    /// That limit while there are few readers.
    pub full_share: usize,
    max_spare: usize,
    blocks: Vec<PacketBlocks>,
    batches: Vec<Batch>,
    runs: Vec<Run>,
    pub returns: Arc<Returns>,
}

impl BufferPool {
    /// Creates the pool of queue `number` of `count`. Lent buffers come back through `returns`.
    pub fn new(QueuePosition { number, count }: QueuePosition, returns: Arc<Returns>) -> Self {
        Self {
            queue: number,
            queue_option: (count > 1).then_some(number as u32),
            max_pending_bytes: MAX_PENDING_BYTES / count,
            full_share: MAX_PENDING_BYTES / count,
            max_spare: (MAX_SPARE_OF_ALL / count).clamp(1, MAX_SPARE),
            blocks: Vec::new(),
            batches: Vec::new(),
            runs: Vec::new(),
            returns,
        }
    }

    /// Gives each reader an equal quota, so that a slow one cannot exhaust the pool.
    pub fn divide_among(&mut self, readers: usize) {
        self.max_pending_bytes = self.full_share * FULL_SHARES / readers.max(FULL_SHARES);
    }

    /// Lends filled buffers to the writer or sender of the capture or feed with this id.
    pub fn lend<B: Default + Into<Buffers>>(&self, reader: u64, buffers: B) -> Lent<B> {
        let returns = Arc::clone(&self.returns);
        Lent {
            buffers,
            reader,
            returns,
        }
    }

    /// Returns empty blocks for a capture.
    pub fn blocks(&mut self) -> PacketBlocks {
        self.blocks.pop().unwrap_or_default()
    }

    /// Returns an empty batch for a feed.
    pub fn batch(&mut self) -> Batch {
        self.batches.pop().unwrap_or_default()
    }

    /// Returns an empty run for the history on disk.
    pub fn run(&mut self) -> Run {
        let mut run = self.runs.pop().unwrap_or_default();
        run.clear();
        run
    }

    /// Takes returned buffers back.
    pub fn recycle(&mut self, returned: Buffers) {
        match returned {
            Buffers::Blocks(mut blocks) if self.blocks.len() < self.max_spare => {
                blocks.clear();
                self.blocks.push(blocks);
            }
            Buffers::Batch(mut batch) if self.batches.len() < self.max_spare => {
                batch.packets.clear();
                batch.copied.clear();
                self.batches.push(batch);
            }
            Buffers::Run(run) if self.runs.len() < self.max_spare.min(MAX_SPARE_RUNS) => self.runs.push(run),
            _ => {}
        }
    }
}
