//! The status of a PortMirror. Its observed fields change only with a successful read.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use trawl_api::conditions::ConditionStatus::{False, True, Unknown};
use trawl_api::conditions::{ConditionType, ObservedCondition, Reason, is_true, merge};
use trawl_api::{ManagedMirror, MirrorPhase, PortMirrorStatus, clean, limits};

use super::{MirrorFacts, Problem, Switch, contention, plan};

/// Whether the last read-back showed the current spec, so that a difference now is drift.
pub(super) fn was_applied(f: &MirrorFacts) -> bool {
    let generation = f.mirror.metadata.generation.unwrap_or_default();
    f.mirror
        .status
        .as_ref()
        .is_some_and(|status| is_true(&status.conditions, ConditionType::MirrorConfigured, generation))
}

pub(super) fn derive(
    f: &MirrorFacts,
    managed: ManagedMirror,
    problem: Option<Problem>,
    now: Timestamp,
) -> PortMirrorStatus {
    let mut status = f.mirror.status.clone().unwrap_or_default();
    let generation = f.mirror.metadata.generation.unwrap_or_default();
    if let (Some(identity), Ok(())) = (f.identified(), contention::check_same_device(f)) {
        status.device_identity = Some(clean(&identity.to_string(), limits::MAX_DEVICE_TEXT));
    }
    if let Some(switch) = f.observed() {
        let name = |port: &str| clean(port, limits::MAX_PORT);
        status.observed_directions = switch
            .sources()
            .map(|(port, direction)| (name(&port.name), direction))
            .collect();
        status.observed_sources = status.observed_directions.keys().cloned().collect();
        status.observed_target = switch.effective_target().map(name);
        status.last_verified_time = Some(Time(now));
    }
    let (phase, mut configured) = match (&problem, f.observed()) {
        (None, Some(switch)) => compared(f, &managed, switch),
        (problem, _) => (MirrorPhase::Error, failed(f, &managed, problem.as_ref())),
    };
    if !managed.sources.is_empty() {
        if f.is_deleting() {
            configured
                .message
                .insert_str(0, "the deletion waits until the device is reverted: ");
        }
        if problem.is_some() && managed.pending_change.is_some() {
            configured.message +=
                "; the last change may have been written, and its outcome is not recorded yet";
        }
        configured.message += &format!("; before this PortMirror it mirrored {}", managed.previous);
    }
    let conditions = [
        accepted(problem.as_ref()),
        reachable(f, problem.as_ref()),
        configured,
    ];
    PortMirrorStatus {
        observed_generation: Some(generation),
        phase: Some(phase),
        device: contention::device(f),
        managed: (managed.changes > 0).then_some(managed),
        conditions: conditions
            .iter()
            .map(|observed| merge(&status.conditions, observed, generation, now))
            .collect(),
        ..status
    }
}

fn accepted(problem: Option<&Problem>) -> ObservedCondition {
    match problem.filter(|problem| problem.reason == Reason::InvalidSpec) {
        Some(problem) => {
            ObservedCondition::new(ConditionType::Accepted, False, problem.reason, &problem.message)
        }
        None => ObservedCondition::new(ConditionType::Accepted, True, Reason::Accepted, ""),
    }
}

fn reachable(f: &MirrorFacts, problem: Option<&Problem>) -> ObservedCondition {
    let condition = |status, reason, message| {
        ObservedCondition::new(ConditionType::DeviceReachable, status, reason, message)
    };
    let other_device = contention::check_same_device(f);
    match (&f.identity, &f.switch, &other_device) {
        (None, ..) => condition(
            Unknown,
            problem.map_or(Reason::Pending, |problem| problem.reason),
            "the device was not contacted this time",
        ),
        (Some(Err(error)), ..) | (_, Some(Err(error)), _) | (.., Err(error))
            if error.reason != Reason::DeviceUnsupported =>
        {
            condition(False, error.reason, &error.message)
        }
        _ => condition(True, Reason::DeviceReachable, ""),
    }
}

fn failed(f: &MirrorFacts, managed: &ManagedMirror, problem: Option<&Problem>) -> ObservedCondition {
    let differs = f
        .observed()
        .is_some_and(|switch| !plan::is_configured(switch, &f.mirror.spec));
    let status = if differs || managed.sources.is_empty() {
        False
    } else {
        Unknown
    };
    let (reason, message) = problem.map_or((Reason::Pending, ""), |problem| {
        (problem.reason, &problem.message)
    });
    ObservedCondition::new(ConditionType::MirrorConfigured, status, reason, message)
}

fn compared(f: &MirrorFacts, managed: &ManagedMirror, switch: &Switch) -> (MirrorPhase, ObservedCondition) {
    let condition = |status, reason, message: String| {
        ObservedCondition::new(ConditionType::MirrorConfigured, status, reason, message)
    };
    let spec = &f.mirror.spec;
    if managed.pending_change.is_some() && !was_applied(f) {
        return (
            MirrorPhase::Pending,
            condition(Unknown, Reason::Pending, "writing to the device".into()),
        );
    }
    if plan::is_configured(switch, spec) && !f.is_deleting() {
        let warnings = switch
            .target_warnings(&spec.target)
            .into_iter()
            .map(|warning| format!("; warning: {warning}"));
        let message = format!(
            "the device mirrors what is declared{}",
            String::from_iter(warnings)
        );
        return (
            MirrorPhase::Active,
            condition(True, Reason::MirrorConfigured, message),
        );
    }
    let message = match switch.foreign_settings() {
        Some(settings) if plan::configure(switch, spec).is_empty() => {
            format!(
                "the ports are as declared, but the device has settings that Trawl does not change ({settings}); remove them there"
            )
        }
        _ => format!("the device mirrors {switch}"),
    };
    (
        MirrorPhase::Degraded,
        condition(False, Reason::MirrorDrifted, message),
    )
}
