//! Compares the counters of the tap, the feed and the analyzer.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::{Facts, Process};
use crate::managed::feed::FeedState;
use crate::managed::feed_choice::FeedChoice;

const LOSS_WINDOW: Duration = Duration::from_secs(60);
const MISS_WINDOW: Duration = Duration::from_secs(600);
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

    fn measured(&self) -> Option<u64> {
        self.last.map(|_| self.sum)
    }
}

#[derive(Debug)]
struct Miss {
    at: Instant,
    packets: u64,
}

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

#[derive(Debug, Default)]
pub struct Losses {
    tap: Total,
    fed: Total,
    feed_drops: Total,
    filtered: Total,
    cut_off: Total,
    encrypted: Total,
    received: Total,
    /// Packets that were taken from rings.
    read: Total,
    /// The part of `feed_drops` for which a ring had no room because the analyzer was down. It counts as missed.
    dropped_while_down: u64,
    /// Each increase of `dropped_while_down` in the last ten minutes.
    recent_misses: VecDeque<Miss>,
    /// Whether the last facts had an open feed, and its counters.
    was_open: bool,
    had_counters: bool,
    /// Packets that were fed into a veth since the last statistics.
    unreported: u64,
    missed: u64,
    samples: VecDeque<DropSample>,
    /// One for each of the statistics of this run.
    reports: VecDeque<ReportSample>,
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
        let feed = f.feed_status.as_ref();
        let dropped = self.feed_drops.observe(feed.map(|feed| feed.dropped));
        let left_out = self.filtered.observe(feed.and_then(|feed| feed.filtered))
            + self.cut_off.observe(feed.and_then(|feed| feed.cut_off))
            + self.encrypted.observe(feed.and_then(|feed| feed.encrypted));
        if f.choice == FeedChoice::SharedMemory {
            self.observe_rings(
                f,
                is_analyzing,
                arrived.saturating_sub(fed + dropped + left_out),
                dropped,
            );
            return self.sample(f.now, self.fed.sum, 0);
        }
        if !is_analyzing {
            let has_died = matches!(f.process, Process::Failed(_) | Process::Absent);
            let uncounted = if has_died {
                self.unreported
            } else if self.is_stalled(f) {
                self.unreceived
            } else {
                0
            };
            self.missed += arrived.saturating_sub(left_out) + uncounted;
        }
        self.unreported += fed;
        if self.received.observe(f.logs.statistics.packets) > 0 || !is_analyzing {
            self.unreported = 0;
            self.received_at = Some(f.now);
            self.unreceived = 0;
            self.suspected_at = None;
        } else if f.now - *self.received_at.get_or_insert(f.now) > COUNTER_LAG {
            self.unreceived += fed;
            self.suspected_at = self
                .suspected_at
                .or((self.unreceived >= STALL_PACKETS).then_some(f.now));
        }
        self.reports
            .retain(|report| is_analyzing && f.now - report.at <= UNCOUNTED_WINDOW);
        let is_new = |at: &Instant| self.reports.back().is_none_or(|last| *at > last.at);
        if let Some(at) = f.logs.statistics_at.min(f.logs.caught_up_at).filter(is_new) {
            self.reports.push_back(ReportSample {
                at,
                fed: self.fed.sum,
                received: self.received.sum,
            });
        }
        self.sample(f.now, self.received.sum, f.logs.statistics.drops.unwrap_or(0));
    }

    /// A ring keeps packets while its analyzer is down, so only those are missed that did not get into it. `unfed` packets
    /// of the tap are in no counter of the feed.
    fn observe_rings(&mut self, f: &Facts, is_analyzing: bool, unfed: u64, dropped: u64) {
        self.read
            .observe(f.feed_status.as_ref().and_then(|feed| Some(feed.rings?.read)));
        // While a feed runs, the difference is only on its way from one counter to the other.
        if !(std::mem::replace(&mut self.had_counters, f.feed_status.is_some()) && self.had_counters) {
            self.missed += unfed;
        }
        self.recent_misses.retain(|miss| f.now - miss.at < MISS_WINDOW);
        if !is_analyzing && dropped > 0 {
            self.dropped_while_down += dropped;
            self.recent_misses.push_back(Miss {
                at: f.now,
                packets: dropped,
            });
        }
        let is_open = matches!(f.feed, FeedState::Open(_));
        if std::mem::replace(&mut self.was_open, is_open) && !is_open {
            // A reader empties its ring before it takes the next one.
            let unread = self
                .fed
                .last
                .unwrap_or(0)
                .saturating_sub(self.read.last.unwrap_or(0));
            let has_reader = matches!(f.process, Process::Running { .. }) && f.unread_rings == 0;
            *(if has_reader {
                &mut self.read.sum
            } else {
                &mut self.missed
            }) += unread;
        }
        self.unreceived = 0;
        self.suspected_at = None;
        self.reports.clear();
    }

    fn sample(&mut self, now: Instant, packets: u64, drops: u64) {
        let feed_drops = self.feed_drops.sum - self.dropped_while_down;
        self.samples.push_back(DropSample {
            at: now,
            packets: packets.saturating_add(feed_drops),
            drops: drops.saturating_add(feed_drops),
        });
        self.samples.retain(|sample| now - sample.at <= LOSS_WINDOW);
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
        let packets = last.packets.saturating_sub(first.packets);
        let drops = last.drops.saturating_sub(first.drops);
        drops.saturating_mul(100).checked_div(packets)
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

    /// Packets of the last ten minutes for which a ring had no room while the analyzer was down.
    pub fn recently_missed(&self) -> Option<u64> {
        let counts = self.recent_misses.iter().map(|miss| miss.packets);
        counts.reduce(u64::saturating_add)
    }

    pub fn feed_drops(&self) -> Option<u64> {
        Some(self.feed_drops.measured()? - self.dropped_while_down)
    }

    pub fn read(&self) -> Option<u64> {
        self.read.measured()
    }

    pub fn filtered(&self) -> Option<u64> {
        self.filtered.measured()
    }

    pub fn cut_off(&self) -> Option<u64> {
        self.cut_off.measured()
    }

    pub fn encrypted(&self) -> Option<u64> {
        self.encrypted.measured()
    }

    /// Packets of the tap while the analyzer was not known to analyze.
    pub fn missed(&self) -> Option<u64> {
        self.tap.last.map(|_| self.missed + self.dropped_while_down)
    }
}
