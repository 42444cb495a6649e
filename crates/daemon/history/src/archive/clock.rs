//! The clock by which flows expire.
//!
//! By the node's clock, one step forward would erase the archive. This clock counts the time that has passed instead, and
//! asks the node's clock only how long the daemon did not run. A long time counts after the node's clock has stood by it
//! for an hour, and once [`trawl_clock`] no longer postpones it.
//! A reboot can also undo a backward step, which then looks like a long downtime.

use std::time::Duration;

use serde::{Deserialize, Serialize};

const CONFIRMATION: Duration = Duration::from_secs(3600);
/// Every flow has expired after this time.
const MAX_DOWNTIME: Duration = Duration::from_secs(32 * 86_400);
/// A larger difference between the two clocks is a step.
const STEP: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RetentionClock {
    time: Duration,
    /// The node's clock at that time, since the epoch.
    wall: Duration,
    /// Downtime that counts from the time `confirmed_at` on.
    downtime: Duration,
    confirmed_at: Duration,
    /// How far the node's clock has been set back, and not forward again.
    #[serde(default)]
    set_back: Duration,
}

impl RetentionClock {
    pub fn new(second: u64, wall: Duration) -> Self {
        Self {
            time: Duration::from_secs(second),
            wall,
            ..Self::default()
        }
    }

    /// The present second.
    pub fn now(&self) -> u64 {
        self.time.as_secs()
    }

    /// The second at which a flow that is written now expires.
    pub fn expiry(&self, retention_seconds: u32) -> u64 {
        (self.time + self.downtime.min(MAX_DOWNTIME)).as_secs() + 1 + u64::from(retention_seconds)
    }

    /// Continues a saved clock.
    pub fn resume(&mut self, wall: Duration) {
        let mut passed = wall.saturating_sub(self.wall);
        self.wall += passed;
        // A much shorter jump has not undone the step.
        if passed + CONFIRMATION >= self.set_back {
            passed = passed.saturating_sub(std::mem::take(&mut self.set_back));
        }
        if passed > CONFIRMATION {
            self.downtime += std::mem::take(&mut passed);
            self.confirmed_at = self.time + CONFIRMATION;
        }
        self.time += passed;
        self.advance(Duration::ZERO, wall, Duration::MAX);
    }

    /// Adds the time that has passed. Returns whether it must be saved, because one of the two clocks has jumped.
    /// `postponed` is the downtime that must not count yet.
    pub fn advance(&mut self, passed: Duration, wall: Duration, postponed: Duration) -> bool {
        let expected = std::mem::replace(&mut self.wall, wall) + passed;
        self.time += passed;
        let (back, forward) = (expected.saturating_sub(wall), wall.saturating_sub(expected));
        self.set_back = (self.set_back + back.saturating_sub(self.downtime)).saturating_sub(forward);
        self.downtime = self.downtime.saturating_sub(back);
        let is_confirmed = self.time >= self.confirmed_at && self.downtime > postponed;
        if is_confirmed {
            self.time += self.downtime.min(MAX_DOWNTIME).saturating_sub(postponed);
            self.downtime = postponed;
        }
        is_confirmed || expected.abs_diff(wall) > STEP
    }
}
