//! The time until a refused deletion is tried again.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Deletions that the store refused, with the time of the next attempt. A change of the CaptureJob does not end the wait.
#[derive(Debug, Default)]
pub struct DeletionBackoff(Mutex<HashMap<String, Instant>>);

impl DeletionBackoff {
    pub(super) fn start(&self, uid: &str, wait: Duration) {
        let mut next_attempts = self.0.lock();
        let now = Instant::now();
        next_attempts.retain(|_, at| *at > now);
        next_attempts.insert(uid.into(), now + wait);
    }

    pub(super) fn remaining(&self, uid: &str) -> Option<Duration> {
        let next_attempts = self.0.lock();
        let left = next_attempts.get(uid)?.checked_duration_since(Instant::now())?;
        (!left.is_zero()).then_some(left)
    }
}
