//! How far back a store will reach at its present rate.

use std::time::Duration;

/// A shorter time says too little about a rate.
const MIN_WINDOW: Duration = Duration::from_secs(60);
const DAY_SECONDS: f64 = 86_400.0;

/// The time in which `limit_bytes` are written, if `bytes` took `window`. `None` while the window is too short.
#[must_use]
pub fn expected_reach(limit_bytes: u64, bytes: u64, window: Duration, max_age: Duration) -> Option<Duration> {
    let seconds = window.as_secs_f64() * limit_bytes as f64 / bytes.max(1) as f64;
    (window >= MIN_WINDOW)
        .then(|| Duration::try_from_secs_f64(seconds).map_or(max_age, |reach| reach.min(max_age)))
}

/// What a store has written lately. Each day makes earlier bytes count for about a third.
#[derive(Clone, Copy, Debug, Default)]
pub struct WriteRate {
    bytes: f64,
    seconds: f64,
}

impl WriteRate {
    pub fn add(&mut self, bytes: u64) {
        self.bytes += bytes as f64;
    }

    pub fn pass(&mut self, time: Duration) {
        let kept = (-time.as_secs_f64() / DAY_SECONDS).exp();
        self.bytes *= kept;
        self.seconds = self.seconds * kept + DAY_SECONDS * (1.0 - kept);
    }

    /// See [`expected_reach`].
    #[must_use]
    pub fn reach(self, limit_bytes: u64, max_age: Duration) -> Option<Duration> {
        expected_reach(
            limit_bytes,
            self.bytes as u64,
            Duration::from_secs_f64(self.seconds),
            max_age,
        )
    }
}
