//! Holds: captures that start before they have a file. Their packets wait in memory until an equal capture claims them.
//!
//! A hold without a trigger is that of a manual capture, whose duration counts from the claim.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use trawl_control::HoldStatus;
use trawl_control::validation::{MAX_HOLDS, MAX_MANUAL_HOLDS};
use trawl_history::{DiskRing, Spool, Spooled};

use super::destination::Destination;
use super::{CaptureSpec, RunningCapture};
use crate::buffers::packet_blocks::PacketSummary;
use crate::clock;
use crate::engine::EngineError;
use crate::sys::{available_memory, heap};

/// Holds stop growing when the process has less memory left, so that they never cause its end.
const MIN_FREE_BYTES: u64 = 64 << 20;
/// Free memory is read whenever the holds have grown by this much.
const MEMORY_CHECK_BYTES: u64 = 4 << 20;
/// A hold that has taken so much memory gives it back to the kernel when it ends.
const RELEASED_BYTES: u64 = 1 << 20;

/// The bounds of a hold.
#[derive(Clone, Copy, Debug)]
pub struct HoldLimits {
    /// How long it waits for its capture.
    pub lifetime: Duration,
    /// Memory for the packets of all holds of the interface.
    pub total_bytes: u64,
}

impl HoldLimits {
    /// The holds of an interface share as much memory as its history has, and 8 MiB where that is less.
    #[must_use]
    pub fn new(lifetime: Duration, history_bytes: u64) -> Self {
        Self {
            lifetime,
            total_bytes: history_bytes.max(8 << 20),
        }
    }
}

struct Entry {
    spec: CaptureSpec,
    running: RunningCapture,
    claim: Sender<Destination>,
}

/// The unclaimed holds of one interface.
#[derive(Default)]
pub(crate) struct Holds {
    entries: Mutex<Vec<Entry>>,
    /// The history on disk, if there is one.
    pub disk_history: OnceLock<Arc<DiskRing>>,
    bytes: AtomicU64,
    claimed: AtomicU64,
    expired: AtomicU64,
    refused: AtomicU64,
}

impl Holds {
    /// Places a hold, unless an equal one exists. `start` starts its capture with the id `id`.
    pub fn place(
        self: &Arc<Self>,
        (id, spec): (u64, &CaptureSpec),
        limits: HoldLimits,
        start: impl FnOnce(&CaptureSpec, HoldBuffer) -> Result<RunningCapture, EngineError>,
    ) -> Result<(), EngineError> {
        let mut entries = self.entries.lock();
        if entries.iter().any(|entry| entry.spec.selects_same_packets(spec)) {
            return Ok(());
        }
        let is_manual = spec.trigger_ns.is_none();
        let of_its_kind = entries
            .iter()
            .filter(|entry| entry.spec.trigger_ns.is_none() == is_manual);
        if of_its_kind.count() >= if is_manual { MAX_MANUAL_HOLDS } else { MAX_HOLDS } {
            self.refused.fetch_add(1, Ordering::Relaxed);
            return Err(EngineError::TooManyHolds);
        }
        let (mut buffer, claim) = self.buffer(id, limits);
        buffer.is_manual = is_manual;
        let mut until_claim = spec.clone();
        if is_manual {
            until_claim.duration_ns += limits.lifetime.as_nanos() as u64;
        }
        let running = start(&until_claim, buffer)?;
        entries.push(Entry {
            spec: spec.clone(),
            running,
            claim,
        });
        Ok(())
    }

    /// Creates the buffer of a hold, and the channel that delivers its file. Only holds in `entries` expire.
    pub fn buffer(self: &Arc<Self>, id: u64, limits: HoldLimits) -> (HoldBuffer, Sender<Destination>) {
        let (claim, claims) = channel();
        let buffer = HoldBuffer {
            id,
            holds: Arc::clone(self),
            claims,
            deadline: Instant::now() + limits.lifetime,
            total_bytes: limits.total_bytes,
            is_manual: false,
            chunks: VecDeque::new(),
            bytes: 0,
            peak_bytes: 0,
            spool: None,
        };
        (buffer, claim)
    }

    /// Removes the hold of a capture. Its writer waits for the destination.
    pub fn claim(&self, spec: &CaptureSpec) -> Option<(RunningCapture, Sender<Destination>)> {
        let mut entry = self.remove(|entry| entry.spec.selects_same_packets(spec))?;
        if spec.trigger_ns.is_none() {
            let now = clock::realtime_ns();
            entry.running.started_at_ns = now;
            entry.running.window.shorten(now.saturating_add(spec.duration_ns));
        }
        self.claimed.fetch_add(1, Ordering::Relaxed);
        Some((entry.running, entry.claim))
    }

    fn remove(&self, wanted: impl Fn(&Entry) -> bool) -> Option<Entry> {
        self.entries.lock().extract_if(.., |entry| wanted(entry)).next()
    }

    /// Discards all holds.
    pub fn clear(&self) {
        self.entries.lock().clear();
    }

    pub fn status(&self) -> HoldStatus {
        HoldStatus {
            bytes: self.bytes.load(Ordering::Relaxed),
            claimed: self.claimed.load(Ordering::Relaxed),
            expired: self.expired.load(Ordering::Relaxed),
            refused: self.refused.load(Ordering::Relaxed),
        }
    }
}

/// The packets of one hold, in its writer thread.
pub(crate) struct HoldBuffer {
    id: u64,
    holds: Arc<Holds>,
    claims: Receiver<Destination>,
    deadline: Instant,
    total_bytes: u64,
    is_manual: bool,
    chunks: VecDeque<(Chunk, PacketSummary)>,
    /// Of the chunks in memory.
    bytes: u64,
    peak_bytes: u64,
    spool: Option<Spool>,
}

enum Chunk {
    Memory(Vec<u8>),
    Spooled(Spooled),
}

impl HoldBuffer {
    /// Stores whole packet blocks. Returns false when there is no room for them.
    pub fn push(&mut self, blocks: &[u8], packets: PacketSummary) -> bool {
        // Leaves most of the memory to the holds that have no capture yet.
        let is_large = self.bytes >= self.total_bytes / 4;
        let spooled = is_large.then(|| self.spool(blocks)).flatten();
        let chunk = spooled
            .or_else(|| self.reserve(blocks).then(|| Chunk::Memory(blocks.to_vec())))
            .or_else(|| self.spool(blocks));
        chunk
            .map(|chunk| self.chunks.push_back((chunk, packets)))
            .is_some()
    }

    /// Writes blocks to a temporary file. `None` for an unclaimed hold, and without a history on disk that works.
    fn spool(&mut self, blocks: &[u8]) -> Option<Chunk> {
        let ring = self
            .holds
            .disk_history
            .get()
            .filter(|ring| ring.is_healthy(clock::realtime_ns()))?;
        if self.spool.is_none() {
            let is_claimed = self
                .holds
                .entries
                .lock()
                .iter()
                .all(|entry| entry.running.id != self.id);
            self.spool = is_claimed.then(|| Spool::new(ring).ok()).flatten();
        }
        self.spool.as_mut()?.write(blocks).ok().map(Chunk::Spooled)
    }

    /// Takes memory for blocks from that of all holds.
    fn reserve(&mut self, blocks: &[u8]) -> bool {
        // A quarter of the memory is divided in advance, so that a hold on a bulk flow cannot starve the others.
        let reserved = self.total_bytes / 4;
        let is_small = |holds: usize| self.bytes + blocks.len() as u64 <= reserved / holds as u64;
        let limit = match self.is_manual {
            false if is_small(MAX_HOLDS) => u64::MAX,
            // Manual holds never take what is reserved for events, and the large ones leave a quarter to the small ones.
            true if !is_small(MAX_MANUAL_HOLDS) => self.total_bytes - 2 * reserved,
            _ => self.total_bytes - reserved,
        };
        let grow = |before: u64| {
            let after = before + blocks.len() as u64;
            let is_checked = before / MEMORY_CHECK_BYTES == after / MEMORY_CHECK_BYTES;
            (after <= limit && (is_checked || has_free_memory())).then_some(after)
        };
        let fits = self
            .holds
            .bytes
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, grow)
            .is_ok();
        if fits {
            self.bytes += blocks.len() as u64;
            self.peak_bytes = self.peak_bytes.max(self.bytes);
        }
        fits
    }

    /// Moves its oldest blocks into the file. Returns false when it has none.
    pub fn pop_into(&mut self, destination: &mut Destination) -> bool {
        match (self.chunks.pop_front(), &mut self.spool) {
            (Some((Chunk::Memory(blocks), packets)), _) => {
                destination.append(&blocks, packets);
                self.bytes -= blocks.len() as u64;
                self.holds.bytes.fetch_sub(blocks.len() as u64, Ordering::Relaxed);
            }
            (Some((Chunk::Spooled(place), packets)), Some(spool)) => match spool.take(place) {
                Ok(blocks) => destination.append(blocks, packets),
                Err(e) => destination.file.fail(format!(
                    "cannot read packets back from the disk of the history: {e}"
                )),
            },
            _ => return false,
        }
        true
    }

    /// Waits for the claim, and expires the hold when its time is over. The error is `Disconnected` then.
    pub fn wait_for_claim(&self, timeout: Duration) -> Result<Destination, RecvTimeoutError> {
        if Instant::now() >= self.deadline && self.holds.remove(|entry| entry.running.id == self.id).is_some()
        {
            self.holds.expired.fetch_add(1, Ordering::Relaxed);
        }
        self.claims.recv_timeout(timeout)
    }
}

impl Drop for HoldBuffer {
    fn drop(&mut self) {
        self.chunks.clear();
        if self.peak_bytes >= RELEASED_BYTES {
            heap::release_freed_memory();
        }
        self.holds.bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

fn has_free_memory() -> bool {
    let limits = [available_memory::on_machine(), available_memory::in_cgroup()];
    limits
        .into_iter()
        .flatten()
        .all(|free| free.bytes >= MIN_FREE_BYTES)
}
