//! Health of a ledger as its last commit showed it.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::{LedgerError, Record};

/// Remembers the last failed commit for a limited time. Without the limit a program that checks the health before it
/// commits would never find out that the ledger has recovered.
#[derive(Debug)]
pub struct LedgerHealth {
    failure_lifetime: Duration,
    last_failure: Mutex<Option<(Instant, String)>>,
}

impl Default for LedgerHealth {
    fn default() -> Self {
        Self::new(Duration::from_secs(30))
    }
}

impl LedgerHealth {
    /// A healthy ledger, which a failed commit makes unhealthy for `failure_lifetime`.
    #[must_use]
    pub fn new(failure_lifetime: Duration) -> Self {
        Self {
            failure_lifetime,
            last_failure: Mutex::new(None),
        }
    }

    /// Updates the health from the result of a commit, and returns that result.
    ///
    /// # Errors
    /// Those of `result`.
    pub fn observe(&self, result: Result<Record, LedgerError>) -> Result<Record, LedgerError> {
        *self.last_failure.lock() = match &result {
            Err(LedgerError::Unavailable(why)) => Some((Instant::now(), why.clone())),
            Err(LedgerError::Conflict) | Ok(_) => None,
        };
        result
    }

    /// Fails while the last commit failed less than `failure_lifetime` ago.
    ///
    /// # Errors
    /// Why that commit failed.
    pub fn check(&self) -> Result<(), LedgerError> {
        match &*self.last_failure.lock() {
            Some((at, why)) if at.elapsed() < self.failure_lifetime => {
                Err(LedgerError::Unavailable(why.clone()))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_commit_makes_the_ledger_unhealthy_for_a_limited_time() {
        let failed = || Err(LedgerError::Unavailable("away".into()));
        let health = LedgerHealth::default();
        health.check().unwrap();
        health.observe(failed()).unwrap_err();
        health.check().unwrap_err();
        health.observe(Err(LedgerError::Conflict)).unwrap_err();
        health.check().unwrap();
        let brief = LedgerHealth::new(Duration::ZERO);
        brief.observe(failed()).unwrap_err();
        brief.check().unwrap();
    }
}
