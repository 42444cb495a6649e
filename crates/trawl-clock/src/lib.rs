//! The clock by which stored data expires: `docs/clock.md`.
//!
//! By the machine's clock, one jump forward would delete everything. A program cannot tell such a jump from a time in which
//! it did not run, and data must expire after that too. So the program reads the clock regularly, and a long time between
//! two readings does not count towards the age of data until the program has run for as long again.
#![forbid(unsafe_code)]

mod file;
#[cfg(test)]
mod tests;

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

pub use file::ClockFile;

/// The name of a saved clock, in a directory or in [`CONFIG_MAP`].
pub const FILE: &str = "clock.json";
/// Where the operator saves its clock.
pub const CONFIG_MAP: &str = "trawl-clock";

/// A longer time between two readings is a jump.
const TOLERANCE_SECONDS: u64 = 3600;
/// The longest retention of a capture.
const MAX_POSTPONEMENT_SECONDS: u64 = 30 * 86_400;
const SAVE_INTERVAL_SECONDS: u64 = 300;
const MAX_JUMPS: usize = 64;

/// Times are seconds since the epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ExpiryClock {
    last_reading: Option<u64>,
    /// The reading before the clock was set back, until it jumps forward.
    set_back_from: Option<u64>,
    jumps: Vec<Jump>,
}

/// A period that the clock has skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Jump {
    from: u64,
    to: u64,
    /// The part up to this time only undoes a step back.
    undoes_until: u64,
    remaining_seconds: u64,
}

impl Jump {
    fn skipped_since(&self, written: u64) -> u64 {
        // Data can be a little newer than the last reading that was saved.
        let start = match written <= self.from.saturating_add(TOLERANCE_SECONDS) {
            true => self.from,
            false => self.undoes_until,
        };
        self.to.saturating_sub(start.max(written))
    }
}

impl ExpiryClock {
    /// Takes a reading of the machine's clock. Call it before each expiry, and several times an hour.
    pub fn advance(&mut self, now: SystemTime) {
        let now = seconds(now);
        let last = self.last_reading.replace(now).unwrap_or(now);
        if now < last {
            if last - now > TOLERANCE_SECONDS {
                self.set_back_from = self.set_back_from.max(Some(last));
            }
            for jump in &mut self.jumps {
                jump.to = jump.to.min(now);
                jump.remaining_seconds = jump.remaining_seconds.min(jump.to.saturating_sub(jump.from));
            }
        } else if now - last <= TOLERANCE_SECONDS {
            for jump in &mut self.jumps {
                jump.remaining_seconds = jump.remaining_seconds.saturating_sub(now - last);
            }
        } else {
            self.jumps.push(Jump {
                from: last,
                to: now,
                undoes_until: self
                    .set_back_from
                    .take()
                    .filter(|from| from.saturating_sub(now) <= TOLERANCE_SECONDS)
                    .unwrap_or(last),
                remaining_seconds: (now - last).min(MAX_POSTPONEMENT_SECONDS),
            });
        }
        self.jumps.retain(|jump| {
            jump.remaining_seconds > 0 && jump.to.saturating_sub(jump.from) > TOLERANCE_SECONDS
        });
        self.jumps.drain(..self.jumps.len().saturating_sub(MAX_JUMPS));
    }

    /// The time that does not count towards the age of data with the date `written`.
    #[must_use]
    pub fn skipped_since(&self, written: SystemTime) -> Duration {
        let skipped = self.jumps.iter().map(|jump| jump.skipped_since(seconds(written)));
        Duration::from_secs(skipped.fold(0, u64::saturating_add))
    }

    /// For how long expiry can still be postponed.
    #[must_use]
    pub fn postponement(&self) -> Duration {
        let remaining = self.jumps.iter().map(|jump| jump.remaining_seconds);
        Duration::from_secs(remaining.max().unwrap_or(0))
    }

    /// Says that for a log or a status.
    #[must_use]
    pub fn notice(&self) -> Option<String> {
        let hours = self.postponement().as_secs().div_ceil(3600);
        (hours > 0)
            .then(|| format!("expiry is postponed for up to {hours} h, after a clock jump or downtime"))
    }

    /// Whether it differs enough from the copy that was saved last.
    #[must_use]
    pub fn needs_saving(&self, saved: Option<&Self>) -> bool {
        let readings = saved.and_then(|saved| saved.last_reading).zip(self.last_reading);
        readings.is_none_or(|(saved, last)| saved.abs_diff(last) >= SAVE_INTERVAL_SECONDS)
    }

    /// Lets the jumps so far count.
    pub fn release(&mut self) {
        self.jumps.clear();
    }
}

fn seconds(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs()
}
