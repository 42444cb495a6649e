//! The history on disk of an engine: starts its writer, and lets captures begin in it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use trawl_history::{DiskRing, RunLimits};

use super::receive_loop::Command;
use super::{Engine, EngineError};
use crate::capture::backfill::Backfill;
use crate::capture::destination::Destination;
use crate::capture::reservation::Claim;
use crate::capture::{CaptureSpec, RunningCapture};
use crate::clock;
use crate::disk_history::lookups::Lookups;
use crate::disk_history::writer;

impl Engine {
    /// Writes all frames to this ring, and lets captures reach into it. Call it once a second: writing ends when the clock
    /// is set back, and waits for the writer of an earlier engine. It also ends while the link is down, so that this time
    /// is a gap and does not look like a silent wire.
    ///
    /// # Errors
    /// A thread could not be created, or a receive thread has ended.
    pub fn ensure_disk_writer(&self, ring: &Arc<DiskRing>, is_link_up: bool) -> Result<(), EngineError> {
        let is_first = self.past.history_ring.set(Arc::clone(ring)).is_ok();
        self.reservations.spool_ring.get_or_init(|| Arc::clone(ring));
        for receiver in self.receivers.iter().filter(|_| is_first) {
            receiver.send(Command::ExpectDiskHistory)?;
        }
        if is_first && !is_link_up {
            let ring = Arc::clone(ring);
            std::thread::Builder::new().spawn(move || ring.recover_without_writer())?;
        }
        if !is_link_up {
            self.link_down_ns.store(clock::realtime_ns(), Ordering::Relaxed);
            return self
                .receivers
                .iter()
                .try_for_each(|receiver| receiver.send(Command::EndDiskHistory));
        }
        let mut running = self.disk_writer.lock();
        if ring.has_writer() || running.as_ref().is_some_and(|thread| !thread.is_finished()) {
            return Ok(());
        }
        let id = self.new_id();
        let queues = self.receivers.len();
        let budgets = self
            .receivers
            .iter()
            .map(|queue| queue.totals.report().history.budget_bytes);
        let limits = RunLimits::new(ring, queues, budgets.max().unwrap_or(0));
        let requests = self.progress_requests(id, (0..queues).collect());
        let (out, thread) = writer::start(Arc::clone(ring), self.measured, limits, requests)?;
        *running = Some(thread);
        let from_ns = self
            .link_down_ns
            .swap(0, Ordering::Relaxed)
            .min(clock::realtime_ns());
        let mut receivers = self.receivers.iter();
        receivers.try_for_each(|receiver| {
            receiver.send(Command::DiskHistory {
                id,
                from_ns,
                lookups: Lookups::new(ring.settings()),
                out: out.clone(),
            })
        })
    }

    /// Gives a reservation its file, after writing into that file what the stores have of the time before the reservation.
    pub(super) fn claim(
        &self,
        Claim { mut running, file }: Claim,
        spec: &CaptureSpec,
        mut destination: Destination,
    ) -> Result<RunningCapture, EngineError> {
        let missing = running.requested_from_ns..running.covered_from_ns;
        let of_all_stores = (spec.reads_all_stores() && !missing.is_empty()).then(|| {
            let (wanted, spec) = (missing.clone(), spec.clone());
            self.read_disks(move |past, deadline| {
                Backfill::of_all_stores(past, wanted, &spec, Some(deadline))
            })
        });
        // While a disk hangs, the capture still gets what memory has of the flow history.
        let is_planned = matches!(of_all_stores, Some(Some(_)));
        let backfill = of_all_stores
            .flatten()
            .unwrap_or_else(|| Backfill::of_history(&self.past, missing));
        if let Some(backfill) = &backfill {
            running.covered_from_ns = backfill.period.start;
        }
        if !is_planned {
            self.add_flow_starts(&mut running, spec, &mut destination);
        }
        match backfill {
            Some(backfill) => {
                backfill.start(self.past(), spec, destination, Arc::clone(&running.window), file)?;
            }
            None => {
                if let Some(event) = &running.window.event {
                    event.set_disk_bytes(0);
                }
                file.send(destination).map_err(|_| EngineError::Gone)?;
            }
        }
        Ok(running)
    }
}
