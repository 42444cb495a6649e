//! The clock by which stored data expires: `docs/operate/troubleshooting.md#a-wrong-clock`.
//!
//! By the machine's clock, one jump forward would delete everything. A program cannot tell such a jump from a time in which
//! it did not run, and data must expire after that too. So the program reads the clock regularly, and a long time between
//! two readings does not count towards the age of data until the program has run for as long again.
#![forbid(unsafe_code)]

mod file;
#[cfg(test)]
mod tests;

use std::fmt::Display;
use std::ops::RangeInclusive;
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
const MAX_PERIODS: usize = 128;

/// Times are seconds since the epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ExpiryClock {
    last_reading: Option<u64>,
    /// What the clock has passed, in the order in which it did so. Periods overlap after a step back.
    periods: Vec<Period>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Period {
    from: u64,
    to: u64,
    /// The running time until a jump counts towards the age of data.
    remaining_seconds: u64,
}

impl Period {
    fn counted(from: u64, to: u64) -> Self {
        Self {
            from,
            to,
            remaining_seconds: 0,
        }
    }

    fn counts(&self) -> bool {
        self.remaining_seconds == 0
    }

    fn length(&self) -> u64 {
        self.to.saturating_sub(self.from)
    }
}

impl ExpiryClock {
    /// Takes a reading of the machine's clock. Call it before each expiry, and several times an hour.
    pub fn advance(&mut self, now: SystemTime) {
        self.take_reading(seconds(now), TOLERANCE_SECONDS);
    }

    /// [`Self::advance`], which logs a jump. `saved_copy` names what to delete if the clock is right.
    pub fn advance_and_warn(&mut self, now: SystemTime, saved_copy: impl Display) {
        let before = self.postponement();
        self.advance(now);
        if self.postponement() > before
            && let Some(notice) = self.notice()
        {
            tracing::warn!("{notice}; correct the clock, or delete {saved_copy} if the clock is right");
        }
    }

    /// Counts the time since the last reading as running time. For a command that runs too briefly to outlast a jump.
    pub fn advance_without_jump(&mut self, now: SystemTime) {
        self.take_reading(seconds(now), u64::MAX);
    }

    fn take_reading(&mut self, now: u64, tolerance: u64) {
        let last = self.last_reading.replace(now).unwrap_or(now);
        if self.periods.is_empty() {
            self.periods.push(Period::counted(0, last));
        }
        if now < last {
            self.undo_jumps_after(now);
        } else if now - last <= tolerance {
            for period in &mut self.periods {
                period.remaining_seconds = period.remaining_seconds.saturating_sub(now - last);
            }
            self.periods.push(Period::counted(last, now));
        } else {
            self.periods.push(Period {
                from: last,
                to: now,
                remaining_seconds: (now - last).min(MAX_POSTPONEMENT_SECONDS),
            });
        }
        self.periods.push(Period::counted(now, now));
        self.join_periods();
    }

    /// Their time does not count until the clock passes it again.
    fn undo_jumps_after(&mut self, now: u64) {
        self.periods.retain(|period| period.counts() || period.from < now);
        for jump in self.periods.iter_mut().filter(|period| !period.counts()) {
            jump.to = jump.to.min(now);
            jump.remaining_seconds = match jump.length() {
                0..=TOLERANCE_SECONDS => 0,
                length => jump.remaining_seconds.min(length),
            };
        }
    }

    fn join_periods(&mut self) {
        self.periods.dedup_by(|later, earlier| {
            let continues =
                earlier.counts() && later.counts() && (later.from..=later.to).contains(&earlier.to);
            if continues {
                *earlier = Period::counted(earlier.from.min(later.from), later.to);
            }
            continues
        });
        if self.periods.len() > MAX_PERIODS {
            // The oldest ones count, except for a future that the clock has not shown since.
            let recent = self.periods.split_off(self.periods.len() + 1 - MAX_PERIODS);
            let end = |periods: &[Period]| periods.iter().map(|period| period.to).max().unwrap_or(0);
            self.periods = vec![Period::counted(0, end(&self.periods).min(end(&recent)))];
            self.periods.extend(recent);
        }
    }

    /// The time that does not count towards the age of data with the date `written`.
    #[must_use]
    pub fn skipped_since(&self, written: SystemTime) -> Duration {
        self.skipped_after(written..=written)
    }

    /// The same for data that was written at some time in a range, and ages from the end of that range.
    #[must_use]
    pub fn skipped_after(&self, written: RangeInclusive<SystemTime>) -> Duration {
        if self.postponement().is_zero() {
            return Duration::ZERO;
        }
        let (start, end) = (seconds(*written.start()), seconds(*written.end()));
        let mut counted = Vec::from_iter(self.periods.iter().filter(|period| period.counts()));
        // A date that the clock has shown twice stands for the later time. Data can be a little newer than a saved reading.
        let origin = counted
            .iter()
            .rposition(|period| period.from <= end && start <= period.to.saturating_add(TOLERANCE_SECONDS));
        counted.drain(..origin.unwrap_or(0));
        counted.sort_by_key(|period| period.from);
        let (now, mut reached, mut skipped) = (self.last_reading.unwrap_or(0), end, 0);
        for period in counted {
            skipped += period.from.min(now).saturating_sub(reached);
            reached = reached.max(period.from).max(period.to);
        }
        Duration::from_secs(skipped)
    }

    /// The length of all jumps that do not count yet.
    #[must_use]
    pub fn skipped(&self) -> Duration {
        let jumps = self.periods.iter().filter(|period| !period.counts());
        Duration::from_secs(jumps.map(Period::length).fold(0, u64::saturating_add))
    }

    /// For how long expiry can still be postponed.
    #[must_use]
    pub fn postponement(&self) -> Duration {
        let remaining = self.periods.iter().map(|period| period.remaining_seconds);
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
        self.periods.clear();
    }
}

fn seconds(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs()
}
