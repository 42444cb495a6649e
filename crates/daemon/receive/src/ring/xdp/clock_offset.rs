//! Converts the monotonic stamps of the XDP program to real time.

use crate::clock;

/// Nanoseconds between two comparisons of the clocks.
const REFRESH_NS: u64 = 1_000_000_000;
/// Smaller differences are measuring errors, not steps of the clock.
const NOISE_NS: u128 = 50_000;

/// Real time minus monotonic time.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClockOffset {
    offset: i128,
    checked_ns: u64,
}

impl ClockOffset {
    /// Compares the clocks.
    pub fn new() -> Self {
        Self {
            offset: clock::monotonic_to_realtime_ns(),
            checked_ns: clock::monotonic_ns(),
        }
    }

    /// Compares the clocks again when the last comparison is too old.
    pub fn refresh(&mut self, now: u64) {
        if now.saturating_sub(self.checked_ns) > REFRESH_NS {
            self.correct(now, clock::monotonic_to_realtime_ns());
        }
    }

    fn correct(&mut self, now: u64, offset: i128) {
        self.checked_ns = now;
        if offset.abs_diff(self.offset) > NOISE_NS {
            self.offset = offset;
        }
    }

    /// Nanoseconds since the epoch of a monotonic stamp.
    #[inline]
    pub fn realtime_of(self, monotonic: u64) -> u64 {
        u64::try_from(i128::from(monotonic) + self.offset).unwrap_or(0)
    }

    /// The reverse of [`Self::realtime_of`].
    pub fn monotonic_of(self, realtime: u64) -> u64 {
        u64::try_from(i128::from(realtime) - self.offset).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follows_a_step_of_the_clock_but_no_measuring_error() {
        let mut clock = ClockOffset {
            offset: 1_000,
            checked_ns: 0,
        };
        clock.correct(1, 21_000);
        assert_eq!(clock.realtime_of(7), 1_007);
        clock.correct(2, 5_000_001_000);
        assert_eq!(clock.realtime_of(7), 5_000_001_007);
    }
}
