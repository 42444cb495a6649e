//! The operator's part of a NetworkTap's status.

use trawl_api::conditions::{ConditionStatus, ConditionType, ObservedCondition, Reason, merge};
use trawl_api::{NetworkTapStatus, TapPhase};

use super::facts::{TapDecision, TapFacts, WorkloadAction};
use trawl_policy::clock::is_from_the_future;

/// The decision for a tap without a workload. Conditions that are not `observed` are Unknown.
pub(super) fn error(
    f: &TapFacts<'_>,
    mut observed: Vec<ObservedCondition>,
    workload: WorkloadAction,
) -> TapDecision {
    for (type_, message) in [
        (ConditionType::TargetsResolved, "not checked"),
        (ConditionType::WorkloadReady, "no workload is created"),
        (ConditionType::AnalyzersHealthy, "no workload is created"),
        (ConditionType::PacketsObserved, "no workload is created"),
    ] {
        if !observed.iter().any(|c| c.type_ == type_) {
            let unknown = ConditionStatus::Unknown;
            observed.push(ObservedCondition::new(type_, unknown, Reason::Pending, message));
        }
    }
    let mut status = status(f, TapPhase::Error, &observed);
    status.ready_targets = Some(0);
    TapDecision {
        status: Some(status),
        workload,
        requeue: Some(f.timing.tap_requeue),
    }
}

/// The operator's part of the next status.
pub(super) fn status(f: &TapFacts<'_>, phase: TapPhase, observed: &[ObservedCondition]) -> NetworkTapStatus {
    let reported = f.status.targets.iter().filter_map(|t| t.last_packet_time.clone());
    let stored = f
        .status
        .last_packet_time
        .clone()
        .filter(|time| !is_from_the_future(time.0, f.now));
    NetworkTapStatus {
        observed_generation: Some(f.generation),
        phase: Some(phase),
        matched_targets: Some(count(f.nodes.len())),
        // Never goes back: the time stays known when the sensor that reported it is gone.
        last_packet_time: reported.max().max(stored),
        conditions: observed
            .iter()
            .map(|c| merge(&f.status.conditions, c, f.generation, f.now))
            .collect(),
        ..NetworkTapStatus::default()
    }
}

pub(super) fn count(n: usize) -> i32 {
    i32::try_from(n).unwrap_or(i32::MAX)
}
