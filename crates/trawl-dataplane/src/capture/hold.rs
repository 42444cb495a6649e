//! Holds: captures that start before they have a file. Their packets wait in memory until an equal capture claims them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use trawl_control::HoldStatus;
use trawl_control::validation::MAX_HOLDS;

use super::output::Destination;
use super::{CaptureSpec, RunningCapture};
use crate::buffers::packet_blocks::PacketSummary;
use crate::engine::EngineError;
use crate::sys::available_memory;

/// Holds stop growing when the process has less memory left, so that they never cause its end.
const MIN_FREE_BYTES: u64 = 64 << 20;
/// Free memory is read whenever the holds have grown by this much.
const MEMORY_CHECK_BYTES: u64 = 4 << 20;

/// The bounds of a hold.
#[derive(Clone, Copy, Debug)]
pub struct HoldLimits {
    /// How long it waits for its capture.
    pub lifetime: Duration,
    /// Memory for the packets of all holds of the interface.
    pub total_bytes: u64,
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
        start: impl FnOnce(HoldBuffer) -> Result<RunningCapture, EngineError>,
    ) -> Result<(), EngineError> {
        let mut entries = self.entries.lock();
        if entries.iter().any(|entry| entry.spec.selects_same_packets(spec)) {
            return Ok(());
        }
        if entries.len() >= MAX_HOLDS {
            self.refused.fetch_add(1, Ordering::Relaxed);
            return Err(EngineError::TooManyHolds);
        }
        let (claim, claims) = channel();
        let running = start(HoldBuffer {
            id,
            holds: Arc::clone(self),
            claims,
            deadline: Instant::now() + limits.lifetime,
            total_bytes: limits.total_bytes,
            chunks: Vec::new(),
            bytes: 0,
        })?;
        entries.push(Entry {
            spec: spec.clone(),
            running,
            claim,
        });
        Ok(())
    }

    /// Removes the hold of a capture. Its writer waits for the destination.
    pub fn claim(&self, spec: &CaptureSpec) -> Option<(RunningCapture, Sender<Destination>)> {
        let entry = self.remove(|entry| entry.spec.selects_same_packets(spec))?;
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
    chunks: Vec<(Vec<u8>, PacketSummary)>,
    bytes: u64,
}

impl HoldBuffer {
    /// Stores whole packet blocks. Returns false when the memory of holds is used up.
    pub fn push(&mut self, blocks: &[u8], packets: PacketSummary) -> bool {
        // A quarter of the memory is divided in advance, so that a hold on a bulk flow cannot starve the others.
        let reserved = self.total_bytes / 4;
        let is_reserved = self.bytes + blocks.len() as u64 <= reserved / MAX_HOLDS as u64;
        let grow = |before: u64| {
            let after = before + blocks.len() as u64;
            let is_checked = before / MEMORY_CHECK_BYTES == after / MEMORY_CHECK_BYTES;
            let has_room = is_reserved || after <= self.total_bytes - reserved;
            (has_room && (is_checked || has_free_memory())).then_some(after)
        };
        let fits = self
            .holds
            .bytes
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, grow)
            .is_ok();
        if fits {
            self.bytes += blocks.len() as u64;
            self.chunks.push((blocks.to_vec(), packets));
        }
        fits
    }

    pub fn chunks(&self) -> &[(Vec<u8>, PacketSummary)] {
        &self.chunks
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
