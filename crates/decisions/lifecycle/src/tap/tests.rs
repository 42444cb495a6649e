//! Every state and fact of a NetworkTap, and the decision that follows from it.

mod health;
mod interfaces;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use trawl_api::conditions::{ConditionType, Reason};
use trawl_api::{
    AnalyzerName, AnalyzerStatus, Duplication, NetworkTapSpec, NetworkTapStatus, TapPhase, TargetStatus,
};

use super::*;
use crate::claim::Claim;
use crate::timing::Timing;

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000).unwrap() + SignedDuration::from_secs(seconds)
}

/// The facts of a working tap on one node, which a test changes one by one.
struct Fixture {
    spec: NetworkTapSpec,
    status: NetworkTapStatus,
    namespace_ok: bool,
    deleting: bool,
    nodes: Vec<NodeMatch>,
    store_node: Option<&'static str>,
    competing: Vec<CompetingTap>,
    workload: WorkloadFact,
    pods: std::collections::BTreeMap<String, PodFact>,
    notes: std::collections::BTreeMap<String, SensorNote>,
}

fn spec(type_: &str) -> NetworkTapSpec {
    let branch = if type_ == "MirrorInterface" {
        "mirrorInterface"
    } else {
        "nodeInterface"
    };
    let mut spec = format!(
        r#"{{"mode": "Passive", "type": "{type_}", "{branch}": {{"interface": "mirror0", "promiscuous": true,
            "nodeSelector": {{"matchLabels": {{"a": "b"}}}}}}"#
    );
    spec += r#", "analyzers": {"suricata": {"enabled": true, "resources": {
        "requests": {"cpu": "1", "memory": "1Gi"}, "limits": {"cpu": "1", "memory": "1Gi"}}}}}"#;
    serde_json::from_str(&spec).unwrap()
}

fn node(name: &str) -> NodeMatch {
    NodeMatch {
        name: name.into(),
        sensor: true,
        ready: true,
    }
}

fn target(node: &str, age: i64, healthy: bool) -> TargetStatus {
    TargetStatus {
        node_name: node.into(),
        interface: "mirror0".into(),
        pod_ref: None,
        reporter_instance: "p/1".into(),
        heartbeat_time: Time(at(-age)),
        last_packet_time: Some(Time(at(-age))),
        packets_observed: 3,
        kernel_drops: None,
        packets_cut_in_kernel: None,
        bytes_observed: None,
        exclusion: None,
        duplication: Duplication::Unknown,
        history_from: None,
        history_reach_milliseconds: None,
        flow_history: None,
        interfaces: Vec::new(),
        disk_history: None,
        archive: None,
        search: None,
        rejected_records: 0,
        problems: None,
        analyzers: vec![AnalyzerStatus {
            healthy,
            reason: (!healthy).then(|| "does not run".into()),
            ..AnalyzerStatus::unknown(AnalyzerName::Suricata)
        }],
    }
}

fn pod(name: &str, ready: bool) -> PodFact {
    PodFact {
        name: name.into(),
        ready,
        outdated: false,
        waiting_reason: None,
        waiting_analyzers: Default::default(),
    }
}

impl Fixture {
    fn new() -> Self {
        let status = NetworkTapStatus {
            targets: vec![target("n1", 5, true)],
            ..NetworkTapStatus::default()
        };
        let mode = Some("zero-copy".into());
        let note = SensorNote {
            pod: "pod".into(),
            mode,
            refusals: vec![],
            nic: vec![],
            erspan: false,
            problem: None,
        };
        Self {
            spec: spec("MirrorInterface"),
            status,
            namespace_ok: true,
            deleting: false,
            nodes: vec![node("n1")],
            store_node: None,
            competing: vec![],
            workload: WorkloadFact::Exists { desired: 1, ready: 1 },
            pods: [("n1".to_owned(), pod("pod", true))].into(),
            notes: [("n1".to_owned(), note)].into(),
        }
    }

    fn two_nodes() -> Self {
        let mut fixture = Self::new();
        fixture.spec = spec("NodeInterface");
        fixture.nodes = vec![node("n2"), node("n1")];
        fixture.status.targets.push(target("n2", 5, true));
        fixture.pods.insert("n2".into(), pod("pod2", true));
        fixture
    }

    fn decide(&self) -> TapDecision {
        decide(&TapFacts {
            generation: 4,
            claim: Claim {
                name: "me".into(),
                uid: "m".into(),
                created_at: at(-100),
            },
            namespace_ok: self.namespace_ok,
            deleting: self.deleting,
            spec: &self.spec,
            status: &self.status,
            nodes: self.nodes.clone(),
            store_node: self.store_node,
            competing: self.competing.clone(),
            workload: self.workload.clone(),
            pods: self.pods.clone(),
            notes: self.notes.clone(),
            clock_skews: Default::default(),
            now: at(0),
            timing: Timing::default(),
        })
    }

    fn compete(&mut self, uid: &str, created: i64, interface: &str, node: &str) {
        self.competing.push(CompetingTap {
            claim: Claim {
                name: "competitor".into(),
                uid: uid.into(),
                created_at: at(created),
            },
            interfaces: interface.split('+').map(Into::into).collect(),
            nodes: vec![node.into()],
        });
    }
}

fn phase(d: &TapDecision) -> TapPhase {
    d.status.as_ref().unwrap().phase.unwrap()
}

#[track_caller]
fn assert_condition(d: &TapDecision, type_: ConditionType, status: &str, reason: Reason, words: &str) {
    let conditions = &d.status.as_ref().unwrap().conditions;
    let c = conditions
        .iter()
        .find(|c| c.type_ == type_.as_str())
        .expect("the condition");
    assert_eq!(
        (c.status.as_str(), c.reason.as_str()),
        (status, reason.as_str()),
        "{}",
        c.message
    );
    assert!(c.message.contains(words), "{:?} lacks {words:?}", c.message);
    assert_eq!(c.observed_generation, Some(4));
}

#[test]
fn working_tap_is_active() {
    let d = Fixture::new().decide();
    assert_eq!((phase(&d), d.workload), (TapPhase::Active, WorkloadAction::Apply));
    assert_condition(&d, ConditionType::Accepted, "True", Reason::Accepted, "");
    assert_condition(
        &d,
        ConditionType::TargetsResolved,
        "True",
        Reason::TargetsResolved,
        "n1",
    );
    assert_condition(
        &d,
        ConditionType::WorkloadReady,
        "True",
        Reason::WorkloadReady,
        "n1/mirror0: zero-copy",
    );
    assert_condition(
        &d,
        ConditionType::AnalyzersHealthy,
        "True",
        Reason::AnalyzersHealthy,
        "",
    );
    assert_condition(
        &d,
        ConditionType::PacketsObserved,
        "True",
        Reason::PacketsObserved,
        "n1",
    );
    let status = d.status.unwrap();
    assert_eq!((status.matched_targets, status.ready_targets), (Some(1), Some(1)));
    assert_eq!(status.last_packet_time, Some(Time(at(-5))));
    assert!(status.targets.is_empty(), "the sensors' entries are theirs");
    assert_eq!(
        d.requeue,
        Some(Timing::default().tap_requeue),
        "so that stale heartbeats are noticed"
    );
}

#[test]
fn tap_that_cannot_be_placed_is_in_error_without_workload() {
    use ConditionType::{Accepted, TargetsResolved};
    type Change = fn(&mut Fixture);
    let cases: [(Change, ConditionType, Reason, &str, WorkloadAction); 6] = [
        (
            |b| b.namespace_ok = false,
            Accepted,
            Reason::WrongNamespace,
            "namespace",
            WorkloadAction::Leave,
        ),
        (
            |b| b.spec.mirror_interface = None,
            Accepted,
            Reason::InvalidSpec,
            "mirrorInterface",
            WorkloadAction::Remove,
        ),
        (
            |b| b.nodes.clear(),
            TargetsResolved,
            Reason::NoEligibleTargets,
            "no node",
            WorkloadAction::Remove,
        ),
        (
            |b| b.nodes[0].sensor = false,
            TargetsResolved,
            Reason::NoEligibleTargets,
            "n1",
            WorkloadAction::Remove,
        ),
        (
            |b| b.nodes.push(node("n2")),
            TargetsResolved,
            Reason::AmbiguousTargets,
            "n1, n2",
            WorkloadAction::Remove,
        ),
        (
            |b| b.compete("r", -101, "mirror0", "n1"),
            Accepted,
            Reason::InterfaceConflict,
            "competitor",
            WorkloadAction::Remove,
        ),
    ];
    for (change, type_, reason, words, workload) in cases {
        let mut fixture = Fixture::new();
        change(&mut fixture);
        let d = fixture.decide();
        assert_condition(&d, type_, "False", reason, words);
        assert_eq!((phase(&d), d.workload), (TapPhase::Error, workload), "{reason}");
        let types: Vec<_> = d
            .status
            .unwrap()
            .conditions
            .into_iter()
            .map(|c| c.type_)
            .collect();
        for required in [
            "Accepted",
            "TargetsResolved",
            "WorkloadReady",
            "AnalyzersHealthy",
            "PacketsObserved",
        ] {
            assert!(
                types.iter().any(|t| t == required),
                "{reason}: {required} is required"
            );
        }
    }
}

#[test]
fn tap_yields_only_to_an_older_one_on_the_same_interface() {
    for (uid, created, interface, node, yields) in [
        ("r", -101, "mirror0", "n1", true),
        ("a", -100, "mirror0", "n1", true),
        ("z", -100, "mirror0", "n1", false),
        ("r", -99, "mirror0", "n1", false),
        ("r", -101, "mirror1", "n1", false),
        ("r", -101, "mirror0", "n2", false),
    ] {
        let mut fixture = Fixture::new();
        fixture.compete(uid, created, interface, node);
        let error = phase(&fixture.decide()) == TapPhase::Error;
        assert_eq!(error, yields, "{uid} {created} {interface} {node}");
    }
    let mut fixture = Fixture::two_nodes();
    fixture.compete("r", -101, "mirror0", "n1");
    assert_eq!(
        phase(&fixture.decide()),
        TapPhase::Active,
        "several taps of a node's own interface are fine"
    );
}

#[test]
fn tap_is_pending_until_every_target_has_reported() {
    let mut fixture = Fixture::new();
    fixture.status.targets.clear();
    fixture.workload = WorkloadFact::Absent;
    fixture.pods.clear();
    let d = fixture.decide();
    assert_eq!(
        (phase(&d), d.workload),
        (TapPhase::Pending, WorkloadAction::Apply)
    );
    assert_condition(
        &d,
        ConditionType::WorkloadReady,
        "False",
        Reason::WorkloadProgressing,
        "",
    );
    assert_condition(
        &d,
        ConditionType::AnalyzersHealthy,
        "Unknown",
        Reason::ProbeUnavailable,
        "",
    );
    assert_condition(&d, ConditionType::PacketsObserved, "Unknown", Reason::Pending, "");

    let mut fixture = Fixture::two_nodes();
    fixture.status.targets.pop();
    assert_eq!(phase(&fixture.decide()), TapPhase::Pending);
}

#[test]
fn stale_or_unhealthy_target_degrades_the_tap() {
    type Change = fn(&mut Fixture);
    let cases: [(&str, Change); 5] = [
        ("stale", |b| b.status.targets[0] = target("n1", 90, true)),
        ("analyzer", |b| b.status.targets[0] = target("n1", 5, false)),
        ("pod not ready", |b| b.pods.get_mut("n1").unwrap().ready = false),
        ("pod gone", |b| b.pods.clear()),
        ("one of two stale", |b| {
            *b = Fixture::two_nodes();
            b.status.targets[1] = target("n2", 500, true);
        }),
    ];
    for (name, change) in cases {
        let mut fixture = Fixture::new();
        change(&mut fixture);
        assert_eq!(phase(&fixture.decide()), TapPhase::Degraded, "{name}");
    }
    let mut fixture = Fixture::new();
    fixture.status.targets[0] = target("n1", 89, true);
    assert_eq!(phase(&fixture.decide()), TapPhase::Active, "89 s is fresh");
    fixture.status.targets[0] = target("n1", -30, true);
    assert_eq!(
        phase(&fixture.decide()),
        TapPhase::Active,
        "the node's clock is ahead"
    );
}

#[test]
fn unhealthy_analyzer_is_named_and_last_packet_time_is_kept() {
    let mut fixture = Fixture::new();
    fixture.status.targets[0] = target("n1", 5, false);
    assert_condition(
        &fixture.decide(),
        ConditionType::AnalyzersHealthy,
        "False",
        Reason::AnalyzerFailed,
        "n1/Suricata: does not run",
    );

    fixture.status.targets[0] = target("n1", 300, true);
    let d = fixture.decide();
    assert_condition(
        &d,
        ConditionType::AnalyzersHealthy,
        "Unknown",
        Reason::ProbeUnavailable,
        "",
    );
    assert_condition(
        &d,
        ConditionType::PacketsObserved,
        "Unknown",
        Reason::ProbeUnavailable,
        "",
    );
    let status = d.status.unwrap();
    assert_eq!(
        (status.last_packet_time, status.ready_targets),
        (Some(Time(at(-300))), Some(0))
    );

    fixture.status.last_packet_time = Some(Time(at(-10)));
    assert_eq!(
        fixture.decide().status.unwrap().last_packet_time,
        Some(Time(at(-10))),
        "it never goes back"
    );
    fixture.status.last_packet_time = Some(Time(at(86_400)));
    assert_eq!(
        fixture.decide().status.unwrap().last_packet_time,
        Some(Time(at(-300))),
        "except from a clock that was ahead"
    );

    for (packets, last) in [(0, None), (3, Some(at(-600)))] {
        let mut fixture = Fixture::new();
        let target = &mut fixture.status.targets[0];
        (target.packets_observed, target.last_packet_time) = (packets, last.map(Time));
        assert_condition(
            &fixture.decide(),
            ConditionType::PacketsObserved,
            "False",
            Reason::NoPacketsObserved,
            "",
        );
    }
}

#[test]
fn observed_packets_in_erspan_are_named() {
    let mut fixture = Fixture::new();
    let message = |fixture: &Fixture| {
        let conditions = fixture.decide().status.unwrap().conditions;
        let packets = ConditionType::PacketsObserved.as_str();
        conditions
            .into_iter()
            .find(|c| c.type_ == packets)
            .unwrap()
            .message
    };
    assert_eq!(message(&fixture), "packets arrive on n1");
    fixture.notes.get_mut("n1").unwrap().erspan = true;
    assert_eq!(
        message(&fixture),
        "packets arrive on n1; in ERSPAN or TZSP on n1: filters match the mirrored packets inside"
    );
}

#[test]
fn refused_shunt_is_reported_in_the_best_mode_too() {
    let mut fixture = Fixture::new();
    let note = fixture.notes.get_mut("n1").unwrap();
    (note.mode, note.refusals) = (Some("zero-copy".into()), vec!["shunt: EINVAL".into()]);
    assert_condition(
        &fixture.decide(),
        ConditionType::WorkloadReady,
        "True",
        Reason::WorkloadReady,
        "zero-copy (shunt: EINVAL)",
    );
}

#[test]
fn slower_capture_mode_is_reported_for_mirrors_only() {
    let mut fixture = Fixture::new();
    let note = fixture.notes.get_mut("n1").unwrap();
    (note.mode, note.refusals) = (Some("copy".into()), vec!["zero-copy: EOPNOTSUPP".into()]);
    let d = fixture.decide();
    assert_condition(
        &d,
        ConditionType::WorkloadReady,
        "True",
        Reason::CaptureModeDegraded,
        "copy (zero-copy: EOPNOTSUPP)",
    );
    assert_eq!(phase(&d), TapPhase::Active, "the packets do arrive");

    let mut fixture = Fixture::new();
    fixture.notes.get_mut("n1").unwrap().nic = vec!["gro on (right: off)".into()];
    assert_condition(
        &fixture.decide(),
        ConditionType::WorkloadReady,
        "True",
        Reason::WorkloadReady,
        "n1/mirror0: zero-copy, NIC: gro on (right: off)",
    );

    let mut fixture = Fixture::two_nodes();
    fixture.notes.get_mut("n1").unwrap().mode = Some("af-packet".into());
    assert_condition(
        &fixture.decide(),
        ConditionType::WorkloadReady,
        "True",
        Reason::WorkloadReady,
        "n1/mirror0: af-packet",
    );
}

#[test]
fn problems_of_current_sensor_pods_are_shown() {
    let problem = |kind| {
        Some(Problem {
            kind,
            message: "mirror0 does not exist".into(),
        })
    };
    let mut fixture = Fixture::new();
    fixture.notes.get_mut("n1").unwrap().problem = problem(ProblemKind::InterfaceMissing);
    let d = fixture.decide();
    assert_condition(
        &d,
        ConditionType::WorkloadReady,
        "False",
        Reason::InterfaceMissing,
        "n1/mirror0: mirror0 does not exist",
    );
    assert_eq!(phase(&d), TapPhase::Degraded);
    fixture.notes.get_mut("n1").unwrap().problem = problem(ProblemKind::Unreachable);
    assert_condition(
        &fixture.decide(),
        ConditionType::WorkloadReady,
        "False",
        Reason::WorkloadUnavailable,
        "n1/mirror0",
    );

    fixture.pods.insert("n1".into(), pod("newer", true));
    assert_condition(
        &fixture.decide(),
        ConditionType::WorkloadReady,
        "True",
        Reason::WorkloadReady,
        "not known",
    );

    fixture.pods.get_mut("n1").unwrap().waiting_reason = Some("sensor: ImagePullBackOff".into());
    assert_condition(
        &fixture.decide(),
        ConditionType::WorkloadReady,
        "False",
        Reason::WorkloadUnavailable,
        "ImagePullBackOff",
    );
}

#[test]
fn foreign_workload_and_deleted_tap_are_not_touched() {
    let mut fixture = Fixture::new();
    fixture.workload = WorkloadFact::Foreign;
    let d = fixture.decide();
    assert_eq!((phase(&d), d.workload), (TapPhase::Error, WorkloadAction::Leave));
    fixture.deleting = true;
    let d = fixture.decide();
    assert_eq!(
        (d.status, d.workload, d.requeue),
        (None, WorkloadAction::Leave, None)
    );
}

#[test]
fn tap_is_reconciled_when_its_oldest_report_becomes_stale() {
    let mut fixture = Fixture::new();
    fixture.status.targets = vec![target("n1", 80, true)];
    assert_eq!(fixture.decide().requeue, Some(std::time::Duration::from_secs(10)));
}

#[test]
fn tap_runs_only_on_the_node_of_the_directory_store() {
    let decide = |fixture, store| {
        Fixture {
            store_node: Some(store),
            ..fixture
        }
        .decide()
    };
    assert_eq!(phase(&decide(Fixture::new(), "n1")), TapPhase::Active);
    for (d, expected, words) in [
        (
            decide(Fixture::new(), "n2"),
            (TapPhase::Error, WorkloadAction::Remove),
            "on node n2, so the captures of n1 ",
        ),
        (
            decide(Fixture::two_nodes(), "n1"),
            (TapPhase::Degraded, WorkloadAction::Apply),
            "on node n1, so the captures of n2 ",
        ),
    ] {
        assert_eq!((phase(&d), d.workload), expected);
        assert_condition(
            &d,
            ConditionType::TargetsResolved,
            "False",
            Reason::StoreOnOtherNode,
            words,
        );
    }
}
