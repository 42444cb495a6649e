//! Keeps a writer within its budgets of disk bandwidth and CPU time, by sleeping between blocks.

use std::time::{Duration, Instant};

use crate::encryption::thread_cpu_time;
use crate::ring::Settings;

/// How long unused budget is saved.
const BURST: Duration = Duration::from_secs(1);

pub(super) struct Throttle {
    max_rate: Option<u64>,
    max_cpu_percent: u32,
    /// The time until which the budgets are used up.
    spent_until: Instant,
    cpu_time: Duration,
}

impl Throttle {
    pub fn new(settings: &Settings) -> Self {
        Self {
            max_rate: settings.max_rate,
            max_cpu_percent: settings.max_cpu_percent,
            spent_until: Instant::now(),
            cpu_time: thread_cpu_time(),
        }
    }

    /// Sleeps until a block of this size, and the CPU time since the last one, are within the budgets.
    pub fn wait(&mut self, bytes: u64) {
        let before = std::mem::replace(&mut self.cpu_time, thread_cpu_time());
        let for_cpu = self.cpu_time.saturating_sub(before) * 100 / self.max_cpu_percent.max(1);
        let for_disk = self
            .max_rate
            .map(|rate| Duration::from_secs_f64(bytes as f64 / rate.max(1) as f64));
        let now = Instant::now();
        let saved_since = now.checked_sub(BURST).unwrap_or(now);
        self.spent_until = self.spent_until.max(saved_since) + for_cpu.max(for_disk.unwrap_or_default());
        std::thread::sleep(self.spent_until.saturating_duration_since(now));
    }
}
