use serde_json::json;

use super::*;
use crate::checks::evaluate;
use crate::checks::tests::{attachment, healthy, settings};
use crate::configuration::tests::embedded;
use crate::objects::ObservedInstallation;

const EPOCH: &str = "1970-01-01T00:00:00Z";

fn with(fault: impl FnOnce(&mut ObservedInstallation)) -> Vec<Check> {
    let mut facts = healthy();
    facts.configuration = Some(Ok(embedded(
        &json!({"tap": {"interface": "enp2s0"}, "policy": {}}),
    )));
    fault(facts.objects.as_mut().unwrap());
    faulty(&facts, &mut LinkMonitors::default())
}

fn faulty(facts: &Facts, monitors: &mut LinkMonitors) -> Vec<Check> {
    let mut checks = evaluate(&settings(), facts, monitors);
    checks.retain(|check| check.level() != Level::Ok);
    checks
}

/// The only line that is not ok, its level, and whether a new version would pass it.
fn verdict(checks: &[Check]) -> (&'static str, Level, bool) {
    assert_eq!(checks.len(), 1, "{checks:?}");
    (checks[0].name, checks[0].level(), checks[0].works())
}

fn report(tap: &mut Value, kind: Kind, message: &str) {
    tap["status"]["targets"][0]["problems"] = json!([{"kind": kind, "message": message, "since": EPOCH}]);
}

fn set_condition(objects: &mut ObservedInstallation, phase: &str, type_: &str, reason: &str) {
    let status = &mut objects.policies[0]["status"];
    status["phase"] = json!(phase);
    status["conditions"] = json!([{"type": type_, "status": "False", "reason": reason, "message": "why", "lastTransitionTime": EPOCH}]);
}

#[test]
fn every_kind_is_shown_with_its_remedy() {
    assert!(with(|_| ()).is_empty());
    for kind in Kind::ALL {
        let text = with(|o| report(&mut o.taps[0], *kind, "why"))[0].text();
        assert!(
            text.contains(&format!("tap mirror: sensor-1: {kind} since")) && text.contains(kind.remedy()),
            "{text}"
        );
    }
}

#[test]
fn silence_is_a_problem_that_fails_no_trial() {
    for (kind, passes) in [
        (Kind::Silent, true),
        (Kind::BroadcastsOnly, true),
        (Kind::Undecodable, true),
        (Kind::PartlyUndecodable, true),
        (Kind::LinkDown, false),
        (Kind::NoRules, false),
    ] {
        let checks = with(|o| {
            report(&mut o.taps[0], kind, "why");
            o.taps[0]["status"]["phase"] = json!("Degraded");
            set_condition(o, "Degraded", "Ready", "SourceDisconnected");
        });
        assert_eq!(verdict(&checks), (DETECTION, Level::Problem, passes), "{kind}");
    }
}

#[test]
fn outdated_unreadable_or_degraded_object_fails_detection() {
    let faults: [fn(&mut ObservedInstallation); 4] = [
        |o| o.taps[0]["status"]["phase"] = json!("Degraded"),
        |o| o.taps[0]["status"]["observedGeneration"] = json!(1),
        |o| o.taps[0]["spec"]["type"] = json!(7),
        |o| set_condition(o, "Degraded", "Ready", "SourceDisconnected"),
    ];
    for fault in faults {
        let checks = with(fault);
        assert_eq!(verdict(&checks), (DETECTION, Level::Problem, false));
        assert!(!checks[0].text().contains("is Active"));
    }
}

#[test]
fn limits_and_archive_warn_and_stay_out_of_the_baseline() {
    for (phase, type_, reason, line) in [
        ("RateLimited", "WithinRateLimit", "RateLimited", LIMITS),
        ("Armed", "WithinRateLimit", "ShareLimited", LIMITS),
        ("Degraded", "Ready", "ArchiveFailing", ARCHIVE),
        ("Degraded", "Ready", "FlowsMissed", ARCHIVE),
        ("Degraded", "Ready", "ArchiveUnknown", ARCHIVE),
    ] {
        assert_eq!(
            verdict(&with(|o| set_condition(o, phase, type_, reason))),
            (line, Level::Warning, false)
        );
    }
}

#[test]
fn failing_delivery_is_a_problem_and_late_delivery_warns() {
    let of = |problem: Option<&str>| {
        let search = json!({"storedObservations": 0, "lostObservations": 0, "waitingObservations": 1,
            "waitingSince": "1969-12-31T23:00:00Z", "problem": problem});
        verdict(&with(|o| o.taps[0]["status"]["targets"][0]["search"] = search))
    };
    assert_eq!(of(Some("read-only")), (SEARCH, Level::Problem, false));
    assert_eq!(of(None), (SEARCH, Level::Warning, true));
}

#[test]
fn further_tap_needs_its_pod_and_leaves_detection_alone() {
    let faults: [fn(&mut Value); 2] = [
        |tap| report(tap, Kind::NoRules, "why"),
        |tap| tap["metadata"]["uid"] = json!("no-pod"),
    ];
    for fault in faults {
        let checks = with(|o| {
            o.taps.push(o.taps[0].clone());
            o.taps[1]["metadata"]["name"] = json!("dmz");
            fault(&mut o.taps[1]);
        });
        assert_eq!(verdict(&checks), (COVERAGE, Level::Problem, false));
        assert!(checks[0].text().contains("tap dmz"));
    }
}

#[test]
fn counter_in_a_message_is_no_change() {
    let of = |kind, message| with(|o| report(&mut o.taps[0], kind, message)).remove(0);
    assert!(of(Kind::PacketLoss, "2 %").is_same(&of(Kind::PacketLoss, "3 %")));
    assert!(!of(Kind::PacketLoss, "2 %").is_same(&of(Kind::FramesCut, "2 %")));
}

#[test]
fn joined_sensor_reports_silence_unless_the_link_is_declared_quiet() {
    let (mut facts, mut monitors) = (healthy(), LinkMonitors::default());
    facts.objects = Err("no API server".into());
    facts.now += Duration::from_secs(301);
    let mut taps = |fields| {
        facts.attachments = Ok(vec![attachment(&fields)]);
        let found = faulty(&facts, &mut monitors)
            .into_iter()
            .find(|check| check.name == TAPS);
        found.map(|check| check.text())
    };
    assert!(
        taps(json!({}))
            .unwrap()
            .starts_with("tap mirror: Silent since 1970-01-01T00:00:00Z")
    );
    assert!(
        taps(json!({"attachedAtNs": 300_000_000_000_u64})).is_some(),
        "captured has restarted"
    );
    assert_eq!(taps(json!({"maxSilenceMs": 3_600_000})), None);
    assert!(
        taps(json!({"maxSilenceMs": 3_600_000, "linkUp": false}))
            .unwrap()
            .starts_with("tap mirror: LinkDown: ")
    );
}
