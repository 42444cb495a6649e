//! What an engine reports about its queues, captures and feeds.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;

use trawl_control::{
    CaptureMode, Counters, FeedStatus, HistoryStatus, MirrorStatus, Omission, QueueStatus, TrafficSample,
};

use super::Engine;
use super::totals::{self, QueueTotals};
use super::traffic_sample;
use crate::gaps::{self, omissions};

impl Engine {
    /// The capture mode.
    #[must_use]
    pub fn mode(&self) -> CaptureMode {
        self.mode
    }

    /// Why each better mode was refused.
    #[must_use]
    pub fn mode_refusals(&self) -> &[String] {
        &self.refusals
    }

    fn totals(&self) -> Vec<Arc<QueueTotals>> {
        self.receivers
            .iter()
            .map(|receiver| Arc::clone(&receiver.totals))
            .collect()
    }

    /// Totals since the ring was opened.
    #[must_use]
    pub fn counters(&self) -> Counters {
        totals::counters(&self.totals())
    }

    /// How often a receive thread has let its ring overflow on purpose, so that writers get the CPU.
    #[must_use]
    pub fn pauses(&self) -> u64 {
        self.totals()
            .iter()
            .map(|t| t.pauses.load(Ordering::Relaxed))
            .sum()
    }

    /// The parts of a window in which the kernel has shunted flows.
    #[must_use]
    pub fn shunted(&self, window: &Range<u64>) -> Vec<Omission> {
        let all = self.totals();
        let periods = all.iter().flat_map(|t| gaps::within(&t.report().shunted, window));
        omissions(periods.collect())
    }

    /// Frames that arrived with a VLAN tag since the ring was opened. `None` when that is not counted.
    #[must_use]
    pub fn tagged_frames(&self) -> Option<u64> {
        self.totals().iter().map(|t| t.report().losses.tagged).sum()
    }

    /// Status of each receive queue.
    #[must_use]
    pub fn queues(&self) -> Vec<QueueStatus> {
        let all = self.receivers.iter().enumerate();
        all.map(|(i, receiver)| receiver.totals.status(i, self.mode))
            .collect()
    }

    /// Extent of the history, and the memory beside it. `None` while a receive thread does not respond.
    #[must_use]
    pub fn history(&self) -> Option<HistoryStatus> {
        let feed_ring_bytes = self.feeds.lock().iter().map(|feed| feed.ring_bytes()).sum();
        Some(HistoryStatus {
            feed_ring_bytes: Some(feed_ring_bytes),
            flows: self.past.memory.status(),
            ..totals::history(&self.totals())?
        })
    }

    /// What was found in samples of the traffic. `None` before the first one.
    #[must_use]
    pub fn traffic(&self) -> Option<TrafficSample> {
        traffic_sample::combine(self.totals().iter().map(|t| t.report().traffic))
    }

    /// What shows the faults of a mirror.
    #[must_use]
    pub fn mirror(&self) -> MirrorStatus {
        self.mirror.lock().status()
    }

    /// Takes the MAC addresses of the interfaces, whose conversations prove no mirror.
    pub fn set_own_addresses(&self, addresses: Vec<[u8; 6]>) {
        self.mirror.lock().set_own_addresses(addresses);
    }

    /// Source and destination of some recent packets of each queue.
    #[must_use]
    pub fn sampled_addresses(&self) -> Vec<[std::net::IpAddr; 2]> {
        let totals = self.totals();
        totals
            .iter()
            .flat_map(|t| t.report().traffic.addresses)
            .flatten()
            .collect()
    }

    /// Status of the running feeds.
    #[must_use]
    pub fn feeds(&self) -> Vec<FeedStatus> {
        let feeds = self.feeds.lock();
        feeds
            .iter()
            .filter(|f| !f.is_over())
            .map(|f| f.status())
            .collect()
    }

    /// Receive time of the newest frame. Updated several times per second.
    #[must_use]
    pub fn last_packet_ns(&self) -> Option<u64> {
        let stamps = self
            .receivers
            .iter()
            .map(|receiver| &receiver.totals.last_packet_ns);
        stamps
            .map(|ns| ns.load(Ordering::Relaxed))
            .max()
            .filter(|ns| *ns > 0)
    }

    /// Number of captures whose files are not finished yet.
    #[must_use]
    pub fn active_captures(&self) -> u32 {
        self.captures.lock().len() as u32
    }

    /// The current problem of a ring, if any.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        if self.has_ended() {
            return Some("the receive thread has ended; detach the interface and attach it again".into());
        }
        self.receivers
            .iter()
            .find_map(|receiver| receiver.totals.report().problem.clone())
    }

    /// Whether a receive thread has ended.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        let threads = self.threads.lock();
        threads.is_empty() || threads.iter().any(JoinHandle::is_finished)
    }
}
