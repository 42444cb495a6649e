//! The increase of one counter of a driver from reading to reading.
//!
//! A plain difference fails in four ways. Narrow counters wrap. Some counters restart when the link is reset. Some read 0
//! for a while and then return to their former value: ena while it is down, mlx5 when a firmware command fails. And a
//! NIC that has left the bus reads all ones. Where a reading has more than one explanation, this takes the one with the
//! fewest losses, and says that the count is not exact.

use std::time::Duration;

/// More than a link of 400 Gbit/s carries.
const MAX_FRAMES_PER_MS: u64 = 600_000;

/// What happened between two readings.
#[derive(Clone, Copy, Debug)]
pub(super) struct Interval {
    /// The time in which the new losses can have happened.
    pub length: Duration,
    /// The link was down in it.
    pub has_link_reset: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Increase {
    Exactly(u64),
    AtLeast(u64),
}

impl Increase {
    pub fn frames(self) -> u64 {
        let (Self::Exactly(frames) | Self::AtLeast(frames)) = self;
        frames
    }
}

/// The readings of a counter so far.
#[derive(Debug)]
pub(super) struct CounterState {
    mask: u64,
    last: u64,
    /// The values from which it has fallen since it last rose, the greatest first. It may return to one of them.
    peaks: Vec<u64>,
    /// The last reading was not exact, so a fall from it is no wrap.
    is_suspect: bool,
}

impl CounterState {
    pub fn new(value: u64, bits: u32) -> Self {
        let mask = u64::MAX >> (64 - bits);
        Self {
            mask,
            last: value & mask,
            peaks: Vec::new(),
            is_suspect: false,
        }
    }

    /// Takes the next reading.
    pub fn advance(&mut self, value: u64, interval: Interval) -> Increase {
        let value = value & self.mask;
        let increase = self.increase_to(value, interval);
        (self.last, self.is_suspect) = (value, matches!(increase, Increase::AtLeast(_)));
        increase
    }

    fn increase_to(&mut self, value: u64, interval: Interval) -> Increase {
        let most = MAX_FRAMES_PER_MS.saturating_mul(interval.length.as_millis() as u64);
        let (step, is_narrow) = (value.wrapping_sub(self.last) & self.mask, self.mask < u64::MAX);
        // The driver subtracts an offset from a narrow counter, so a restart can look like any step.
        let may_have_restarted = is_narrow && interval.has_link_reset;
        if value < self.last {
            if is_narrow && value > 0 && step <= most && !may_have_restarted && !self.is_suspect {
                self.peaks.clear();
                return Increase::Exactly(step);
            }
            self.peaks.push(self.last);
            return Increase::AtLeast(0);
        }
        if step == 0 {
            return Increase::Exactly(0);
        }
        match self.peaks.drain(..).find(|peak| value >= *peak) {
            _ if may_have_restarted => Increase::AtLeast(0),
            Some(peak) if value - peak <= most => Increase::AtLeast(value - peak),
            None if step <= most => Increase::Exactly(step),
            _ => Increase::AtLeast(0),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Increase::{AtLeast, Exactly};
    use super::*;

    const STEADY: Interval = Interval {
        length: Duration::from_millis(200),
        has_link_reset: false,
    };
    const RESET: Interval = Interval {
        has_link_reset: true,
        ..STEADY
    };

    fn increases(bits: u32, values: &[u64]) -> Vec<Increase> {
        let mut state = CounterState::new(values[0], bits);
        Vec::from_iter(values[1..].iter().map(|value| state.advance(*value, STEADY)))
    }

    #[test]
    fn counts_across_a_wrap() {
        assert_eq!(increases(16, &[65_530, 4]), [Exactly(10)]);
        assert_eq!(increases(32, &[(1 << 32) - 6, 4]), [Exactly(10)]);
        // r8169 subtracts its offset as a signed number.
        assert_eq!(
            increases(16, &[100, (-65_000_i64).cast_unsigned()]),
            [Exactly(436)]
        );
    }

    #[test]
    fn a_restart_is_no_wrap() {
        assert_eq!(increases(32, &[5000, 3, 10]), [AtLeast(0), Exactly(7)]);
        assert_eq!(increases(64, &[u64::MAX - 1, 3]), [AtLeast(0)]);
        for value in [3, 60_000] {
            assert_eq!(CounterState::new(5000, 16).advance(value, RESET), AtLeast(0));
        }
        assert_eq!(CounterState::new(5000, 16).advance(5000, RESET), Exactly(0));
    }

    #[test]
    fn a_counter_that_returns_from_zero_is_not_counted_again() {
        let found = increases(64, &[900, 0, 0, 905, 906]);
        assert_eq!(found, [AtLeast(0), Exactly(0), AtLeast(5), Exactly(1)]);
        // After a restart, it returns to its newer value.
        assert_eq!(
            increases(64, &[900, 5, 0, 6]),
            [AtLeast(0), AtLeast(0), AtLeast(1)]
        );
    }

    #[test]
    fn a_reading_of_all_ones_is_no_loss() {
        for bits in [32, 64] {
            let found = increases(bits, &[7, u64::MAX, 7, 9]);
            assert_eq!(found, [AtLeast(0), AtLeast(0), Exactly(2)]);
        }
    }

    #[derive(Clone, Copy, Debug)]
    enum Event {
        Nothing,
        /// The link is reset, and the counter restarts.
        Restart,
        /// One reading is 0.
        Blank,
    }

    fn width() -> impl Strategy<Value = u32> {
        prop::sample::select(&[16, 32, 64][..])
    }

    proptest! {
        #[test]
        fn wraps_lose_no_frame(
            bits in width(),
            below_top in 0..200_000_u64,
            steps in prop::collection::vec(0..65_536_u64, 0..50),
        ) {
            let mut value = (u64::MAX >> 1) - below_top;
            let mut state = CounterState::new(value, bits);
            for step in steps {
                value += step;
                // A wrap to exactly 0 cannot be told from a restart.
                prop_assume!(value & 0xffff != 0);
                prop_assert_eq!(state.advance(value, STEADY), Exactly(step));
            }
        }

        #[test]
        fn never_counts_more_than_was_lost(
            bits in width(),
            first in 1..1000_u64,
            events in prop::collection::vec(
                (0..1000_u64, prop::sample::select(&[Event::Nothing, Event::Restart, Event::Blank][..])),
                0..50,
            ),
        ) {
            let (mut state, mut value) = (CounterState::new(first, bits), first);
            let (mut lost, mut counted) = (0, 0);
            for (step, event) in events {
                lost += step;
                value += step;
                counted += match event {
                    Event::Nothing => state.advance(value, STEADY),
                    Event::Blank => state.advance(0, STEADY),
                    Event::Restart => {
                        value = step;
                        state.advance(value, RESET)
                    }
                }
                .frames();
                prop_assert!(counted <= lost);
            }
        }

        #[test]
        fn any_readings_stay_below_the_line_rate(bits in width(), values in prop::collection::vec(any::<u64>(), 1..20)) {
            for increase in increases(bits, &values) {
                prop_assert!(increase.frames() <= 200 * MAX_FRAMES_PER_MS);
            }
        }
    }
}
