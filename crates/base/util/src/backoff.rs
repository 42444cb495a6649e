//! Exponential backoff.

use std::time::Duration;

/// Delays that double from a first one up to a maximum.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    last: Option<Duration>,
}

impl Backoff {
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self {
            first,
            max,
            last: None,
        }
    }

    /// Returns the delay before the next attempt, and doubles the following one.
    pub fn next_delay(&mut self) -> Duration {
        *self.last.insert(self.after(self.last))
    }

    /// Starts again with the first delay.
    pub fn reset(&mut self) {
        self.last = None;
    }

    /// The delay that follows `last`, for callers that store their last delay.
    pub fn after(&self, last: Option<Duration>) -> Duration {
        last.map_or(self.first, |last| last.saturating_mul(2))
            .min(self.max)
    }

    /// The delay that follows `n` earlier ones, for callers that count their failures.
    pub fn nth(&self, n: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(n)).min(self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_maximum_until_a_reset() {
        let mut backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(9));
        for (n, seconds) in [(0, 2), (1, 4), (2, 8), (3, 9), (u32::MAX, 9)] {
            assert_eq!(backoff.next_delay().as_secs(), seconds);
            assert_eq!(backoff.nth(n).as_secs(), seconds);
        }
        assert_eq!(backoff.after(Some(Duration::MAX)).as_secs(), 9);
        backoff.reset();
        assert_eq!(backoff.next_delay().as_secs(), 2);
    }
}
