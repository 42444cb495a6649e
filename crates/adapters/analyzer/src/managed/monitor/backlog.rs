//! Tells an analyzer that is behind from one that hangs. Zeek schedules its statistics by the time of its packets, which hardly
//! moves while it works through a burst.

use std::time::{Duration, Instant};

use super::Facts;

const INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug)]
struct Sample {
    at: Instant,
    fed: u64,
    read: u64,
}

#[derive(Debug, Default)]
pub struct Backlog {
    last: Option<Sample>,
    /// When the analyzer has last read packets, but not all that were waiting an interval before.
    pub worked_at: Option<Instant>,
}

impl Backlog {
    pub fn observe(&mut self, f: &Facts) {
        if let Some((feed, at)) = f.feed_status.as_ref().zip(f.polled_at)
            && let Some(rings) = feed.rings
            && self.last.is_none_or(|last| at - last.at >= INTERVAL)
            && let Some(old) = self.last.replace(Sample {
                at,
                fed: feed.packets,
                read: rings.read,
            })
            && old.read < rings.read
            && rings.read < old.fed
        {
            self.worked_at = Some(at);
        }
    }
}
