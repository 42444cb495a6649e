//! Exponential backoff.

use std::time::Duration;

pub use backon::ExponentialBackoff as Backoff;
use backon::{BackoffBuilder, ExponentialBuilder};

/// Endless delays that double from `first` up to `max`.
pub fn backoff(first: Duration, max: Duration) -> Backoff {
    let delays = ExponentialBuilder::new().with_min_delay(first.min(max));
    delays.with_max_delay(max).without_max_times().build()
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
