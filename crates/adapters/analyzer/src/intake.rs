//! Finds the packets that do not reach an analyzer.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

const LOSS_WINDOW: Duration = Duration::from_secs(60);
/// captured's counters can show a packet later than the analyzer's do.
const COUNTER_LAG: Duration = Duration::from_secs(6);
/// So many packets must be unreceived for so long.
const STALL_PACKETS: u64 = 10;
const STALL_AFTER: Duration = Duration::from_secs(15);

/// Long enough that the lag of statistics is a small part of it.
const UNCOUNTED_WINDOW: Duration = Duration::from_secs(600);

/// The totals of the packets for the analyzer, and of the dropped ones among them.
#[derive(Debug)]
struct DropSample {
    at: Instant,
    packets: u64,
    drops: u64,
}

/// The totals of the packets that were fed to the analyzer, and that its statistics count.
#[derive(Debug)]
struct ReportSample {
    at: Instant,
    fed: u64,
    received: u64,
}

/// The drops of the last minute.
#[derive(Debug, Default)]
pub struct Drops(VecDeque<DropSample>);

impl Drops {
    /// Takes totals. `packets` includes `drops`.
    pub fn observe(&mut self, now: Instant, packets: u64, drops: u64) {
        self.0.push_back(DropSample {
            at: now,
            packets,
            drops,
        });
        self.0.retain(|sample| now - sample.at <= LOSS_WINDOW);
    }

    pub fn problem(&self) -> Option<String> {
        let (first, last) = self.0.front().zip(self.0.back())?;
        let packets = last.packets.saturating_sub(first.packets);
        let drops = last.drops.saturating_sub(first.drops);
        let percent = drops.saturating_mul(100).checked_div(packets)?;
        (percent > 0).then(|| format!("it lost {percent} % of its packets in the last minute"))
    }
}

/// Compares the packets for one run of an analyzer with those that its statistics count.
#[derive(Debug, Default)]
pub struct Intake {
    fed: u64,
    received: u64,
    /// One for each of the statistics of this run.
    reports: VecDeque<ReportSample>,
    received_at: Option<Instant>,
    /// Packets that were fed since then, and when they had become too many.
    unreceived: u64,
    suspected_at: Option<Instant>,
}

impl Intake {
    /// Takes the time of the newest statistics, and the packets since the last call.
    pub fn observe(&mut self, now: Instant, reported: Option<Instant>, fed: u64, received: u64) {
        self.fed = self.fed.saturating_add(fed);
        self.received = self.received.saturating_add(received);
        if received > 0 {
            (self.received_at, self.unreceived, self.suspected_at) = (Some(now), 0, None);
        } else if now - *self.received_at.get_or_insert(now) > COUNTER_LAG {
            self.unreceived += fed;
            self.suspected_at = self
                .suspected_at
                .or((self.unreceived >= STALL_PACKETS).then_some(now));
        }
        self.reports.retain(|report| now - report.at <= UNCOUNTED_WINDOW);
        if let Some(at) = reported.filter(|at| self.reports.back().is_none_or(|last| *at > last.at)) {
            self.reports.push_back(ReportSample {
                at,
                fed: self.fed,
                received: self.received,
            });
        }
    }

    /// The number of fed packets, if the statistics of this time show none of those that were fed well before.
    pub fn unreceived(&self, reported: Option<Instant>) -> Option<u64> {
        (reported? - self.suspected_at? > STALL_AFTER).then_some(self.unreceived)
    }

    /// Since when it has counted none of the packets that were fed.
    pub fn suspected_at(&self) -> Option<Instant> {
        self.suspected_at
    }

    /// At least this percentage of the fed packets is in no counter of the analyzer, as when one of its threads hangs.
    pub fn uncounted_percent(&self) -> Option<u64> {
        let (first, last) = self.reports.front().zip(self.reports.back())?;
        // The analyzer's span begins earlier and ends later than the feed's, so that no lag looks like a loss.
        let mut inner = self
            .reports
            .iter()
            .filter(|report| report.at - first.at > COUNTER_LAG && last.at - report.at > STALL_AFTER);
        let fed = inner.next_back()?.fed - inner.next()?.fed;
        (fed >= 1000).then(|| fed.saturating_sub(last.received - first.received) * 100 / fed)
    }
}
