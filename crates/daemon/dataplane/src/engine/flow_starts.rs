//! The flow history of an engine: continues it on disk, and lets captures begin in it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use trawl_history::DiskRing;

use super::receiver::{ReceiverHandle, refresh};
use super::{Engine, EngineError};
use crate::capture::destination::Destination;
use crate::capture::flow_starts::Collector;
use crate::capture::{CaptureSpec, RunningCapture};
use crate::clock;
use crate::disk_history::flow_writer::FlowWriterHandle;
use crate::past::{Limits, Past, Stores};
use crate::worker::Worker;

/// How long a capture reads the disk, and how long it waits for a disk that hangs. The newer packets wait in memory meanwhile.
const READ_TIME: Duration = Duration::from_secs(3);
const READ_TIMEOUT: Duration = Duration::from_secs(6);
/// More than the age of a queue's report.
const REPORT_AGE_NS: u64 = 500_000_000;
/// Bounds the threads that a hanging disk can block. Further captures read only the memory.
const MAX_DISK_READERS: usize = 16;

impl Engine {
    /// Adapts the size of the flow history to the memory that is free. Call it once a second.
    pub fn fit_flow_history(&self) {
        if self.past.memory.is_on() {
            let reservations = self.history().map_or(0, |history| history.budget_bytes);
            let continues_on_disk = self.past.on_disk_from_ns(clock::realtime_ns()).is_some();
            self.past.memory.fit_into_memory(reservations, continues_on_disk);
        }
    }

    /// The reader of the tap's past.
    #[must_use]
    pub fn past(&self) -> Arc<Past> {
        Arc::clone(&self.past)
    }

    /// Lets captures and the archive read this ring, and continues the flow history there while `is_on`. Call it once a
    /// second: writing ends when the clock is set back, and waits for the writer of an earlier engine.
    ///
    /// # Errors
    /// A thread could not be created.
    pub fn ensure_flow_writer(&self, ring: &Arc<DiskRing>, is_on: bool) -> Result<(), EngineError> {
        self.past.flow_ring.get_or_init(|| Arc::clone(ring));
        let mut running = self.flow_writer.lock();
        running.take_if(|writer| !is_on || writer.has_ended());
        if is_on && running.is_none() && self.past.memory.is_on() && !ring.has_writer() {
            let (flows, ring) = (Arc::clone(&self.past.memory), Arc::clone(ring));
            *running = Some(FlowWriterHandle::start(flows, ring, self.measured)?);
        }
        Ok(())
    }

    /// Whether a capture that starts now may need the flow history. A capture leaves out up to a quarter of the complete one.
    pub(super) fn may_need_flow_starts(&self, spec: &CaptureSpec) -> bool {
        let now = clock::realtime_ns();
        let from_ns = spec.trigger_ns.unwrap_or(now).saturating_sub(spec.pre_trigger_ns);
        let is_short = |queue: &ReceiverHandle| {
            let history = queue.totals.report().history;
            let quarter_ns = now.saturating_sub(history.complete_from_ns) / 4;
            match history.is_full {
                true => history.complete_from_ns + quarter_ns + REPORT_AGE_NS > from_ns,
                false => history.complete_from_ns > from_ns && self.past.has_flows_on_disk(),
            }
        };
        let has_stores = self.past.memory.is_on() || spec.reads_all_stores();
        spec.flow_starts && has_stores && self.receivers.iter().any(is_short)
    }

    /// Runs a job that reads the disks until its deadline. `None` if a disk hangs.
    pub(super) fn read_disks<T: Send + 'static>(
        &self,
        job: impl FnOnce(&Past, Instant) -> T + Send + 'static,
    ) -> Option<T> {
        refresh(&self.receivers);
        let mut worker = Worker::new(false);
        if Arc::strong_count(&self.past.disk_readers) <= MAX_DISK_READERS {
            let (past, counted) = (self.past(), Arc::clone(&self.past.disk_readers));
            worker.start(move || (job(&past, Instant::now() + READ_TIME), counted).0);
        }
        worker.take(READ_TIMEOUT)
    }

    /// Puts what the flow history and the archive have of the time before a capture at the beginning of its file.
    pub(super) fn add_flow_starts(
        &self,
        running: &mut RunningCapture,
        spec: &CaptureSpec,
        destination: &mut Destination,
    ) {
        let (window, period) = (
            &running.window,
            running.requested_from_ns..running.covered_from_ns,
        );
        if period.is_empty() || !spec.flow_starts || window.flow_starts_room == 0 {
            return;
        }
        refresh(&self.receivers);
        let (spec, shared) = (spec.clone(), Arc::clone(window));
        let read = move |past: &Past, deadline| {
            let event = shared.event.as_ref().map(|event| &event.past);
            let mut collector = Collector::new(&spec, event, period.clone(), shared.flow_starts_room);
            let limits = Limits::until(Some(deadline));
            let recorded = past.read(period, Stores::FlowHistoryOrArchive, &mut collector, limits);
            collector.finish(&recorded)
        };
        let with_disks = self
            .past
            .has_flows_on_disk()
            .then(|| self.read_disks(read.clone()));
        if let Some(starts) = with_disks
            .flatten()
            .unwrap_or_else(|| read(&self.past, Instant::now()))
        {
            running.covered_from_ns = starts.part.from_ns;
            *window.earlier_omissions.lock() = starts.omissions;
            window
                .unauthenticated
                .fetch_or(starts.is_unauthenticated, Ordering::Relaxed);
            destination.begin_with(starts.encoded, starts.part);
        }
    }
}
