//! Follows the readers of a feed through shared memory, by the counters of the daemon. Those of Suricata move only while
//! packets arrive, and cannot tell one thread from another.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::Facts;

const STALL_AFTER: Duration = Duration::from_secs(15);
const DISCARD_WINDOW: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub struct RingProgress {
    waiting: Option<OldestUnread>,
    /// Since when a ring has had no reader.
    unread_since: Option<Instant>,
    samples: VecDeque<Sample>,
}

/// The oldest packet that waits in a ring.
#[derive(Clone, Copy, Debug)]
struct OldestUnread {
    stamp_ns: u64,
    /// The first poll of the daemon that showed it to a running analyzer.
    since: Instant,
}

#[derive(Debug)]
struct Sample {
    at: Instant,
    read: u64,
    /// The packets among `read` that the analyzer's own filter has discarded.
    discarded: u64,
}

impl RingProgress {
    pub fn observe(&mut self, f: &Facts, is_analyzing: bool) {
        let rings = f
            .feed_status
            .as_ref()
            .and_then(|feed| feed.rings)
            .filter(|_| is_analyzing);
        let oldest = rings.and_then(|rings| rings.oldest_unread_ns).zip(f.polled_at);
        self.waiting = oldest.map(|(stamp_ns, since)| {
            let unchanged = self.waiting.filter(|old| old.stamp_ns == stamp_ns);
            unchanged.unwrap_or(OldestUnread { stamp_ns, since })
        });
        let is_unread = rings.is_some() && f.unread_rings > 0;
        self.unread_since = is_unread.then(|| self.unread_since.unwrap_or(f.now));
        // A new feed counts from zero.
        self.samples.retain(|sample| {
            f.now - sample.at <= DISCARD_WINDOW && rings.is_some_and(|now| now.read >= sample.read)
        });
        self.samples.extend(rings.map(|rings| Sample {
            at: f.now,
            read: rings.read,
            discarded: rings.discarded,
        }));
    }

    /// Percentage of the packets of the last minute that a BPF filter of the analyzer has discarded.
    pub fn discarded_percent(&self) -> Option<u64> {
        let (first, last) = self.samples.front().zip(self.samples.back())?;
        (last.discarded.saturating_sub(first.discarded).saturating_mul(100))
            .checked_div(last.read - first.read)
    }

    /// Whether the same packet has been the next one of its ring for too long.
    pub fn is_stalled(&self, f: &Facts) -> bool {
        let oldest = f
            .feed_status
            .as_ref()
            .and_then(|feed| feed.rings?.oldest_unread_ns);
        let waiting = self.waiting.filter(|waiting| Some(waiting.stamp_ns) == oldest);
        waiting
            .zip(f.polled_at)
            .is_some_and(|(waiting, polled)| polled - waiting.since > STALL_AFTER)
    }

    pub fn has_unread_ring(&self, f: &Facts) -> bool {
        self.unread_since.is_some_and(|since| f.now - since > STALL_AFTER)
    }
}
