//! The conditions that follow from the pods and reports of the sensors.

use k8s_openapi::jiff::SignedDuration;
use trawl_api::conditions::{ConditionStatus, ConditionType, ObservedCondition, Reason};
use trawl_api::{InterfaceSource, TapType, TargetStatus};
use trawl_coverage::{Area, Kind, Problem, of_report, outage_of};

use super::facts::{ProblemKind, SensorNote, TapFacts, WorkloadFact};
use crate::store_node;

pub(super) fn accepted() -> ObservedCondition {
    ObservedCondition::new(
        ConditionType::Accepted,
        ConditionStatus::True,
        Reason::Accepted,
        "",
    )
}

/// Names the selected nodes that do not have the directory store.
pub(super) fn away_from_store(f: &TapFacts<'_>) -> Option<ObservedCondition> {
    let away = f.nodes.iter().filter(|n| n.sensor && !f.reaches_store(n));
    let names = Vec::from_iter(away.map(|n| n.name.as_str()));
    let store = f.store_node.filter(|_| !names.is_empty())?;
    Some(ObservedCondition::new(
        ConditionType::TargetsResolved,
        ConditionStatus::False,
        Reason::StoreOnOtherNode,
        store_node::refusal(store, &names.join(", ")),
    ))
}

/// Names the targets, and the selected nodes that cannot be one. For a tap on the nodes' own interfaces these are a gap.
pub(super) fn targets_resolved(f: &TapFacts<'_>, targets: &[String]) -> ObservedCondition {
    if let Some(refused) = away_from_store(f) {
        return refused;
    }
    let unlabelled: Vec<&str> = f
        .nodes
        .iter()
        .filter(|n| !n.sensor)
        .map(|n| n.name.as_str())
        .collect();
    let (unlabelled, targets) = (unlabelled.join(", "), targets.join(", "));
    let message = match unlabelled.is_empty() {
        true => targets,
        false => format!(
            "nodes that are not observed because they lack the label trawl.cloud/sensor=true: {unlabelled}; \
             observed: {targets}"
        ),
    };
    let (status, reason) = match unlabelled.is_empty() || f.spec.type_ == TapType::MirrorInterface {
        true => (ConditionStatus::True, Reason::TargetsResolved),
        false => (ConditionStatus::False, Reason::NoEligibleTargets),
    };
    ObservedCondition::new(ConditionType::TargetsResolved, status, reason, message)
}

/// Whether every sensor runs and has its interface, and in which mode it captures.
pub(super) fn workload(f: &TapFacts<'_>, targets: &[String]) -> ObservedCondition {
    let interface =
        &Vec::from_iter(f.spec.source().into_iter().flat_map(InterfaceSource::interfaces)).join("+");
    let obstacle = workload_missing(f)
        .or_else(|| node_not_ready(f))
        .or_else(|| sensor_problem(f, targets, interface))
        .or_else(|| pod_not_running(f, targets))
        .or_else(|| pods_not_ready(f, targets))
        .or_else(|| pods_outdated(f, targets));
    match obstacle {
        Some((reason, message)) => ObservedCondition::new(
            ConditionType::WorkloadReady,
            ConditionStatus::False,
            reason,
            message,
        ),
        None => capture_modes(f, targets, interface),
    }
}

fn workload_missing(f: &TapFacts<'_>) -> Option<(Reason, String)> {
    let (reason, message) = match f.workload {
        WorkloadFact::Absent => (Reason::WorkloadProgressing, "creating the workload"),
        WorkloadFact::Foreign => (
            Reason::WorkloadUnavailable,
            "an object with the name of this tap's workload exists that this tap does not own; delete that object",
        ),
        WorkloadFact::Exists { .. } => return None,
    };
    Some((reason, message.to_owned()))
}

fn node_not_ready(f: &TapFacts<'_>) -> Option<(Reason, String)> {
    let lost: Vec<&str> = f
        .nodes
        .iter()
        .filter(|n| n.sensor && f.reaches_store(n) && !n.ready)
        .map(|n| n.name.as_str())
        .collect();
    (!lost.is_empty()).then(|| {
        (
            Reason::WorkloadUnavailable,
            format!("node is not Ready: {}", lost.join(", ")),
        )
    })
}

fn sensor_problem(f: &TapFacts<'_>, targets: &[String], interface: &str) -> Option<(Reason, String)> {
    let (node, problem) = targets
        .iter()
        .find_map(|n| Some((n, note(f, n)?.problem.as_ref()?)))?;
    let reason = match problem.kind {
        ProblemKind::InterfaceMissing => Reason::InterfaceMissing,
        ProblemKind::Unreachable | ProblemKind::Other => Reason::WorkloadUnavailable,
    };
    Some((reason, format!("{node}/{interface}: {}", problem.message)))
}

fn pod_not_running(f: &TapFacts<'_>, targets: &[String]) -> Option<(Reason, String)> {
    let (node, why) = targets
        .iter()
        .find_map(|n| Some((n, f.pods.get(n)?.waiting_reason.as_ref()?)))?;
    Some((Reason::WorkloadUnavailable, format!("{node}: {why}")))
}

fn pods_not_ready(f: &TapFacts<'_>, targets: &[String]) -> Option<(Reason, String)> {
    let waiting: Vec<&str> = targets
        .iter()
        .filter(|n| !f.is_ready(n))
        .map(String::as_str)
        .collect();
    let hint = match waiting.iter().all(|node| f.pods.contains_key(*node)) {
        true => "",
        false => "; if no pod appears, check the node's taints, and `kubectl get events` for FailedCreate",
    };
    let message = format!("waiting for the sensor on {}{hint}", waiting.join(", "));
    (!waiting.is_empty()).then_some((Reason::WorkloadProgressing, message))
}

fn pods_outdated(f: &TapFacts<'_>, targets: &[String]) -> Option<(Reason, String)> {
    let node = targets
        .iter()
        .find(|node| f.pods.get(*node).is_some_and(|pod| pod.outdated))?;
    Some((
        Reason::WorkloadProgressing,
        format!("the pod on {node} still runs with the previous spec"),
    ))
}

/// The condition of ready sensors: in which mode each one captures.
fn capture_modes(f: &TapFacts<'_>, targets: &[String], interface: &str) -> ObservedCondition {
    let mut modes = Vec::new();
    let mut degraded = false;
    for node in targets {
        let Some((note, mode)) = note(f, node).and_then(|n| Some((n, n.mode.as_ref()?))) else {
            continue;
        };
        let is_mirror = f.spec.type_ == TapType::MirrorInterface;
        degraded |= is_mirror && mode != "zero-copy";
        let why = if is_mirror && !note.refusals.is_empty() {
            format!(" ({})", note.refusals.join("; "))
        } else {
            String::new()
        };
        let nic = match &note.nic[..] {
            [] => String::new(),
            problems => format!(", NIC: {}", problems.join(", ")),
        };
        modes.push(format!(
            "{node}/{interface}: {mode}{why}{nic}{}",
            describe_clock_skew(f.clock_skew(node))
        ));
    }
    let reason = if degraded {
        Reason::CaptureModeDegraded
    } else {
        Reason::WorkloadReady
    };
    let message = if modes.is_empty() {
        "the capture mode is not known yet".into()
    } else {
        modes.join("; ")
    };
    ObservedCondition::new(
        ConditionType::WorkloadReady,
        ConditionStatus::True,
        reason,
        message,
    )
}

/// Names a skew in whole minutes: less may be the delay of a report.
fn describe_clock_skew(skew: SignedDuration) -> String {
    let direction = if skew.is_positive() { "ahead of" } else { "behind" };
    match (skew.abs().as_secs() + 30) / 60 {
        0 => String::new(),
        minutes => format!(", its clock is {minutes} min {direction} the operator's: check NTP"),
    }
}

/// The note of a node, if the pod that wrote it still exists.
fn note<'f>(f: &'f TapFacts<'_>, node: &str) -> Option<&'f SensorNote> {
    let note = f.notes.get(node)?;
    (f.pods.get(node)?.name == note.pod).then_some(note)
}

/// Names the nodes that receive ERSPAN or TZSP, where a user would expect GRE or UDP and no mirrored packets.
fn erspan(f: &TapFacts<'_>, nodes: &[&str]) -> String {
    let in_erspan = |n: &&&str| note(f, n).is_some_and(|note| note.erspan);
    let remote: Vec<&str> = nodes.iter().filter(in_erspan).copied().collect();
    if remote.is_empty() {
        return String::new();
    }
    let nodes = remote.join(", ");
    format!("; in ERSPAN or TZSP on {nodes}: filters match the mirrored packets inside")
}

/// Why a node gets no traffic, or only that of some interfaces of the tap.
pub(super) fn outage(f: &TapFacts<'_>, report: &TargetStatus) -> Option<Problem> {
    outage_of(report).or_else(|| {
        let mut further = f.spec.source()?.interfaces().skip(1);
        let name = further.find(|name| report.interfaces.iter().all(|reported| reported.name != *name))?;
        Some(
            Problem::new(
                Kind::InterfaceDown,
                format!("the sensor does not watch {name} yet"),
            )
            .on_node(&report.node_name),
        )
    })
}

/// The first node with each warning about its link. Without counts, so that the condition changes only with the state.
fn link_warnings(reports: &[&TargetStatus]) -> String {
    let all = reports.iter().flat_map(|report| of_report(report));
    let mut warnings = Vec::from_iter(all.filter(|problem| problem.kind.area() == Area::Link));
    trawl_coverage::sort(&mut warnings);
    warnings.dedup_by_key(|problem| problem.kind);
    let describe = |problem: Problem| {
        format!(
            "{}; ",
            Problem {
                message: problem.kind.effect().into(),
                ..problem
            }
        )
    };
    warnings.into_iter().map(describe).collect()
}

/// How long ago the last packet may have arrived for packets to be arriving.
const RECENT_PACKET: SignedDuration = SignedDuration::from_mins(10);

/// Whether packets arrive. Without a recent report this is Unknown, not False.
pub(super) fn packets(
    f: &TapFacts<'_>,
    reports: &[&TargetStatus],
    fresh: &[&TargetStatus],
) -> ObservedCondition {
    use ConditionStatus::{False, True, Unknown};
    let is_receiving = |t: &&&TargetStatus| {
        let last = t.last_packet_time.as_ref();
        let age = |last| f.now.duration_since(last) + f.clock_skew(&t.node_name);
        t.packets_observed > 0 && last.is_none_or(|last| age(last.0) < RECENT_PACKET)
    };
    let receiving = fresh.iter().filter(is_receiving);
    let nodes: Vec<&str> = receiving.map(|t| t.node_name.as_str()).collect();
    let (status, reason, message) = if reports.is_empty() {
        (Unknown, Reason::Pending, "no sensor has reported yet".to_owned())
    } else if fresh.is_empty() {
        let message = "no sensor is ready and has reported recently".to_owned();
        (Unknown, Reason::ProbeUnavailable, message)
    } else if let Some(problem) = fresh.iter().find_map(|report| outage(f, report)) {
        (False, Reason::NoPacketsObserved, problem.to_string())
    } else if nodes.is_empty() {
        let message = "no packet has arrived for ten minutes, or since the sensor attached".to_owned();
        (False, Reason::NoPacketsObserved, message)
    } else {
        let message = format!(
            "{}packets arrive on {}{}",
            link_warnings(fresh),
            nodes.join(", "),
            erspan(f, &nodes)
        );
        (True, Reason::PacketsObserved, message)
    };
    ObservedCondition::new(ConditionType::PacketsObserved, status, reason, message)
}
