//! Taps of which a part does not work.

use trawl_api::conditions::ConditionType::{AnalyzersHealthy, TargetsResolved, WorkloadReady};
use trawl_api::{AnalyzerState, LocalRef};

use super::*;

fn counts(d: &TapDecision) -> (TapPhase, i32, i32) {
    let status = d.status.as_ref().unwrap();
    (
        phase(d),
        status.ready_targets.unwrap(),
        status.matched_targets.unwrap(),
    )
}

#[test]
fn unlabelled_node_is_counted_named_and_degrades_a_node_tap() {
    let mut fixture = Fixture::two_nodes();
    fixture.nodes[0].sensor = false;
    let d = fixture.decide();
    assert_eq!(counts(&d), (TapPhase::Degraded, 1, 2));
    assert_condition(
        &d,
        TargetsResolved,
        "False",
        Reason::NoEligibleTargets,
        "sensor=true: n2",
    );
    fixture.spec = spec("MirrorInterface");
    assert_eq!(counts(&fixture.decide()), (TapPhase::Active, 1, 2));
}

#[test]
fn lost_node_degrades_the_tap_whether_or_not_it_has_reported() {
    let mut fixture = Fixture::two_nodes();
    fixture.nodes[0].ready = false;
    for reports in [2, 1] {
        fixture.status.targets.truncate(reports);
        let d = fixture.decide();
        assert_eq!(counts(&d), (TapPhase::Degraded, 1, 2));
        assert_condition(
            &d,
            WorkloadReady,
            "False",
            Reason::WorkloadUnavailable,
            "not Ready: n2",
        );
        assert_condition(&d, AnalyzersHealthy, "Unknown", Reason::ProbeUnavailable, "n2: ");
    }
}

#[test]
fn report_of_a_replaced_pod_proves_nothing() {
    let mut fixture = Fixture::new();
    fixture.status.targets[0].pod_ref = Some(LocalRef::new("older"));
    assert_eq!(counts(&fixture.decide()), (TapPhase::Degraded, 0, 1));
}

#[test]
fn state_of_an_analyzer_chooses_the_reason() {
    for (state, healthy, reason) in [
        (AnalyzerState::Starting, false, Reason::AnalyzerDegraded),
        (AnalyzerState::Failed, false, Reason::AnalyzerFailed),
        (AnalyzerState::ContentStale, false, Reason::ContentStale),
        (AnalyzerState::ContentStale, true, Reason::ContentStale),
        (AnalyzerState::Running, true, Reason::AnalyzersHealthy),
    ] {
        let mut fixture = Fixture::new();
        let analyzer = &mut fixture.status.targets[0].analyzers[0];
        (analyzer.state, analyzer.healthy, analyzer.reason) = (Some(state), healthy, Some("why".into()));
        let (d, status) = (fixture.decide(), if healthy { "True" } else { "False" });
        assert_condition(&d, AnalyzersHealthy, status, reason, "n1/Suricata: why");
        assert_eq!(
            counts(&d),
            if healthy {
                (TapPhase::Active, 1, 1)
            } else {
                (TapPhase::Degraded, 0, 1)
            }
        );
    }
}

#[test]
fn waiting_analyzer_container_is_named_and_leaves_the_workload_ready() {
    let mut fixture = Fixture::new();
    fixture.status.targets[0] = target("n1", 5, false);
    fixture
        .pods
        .get_mut("n1")
        .unwrap()
        .waiting_analyzers
        .insert("suricata".into(), "ErrImagePull".into());
    let d = fixture.decide();
    assert_condition(
        &d,
        AnalyzersHealthy,
        "False",
        Reason::AnalyzerFailed,
        "n1/Suricata: ErrImagePull",
    );
    assert_condition(&d, WorkloadReady, "True", Reason::WorkloadReady, "");
}

#[test]
fn silent_new_node_does_not_make_an_active_tap_pending() {
    let mut fixture = Fixture::two_nodes();
    fixture.status.phase = Some(TapPhase::Active);
    fixture.status.targets.pop();
    assert_eq!(counts(&fixture.decide()), (TapPhase::Degraded, 1, 2));
}

#[test]
fn outdated_pod_still_reports_and_keeps_the_tap_from_active() {
    let mut fixture = Fixture::new();
    fixture.status.phase = Some(TapPhase::Active);
    fixture.pods.get_mut("n1").unwrap().outdated = true;
    let d = fixture.decide();
    assert_eq!(counts(&d), (TapPhase::Degraded, 1, 1));
    assert_condition(
        &d,
        WorkloadReady,
        "False",
        Reason::WorkloadProgressing,
        "previous spec",
    );
}
