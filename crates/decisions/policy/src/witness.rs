//! Marks armed policies as WorkerStale when the worker's Lease is stale or missing.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use trawl_api::conditions::{ConditionStatus, ObservedCondition, merge};
use trawl_api::{CapturePolicy, CapturePolicyStatus, ConditionType, PolicyPhase, Reason};

/// The Lease that the worker renews after each flush of all statuses.
pub const LEASE: &str = "trawl-worker-status";
pub const STALE_AFTER: Duration = Duration::from_secs(90);

/// The fields to write for a Lease that was `renewed`, or is missing. `None` when there is nothing new to say.
pub fn decide(
    policy: &CapturePolicy,
    renewed: Option<Timestamp>,
    now: Timestamp,
) -> Option<CapturePolicyStatus> {
    let stored = policy.conditions();
    let is_fresh = renewed.is_some_and(|at| now.duration_since(at).unsigned_abs() < STALE_AFTER);
    if is_fresh || !policy.spec.armed || stored.iter().any(|c| c.reason == Reason::WorkerStale.as_str()) {
        return None;
    }
    let since = renewed.map_or_else(|| "yet".into(), |at| format!("since {at:.0}"));
    let message = format!("the event worker has not reported {since}; check the Deployment trawl-worker");
    // The conditions are of the current generation, or readers would ignore them as stale. `status.observedGeneration` stays.
    let condition = |type_| {
        let observed = ObservedCondition::new(type_, ConditionStatus::False, Reason::WorkerStale, &message);
        merge(stored, &observed, policy.metadata.generation.unwrap_or(0), now)
    };
    Some(CapturePolicyStatus {
        phase: Some(PolicyPhase::Degraded),
        conditions: [ConditionType::SourceConnected, ConditionType::Ready]
            .map(condition)
            .into(),
        ..CapturePolicyStatus::default()
    })
}
