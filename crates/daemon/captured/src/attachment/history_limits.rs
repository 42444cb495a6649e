//! How much the history in memory of a tap may hold: what was asked for, and what follows from it.

use std::time::Duration;

use trawl_control::Attach;
use trawl_control::validation::HISTORY_MS;
use trawl_dataplane::automatic_size;
use trawl_dataplane::ring::RingOptions;

/// The value of `--history`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HistorySize {
    /// The option was not given; these are the bytes of its default.
    Unstated(u64),
    /// By the memory of the machine.
    Auto,
    Bytes(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HistoryLimits {
    pub size: HistorySize,
    pub time: Option<Duration>,
}

impl HistoryLimits {
    /// These limits of the daemon, overridden by those of a request.
    pub fn for_request(self, request: &Attach) -> Self {
        let time = request.history_ms.map(Duration::from_millis).or(self.time);
        let size = match (request.history_bytes, self.size) {
            (Some(bytes), _) => HistorySize::Bytes(bytes),
            (None, HistorySize::Unstated(_)) if request.history_from_memory => HistorySize::Auto,
            (None, size) => size,
        };
        Self { size, time }
    }

    /// `None` when the size follows from the memory. So it does for a time without a size, which the default would cut short.
    fn bytes(self) -> Option<u64> {
        match self.size {
            HistorySize::Bytes(bytes) => Some(bytes),
            HistorySize::Unstated(bytes) => self.time.is_none().then_some(bytes),
            HistorySize::Auto => None,
        }
    }

    pub fn has_same_effect(self, other: Self) -> bool {
        (self.bytes(), self.time) == (other.bytes(), other.time)
    }

    /// Ring options with this history. `promised` is the sum of the other histories of this process.
    pub fn apply(self, ring: RingOptions, promised: u64) -> RingOptions {
        // With an age the memory is taken as traffic needs it, so a large share costs a quiet link nothing.
        let longest = self
            .bytes()
            .is_none()
            .then(|| Duration::from_millis(*HISTORY_MS.end()));
        RingOptions {
            history_bytes: self
                .bytes()
                .unwrap_or_else(|| automatic_size::history_bytes(promised)),
            history_age: self.time.or(longest),
            ..ring
        }
    }
}

#[cfg(test)]
mod tests {
    use super::HistorySize::{Auto, Bytes, Unstated};
    use super::*;
    use crate::attachment::interfaces::Interfaces;

    #[test]
    fn stated_sizes_win_and_otherwise_a_time_or_a_wish_asks_the_memory() {
        let interfaces = Interfaces::of_options(&["a".parse().unwrap()], false).unwrap();
        for (size, history_bytes, history_ms, history_from_memory, bytes) in [
            (Unstated(64), None, None, false, Some(64)),
            (Unstated(64), None, Some(5000), false, None),
            (Unstated(64), None, None, true, None),
            (Bytes(64), None, Some(5000), true, Some(64)),
            (Auto, None, None, false, None),
            (Auto, Some(9), Some(5000), true, Some(9)),
        ] {
            let request = Attach {
                history_bytes,
                history_ms,
                history_from_memory,
                ..interfaces.request(crate::attachment::interfaces::command_tap())
            };
            let limits = HistoryLimits { size, time: None }.for_request(&request);
            assert_eq!(limits.bytes(), bytes, "{size:?} {request:?}");
        }
    }
}
