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
    /// The highest priority of plain text that its feed drops, if the analyzer reads and still falls so far behind.
    pub fn dropped_priority(&mut self, backlog: RingBacklog) -> Option<Priority> {
        let is_reading = std::mem::replace(&mut self.read_bytes, backlog.read_bytes) != backlog.read_bytes;
        let fill = Fill {
            unread: if is_reading { backlog.unread_bytes } else { 0 },
            capacity: backlog.ring_bytes,
        };
        self.pressure.observe(fill, Priority::BeyondDepth)
    }
}

/// Finds out whether an analyzer loses packets for lack of the CPU that the receive thread uses.
#[derive(Debug, Default)]
pub(crate) struct FeedPressure {
    analyzers: Vec<(Gauge, AnalyzerPressure)>,
    cpu: CpuShortage,
    checked_ns: u64,
    level: Option<Priority>,
}

impl FeedPressure {
    pub fn watch(&mut self, gauge: Option<Gauge>) {
        self.analyzers
            .extend(gauge.map(|gauge| (gauge, AnalyzerPressure::default())));
    }

    /// What the analyzers need to have shunted. `readers` are all feeds and the history on disk.
    ///
    /// Must be called by the receive thread. If that never waits for a CPU, an analyzer would gain nothing from a shunt.
    pub fn level(&mut self, readers: usize, now_ns: u64) -> Option<Priority> {
        if now_ns.abs_diff(self.checked_ns) < FEED_CHECK_NS {
            return self.level;
        }
        self.checked_ns = now_ns;
        let mut dropped = Vec::new();
        self.analyzers.retain_mut(|(gauge, analyzer)| {
            let backlog = gauge.fullest_ring();
            dropped.extend(backlog.and_then(|backlog| analyzer.dropped_priority(backlog)));
            backlog.is_some()
        });
        self.level = shared_drop_level(&dropped, readers)
            .filter(|_| self.cpu.is_found(Instant::now(), cpu_wait::of_this_thread));
        self.level
    }
}

/// What all readers lose anyway. While one keeps up, the others can cost it only what no analyzer can read.
pub(super) fn shared_drop_level(dropped: &[Priority], readers: usize) -> Option<Priority> {
    let least = dropped.iter().copied().min()?;
    Some(if dropped.len() >= readers {
        least
    } else {
        Priority::EncryptedBulk
    })
}
