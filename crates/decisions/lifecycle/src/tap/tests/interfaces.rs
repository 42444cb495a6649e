//! Taps with several interfaces.

use trawl_api::TargetInterface;
use trawl_api::conditions::ConditionType::{Accepted, PacketsObserved, WorkloadReady};

use super::*;

fn two_interfaces(problem: Option<&str>) -> Fixture {
    let mut fixture = Fixture::new();
    fixture
        .spec
        .mirror_interface
        .as_mut()
        .unwrap()
        .additional_interfaces = Some(vec!["mirror1".into()]);
    let reported = [("mirror0", None), ("mirror1", problem)].map(|(name, problem)| TargetInterface {
        name: name.into(),
        packets_observed: 3,
        problem: problem.map(Into::into),
    });
    let down = problem
        .map(|message| serde_json::json!({"kind": "InterfaceDown", "message": message, "since": at(0)}));
    fixture.status.targets[0].interfaces = reported.into();
    fixture.status.targets[0].problems = down.map(|down| vec![serde_json::from_value(down).unwrap()]);
    fixture
}

#[test]
fn failed_interface_degrades_the_tap_and_leaves_it_able_to_capture() {
    assert_eq!(phase(&two_interfaces(None).decide()), TapPhase::Active);
    let d = two_interfaces(Some("link of mirror1 is down")).decide();
    assert_eq!(phase(&d), TapPhase::Degraded);
    assert_eq!(d.status.as_ref().unwrap().ready_targets, Some(0));
    assert_condition(
        &d,
        PacketsObserved,
        "False",
        Reason::NoPacketsObserved,
        "n1: InterfaceDown since",
    );
    assert_condition(
        &d,
        WorkloadReady,
        "True",
        Reason::WorkloadReady,
        "n1/mirror0+mirror1",
    );
}

#[test]
fn interface_that_the_sensor_does_not_report_is_missing() {
    let mut fixture = two_interfaces(None);
    fixture.status.targets[0].interfaces.clear();
    let d = fixture.decide();
    assert_eq!(phase(&d), TapPhase::Degraded);
    assert_condition(
        &d,
        PacketsObserved,
        "False",
        Reason::NoPacketsObserved,
        "does not watch mirror1",
    );
}

#[test]
fn any_interface_in_common_with_an_older_tap_is_a_conflict() {
    for (used, named) in [
        ("mirror1", "mirror1"),
        ("other+mirror0", "mirror0"),
        ("other+mirror1", "mirror1"),
    ] {
        let mut fixture = two_interfaces(None);
        fixture.compete("a", -200, "other+another", "n1");
        assert_eq!(phase(&fixture.decide()), TapPhase::Active);
        fixture.compete("b", -200, used, "n1");
        assert_condition(
            &fixture.decide(),
            Accepted,
            "False",
            Reason::InterfaceConflict,
            &format!("already uses {named}"),
        );
    }
}
