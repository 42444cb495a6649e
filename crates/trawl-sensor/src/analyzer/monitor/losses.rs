//! Compares the counters of the tap, the feed and the analyzer.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::Facts;

const LOSS_WINDOW: Duration = Duration::from_secs(60);
/// captured's counters can show a packet later than the analyzer's do.
const COUNTER_LAG: Duration = Duration::from_secs(6);
/// So many packets must be unreceived for so long.
const STALL_PACKETS: u64 = 10;
const STALL_AFTER: Duration = Duration::from_secs(15);

/// Long enough that the lag of statistics is a small part of it.
const UNCOUNTED_WINDOW: Duration = Duration::from_secs(600);

/// The total of a counter that starts again at zero now and then.
#[derive(Debug, Default)]
struct Total {
    last: Option<u64>,
    sum: u64,
}

impl Total {
    /// Returns the increase.
    fn observe(&mut self, value: Option<u64>) -> u64 {
        let Some(value) = value else { return 0 };
        let increase = value
            .checked_sub(self.last.replace(value).unwrap_or(0))
            .unwrap_or(value);
        self.sum = self.sum.saturating_add(increase);
        increase
    }
}

#[derive(Debug, Default)]
pub struct Losses {
    tap: Total,
    fed: Total,
    feed_drops: Total,
    received: Total,
    missed: u64,
    /// Time, packets for the analyzer, and dropped packets.
    samples: VecDeque<(Instant, u64, u64)>,
    /// Time, fed packets and received packets, at each of the statistics of this run.
    reports: VecDeque<(Instant, u64, u64)>,
    received_at: Option<Instant>,
    /// Packets that were fed since then, and when they had become too many.
    unreceived: u64,
    suspected_at: Option<Instant>,
}

impl Losses {
    pub fn observe(&mut self, f: &Facts, is_analyzing: bool) {
        // The attachment can be older than the sensor.
        self.tap.last = self.tap.last.or(f.tap_packets);
        let arrived = self.tap.observe(f.tap_packets);
        let fed = self.fed.observe(f.feed_status.as_ref().map(|feed| feed.packets));
        self.feed_drops
            .observe(f.feed_status.as_ref().map(|feed| feed.dropped));
        if !is_analyzing {
            self.missed += arrived + if self.is_stalled(f) { self.unreceived } else { 0 };
        }
        if self.received.observe(f.logs.statistics.packets) > 0 || !is_analyzing {
            (self.received_at, self.unreceived, self.suspected_at) = (Some(f.now), 0, None);
        } else if f.now - *self.received_at.get_or_insert(f.now) > COUNTER_LAG {
            self.unreceived += fed;
            self.suspected_at = self
                .suspected_at
                .or((self.unreceived >= STALL_PACKETS).then_some(f.now));
        }
        self.reports
            .retain(|(at, ..)| is_analyzing && f.now - *at <= UNCOUNTED_WINDOW);
        let is_new = |at: &Instant| self.reports.back().is_none_or(|(last, ..)| at > last);
        if let Some(at) = f.logs.statistics_at.min(f.logs.caught_up_at).filter(is_new) {
            self.reports.push_back((at, self.fed.sum, self.received.sum));
        }
        let with_feed_drops = |packets: u64| packets.saturating_add(self.feed_drops.sum);
        self.samples.push_back((
            f.now,
            with_feed_drops(self.received.sum),
            with_feed_drops(f.logs.statistics.drops.unwrap_or(0)),
        ));
        self.samples.retain(|(at, ..)| f.now - *at <= LOSS_WINDOW);
    }

    /// Whether current statistics show none of the packets that were fed well before.
    pub fn is_stalled(&self, f: &Facts) -> bool {
        let reported = f.logs.statistics_at.min(f.logs.caught_up_at);
        let is_unchanged = f.logs.statistics.packets == self.received.last;
        is_unchanged
            && self
                .suspected_at
                .zip(reported)
                .is_some_and(|(since, reported)| reported - since > STALL_AFTER)
    }

    /// Percentage of the packets of the last minute that were dropped in the feed or in the analyzer's socket.
    pub fn recent_percent(&self) -> Option<u64> {
        let (first, last) = self.samples.front().zip(self.samples.back())?;
        (last.2 - first.2)
            .saturating_mul(100)
            .checked_div(last.1 - first.1)
    }

    /// At least this percentage of the fed packets is in no counter of the analyzer, as when one of its threads hangs.
    pub fn uncounted_percent(&self) -> Option<u64> {
        let (first, last) = self.reports.front().zip(self.reports.back())?;
        // The analyzer's span begins earlier and ends later than the feed's, so that no lag looks like a loss.
        let mut inner = self
            .reports
            .iter()
            .filter(|(at, ..)| *at - first.0 > COUNTER_LAG && last.0 - *at > STALL_AFTER);
        let fed = inner.next_back()?.1 - inner.next()?.1;
        (fed >= 1000).then(|| fed.saturating_sub(last.2 - first.2) * 100 / fed)
    }

    pub fn feed_drops(&self) -> Option<u64> {
        self.feed_drops.last.map(|_| self.feed_drops.sum)
    }

    /// Packets of the tap while the analyzer was not known to analyze.
    pub fn missed(&self) -> Option<u64> {
        self.tap.last.map(|_| self.missed)
    }
}
