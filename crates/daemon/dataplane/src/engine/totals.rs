//! Counters that a receive thread publishes for status requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use trawl_control::{CaptureMode, Counters, HistoryStatus, NicLossKinds, QueueStatus};
use trawl_history::archive::Gap;

use super::mirror::MirrorFacts;
use super::traffic_sample::QueueSample;
use crate::clock;
use crate::ring::history::HistoryState;
use crate::ring::queue::Losses;

/// An older report is ignored: the receive thread does not respond.
const STALE_NS: u64 = 2_000_000_000;

#[derive(Debug, Default)]
pub(crate) struct QueueTotals {
    pub packets: AtomicU64,
    pub bytes: AtomicU64,
    pub last_packet_ns: AtomicU64,
    /// How often the thread has left its ring alone, so that writers get the CPU.
    pub pauses: AtomicU64,
    /// Shared by all queues.
    pub mirror: Arc<Mutex<MirrorFacts>>,
    report: Mutex<Report>,
}

/// Values that change several times a second at most.
#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    /// Time of the report in nanoseconds since the epoch; 0 before the first one.
    pub at_ns: u64,
    pub losses: Losses,
    pub history: HistoryState,
    /// Memory that the kernel receives into.
    pub buffer_bytes: u64,
    pub traffic: QueueSample,
    pub problem: Option<String>,
    /// When the kernel has shunted flows.
    pub shunted: Vec<Gap>,
}

impl QueueTotals {
    pub fn new(mirror: Arc<Mutex<MirrorFacts>>) -> Self {
        Self {
            mirror,
            ..Self::default()
        }
    }

    pub fn report(&self) -> MutexGuard<'_, Report> {
        self.report.lock()
    }

    pub fn counters(&self) -> Counters {
        let losses = self.report().losses;
        Counters {
            packets: self.packets.load(Ordering::Relaxed) + losses.cut.frames,
            bytes: self.bytes.load(Ordering::Relaxed) + losses.cut.bytes,
            cut_in_kernel: Some(losses.cut.frames).filter(|frames| *frames > 0),
            dropped_ring: losses.ring,
            shunted: losses.shunted,
            dropped_nic: losses.nic,
            nic_losses: losses.nic_reading.unwrap_or_default().kinds,
        }
    }

    pub fn status(&self, queue: usize, mode: CaptureMode) -> QueueStatus {
        let counters = self.counters();
        QueueStatus {
            queue: queue as u32,
            mode,
            mode_proved: counters.packets > 0,
            counters,
            offered: self.report().losses.offered,
            rebinds: 0,
        }
    }
}

/// Sums the counters of all queues. A counter that one queue does not measure is unknown for all. The losses of the
/// NIC are an exception: one queue reports them for the interface.
pub(crate) fn counters(all: &[impl AsRef<QueueTotals>]) -> Counters {
    let each: Vec<_> = all.iter().map(|t| t.as_ref().counters()).collect();
    let nics = Vec::from_iter(all.iter().filter_map(|t| t.as_ref().report().losses.nic_reading));
    Counters {
        packets: each.iter().map(|c| c.packets).sum(),
        bytes: each.iter().map(|c| c.bytes).sum(),
        dropped_ring: each.iter().map(|c| c.dropped_ring).sum(),
        cut_in_kernel: each
            .iter()
            .filter_map(|c| c.cut_in_kernel)
            .reduce(u64::saturating_add),
        shunted: each.iter().filter_map(|c| c.shunted).reduce(u64::saturating_add),
        dropped_nic: nics
            .iter()
            .map(|nic| nic.total)
            .sum::<Option<u64>>()
            .filter(|_| !nics.is_empty()),
        nic_losses: nics
            .iter()
            .map(|nic| nic.kinds)
            .reduce(NicLossKinds::plus)
            .unwrap_or_default(),
    }
}

/// The history of all queues together. `None` while one of them does not respond.
pub(crate) fn history(all: &[impl AsRef<QueueTotals>]) -> Option<HistoryStatus> {
    let now = clock::realtime_ns();
    let mut sum = HistoryStatus::default();
    for totals in all {
        let report = totals.as_ref().report();
        if now.saturating_sub(report.at_ns) > STALE_NS {
            return None;
        }
        sum.packets += report.history.packets;
        sum.is_full |= report.history.is_full;
        *sum.receive_buffer_bytes.get_or_insert(0) += report.buffer_bytes;
        // Each queue reports these for all of them.
        sum.budget_bytes = report.history.budget_bytes;
        sum.max_age_ms = report.history.max_age_ms;
        sum.used_bytes = sum.used_bytes.max(Some(report.history.used_bytes));
        sum.complete_from_ns = sum.complete_from_ns.max(report.history.complete_from_ns);
    }
    Some(sum)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::queue::NicReading;

    fn losing(ring: Option<u64>, nic: Option<u64>) -> Arc<QueueTotals> {
        let totals = QueueTotals::default();
        let reading = nic.map(|_| NicReading {
            total: nic,
            ..NicReading::default()
        });
        totals.report().losses = Losses {
            ring,
            ..Losses::of_nic(reading)
        };
        Arc::new(totals)
    }

    #[test]
    fn a_sum_with_an_unmeasured_part_is_unmeasured() {
        let sum = counters(&[losing(Some(1), Some(5)), losing(Some(2), None)]);
        assert_eq!((sum.dropped_ring, sum.dropped_nic), (Some(3), Some(5)));
        let sum = counters(&[losing(Some(1), None), losing(None, None)]);
        assert_eq!((sum.dropped_ring, sum.dropped_nic), (None, None));
    }

    #[test]
    fn an_unreported_history_is_absent() {
        assert_eq!(history(&[losing(None, None)]), None);
    }
}
