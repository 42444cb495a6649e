//! Exponential backoff.

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};

/// Endless delays.
#[derive(Debug)]
pub struct Backoff(ExponentialBackoff);

/// Delays that double from `first` up to `max`.
pub fn backoff(first: Duration, max: Duration) -> Backoff {
    let delays = ExponentialBuilder::new().with_min_delay(first.min(max));
    Backoff(delays.with_max_delay(max).without_max_times().build())
}

/// The delay after `last`.
pub fn doubled(last: Duration, max: Duration) -> Duration {
    last.saturating_mul(2).min(max)
}

impl Backoff {
    /// The next delay, which always exists.
    pub fn next_delay(&mut self) -> Duration {
        self.0.next().unwrap_or(Duration::MAX)
    }
}

impl Iterator for Backoff {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        self.0.next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_and_stay_at_the_maximum() {
        let seconds = |first, max| {
            backoff(Duration::from_secs(first), Duration::from_secs(max)).map(|delay| delay.as_secs())
        };
        assert_eq!(Vec::from_iter(seconds(2, 9).take(6)), [2, 4, 8, 9, 9, 9]);
        assert_eq!(seconds(10, 9).next(), Some(9));
    }
}
