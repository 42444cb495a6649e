//! Writes the part of a capture that lies before the history in memory. That part can exceed the memory, so it is streamed.
//!
//! The rest of the capture has started already, as a reservation, and gets the file afterwards. So live packets do not wait for
//! the disk.

mod copier;
mod export;
mod survey;

use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, sync_channel};
use std::time::{Duration, Instant};

use trawl_control::{OmissionCause, StopReason};
use trawl_history::Snapshot;
use trawl_history::archive::Gap;

use self::copier::{Chunk, Copier, ReadState};
pub use self::export::{Exported, export};
use super::CaptureSpec;
use super::destination::Destination;
use super::statistics::DISK_NOTE_BYTES;
use super::window::Window;
use crate::past::{Limits, Past, Stores, WRITE_TIMEOUT};
use crate::worker::init_file_thread;
use crate::{clock, gaps, threads};

/// A disk that returns no block for this long is given up.
const READ_TIMEOUT: Duration = Duration::from_secs(12);
/// How long a capture may still read after its end, or after its duration has passed since its start. Clients wait for a minute.
const OVERTIME_NS: u64 = 45_000_000_000;
/// How long a cancelled capture may still read. A daemon that stops waits for 10 s.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a capture that follows a restart waits for the segments of before.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(2);

/// The part of a window that is read from the past.
#[derive(Clone, Default)]
pub(crate) struct Backfill {
    pub period: Range<u64>,
    pub reads_all_stores: bool,
    /// The history on disk, and the time from which that history has the period.
    snapshot: Snapshot,
    disk_from_ns: Option<u64>,
}

impl Backfill {
    /// What the history on disk has of a period, or soon will. `None` when that is nothing.
    pub fn of_history(past: &Past, wanted: Range<u64>) -> Option<Self> {
        let ring = past.history_ring.get().filter(|_| !wanted.is_empty());
        ring.inspect(|ring| ring.wait_for_recovery(RECOVERY_TIMEOUT));
        let snapshot = past.history_on_disk();
        let is_coming =
            || ring.is_some_and(|ring| ring.is_about_to_cover(wanted.start, clock::realtime_ns()));
        let from_ns = snapshot
            .covered_from_ns(wanted.clone())
            .or_else(|| is_coming().then_some(wanted.start))?;
        Some(Self {
            period: from_ns..wanted.end,
            reads_all_stores: false,
            snapshot,
            disk_from_ns: Some(from_ns),
        })
    }

    /// The same for all stores. The archive is searched for its first matching frame until the deadline. Blocks.
    pub fn of_all_stores(
        past: &Past,
        wanted: Range<u64>,
        spec: &CaptureSpec,
        deadline: Option<Instant>,
    ) -> Option<Self> {
        let mut backfill = Self::of_history(past, wanted.clone()).unwrap_or_default();
        let in_histories = past
            .flows_from_ns(&wanted)
            .into_iter()
            .chain(backfill.disk_from_ns);
        let earlier = wanted.start..in_histories.fold(wanted.end, u64::min);
        // A copier without room ends the read at the first matching frame.
        let mut first = Copier::new(spec, 0, None, |_| ControlFlow::Continue(()));
        let recorded = past.read(earlier, Stores::All, &mut first, Limits::until(deadline));
        let from_ns = if recorded.unread_until_ns > 0 {
            wanted.start
        } else {
            recorded.until_ns
        };
        (backfill.period, backfill.reads_all_stores) = (from_ns..wanted.end, true);
        (from_ns < wanted.end).then_some(backfill)
    }

    fn stores(&self) -> Stores {
        if self.reads_all_stores {
            Stores::All
        } else {
            Stores::HistoryOnDisk
        }
    }

    /// The part of the period that lies before the history on disk.
    fn before_disk(&self) -> Range<u64> {
        self.period.start..self.disk_from_ns.unwrap_or(self.period.end)
    }

    /// Returns the bytes that the file has left for packets.
    fn reserve_note(&self, destination: &mut Destination) -> u64 {
        if self.disk_from_ns.is_some() {
            destination.reserve_disk_note();
        }
        destination.room()
    }

    /// Starts the threads, which pass the file to `claim` when they are done.
    pub fn start(
        self,
        past: Arc<Past>,
        spec: &CaptureSpec,
        mut destination: Destination,
        window: Arc<Window>,
        claim: Sender<Destination>,
    ) -> std::io::Result<()> {
        if let Some(event) = &window.event {
            event.begin_disk_part();
        }
        // These notes hold for a file that is salvaged before the read has ended.
        let so_far = Gap::new(OmissionCause::OnlyFlowStarts, self.before_disk());
        window
            .earlier_omissions
            .lock()
            .extend(gaps::omissions(vec![so_far]));
        let is_plain = self
            .snapshot
            .unauthenticated()
            .any(|plain| gaps::overlap(&plain, &self.period).is_some());
        window.unauthenticated.fetch_or(is_plain, Ordering::Relaxed);

        let duration_ns = spec.duration_ns;
        let (room, (out, chunks)) = (self.reserve_note(&mut destination), sync_channel(2));
        let (backfill, spec, shared, stores) =
            (self.clone(), spec.clone(), Arc::clone(&window), Arc::clone(&past));
        // Two threads, because a read cannot be interrupted.
        threads::spawn("trawl-reader", move || {
            init_file_thread();
            let _counted = backfill
                .reads_all_stores
                .then(|| Arc::clone(&stores.disk_readers));
            let send = |chunk| {
                if threads::send(&out, chunk) {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                }
            };
            let mut copier = Copier::new(&spec, room, backfill.disk_from_ns, send);
            if let Some((event, ring)) = shared.event.as_ref().zip(stores.history_ring.get()) {
                let until_ns = backfill.period.end.min(event.past.until_ns);
                threads::wait(WRITE_TIMEOUT, |timeout| ring.wait_for(until_ns, timeout));
                // Restarts the timeout of the writing thread.
                threads::send(&out, Chunk::default());
                copier.follow(
                    event,
                    &survey::plan(&stores, backfill.period.clone(), &spec, event),
                );
            }
            copier.copy(&stores, &backfill, true);
        })?;
        threads::spawn("trawl-backfill", move || {
            init_file_thread();
            self.write(&past, &chunks, &mut destination, &window, duration_ns);
            let _ = claim.send(destination);
        })?;
        Ok(())
    }

    /// What does not come in time is a gap.
    fn write(
        mut self,
        past: &Past,
        chunks: &Receiver<Chunk>,
        destination: &mut Destination,
        window: &Window,
        duration_ns: u64,
    ) {
        let began = clock::instant();
        let read_ns = if self.reads_all_stores { duration_ns } else { 0 };
        let due_ns = clock::realtime_ns().saturating_add(read_ns);
        let mut last_read = began;
        let must_stop = |last_read: Instant| {
            let now = clock::instant();
            now - last_read > READ_TIMEOUT
                || clock::realtime_ns() > window.end_ns().max(due_ns).saturating_add(OVERTIME_NS)
                || window.cancelled_at.get().is_some_and(|at| now - *at > CANCEL_TIMEOUT)
                // Live packets come first. A reservation that was full before its claim gets time to find more room.
                || (window.is_reservation_full.load(Ordering::Relaxed) && now - began > 4 * POLL_INTERVAL)
        };
        let mut state = ReadState::default();
        destination.write_header();
        while !must_stop(last_read) && destination.file.failure().is_none() {
            match threads::receive(chunks, POLL_INTERVAL) {
                Ok(chunk) => {
                    let is_plain = chunk.state.recorded.unauthenticated.overlaps(&self.period);
                    window.unauthenticated.fetch_or(is_plain, Ordering::Relaxed);
                    destination.append(&chunk.encoded.blocks, chunk.encoded.packets);
                    window.progress.publish(destination);
                    (state, last_read) = (chunk.state, clock::instant());
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        let gaps = gaps::omissions(self.finish(past, state, destination));
        if self.reads_all_stores {
            *window.earlier_omissions.lock() = gaps;
        }
        if let Some(at_ns) = destination.full_at_ns {
            window.end_now(StopReason::Size, at_ns, None);
        }
        if let Some(event) = &window.event {
            let bytes = destination
                .full_at_ns
                .map_or(destination.file.length() + DISK_NOTE_BYTES as u64, |_| u64::MAX);
            let disk = destination.past.last().and_then(|part| part.disk.as_ref());
            let whole_from_ns = disk.filter(|disk| disk.part.missing() == 0).map(|disk| {
                let ends = disk.part.gaps.iter().map(|gap| gap.until_ns);
                ends.fold(self.period.start, u64::max)
            });
            event.end_disk_part(bytes, whole_from_ns);
        }
    }

    /// Gives the file the counts of this part, and returns the gaps before the history on disk. A full file ends the period.
    fn finish(&mut self, past: &Past, mut state: ReadState, destination: &mut Destination) -> Vec<Gap> {
        let reached_ns = state.recorded.until_ns.max(self.period.start);
        if state.is_full {
            (destination.full_at_ns, self.period.end) = (Some(reached_ns), reached_ns);
        }
        self.disk_from_ns.take_if(|from_ns| *from_ns > self.period.end);
        let early = self.before_disk();
        let mut gaps = state
            .recorded
            .gaps(&(early.start..reached_ns.min(early.end)), &early.clone().into());
        gaps.push(Gap::new(OmissionCause::ReadTimedOut, reached_ns..early.end));

        self.snapshot.update(&past.history_on_disk());
        let mut history = state.recorded.history;
        // Frames that had waited for other stores are not in the file.
        history.until_ns = history.until_ns.min(reached_ns);
        let totals = |from_ns| history.totals(&self.snapshot, from_ns..self.period.end, state.disk_packets);
        (state.part.from_ns, state.part.disk) = (self.period.start, self.disk_from_ns.map(totals));
        state.part.frames =
            state.recorded.other_frames + state.part.disk.as_ref().map_or(0, |disk| disk.frames);
        destination.past.push(state.part);
        gaps
    }
}
