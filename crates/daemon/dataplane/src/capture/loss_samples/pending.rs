//! The last message of a receive thread to a writer, which waits until the NIC's counters cover the window.

use std::ops::Range;
use std::sync::mpsc::Sender;

use crate::buffers::merged_queues::Numbered;
use trawl_history::RingAndNic;

use super::LossSamples;
use crate::capture::writer::{FromQueue, QueueSummary, WriterMessage};
use crate::sys::nic_losses::MAX_LOSS_LAG;

/// The totals of one queue for a capture that has all its packets.
#[derive(Debug)]
pub(crate) struct PendingSummary {
    pub summary: QueueSummary,
    pub window_ns: Range<u64>,
    pub queue: usize,
    pub out: Sender<WriterMessage>,
}

impl PendingSummary {
    /// Whether the NIC may still report losses of the window.
    pub(super) fn must_wait(&self, samples: &LossSamples, now_ns: u64) -> bool {
        let deadline_ns = self.window_ns.end.saturating_add(MAX_LOSS_LAG.as_nanos() as u64);
        let is_counting = samples.now().nic.is_some();
        is_counting && now_ns < deadline_ns && samples.nic_after(self.window_ns.end).is_none()
    }

    pub(super) fn send(mut self, samples: &LossSamples) {
        self.summary.losses.nic = samples.between(self.window_ns.start, self.window_ns.end).nic;
        let at_start = samples.between(self.window_ns.start, self.window_ns.start);
        self.summary.lost_at_start = RingAndNic {
            ring: at_start.ring.unwrap_or(0),
            nic: at_start.nic.unwrap_or(0),
        };
        // A writer that has ended needs no summary.
        let _ = self.out.send(Numbered {
            queue: self.queue,
            message: FromQueue::Summary(self.summary),
        });
    }
}
