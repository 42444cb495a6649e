//! How far back a store will reach at its present rate.

use std::time::Duration;

/// A shorter time says too little about a rate.
const MIN_WINDOW: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(86_400);
const DAY_SECONDS: f64 = DAY.as_secs_f64();

/// The time in which `limit_bytes` are written, if `bytes` took `window`. `None` while the window is too short.
#[must_use]
pub fn expected_reach(limit_bytes: u64, bytes: u64, window: Duration, max_age: Duration) -> Option<Duration> {
    let seconds = window.as_secs_f64() * limit_bytes as f64 / bytes.max(1) as f64;
    (window >= MIN_WINDOW)
        .then(|| Duration::try_from_secs_f64(seconds).map_or(max_age, |reach| reach.min(max_age)))
}

/// How far back a store will reach, to follow its size. Empty while that is not known.
#[must_use]
pub fn describe_expected_reach(seconds: Option<impl TryInto<u64>>) -> String {
    let amount = match seconds.and_then(|seconds| seconds.try_into().ok()) {
        None => return String::new(),
        Some(seconds @ ..120) => format!("{seconds} s"),
        Some(seconds @ ..7200) => format!("{} minutes", seconds / 60),
        Some(seconds @ ..172_800) => format!("{} hours", seconds / 3600),
        Some(seconds) => format!("{} days", seconds / 86_400),
    };
    format!(", and holds {amount} at the present rate")
}

/// The sum of the captures in a store.
#[derive(Clone, Copy, Debug, Default)]
pub struct StoredCaptures {
    /// The age of the oldest. `None` without any.
    pub max_age: Option<Duration>,
    bytes: u64,
    last_day_bytes: u64,
}

impl StoredCaptures {
    pub fn add(&mut self, age: Duration, bytes: u64) {
        self.max_age = self.max_age.max(Some(age));
        self.bytes = self.bytes.saturating_add(bytes);
        if age <= DAY {
            self.last_day_bytes = self.last_day_bytes.saturating_add(bytes);
        }
    }

    /// See [`expected_reach`]. The rate is that of the last day.
    #[must_use]
    pub fn reach(self, room_bytes: u64, retention: Duration) -> Option<Duration> {
        expected_reach(
            self.bytes.saturating_add(room_bytes),
            self.last_day_bytes,
            self.max_age?.min(DAY),
            retention,
        )
    }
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
