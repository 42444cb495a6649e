//! What a decision about one NetworkTap rests on, and the decision.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use trawl_api::{NetworkTapSpec, NetworkTapStatus, TargetStatus};
use trawl_coverage::{Kind, outage_of};

use crate::claim::Claim;
use crate::timing::Timing;

/// The state of a NetworkTap and of everything that it depends on, at one moment.
#[derive(Clone, Debug)]
pub struct TapFacts<'a> {
    pub generation: i64,
    pub claim: Claim,
    pub namespace_ok: bool,
    pub deleting: bool,
    pub spec: &'a NetworkTapSpec,
    pub status: &'a NetworkTapStatus,
    /// Nodes that the selector matches.
    pub nodes: Vec<NodeMatch>,
    /// The node of a directory store.
    pub store_node: Option<&'a str>,
    /// Other mirror taps that are not being deleted.
    pub competing: Vec<CompetingTap>,
    pub workload: WorkloadFact,
    /// The sensor pods, by node.
    pub pods: BTreeMap<String, PodFact>,
    /// The notes of the sensors, by node.
    pub notes: BTreeMap<String, SensorNote>,
    /// How far the reports of each node are ahead of the operator's clock.
    pub clock_skews: BTreeMap<String, SignedDuration>,
    pub now: Timestamp,
    pub timing: Timing,
}

/// One node that the selector matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeMatch {
    pub name: String,
    /// Whether it has the label of sensor nodes. Other nodes are never used.
    pub sensor: bool,
    pub ready: bool,
}

/// Another mirror tap, and the interfaces that it needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompetingTap {
    pub claim: Claim,
    pub interfaces: Vec<String>,
    /// The sensor nodes that its selector matches.
    pub nodes: Vec<String>,
}

/// The Deployment or DaemonSet of the tap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkloadFact {
    Absent,
    /// It exists, but this tap does not own it; it is never adopted.
    Foreign,
    Exists {
        desired: i32,
        ready: i32,
    },
}

/// A sensor pod, as the kubelet and scheduler describe it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodFact {
    pub name: String,
    /// Whether its sensor is ready.
    pub ready: bool,
    /// Whether it was made for an earlier generation of the tap.
    pub outdated: bool,
    /// Why its sensor is not running, if known.
    pub waiting_reason: Option<String>,
    /// Why containers of analyzers are not running, by their names.
    pub waiting_analyzers: BTreeMap<String, String>,
}

/// What a sensor reports beside the status: how it captures, or why it cannot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SensorNote {
    /// The pod that wrote it; the note of an earlier pod is ignored.
    pub pod: String,
    /// zero-copy, copy, generic or af-packet, as read back from the socket.
    pub mode: Option<String>,
    /// Why each better mode was refused.
    pub refusals: Vec<String>,
    /// Problems of the NIC or its settings.
    pub nic: Vec<String>,
    /// Whether frames arrive in ERSPAN or TZSP.
    pub erspan: bool,
    pub problem: Option<Problem>,
}

/// Why a sensor receives no frames.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub kind: ProblemKind,
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProblemKind {
    InterfaceMissing,
    /// captured is unavailable.
    Unreachable,
    Other,
}

/// What to do with the workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkloadAction {
    /// Applies ServiceAccount, Role, RoleBinding, ConfigMap and Deployment or DaemonSet.
    Apply,
    /// Deletes the Deployment or DaemonSet, if it exists.
    Remove,
    Leave,
}

/// What to do about a NetworkTap.
#[derive(Clone, Debug, PartialEq)]
pub struct TapDecision {
    /// The operator's part of the status; `None` leaves it unchanged.
    pub status: Option<NetworkTapStatus>,
    pub workload: WorkloadAction,
    pub requeue: Option<Duration>,
}

/// Whether a report is recent, given how far the clock of its sensor is ahead.
pub fn is_fresh(target: &TargetStatus, now: Timestamp, clock_skew: SignedDuration, stale: Duration) -> bool {
    Duration::try_from(now.duration_since(target.heartbeat_time.0) + clock_skew)
        .map_or(true, |age| age < stale)
}

impl TapFacts<'_> {
    pub(super) fn clock_skew(&self, node: &str) -> SignedDuration {
        self.clock_skews.get(node).copied().unwrap_or_default()
    }

    pub(super) fn is_fresh(&self, report: &TargetStatus) -> bool {
        is_fresh(
            report,
            self.now,
            self.clock_skew(&report.node_name),
            self.timing.heartbeat_stale,
        )
    }

    /// Whether a node and its sensor are ready. The pod of a lost node keeps its last state.
    pub(super) fn is_ready(&self, node: &str) -> bool {
        self.nodes.iter().any(|n| n.name == node && n.ready)
            && self.pods.get(node).is_some_and(|pod| pod.ready)
    }

    /// Whether a fresh report can be relied on. A sensor without its link is not ready, and goes on reporting.
    pub(super) fn is_current(&self, report: &TargetStatus) -> bool {
        let node = &report.node_name;
        let lacks_link = || {
            self.nodes.iter().any(|n| n.name == *node && n.ready)
                && outage_of(report)
                    .is_some_and(|outage| matches!(outage.kind, Kind::LinkDown | Kind::NoInterface))
        };
        self.is_of_current_pod(report) && (self.is_ready(node) || lacks_link())
    }

    /// Whether a report is of the pod that its node has now.
    pub(super) fn is_of_current_pod(&self, report: &TargetStatus) -> bool {
        let pod = self.pods.get(&report.node_name);
        pod.is_some_and(|pod| {
            report
                .pod_ref
                .as_ref()
                .is_none_or(|reporter| reporter.name == pod.name)
        })
    }

    /// Whether captures of this node reach the store.
    pub(super) fn reaches_store(&self, node: &NodeMatch) -> bool {
        self.store_node.is_none_or(|store| store == node.name)
    }

    /// Names of the nodes that the tap is placed on, sorted.
    pub(super) fn targets(&self) -> Vec<String> {
        let sensors = self.nodes.iter().filter(|n| n.sensor && self.reaches_store(n));
        let mut names: Vec<String> = sensors.map(|n| n.name.clone()).collect();
        names.sort();
        names
    }
}
