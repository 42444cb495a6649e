//! Spaces out reads that can wait, so that they take only a small share of a disk or of a CPU.

use std::time::{Duration, Instant};

#[derive(Debug)]
pub(super) struct ReadPace {
    units_per_second: f64,
    /// The longest pause that one read causes.
    max_pause: Duration,
    free_at: Option<Instant>,
}

impl ReadPace {
    /// Counts the bytes that are read from a disk.
    pub const OF_DISK: Self = Self {
        units_per_second: 32e6,
        max_pause: Duration::MAX,
        free_at: None,
    };
    /// Counts the chunks that are searched in memory. This rate takes about a thousandth of a CPU.
    pub const OF_MEMORY: Self = Self {
        units_per_second: 1400.0,
        max_pause: Duration::from_secs(3),
        free_at: None,
    };

    pub fn allows(&self, now: Instant) -> bool {
        self.free_at <= Some(now)
    }

    /// Adds the pause for a read to those that are left.
    pub fn count(&mut self, units: u64, now: Instant) {
        let pause = Duration::from_secs_f64(units as f64 / self.units_per_second);
        self.free_at = Some(self.free_at.map_or(now, |at| at.max(now)) + pause.min(self.max_pause));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_grows_with_the_reads_and_has_a_limit_in_memory() {
        let now = Instant::now();
        for (mut pace, reads, pause_ms) in [
            (ReadPace::OF_DISK, vec![320_000_000, 32_000_000], 11_000),
            (ReadPace::OF_MEMORY, vec![700], 500),
            (ReadPace::OF_MEMORY, vec![1_000_000], 3000),
        ] {
            assert!(pace.allows(now));
            for units in reads {
                pace.count(units, now);
            }
            let allowed = [pause_ms - 1, pause_ms].map(|ms| pace.allows(now + Duration::from_millis(ms)));
            assert_eq!(allowed, [false, true], "{pause_ms}");
        }
    }
}
