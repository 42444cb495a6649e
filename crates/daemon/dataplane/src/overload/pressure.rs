//! Tells a buffer that is about to overflow from one that a single stall has filled.

use std::time::Instant;

use trawl_feed::{Gauge, RingBacklog};

use super::Priority;
use crate::capture::cpu_wait::{self, CpuShortage};
use crate::ring::shunt::Fill;

/// Long enough for an analyzer to get the CPU, and to finish a block of its ring.
const FEED_CHECK_NS: u64 = 50_000_000;

/// Watches the fill of one buffer.
#[derive(Debug, Default)]
pub(super) struct Pressure {
    /// The first reading above the limit.
    first_unread: Option<u64>,
}

impl Pressure {
    /// What must be dropped, if the backlog is above the limit of `lowest` and has not shrunk since it got there.
    pub fn observe(&mut self, fill: Fill, lowest: Priority) -> Option<Priority> {
        let dropped = Priority::dropped_at(fill).filter(|dropped| *dropped >= lowest);
        let first_unread = self.first_unread.take();
        self.first_unread = dropped.map(|_| first_unread.unwrap_or(fill.unread));
        dropped.filter(|_| first_unread.is_some_and(|first| fill.unread >= first))
    }
}

/// Watches the rings of one analyzer.
#[derive(Debug, Default)]
pub(super) struct AnalyzerPressure {
    pressure: Pressure,
    read_bytes: u64,
}

impl AnalyzerPressure {
    /// Whether it reads, and still falls so far behind that its feed drops plain text.
    pub fn is_losing(&mut self, backlog: RingBacklog) -> bool {
        let is_reading = std::mem::replace(&mut self.read_bytes, backlog.read_bytes) != backlog.read_bytes;
        let fill = Fill {
            unread: if is_reading { backlog.unread_bytes } else { 0 },
            capacity: backlog.ring_bytes,
        };
        self.pressure.observe(fill, Priority::BeyondDepth).is_some()
    }
}

/// Finds out whether an analyzer loses packets for lack of the CPU that the receive thread uses.
#[derive(Debug, Default)]
pub(crate) struct FeedPressure {
    analyzers: Vec<(Gauge, AnalyzerPressure)>,
    cpu: CpuShortage,
    checked_ns: u64,
    was_starved: bool,
}

impl FeedPressure {
    pub fn watch(&mut self, gauge: Option<Gauge>) {
        self.analyzers
            .extend(gauge.map(|gauge| (gauge, AnalyzerPressure::default())));
    }

    /// Must be called by the receive thread. If that never waits for a CPU, an analyzer would gain nothing from a shunt.
    pub fn is_starved(&mut self, now_ns: u64) -> bool {
        if now_ns.abs_diff(self.checked_ns) < FEED_CHECK_NS {
            return self.was_starved;
        }
        self.checked_ns = now_ns;
        let mut is_losing = false;
        self.analyzers.retain_mut(|(gauge, analyzer)| {
            let backlog = gauge.fullest_ring();
            is_losing |= backlog.is_some_and(|backlog| analyzer.is_losing(backlog));
            backlog.is_some()
        });
        self.was_starved = is_losing && self.cpu.is_found(Instant::now(), cpu_wait::of_this_thread);
        self.was_starved
    }
}
