//! Compares the counters of the tap, the feed and the analyzer.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::{Facts, Process};
use crate::intake::{Drops, Intake};
use crate::managed::feed::FeedState;
use crate::managed::feed_choice::FeedChoice;

const MISS_WINDOW: Duration = Duration::from_secs(600);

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

#[derive(Debug, Default)]
pub struct Losses {
    tap: Total,
    fed: Total,
    feed_drops: Total,
    filtered: Total,
    cut_off: Total,
    encrypted: Total,
    wrong_checksums: Total,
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
    drops: Drops,
    intake: Intake,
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
            + self.encrypted.observe(feed.and_then(|feed| feed.encrypted))
            + self
                .wrong_checksums
                .observe(feed.map(|feed| feed.wrong_checksums.unwrap_or(0)));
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
                self.intake.unreceived(reported_at(f)).unwrap_or(0)
            } else {
                0
            };
            self.missed += arrived.saturating_sub(left_out) + uncounted;
        }
        self.unreported += fed;
        let received = self.received.observe(f.logs.statistics.packets);
        if received > 0 || !is_analyzing {
            self.unreported = 0;
        }
        if !is_analyzing {
            self.intake = Intake::default();
        }
        self.intake.observe(f.now, reported_at(f), fed, received);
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
        self.intake = Intake::default();
    }

    fn sample(&mut self, now: Instant, packets: u64, drops: u64) {
        let feed_drops = self.feed_drops.sum - self.dropped_while_down;
        self.drops.observe(
            now,
            packets.saturating_add(feed_drops),
            drops.saturating_add(feed_drops),
        );
    }

    pub fn is_stalled(&self, f: &Facts) -> bool {
        f.logs.statistics.packets == self.received.last && self.intake.unreceived(reported_at(f)).is_some()
    }

    /// Covers the feed and the analyzer's socket.
    pub fn recent_loss(&self) -> Option<String> {
        self.drops.problem()
    }

    pub fn uncounted_percent(&self) -> Option<u64> {
        self.intake.uncounted_percent()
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

    pub fn wrong_checksums(&self) -> Option<u64> {
        self.wrong_checksums.measured().filter(|count| *count > 0)
    }

    /// Packets of the tap while the analyzer was not known to analyze.
    pub fn missed(&self) -> Option<u64> {
        self.tap.last.map(|_| self.missed + self.dropped_while_down)
    }
}

fn reported_at(f: &Facts) -> Option<Instant> {
    f.logs.statistics_at.min(f.logs.caught_up_at)
}
