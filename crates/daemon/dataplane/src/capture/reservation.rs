//! Reservations: captures that start before they have a file. Their packets wait in memory until an equal capture claims them.
//!
//! A reservation without a trigger belongs to a manual capture, whose duration counts from the claim.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use trawl_control::ReservationStatus;
use trawl_control::validation::{MAX_MANUAL_RESERVATIONS, MAX_RESERVATIONS};
use trawl_history::{DiskRing, Spool, Spooled};

use super::destination::Destination;
use super::past::Budget;
use super::{CaptureSpec, RunningCapture};
use crate::buffers::packet_blocks::PacketSummary;
use crate::sys::{available_memory, heap};
use crate::{clock, threads};

/// Reservations stop growing when the process has less memory left, so that they never cause its end.
const MIN_FREE_BYTES: u64 = 64 << 20;
/// Free memory is read whenever the reservations have grown by this much.
const MEMORY_CHECK_BYTES: u64 = 4 << 20;
/// A reservation of at least this size returns its memory to the kernel at its end.
const RELEASED_BYTES: u64 = 1 << 20;

/// The bounds of a reservation.
#[derive(Clone, Copy, Debug)]
pub struct ReservationLimits {
    /// How long it waits for its capture.
    pub lifetime: Duration,
    /// Memory for the packets of all reservations of the interface.
    pub total_bytes: u64,
}

impl ReservationLimits {
    /// The reservations of an interface share as much memory as its history has, and 8 MiB where that is less.
    #[must_use]
    pub fn new(lifetime: Duration, history_bytes: u64) -> Self {
        Self {
            lifetime,
            total_bytes: history_bytes.max(8 << 20),
        }
    }
}

/// A capture that is running without a file.
pub(crate) struct Claim {
    pub running: RunningCapture,
    /// Delivers the file to its writer.
    pub file: Sender<Destination>,
}

/// The interface has as many reservations of this kind as it may have.
pub(crate) struct LimitReached;

struct Entry {
    spec: CaptureSpec,
    running: RunningCapture,
    claim: Sender<Destination>,
    deadline: Instant,
}

/// The unclaimed reservations of one interface.
#[derive(Default)]
pub(crate) struct Reservations {
    entries: Mutex<Vec<Entry>>,
    /// The history on disk, in whose directory a claimed reservation may spool.
    pub spool_ring: OnceLock<Arc<DiskRing>>,
    bytes: AtomicU64,
    claimed: AtomicU64,
    expired: AtomicU64,
    refused: AtomicU64,
}

impl Reservations {
    /// Places a reservation, or prolongs an equal one for an event. `start` starts its capture with the id `id`.
    pub fn place<E: From<LimitReached>>(
        self: &Arc<Self>,
        id: u64,
        spec: &CaptureSpec,
        limits: ReservationLimits,
        start: impl FnOnce(&CaptureSpec, ReservationBuffer) -> Result<RunningCapture, E>,
    ) -> Result<(), E> {
        let mut entries = self.entries.lock();
        let (is_manual, deadline) = (spec.trigger_ns.is_none(), clock::instant() + limits.lifetime);
        if let Some(equal) = entries
            .iter_mut()
            .find(|entry| entry.spec.selects_same_packets(spec))
        {
            // The window of a manual reservation ends with its first lifetime.
            if !is_manual {
                equal.deadline = equal.deadline.max(deadline);
            }
            return Ok(());
        }
        let kind = |spec: &CaptureSpec| {
            (
                spec.trigger_ns.is_none(),
                spec.event.as_ref().is_some_and(|event| event.has_top_priority),
            )
        };
        let of_its_kind = entries.iter().filter(|entry| kind(&entry.spec) == kind(spec));
        let most = if is_manual {
            MAX_MANUAL_RESERVATIONS
        } else {
            MAX_RESERVATIONS
        };
        if of_its_kind.count() >= most {
            self.refused.fetch_add(1, Ordering::Relaxed);
            return Err(LimitReached.into());
        }
        let (mut buffer, claim) = self.buffer(id, limits);
        (buffer.is_manual, buffer.is_placed) = (is_manual, true);
        let mut until_claim = spec.clone();
        if is_manual {
            until_claim.duration_ns += limits.lifetime.as_nanos() as u64;
        }
        let running = start(&until_claim, buffer)?;
        entries.push(Entry {
            spec: spec.clone(),
            running,
            claim,
            deadline,
        });
        Ok(())
    }

    /// Creates the buffer of a reservation, and the channel that delivers its file. Only reservations in `entries` expire.
    pub fn buffer(
        self: &Arc<Self>,
        id: u64,
        limits: ReservationLimits,
    ) -> (ReservationBuffer, Sender<Destination>) {
        let (claim, claims) = channel();
        let buffer = ReservationBuffer {
            id,
            reservations: Arc::clone(self),
            claims,
            deadline: clock::instant() + limits.lifetime,
            total_bytes: limits.total_bytes,
            is_manual: false,
            is_placed: false,
            prepaid: 0,
            chunks: VecDeque::new(),
            bytes: 0,
            peak_bytes: 0,
            spool: None,
        };
        (buffer, claim)
    }

    /// Removes the reservation of a capture. Its writer waits for the destination.
    pub fn claim(&self, spec: &CaptureSpec) -> Option<Claim> {
        let mut entry = self.remove(|entry| entry.spec.selects_same_packets(spec))?;
        if spec.trigger_ns.is_none() {
            let now = clock::realtime_ns();
            entry.running.started_at_ns = now;
            entry.running.window.shorten(now.saturating_add(spec.duration_ns));
        }
        self.claimed.fetch_add(1, Ordering::Relaxed);
        Some(Claim {
            running: entry.running,
            file: entry.claim,
        })
    }

    fn remove(&self, wanted: impl Fn(&Entry) -> bool) -> Option<Entry> {
        self.entries.lock().extract_if(.., |entry| wanted(entry)).next()
    }

    /// Discards all reservations.
    pub fn clear(&self) {
        self.entries.lock().clear();
    }

    pub fn status(&self) -> ReservationStatus {
        ReservationStatus {
            bytes: self.bytes.load(Ordering::Relaxed),
            claimed: self.claimed.load(Ordering::Relaxed),
            expired: self.expired.load(Ordering::Relaxed),
            refused: self.refused.load(Ordering::Relaxed),
        }
    }
}

/// The packets of one reservation, in its writer thread.
pub(crate) struct ReservationBuffer {
    id: u64,
    reservations: Arc<Reservations>,
    claims: Receiver<Destination>,
    /// Its entry does not expire before this time.
    deadline: Instant,
    total_bytes: u64,
    is_manual: bool,
    /// Whether it waits for a claim. Otherwise it only waits for a part from disk.
    is_placed: bool,
    /// Memory that is counted already for packets that are still to come.
    prepaid: u64,
    chunks: VecDeque<(Chunk, PacketSummary)>,
    /// Size of the chunks that are in memory.
    bytes: u64,
    peak_bytes: u64,
    spool: Option<Spool>,
}

enum Chunk {
    Memory(Vec<u8>),
    Spooled(Spooled),
}

impl ReservationBuffer {
    /// The memory for the past of an event. A full reservation stops reading, and the history may recycle the trigger packet
    /// meanwhile. The last quarter is only for the flows of events, so that the bulk of earlier captures cannot take it.
    pub fn budget(&self) -> Option<Budget> {
        let (used, quarter) = (
            self.reservations.bytes.load(Ordering::Relaxed),
            self.total_bytes / 4,
        );
        let free = |limit: u64| limit.saturating_sub(used).max(quarter / MAX_RESERVATIONS as u64);
        self.is_placed.then(|| Budget {
            flow: free(self.total_bytes),
            shared: Budget::of(free(self.total_bytes - quarter)).shared,
        })
    }

    /// Takes the memory for a planned past at once, so that no other reservation plans with it.
    pub fn prepay(&mut self, bytes: u64) {
        self.prepaid = bytes;
        self.reservations.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Stores whole packet blocks. Returns false when there is no room for them.
    pub fn push(&mut self, blocks: &[u8], packets: PacketSummary) -> bool {
        // Leaves most of the memory to the reservations that have no capture yet.
        let is_large = self.bytes >= self.total_bytes / 4;
        let spooled = is_large.then(|| self.spool(blocks)).flatten();
        let chunk = spooled
            .or_else(|| self.take_memory(blocks).then(|| Chunk::Memory(blocks.to_vec())))
            .or_else(|| self.spool(blocks));
        chunk
            .map(|chunk| self.chunks.push_back((chunk, packets)))
            .is_some()
    }

    /// Writes blocks to a temporary file. `None` for an unclaimed reservation, and without a history on disk that works.
    fn spool(&mut self, blocks: &[u8]) -> Option<Chunk> {
        let ring = self
            .reservations
            .spool_ring
            .get()
            .filter(|ring| ring.is_healthy(clock::realtime_ns()))?;
        if self.spool.is_none() {
            let is_claimed = self
                .reservations
                .entries
                .lock()
                .iter()
                .all(|entry| entry.running.id != self.id);
            self.spool = is_claimed.then(|| Spool::new(ring).ok()).flatten();
        }
        self.spool.as_mut()?.write(blocks).ok().map(Chunk::Spooled)
    }

    /// Takes memory for blocks from the budget that all reservations share.
    fn take_memory(&mut self, blocks: &[u8]) -> bool {
        // A quarter of the memory is divided in advance, so that a reservation on a bulk flow cannot starve the others.
        let quarter = self.total_bytes / 4;
        let is_small =
            |reservations: usize| self.bytes + blocks.len() as u64 <= quarter / reservations as u64;
        let limit = match self.is_manual {
            false if is_small(MAX_RESERVATIONS) => u64::MAX,
            // Manual reservations never take the quarter for events, and the large ones leave a quarter to the small ones.
            true if !is_small(MAX_MANUAL_RESERVATIONS) => self.total_bytes - 2 * quarter,
            _ => self.total_bytes - quarter,
        };
        let length = blocks.len() as u64;
        let prepaid = self.prepaid.min(length);
        let crosses_check =
            |before: u64| before / MEMORY_CHECK_BYTES != (before + length) / MEMORY_CHECK_BYTES;
        let grow = |before: u64| {
            let after = before + length - prepaid;
            let is_checked = !crosses_check(if prepaid > 0 { self.bytes } else { before });
            // The last blocks of the past, with the trigger packet, come in one piece with later packets.
            ((prepaid > 0 || after <= limit) && (is_checked || has_free_memory())).then_some(after)
        };
        let fits = self
            .reservations
            .bytes
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, grow)
            .is_ok();
        if fits {
            self.prepaid -= prepaid;
            self.bytes += length;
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
                self.reservations
                    .bytes
                    .fetch_sub(blocks.len() as u64, Ordering::Relaxed);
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

    /// Waits for the claim, and expires the reservation when its time is over. The error is `Disconnected` then.
    pub fn wait_for_claim(&self, timeout: Duration) -> Result<Destination, RecvTimeoutError> {
        if clock::instant() >= self.deadline
            && self
                .reservations
                .remove(|entry| entry.running.id == self.id && clock::instant() >= entry.deadline)
                .is_some()
        {
            self.reservations.expired.fetch_add(1, Ordering::Relaxed);
        }
        threads::receive(&self.claims, timeout)
    }
}

impl Drop for ReservationBuffer {
    fn drop(&mut self) {
        self.chunks.clear();
        if self.peak_bytes >= RELEASED_BYTES {
            heap::release_freed_memory();
        }
        self.reservations
            .bytes
            .fetch_sub(self.bytes + self.prepaid, Ordering::Relaxed);
    }
}

fn has_free_memory() -> bool {
    let limits = [available_memory::on_machine(), available_memory::in_cgroup()];
    limits
        .into_iter()
        .flatten()
        .all(|free| free.bytes >= MIN_FREE_BYTES)
}
