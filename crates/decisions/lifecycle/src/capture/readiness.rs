//! Whether a capture can start: its tap works, and the sensor on the target node reports.

use trawl_api::conditions::{ConditionType, Reason, is_true};
use trawl_api::{FailureReason, TapPhase, TapType};
use trawl_coverage::{Kind, outage_of};

use super::facts::{CaptureFacts, NodeFact, TapFact, TapView};
use crate::tap::is_fresh;

/// Why a capture cannot start yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NotReady {
    pub reason: Reason,
    /// Reason of the failure when this lasts too long.
    pub failure: FailureReason,
    pub message: String,
}

impl NotReady {
    fn tap(reason: Reason, message: impl Into<String>) -> Self {
        Self {
            reason,
            failure: FailureReason::TapInactive,
            message: message.into(),
        }
    }

    fn target(message: impl Into<String>) -> Self {
        Self {
            reason: Reason::TargetUnavailable,
            failure: FailureReason::TargetUnavailable,
            message: message.into(),
        }
    }
}

/// The tap, when a capture can start on `node`.
pub(super) fn readiness<'f>(f: &'f CaptureFacts<'_>, node: &str) -> Result<&'f TapView<'f>, NotReady> {
    let name = &f.spec.tap_ref.name;
    let TapFact::Found(tap) = &f.tap else {
        return Err(NotReady::tap(
            Reason::TapNotFound,
            format!("NetworkTap {name} does not exist"),
        ));
    };
    if f.status
        .resolved_tap_uid
        .as_deref()
        .is_some_and(|uid| uid != tap.uid)
    {
        let message = format!("NetworkTap {name} was replaced by another of the same name");
        return Err(NotReady::tap(Reason::TapNotFound, message));
    }
    if tap.deleting {
        return Err(NotReady::tap(
            Reason::TapNotActive,
            format!("NetworkTap {name} is being deleted"),
        ));
    }
    // The archive and a period that has ended are read without interface and sensor.
    let end =
        (f.spec.effective_start_time()).and_then(|start| start.0.checked_add(f.spec.duration.get()).ok());
    if f.spec.is_from_archive() || end.is_some_and(|end| end <= f.now) {
        return eligible_node(f, node).map(|()| tap);
    }
    // A selected node without the sensor label must not stop captures on the others.
    let resolved = (tap.type_ == TapType::MirrorInterface).then_some(ConditionType::TargetsResolved);
    for type_ in [ConditionType::Accepted].into_iter().chain(resolved) {
        if !is_true(&tap.status.conditions, type_, tap.generation) {
            let message = format!(
                "NetworkTap {name}: {type_} is not True at generation {}",
                tap.generation
            );
            return Err(NotReady::tap(Reason::TapNotActive, message));
        }
    }
    target(f, tap, node)?;
    if !matches!(tap.status.phase, Some(TapPhase::Active | TapPhase::Degraded)) {
        let message = format!("NetworkTap {name} is neither Active nor Degraded");
        return Err(NotReady::tap(Reason::TapNotActive, message));
    }
    Ok(tap)
}

fn eligible_node(f: &CaptureFacts<'_>, node: &str) -> Result<(), NotReady> {
    let name = &f.spec.tap_ref.name;
    Err(NotReady::target(match f.node {
        NodeFact::Absent => format!("node {node} does not exist"),
        NodeFact::NotReady => format!("node {node} is not Ready"),
        NodeFact::NotSelected => format!("NetworkTap {name} does not watch node {node}"),
        NodeFact::Eligible => return Ok(()),
    }))
}

fn target(f: &CaptureFacts<'_>, tap: &TapView<'_>, node: &str) -> Result<(), NotReady> {
    let name = &f.spec.tap_ref.name;
    eligible_node(f, node)?;
    let Some(report) = tap.status.targets.iter().find(|t| t.node_name == node) else {
        return Err(NotReady::tap(
            Reason::TapNotActive,
            format!("the sensor on node {node} has not reported yet"),
        ));
    };
    if !is_fresh(report, f.now, tap.clock_skew, f.timing.heartbeat_stale) {
        let message = format!("the last report of the sensor on node {node} is older than 90 s");
        return Err(NotReady::target(message));
    }
    let has_past = f.spec.trigger.is_some()
        || f.spec.for_event.is_some()
        || f.spec.start_time.is_some()
        || f.spec
            .pre_trigger
            .as_ref()
            .is_some_and(|time| !time.get().is_zero());
    match outage_of(report) {
        // The history outlasts the link.
        Some(outage) if outage.kind == Kind::LinkDown && has_past => return Ok(()),
        Some(outage) if matches!(outage.kind, Kind::LinkDown | Kind::NoInterface) => {
            return Err(NotReady::target(outage.to_string()));
        }
        _ => {}
    }
    // The condition of a tap on several nodes is about all of them: one failing node must not stop captures on the others.
    if tap.type_ == TapType::MirrorInterface
        && !is_true(
            &tap.status.conditions,
            ConditionType::WorkloadReady,
            tap.generation,
        )
    {
        return Err(NotReady::target(format!(
            "the sensor of NetworkTap {name} is not ready"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use crate::capture::decision::Before;
    use crate::capture::fixture::{Fixture, at};

    #[test]
    fn period_that_has_ended_needs_no_interface() {
        for (start, starts) in [(at(-86_400), true), (at(0), false)] {
            let mut fixture = Fixture::new();
            fixture.spec.start_time = from_value(json!(start)).unwrap();
            let status = &mut fixture.tap.as_mut().unwrap().status;
            status.targets[0].problems =
                from_value(json!([{"kind": "NoInterface", "since": at(0)}])).unwrap();
            let is_created = matches!(fixture.decide().before, Some(Before::Create { job: true, .. }));
            assert_eq!(is_created, starts, "{start}");
        }
    }

    #[test]
    fn only_the_past_is_captured_without_a_link() {
        for (kind, pre_trigger, starts) in [
            ("LinkDown", "1m", true),
            ("LinkDown", "0s", false),
            ("NoInterface", "1m", false),
            ("Silent", "0s", true),
        ] {
            let mut fixture = Fixture::new();
            fixture.spec.pre_trigger = from_value(json!(pre_trigger)).unwrap();
            let status = &mut fixture.tap.as_mut().unwrap().status;
            status.targets[0].problems = from_value(json!([{"kind": kind, "since": at(0)}])).unwrap();
            status
                .conditions
                .retain(|condition| kind != "LinkDown" || condition.type_ != "WorkloadReady");
            assert_eq!(
                matches!(fixture.decide().before, Some(Before::Create { job: true, .. })),
                starts,
                "{kind} {pre_trigger}"
            );
        }
    }
}
