//! Writes the part of a capture that lies before the history in memory. The rest of the capture has started already, as a
//! reservation, and gets the file afterwards: so it does not wait for the disk.

mod encoder;
mod export;
mod survey;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use trawl_control::StopReason;
use trawl_history::{DiskRing, LOSS_DELAY_NS, Snapshot};

use self::encoder::{Chunk, Encoder, ReadState};
pub use self::export::export;
use super::PastReader;
use crate::buffers::packet_blocks::PacketSummary;
use crate::capture::CaptureSpec;
use crate::capture::destination::Destination;
use crate::capture::statistics::DISK_NOTE_BYTES;
use crate::capture::window::Window;
use crate::capture::writer::init_file_thread;
use crate::{clock, threads};

/// How long the end of the window is waited for when the disk does not have it yet.
const WRITE_TIMEOUT: Duration = Duration::from_secs(8);
/// A disk that returns no block for this long is given up.
const READ_TIMEOUT: Duration = Duration::from_secs(12);
/// How long after its end a capture may still read. Clients wait for a minute.
const OVERTIME_NS: u64 = 45_000_000_000;
/// The same after it was cancelled. A daemon that stops waits for 10 s.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a capture that follows a restart waits for the segments of before.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(2);

/// The part of a window that is read from disk.
pub(crate) struct Backfill {
    ring: Arc<DiskRing>,
    snapshot: Snapshot,
    pub period: Range<u64>,
}

impl PastReader {
    /// What the history on disk has of a period, or soon will. `None` when that is nothing.
    pub(crate) fn plan_backfill(&self, wanted: Range<u64>) -> Option<Backfill> {
        let ring = self.history_ring.get().filter(|_| !wanted.is_empty())?;
        ring.wait_for_recovery(RECOVERY_TIMEOUT);
        let snapshot = ring.snapshot();
        let from_ns = match snapshot.covered_from_ns(wanted.clone()) {
            Some(from_ns) => from_ns,
            None if ring.is_about_to_cover(wanted.start, clock::realtime_ns()) => wanted.start,
            None => return None,
        };
        Some(Backfill {
            ring: Arc::clone(ring),
            snapshot,
            period: from_ns..wanted.end,
        })
    }
}

impl Backfill {
    /// Whether a part of its period is stored without encryption.
    pub fn is_unauthenticated(&self) -> bool {
        let mut plain = self.snapshot.unauthenticated();
        plain.any(|plain| plain.start < self.period.end && plain.end > self.period.start)
    }

    /// Starts its threads, which pass the file to `claim` when they are done.
    pub fn start(
        self,
        spec: &CaptureSpec,
        mut destination: Destination,
        window: Arc<Window>,
        claim: Sender<Destination>,
    ) -> std::io::Result<()> {
        if let Some(event) = &window.event {
            event.begin_disk_part();
        }
        let room = destination.reserve_disk_note();
        let mut encoder = Encoder::new(spec, self.period.start, room);
        let state = encoder.state();
        let (out, chunks) = sync_channel(2);
        let ring = Arc::clone(&self.ring);
        let snapshot = self.snapshot.clone();
        let (period, spec, shared) = (self.period.clone(), spec.clone(), Arc::clone(&window));
        // Two threads, because a read cannot be interrupted.
        threads::spawn("trawl-reader", move || {
            init_file_thread();
            if let Some(event) = &shared.event {
                let until_ns = period.end.min(event.past.until_ns);
                threads::wait(WRITE_TIMEOUT, |timeout| ring.wait_for(until_ns, timeout));
                let empty = Chunk {
                    blocks: Vec::new(),
                    packets: PacketSummary::default(),
                    state: encoder.state(),
                };
                // Restarts the timeout of the writing thread.
                threads::send(&out, empty);
                let plan = survey::plan(&ring.snapshot(), period.clone(), &spec, event);
                encoder.follow(event, &plan);
            }
            read(encoder, &ring, &snapshot, period.end, &out);
        })?;
        threads::spawn("trawl-backfill", move || {
            init_file_thread();
            self.write(&chunks, state, &mut destination, &window);
            let _ = claim.send(destination);
        })?;
        Ok(())
    }

    /// What does not come in time is a gap.
    fn write(
        mut self,
        chunks: &Receiver<Chunk>,
        mut state: ReadState,
        destination: &mut Destination,
        window: &Window,
    ) {
        let (began, began_ns) = (clock::instant(), clock::realtime_ns());
        let mut last_read = began;
        let must_stop = |last_read: Instant| {
            let now = clock::instant();
            now - last_read > READ_TIMEOUT
                || clock::realtime_ns() > window.end_ns().max(began_ns).saturating_add(OVERTIME_NS)
                || window.cancelled_at.get().is_some_and(|at| now - *at > CANCEL_TIMEOUT)
                // Live packets come first. A reservation that was full before its claim gets time to find more room.
                || (window.is_reservation_full.load(Ordering::Relaxed) && now - began > 4 * POLL_INTERVAL)
        };
        destination.write_header();
        while !must_stop(last_read) && destination.file.failure().is_none() {
            match threads::receive(chunks, POLL_INTERVAL) {
                Ok(chunk) => {
                    destination.append(&chunk.blocks, chunk.packets);
                    window.progress.publish(destination);
                    (state, last_read) = (chunk.state, clock::instant());
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        if state.is_full {
            destination.full_at_ns = Some(state.progress.until_ns);
            window.end_now(StopReason::Size, state.progress.until_ns, None);
        }
        self.snapshot.update(&self.ring.snapshot());
        let bytes = if state.is_full {
            u64::MAX
        } else {
            destination.file.length() + DISK_NOTE_BYTES as u64
        };
        let disk = state.totals(&self.snapshot, self.period.end);
        if let Some(event) = &window.event {
            let part = &disk.totals.part;
            let from_ns = part
                .gaps
                .iter()
                .map(|gap| gap.until_ns)
                .fold(self.period.start, u64::max);
            event.end_disk_part(bytes, (part.missing() == 0).then_some(from_ns));
        }
        destination.disk = Some(disk);
    }
}

fn read(mut encoder: Encoder, ring: &DiskRing, snapshot: &Snapshot, until_ns: u64, out: &SyncSender<Chunk>) {
    let mut send_all = |snapshot: &Snapshot, until_ns| {
        encoder.reader.extend(snapshot, until_ns);
        std::iter::from_fn(|| encoder.next()).all(|chunk| {
            let is_full = chunk.state.is_full;
            threads::send(out, chunk) && !is_full
        })
    };
    // What is there comes first, since the oldest segment may soon be recycled.
    if send_all(snapshot, until_ns.min(snapshot.until_ns().unwrap_or(0))) {
        let losses_until_ns = until_ns + LOSS_DELAY_NS;
        threads::wait(WRITE_TIMEOUT, |timeout| ring.wait_for(losses_until_ns, timeout));
        send_all(&ring.snapshot(), until_ns);
    }
}
