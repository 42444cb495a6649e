//! How long a thread has waited for a CPU, as opposed to its disk.

use std::time::{Duration, Instant};

/// The time over which the waiting is judged.
const PERIOD: Duration = Duration::from_millis(20);
/// A thread that waits for a CPU for more than this share of its time is short of one.
const MAX_SHARE: f64 = 0.15;

/// The time that the calling thread has been ready to run without running. Zero where the kernel does not count it.
pub(crate) fn of_this_thread() -> Duration {
    let statistics = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let ns = statistics.split(' ').nth(1).and_then(|ns| ns.parse().ok());
    Duration::from_nanos(ns.unwrap_or(0))
}

/// How long a thread had waited in all at one time.
#[derive(Clone, Copy, Debug)]
struct Reading {
    at: Instant,
    waited: Duration,
}

/// Finds out whether a thread is short of CPU.
#[derive(Debug, Default)]
pub(crate) struct CpuShortage {
    last: Option<Reading>,
}

impl CpuShortage {
    /// Whether a period has ended in which the thread was short of CPU. `waited` reads the total, as [`of_this_thread`] does.
    pub fn is_found(&mut self, now: Instant, waited: impl FnOnce() -> Duration) -> bool {
        if self.last.is_some_and(|last| now - last.at < PERIOD) {
            return false;
        }
        let waited = waited();
        let last = self.last.replace(Reading { at: now, waited });
        last.is_some_and(|last| waited.saturating_sub(last.waited) > (now - last.at).mul_f64(MAX_SHARE))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_waiting_for_much_of_a_whole_period_is_a_shortage() {
        let (mut shortage, start, ms) = (CpuShortage::default(), Instant::now(), Duration::from_millis);
        for (at, waited, is_short) in [
            (0, 500, false),
            (10, 509, false),
            (20, 510, true),
            (60, 511, false),
            (80, 0, false),
        ] {
            assert_eq!(shortage.is_found(start + ms(at), || ms(waited)), is_short, "{at}");
        }
    }
}
