//! Follows the readers of a feed through shared memory, by the counters of the daemon. Those of Suricata move only while
//! packets arrive, and cannot tell one thread from another.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::Facts;

const STALL_AFTER: Duration = Duration::from_secs(15);
const DISCARD_WINDOW: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub struct RingProgress {
    /// The stamp of the oldest unread packet, and the first poll of the daemon that showed it to a running analyzer.
    waiting: Option<(u64, Instant)>,
    /// Since when a ring has had no reader.
    unread_since: Option<Instant>,
    /// Time, packets that were read, and those of them that the analyzer's own filter has discarded.
    samples: VecDeque<(Instant, u64, u64)>,
}

impl RingProgress {
    pub fn observe(&mut self, f: &Facts, is_analyzing: bool) {
        let rings = f
            .feed_status
            .as_ref()
            .and_then(|feed| feed.rings)
            .filter(|_| is_analyzing);
        let oldest = rings.and_then(|rings| rings.oldest_unread_ns).zip(f.polled_at);
        self.waiting = oldest.map(|new| self.waiting.filter(|old| old.0 == new.0).unwrap_or(new));
        let is_unread = rings.is_some() && f.unread_rings > 0;
        self.unread_since = is_unread.then(|| self.unread_since.unwrap_or(f.now));
        // A new feed counts from zero.
        self.samples.retain(|(at, read, _)| {
            f.now - *at <= DISCARD_WINDOW && rings.is_some_and(|now| now.read >= *read)
        });
        self.samples
            .extend(rings.map(|rings| (f.now, rings.read, rings.discarded)));
    }

    /// Percentage of the packets of the last minute that a BPF filter of the analyzer has discarded.
    pub fn discarded_percent(&self) -> Option<u64> {
        let (first, last) = self.samples.front().zip(self.samples.back())?;
        (last.2.saturating_sub(first.2).saturating_mul(100)).checked_div(last.1 - first.1)
    }

    /// Whether the same packet has been the next one of its ring for too long.
    pub fn is_stalled(&self, f: &Facts) -> bool {
        let oldest = f
            .feed_status
            .as_ref()
            .and_then(|feed| feed.rings?.oldest_unread_ns);
        let waiting = self.waiting.filter(|(stamp, _)| Some(*stamp) == oldest);
        waiting
            .zip(f.polled_at)
            .is_some_and(|((_, since), polled)| polled - since > STALL_AFTER)
    }

    pub fn has_unread_ring(&self, f: &Facts) -> bool {
        self.unread_since.is_some_and(|since| f.now - since > STALL_AFTER)
    }
}
