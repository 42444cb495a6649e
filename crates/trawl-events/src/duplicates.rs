//! Finds observations that a mirror which sends packets twice may have caused.

use std::collections::HashMap;
use std::hash::BuildHasher;

use jiff::{SignedDuration, Timestamp};

use crate::observation::Observation;

/// Longest time between reading an observation and reading its duplicate.
const WINDOW: SignedDuration = SignedDuration::from_secs(1);
/// Largest difference of their event times.
const TOLERANCE: SignedDuration = SignedDuration::from_millis(1);
pub const MAX_ENTRIES: usize = 100_000;

/// The recent observations of one analyzer of one tap on one node.
#[derive(Default)]
pub struct DuplicateDetector {
    /// Event time and time of reading, by the hash of type and flow.
    recent: HashMap<u64, (Timestamp, Timestamp)>,
}

impl DuplicateDetector {
    /// Remembers an observation, and returns whether it repeats a recent one.
    pub fn is_duplicate(&mut self, observation: &Observation) -> bool {
        let Some(flow) = &observation.flow else {
            return false;
        };
        let (time, now) = (observation.event_time, observation.observed_at);
        let is_recent = |read: Timestamp| now.duration_since(read).abs() <= WINDOW;
        if self.recent.len() >= MAX_ENTRIES {
            self.recent.retain(|_, (_, read)| is_recent(*read));
            // Otherwise a flood would have the table searched for every record.
            if self.recent.len() > MAX_ENTRIES / 2 {
                self.recent.clear();
            }
        }
        let ends = (
            flow.source.min(flow.destination),
            flow.source.max(flow.destination),
        );
        let key = self
            .recent
            .hasher()
            .hash_one((observation.observation_type, &flow.protocol, ends));
        let previous = self.recent.insert(key, (time, now));
        previous
            .is_some_and(|(earlier, read)| is_recent(read) && time.duration_since(earlier).abs() <= TOLERANCE)
    }

    #[cfg(test)]
    pub fn entries(&self) -> usize {
        self.recent.len()
    }
}
