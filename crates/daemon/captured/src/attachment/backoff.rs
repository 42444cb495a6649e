//! Delays between attempts to open an interface again. An attempt changes settings of the NIC, which takes the link of
//! some down for a moment.

use std::time::{Duration, Instant};

const MIN_DELAY: Duration = Duration::from_secs(2);
pub(crate) const MAX_DELAY: Duration = Duration::from_secs(120);

/// No delay before the first attempt, then one that doubles until an attempt helps.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Backoff(Option<Attempt>);

/// The last attempt.
#[derive(Clone, Copy, Debug)]
struct Attempt {
    at: Instant,
    /// Until the next one.
    delay: Duration,
}

impl Backoff {
    /// Whether the next attempt may begin.
    pub fn is_due(&self, now: Instant) -> bool {
        self.0.is_none_or(|last| now >= last.at + last.delay)
    }

    /// Counts an attempt. The delay begins anew when the interface worked for longer than twice the last one.
    pub fn attempt(&mut self, now: Instant, worked: Duration) {
        let last = self.0.map(|last| last.delay).filter(|last| worked <= 2 * *last);
        let delay = last.map_or(MIN_DELAY, |last| trawl_util::doubled(last, MAX_DELAY));
        self.0 = Some(Attempt { at: now, delay });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_maximum_until_an_attempt_helps() {
        let (now, mut backoff) = (Instant::now(), Backoff::default());
        assert!(backoff.is_due(now));
        let mut attempt = |worked, delay| {
            backoff.attempt(now, Duration::from_secs(worked));
            let (before, after) = (Duration::from_secs(delay - 1), Duration::from_secs(delay));
            assert!(
                !backoff.is_due(now + before) && backoff.is_due(now + after),
                "{delay} s"
            );
        };
        for delay in [2, 4, 8, 16, 32, 64, 120, 120] {
            attempt(0, delay);
        }
        attempt(200, 120);
        attempt(300, 2);
    }
}
