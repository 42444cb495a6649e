//! The problems of a NetworkTap, as a reader of its status sees them.

use jiff::{SignedDuration, Timestamp};
use trawl_api::conditions::find;
use trawl_api::{ConditionType, NetworkTap, NetworkTapStatus, Reason, TapPhase, TargetStatus};

use crate::{Area, Kind, Problem, Severity, of_report, sort};

/// See the field `heartbeatTime`.
const STALE: SignedDuration = SignedDuration::from_secs(90);

/// Whether the last report of a node is too old to rely on.
pub fn is_stale(report: &TargetStatus, now: Timestamp) -> bool {
    now.duration_since(report.heartbeat_time.0) > STALE
}

/// The present problems of a node, the gravest first.
pub fn of_node(report: &TargetStatus, now: Timestamp) -> Vec<Problem> {
    if !is_stale(report, now) {
        return of_report(report);
    }
    let stale = Problem::new(Kind::NoReport, "the sensor has stopped reporting");
    vec![stale.on_node(&report.node_name).since(report.heartbeat_time.0)]
}

/// The present problems of a tap and its nodes, the gravest first. A tap without one is watching.
pub fn of_tap(tap: &NetworkTap, now: Timestamp) -> Vec<Problem> {
    let absent = NetworkTapStatus::default();
    let status = tap.status.as_ref().unwrap_or(&absent);
    let mut problems = Vec::from_iter(status.targets.iter().flat_map(|report| of_node(report, now)));
    let own = match status
        .phase
        .filter(|_| status.observed_generation == tap.metadata.generation)
    {
        None => Some(Problem::new(
            Kind::TapNotReady,
            "the operator has not evaluated the present spec",
        )),
        Some(phase) => of_summary(status, phase, &problems),
    };
    problems.extend(own);
    sort(&mut problems);
    problems
}

/// What the operator knows beyond the problems of the nodes that report.
fn of_summary(status: &NetworkTapStatus, phase: TapPhase, of_nodes: &[Problem]) -> Option<Problem> {
    use ConditionType::{Accepted, AnalyzersHealthy, PacketsObserved, TargetsResolved, WorkloadReady};
    let kind = if phase == TapPhase::Error {
        Kind::TapFailed
    } else {
        Kind::TapNotReady
    };
    let unmet = |types: &[ConditionType]| {
        let mut conditions = types.iter().filter_map(|type_| find(&status.conditions, *type_));
        let found = conditions.find(|condition| condition.status != "True")?;
        // A sensor that has never had its interface writes no report.
        let is_missing = found.reason == Reason::InterfaceMissing.as_str();
        let kind = if is_missing { Kind::NoInterface } else { kind };
        Some(Problem::new(kind, &found.message).since(found.last_transition_time.0))
    };
    // A sensor without its link is not ready, and says why itself.
    let is_repeated = |own: &Problem| {
        let mut outages = of_nodes
            .iter()
            .filter(|one| one.kind.area() == Area::Link && one.severity() == Severity::Blind);
        outages.any(|outage| own.message.contains(&outage.message))
    };
    let (reporting, matched) = (status.targets.len(), status.matched_targets.unwrap_or(0));
    let absent = match reporting {
        0 => Some("no sensor has reported".into()),
        _ if usize::try_from(matched).is_ok_and(|matched| matched > reporting) => {
            Some(format!("only {reporting} of its {matched} nodes have reported"))
        }
        _ => None,
    };
    let is_explained =
        phase == TapPhase::Active || phase != TapPhase::Error && of_nodes.iter().any(Problem::degrades);
    unmet(&[Accepted, TargetsResolved, WorkloadReady])
        .filter(|own| !is_repeated(own))
        .or(absent.map(|message| Problem::new(kind, message)))
        .or_else(|| {
            (!is_explained).then(|| {
                unmet(&[AnalyzersHealthy, PacketsObserved])
                    .unwrap_or_else(|| Problem::new(kind, format!("the tap is {phase}")))
            })
        })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn missing_interface_is_one_problem_with_and_without_a_report() {
        let now = Timestamp::UNIX_EPOCH;
        let report = json!({"nodeName": "n", "interface": "a", "reporterInstance": "r", "packetsObserved": 0, "heartbeatTime": now,
            "duplication": "Unknown", "rejectedRecords": 0, "problems": [{"kind": "NoInterface", "message": "gone", "since": now}]});
        for (phase, targets) in [("Pending", json!([])), ("Degraded", json!([report]))] {
            let condition = json!({"type": "WorkloadReady", "status": "False", "reason": "InterfaceMissing", "message": "n/a: gone",
                "lastTransitionTime": now});
            let tap = json!({"metadata": {}, "spec": {"type": "MirrorInterface", "analyzers": {}},
                "status": {"phase": phase, "targets": targets, "conditions": [condition]}});
            let found = of_tap(&serde_json::from_value(tap).unwrap(), now);
            assert_eq!(
                Vec::from_iter(found.iter().map(|problem| problem.kind)),
                [Kind::NoInterface]
            );
        }
    }
}
