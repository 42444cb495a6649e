//! Metrics of the ledger. Counters exist with the value 0 for every label from the start.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use trawl_audit::{Entry, Ledger, LedgerError, Record};
use trawl_serve::metrics::metrics::counter::Counter;
use trawl_serve::metrics::metrics::family::Family;
use trawl_serve::metrics::metrics::gauge::Gauge;
use trawl_serve::metrics::{self};

const KEPT: &str = "kept";
const CONFLICT: &str = "conflict";
const UNAVAILABLE: &str = "unavailable";

/// The metrics of the ledger. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct AuditMetrics {
    commits: Family<[(&'static str, &'static str); 1], Counter>,
    /// Records that were copied to the log.
    pub replayed: Counter,
    /// Known records that were not copied yet.
    pub backlog: Gauge<i64, AtomicI64>,
    /// 1 while a record that cannot be read stops the copying.
    pub blocked: Gauge<i64, AtomicI64>,
    /// 1 once the store has shown that it locks records and refuses to replace them.
    pub lock_proved: Gauge<i64, AtomicI64>,
}

impl AuditMetrics {
    /// Registers all metrics.
    pub fn new(registry: &metrics::Metrics) -> Self {
        let new = Self::default();
        for result in [KEPT, CONFLICT, UNAVAILABLE] {
            drop(new.commits.get_or_create(&[("result", result)]));
        }
        let mut r = registry.registry();
        r.register(
            "audit_commits",
            "Audit records submitted to the ledger",
            new.commits.clone(),
        );
        r.register(
            "audit_replayed",
            "Records copied from the ledger to the log",
            new.replayed.clone(),
        );
        r.register(
            "audit_replay_backlog",
            "Records that wait to be copied to the log",
            new.backlog.clone(),
        );
        r.register(
            "audit_replay_blocked",
            "1 while a record that cannot be read keeps the others from being copied, else 0",
            new.blocked.clone(),
        );
        r.register(
            "audit_lock_proved",
            "1 once the store has shown that it locks records and refuses to replace them, else 0",
            new.lock_proved.clone(),
        );
        new
    }

    /// Counts the commits to `inner`.
    pub fn counting(self, inner: Arc<dyn Ledger>) -> CountingLedger {
        CountingLedger { inner, metrics: self }
    }

    /// Resets the gauges when this replica stops copying; the next leader sets its own.
    pub(crate) fn reset(&self) {
        self.backlog.set(0);
        self.set_blocked(false);
    }

    pub(crate) fn set_blocked(&self, blocked: bool) {
        self.blocked.inner().store(blocked.into(), Ordering::Relaxed);
    }
}

/// A ledger whose commits are counted.
pub struct CountingLedger {
    inner: Arc<dyn Ledger>,
    metrics: AuditMetrics,
}

#[async_trait::async_trait]
impl Ledger for CountingLedger {
    async fn commit(&self, entry: Entry) -> Result<Record, LedgerError> {
        let outcome = self.inner.commit(entry).await;
        let result = match &outcome {
            Ok(_) => KEPT,
            Err(LedgerError::Conflict) => CONFLICT,
            Err(LedgerError::Unavailable(_)) => UNAVAILABLE,
        };
        self.metrics.commits.get_or_create(&[("result", result)]).inc();
        outcome
    }

    async fn contains(&self, stable_key: &str) -> Result<bool, LedgerError> {
        self.inner.contains(stable_key).await
    }

    async fn health(&self) -> Result<(), LedgerError> {
        self.inner.health().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_metrics_exist_before_the_first_commit() {
        let registry = metrics::Metrics::default();
        let metrics = AuditMetrics::new(&registry);
        metrics.set_blocked(true);
        let text = registry.text();
        for line in [
            "trawl_audit_commits_total{result=\"kept\"} 0",
            "trawl_audit_commits_total{result=\"conflict\"} 0",
            "trawl_audit_commits_total{result=\"unavailable\"} 0",
            "trawl_audit_replay_backlog 0",
            "trawl_audit_replay_blocked 1",
            "trawl_audit_lock_proved 0",
        ] {
            assert!(text.contains(line), "{line} is missing in {text}");
        }
    }
}
