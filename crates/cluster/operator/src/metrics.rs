//! Metrics of the operator. Counters exist with the value 0 for every label from the start.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use parking_lot::Mutex;
use trawl_api::{CaptureJobStatus, ConditionType, FailureReason, JobPhase, StopReason, conditions};
use trawl_artifact::verdict::Finding;
use trawl_serve::metrics::metrics::counter::Counter;
use trawl_serve::metrics::metrics::family::Family;
use trawl_serve::metrics::metrics::gauge::Gauge;
use trawl_serve::metrics::metrics::histogram::Histogram;
use trawl_serve::metrics::{self};

use crate::notifications::metrics::NotificationMetrics;

type Labelled<const N: usize> = Family<[(&'static str, &'static str); N], Counter>;
type Times = Family<[(&'static str, &'static str); 1], Histogram>;

/// A kind of reconciliation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Capture,
    Tap,
    Retention,
}

impl Kind {
    const ALL: [Self; 3] = [Self::Capture, Self::Tap, Self::Retention];

    fn label(self) -> (&'static str, &'static str) {
        let value = match self {
            Self::Capture => "CaptureJob",
            Self::Tap => "NetworkTap",
            Self::Retention => "Retention",
        };
        ("kind", value)
    }
}

const RESULTS: [&str; 2] = ["ok", "error"];
const SECONDS: [f64; 12] = [0.05, 0.1, 0.25, 0.5, 1.0, 2.0, 3.0, 5.0, 10.0, 30.0, 120.0, 600.0];
const LAGS: [f64; 8] = [1.0, 10.0, 60.0, 600.0, 3600.0, 7200.0, 86_400.0, 604_800.0];

fn verdict_labels(finding: Finding) -> [(&'static str, &'static str); 2] {
    let result = match finding.is_captured() {
        _ if finding == Finding::NeverRecorded => "excluded",
        Some(true) => "found",
        Some(false) => "missing",
        None => "unknown",
    };
    [("result", result), ("reason", finding.as_str())]
}

/// The metrics of the operator. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Metrics {
    reconciled: Labelled<2>,
    reconcile_seconds: Times,
    transitions: Labelled<1>,
    failures: Labelled<1>,
    stops: Labelled<1>,
    verdicts: Labelled<2>,
    start_seconds: Histogram,
    downloadable_seconds: Histogram,
    /// Phase changes that waited for the audit ledger.
    pub blocked: Counter,
    verified_bytes: Counter,
    verified_seconds: Counter<f64, std::sync::atomic::AtomicU64>,
    expired: Counter,
    expiry_failures: Counter,
    expiry_lag: Histogram,
    overdue: Gauge,
    /// UIDs that `overdue` counts.
    overdue_uids: Arc<Mutex<HashSet<String>>>,
    /// Seconds for which expiry can still be postponed.
    pub postponement: Gauge,
    /// Captures whose objects were found after their retention, and deleted.
    pub swept: Counter,
    /// Stored captures without a CaptureJob that are not deleted.
    pub unclaimed: Gauge,
    leading: Gauge,
    pub notifications: NotificationMetrics,
}

impl Default for Metrics {
    fn default() -> Self {
        Self::new(&metrics::Metrics::default())
    }
}

impl Metrics {
    /// Registers all metrics.
    pub fn new(registry: &metrics::Metrics) -> Self {
        let seconds = || Histogram::new(SECONDS);
        let new = Self {
            reconciled: Family::default(),
            reconcile_seconds: Family::new_with_constructor(seconds as fn() -> Histogram),
            transitions: Family::default(),
            failures: Family::default(),
            stops: Family::default(),
            verdicts: Family::default(),
            start_seconds: seconds(),
            downloadable_seconds: seconds(),
            blocked: Counter::default(),
            verified_bytes: Counter::default(),
            verified_seconds: Counter::default(),
            expired: Counter::default(),
            expiry_failures: Counter::default(),
            expiry_lag: Histogram::new(LAGS),
            overdue: Gauge::default(),
            overdue_uids: Arc::default(),
            postponement: Gauge::default(),
            swept: Counter::default(),
            unclaimed: Gauge::default(),
            leading: Gauge::default(),
            notifications: NotificationMetrics::new(registry),
        };
        new.create_labels();
        new.register(registry);
        new
    }

    fn create_labels(&self) {
        for kind in Kind::ALL {
            drop(self.reconcile_seconds.get_or_create(&[kind.label()]));
            for result in RESULTS {
                drop(self.reconciled.get_or_create(&[kind.label(), ("result", result)]));
            }
        }
        for phase in JobPhase::ALL {
            drop(self.transitions.get_or_create(&[("phase", phase.as_str())]));
        }
        for reason in FailureReason::ALL {
            drop(self.failures.get_or_create(&[("reason", reason.as_str())]));
        }
        for finding in Finding::ALL {
            drop(self.verdicts.get_or_create(&verdict_labels(*finding)));
        }
        for bound in StopReason::ALL {
            drop(self.stops.get_or_create(&[("bound", bound.as_str())]));
        }
    }

    fn register(&self, registry: &metrics::Metrics) {
        let mut r = registry.registry();
        r.register("reconcile", "Reconciliations", self.reconciled.clone());
        r.register(
            "reconcile_duration_seconds",
            "Duration of a reconciliation",
            self.reconcile_seconds.clone(),
        );
        r.register(
            "capture_transitions",
            "CaptureJobs that entered a phase",
            self.transitions.clone(),
        );
        r.register(
            "capture_failures",
            "CaptureJobs that failed",
            self.failures.clone(),
        );
        r.register(
            "capture_stops",
            "Captures that ended, by the bound or error that ended them",
            self.stops.clone(),
        );
        r.register(
            "capture_verdicts",
            "Captures for an event, by whether they contain its packets",
            self.verdicts.clone(),
        );
        r.register(
            "capture_start_seconds",
            "Time from the request to the start of the capture",
            self.start_seconds.clone(),
        );
        r.register(
            "capture_downloadable_seconds",
            "Time from the end of a capture until it can be downloaded",
            self.downloadable_seconds.clone(),
        );
        // The metric keeps its first name, which dashboards and alerts use.
        r.register(
            "capture_transitions_held",
            "Phase changes that were blocked because the audit ledger was unavailable",
            self.blocked.clone(),
        );
        r.register(
            "verification_bytes",
            "Bytes read back from the store",
            self.verified_bytes.clone(),
        );
        r.register(
            "verification_seconds",
            "Time spent reading back",
            self.verified_seconds.clone(),
        );
        r.register(
            "retention_expired",
            "Artifacts deleted after their retention",
            self.expired.clone(),
        );
        r.register(
            "retention_failures",
            "Deletions that the store refused",
            self.expiry_failures.clone(),
        );
        r.register(
            "retention_lag_seconds",
            "Time from the retention deadline to the verified deletion of an artifact",
            self.expiry_lag.clone(),
        );
        r.register(
            "retention_overdue",
            "Artifacts that are still stored a day after their deadline",
            self.overdue.clone(),
        );
        r.register(
            "retention_postponed_seconds",
            "Time for which the deletion of captures can still be postponed after a clock jump or downtime",
            self.postponement.clone(),
        );
        r.register(
            "sweep_deleted",
            "Captures whose objects were found after their retention, and deleted",
            self.swept.clone(),
        );
        r.register(
            "sweep_unclaimed",
            "Stored captures without a CaptureJob that are left alone",
            self.unclaimed.clone(),
        );
        r.register(
            "leading",
            "1 while this replica leads, else 0",
            self.leading.clone(),
        );
    }

    /// Counts a finished reconciliation.
    pub fn reconciled(&self, kind: Kind, took: Duration, ok: bool) {
        let result = RESULTS[usize::from(!ok)];
        self.reconciled
            .get_or_create(&[kind.label(), ("result", result)])
            .inc();
        self.reconcile_seconds
            .get_or_create(&[kind.label()])
            .observe(took.as_secs_f64());
    }

    /// Counts a phase change. `live` is the status with the fields of the reporter.
    pub fn transition(&self, live: &CaptureJobStatus, to: &CaptureJobStatus) {
        if let Some(phase) = to.phase {
            self.transitions.get_or_create(&[("phase", phase.as_str())]).inc();
        }
        let since = |from: Option<Timestamp>, until: Option<Timestamp>| {
            let took = Duration::try_from(until?.duration_since(from?)).ok()?;
            Some(took.as_secs_f64())
        };
        let time = |t: &Option<_>| -> Option<Timestamp> {
            t.as_ref()
                .map(|t: &k8s_openapi::apimachinery::pkg::apis::meta::v1::Time| t.0)
        };
        let ended = matches!(to.phase, Some(JobPhase::Completed | JobPhase::Failed));
        if ended && let Some(took) = since(time(&to.requested_at), time(&live.started_at)) {
            self.start_seconds.observe(took);
        }
        if to.phase == Some(JobPhase::Completed)
            && let Some(took) = since(time(&live.capture_ended_at), time(&to.completed_at))
        {
            self.downloadable_seconds.observe(took);
        }
        if let Some(failure) = to.failure.as_ref().filter(|_| to.phase == Some(JobPhase::Failed)) {
            let reason = failure.reason.as_str();
            self.failures.get_or_create(&[("reason", reason)]).inc();
        }
        let stop = live.runner_result.as_ref().and_then(|r| r.stop_reason);
        if ended && let Some(bound) = stop {
            self.stops.get_or_create(&[("bound", bound.as_str())]).inc();
        }
    }

    /// Counts the verdict on a capture for an event that has entered the phase of `status`.
    pub fn event_captured(&self, status: &CaptureJobStatus) {
        let has_ended = matches!(status.phase, Some(JobPhase::Completed | JobPhase::Failed));
        let finding =
            conditions::find(&status.conditions, ConditionType::EventCaptured).and_then(|condition| {
                Finding::ALL
                    .iter()
                    .find(|finding| finding.as_str() == condition.reason)
            });
        if let Some(finding) = finding.filter(|_| has_ended) {
            self.verdicts.get_or_create(&verdict_labels(*finding)).inc();
        }
    }

    /// Counts a verified object.
    pub fn verified(&self, bytes: u64, took: Duration) {
        self.verified_bytes.inc_by(bytes);
        self.verified_seconds.inc_by(took.as_secs_f64());
    }

    /// Counts a deleted artifact; `lag` is the time since its deadline.
    pub fn expired(&self, lag: Duration) {
        self.expired.inc();
        self.expiry_lag.observe(lag.as_secs_f64());
    }

    /// Counts a failed deletion.
    pub fn expiry_failed(&self) {
        self.expiry_failures.inc();
    }

    /// Sets whether the artifact of a CaptureJob is overdue.
    pub fn overdue(&self, uid: &str, overdue: bool) {
        let mut uids = self.overdue_uids.lock();
        if overdue {
            uids.insert(uid.to_owned());
        } else {
            uids.remove(uid);
        }
        self.overdue.set(i64::try_from(uids.len()).unwrap_or(i64::MAX));
    }

    /// Sets whether this replica leads, and resets the metrics of the leader.
    pub fn leading(&self, leads: bool) {
        if !leads {
            self.overdue_uids.lock().clear();
            self.overdue.set(0);
            self.postponement.set(0);
            self.unclaimed.set(0);
        }
        self.leading.set(leads.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verdict_is_counted_when_the_capture_ends_and_not_when_it_expires() {
        let registry = metrics::Metrics::default();
        let operator = Metrics::new(&registry);
        for phase in ["Completed", "Expired"] {
            let condition = serde_json::json!({"type": "EventCaptured", "status": "False", "reason": "PacketsLost",
                "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"});
            let status = serde_json::json!({"phase": phase, "conditions": [condition]});
            operator.event_captured(&serde_json::from_value(status).unwrap());
        }
        let line = "trawl_capture_verdicts_total{result=\"missing\",reason=\"PacketsLost\"} 1";
        assert!(registry.text().contains(line));
    }

    #[test]
    fn all_labels_exist_from_the_start() {
        let registry = metrics::Metrics::default();
        let operator = Metrics::new(&registry);
        let text = registry.text();
        for line in [
            "trawl_reconcile_total{kind=\"Retention\",result=\"error\"} 0",
            "trawl_capture_transitions_total{phase=\"Expired\"} 0",
            "trawl_capture_failures_total{reason=\"ArtifactMismatch\"} 0",
            "trawl_capture_stops_total{bound=\"Size\"} 0",
            "trawl_capture_verdicts_total{result=\"missing\",reason=\"FlowNotOnTap\"} 0",
            "trawl_retention_overdue 0",
            "trawl_leading 0",
        ] {
            assert!(text.contains(line), "{line} is missing in {text}");
        }
        operator.overdue("u", true);
        operator.overdue("u", true);
        assert!(registry.text().contains("trawl_retention_overdue 1"));
        operator.overdue("u", false);
        assert!(registry.text().contains("trawl_retention_overdue 0"));
        operator.overdue("u", true);
        operator.leading(false);
        assert!(registry.text().contains("trawl_retention_overdue 0"));
        operator.overdue("v", true);
        assert!(registry.text().contains("trawl_retention_overdue 1"));
    }
}
