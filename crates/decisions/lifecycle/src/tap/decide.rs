//! The decision: whether the tap can be placed, and what its sensors report.

use std::time::Duration;

use k8s_openapi::jiff::SignedDuration;
use trawl_api::conditions::{ConditionStatus, ObservedCondition, Reason};
use trawl_api::{TapPhase, TargetStatus};
use trawl_coverage::{Problem, of_report};

use super::conditions::{accepted, outage, packets, targets_resolved, workload};
use super::facts::{TapDecision, TapFacts, WorkloadAction, WorkloadFact};
use super::status::{count, status};
use super::{analyzers, placement};

/// How long a new tap waits for the first reports of further nodes.
const START_GRACE: SignedDuration = SignedDuration::from_secs(120);

/// What to write and do about a NetworkTap.
pub fn decide(f: &TapFacts<'_>) -> TapDecision {
    if f.deleting {
        return TapDecision {
            status: None,
            workload: WorkloadAction::Leave,
            requeue: None,
        };
    }
    if let Some(refused) = placement::refuse(f) {
        return refused;
    }
    let targets = f.targets();
    let reports: Vec<&TargetStatus> = targets
        .iter()
        .filter_map(|n| f.status.targets.iter().find(|t| t.node_name == *n))
        .collect();
    let is_recent = |t: &&TargetStatus| f.is_fresh(t);
    let fresh: Vec<&TargetStatus> = reports.iter().copied().filter(is_recent).collect();
    let is_current = |t: &&TargetStatus| f.is_current(t);
    let current: Vec<&TargetStatus> = fresh.iter().copied().filter(is_current).collect();
    let resolved = targets_resolved(f, &targets);
    let workload = workload(f, &targets);
    let analyzers = analyzers::condition(f, &targets, &current);
    let packets = packets(f, &reports, &current);

    let holds = |c: &&ObservedCondition| c.status == ConditionStatus::True;
    let is_fault = |c: &&ObservedCondition| {
        c.status == ConditionStatus::False && c.reason != Reason::WorkloadProgressing
    };
    let is_whole = |t: &&TargetStatus| outage(f, t).is_none() && !of_report(t).iter().any(Problem::degrades);
    let are_whole = current.iter().all(is_whole);
    let health = [&resolved, &workload, &analyzers];
    // A node that never reports must not keep the tap Pending, and so the other nodes from capturing.
    let is_starting = matches!(f.status.phase, None | Some(TapPhase::Pending))
        && f.now.duration_since(f.claim.created_at) < START_GRACE
        && current.len() == reports.len()
        && are_whole
        && !health.iter().any(is_fault);
    let (phase, action) = if f.workload == WorkloadFact::Foreign {
        (TapPhase::Error, WorkloadAction::Leave)
    } else if are_whole && health.iter().all(holds) {
        (TapPhase::Active, WorkloadAction::Apply)
    } else if reports.is_empty() || is_starting {
        (TapPhase::Pending, WorkloadAction::Apply)
    } else {
        (TapPhase::Degraded, WorkloadAction::Apply)
    };
    let ready = current.iter().copied().filter(is_whole).count();
    let mut status = status(f, phase, &[accepted(), resolved, workload, analyzers, packets]);
    status.ready_targets = Some(count(ready));
    TapDecision {
        status: Some(status),
        workload: action,
        requeue: Some(requeue(f, &fresh)),
    }
}

/// The periodic interval, or the time until the oldest fresh report is stale.
fn requeue(f: &TapFacts<'_>, fresh: &[&TargetStatus]) -> Duration {
    let age = |t: &&TargetStatus| f.now.duration_since(t.heartbeat_time.0) + f.clock_skew(&t.node_name);
    let oldest = fresh.iter().map(age).max().and_then(|age| age.try_into().ok());
    let left = f
        .timing
        .heartbeat_stale
        .saturating_sub(oldest.unwrap_or_default());
    left.min(f.timing.tap_requeue)
}

/// Nodes whose entries in `targets[]` are to be removed: they are no longer selected, and their sensors have stopped.
pub fn departed_nodes(f: &TapFacts<'_>) -> Vec<String> {
    let stale = f.status.targets.iter().filter(|t| !f.is_fresh(t));
    stale
        .map(|t| t.node_name.clone())
        .filter(|name| {
            f.nodes
                .iter()
                .all(|node| node.name != *name || !f.reaches_store(node))
        })
        .collect()
}
