//! Status, witness and the schedule of drills.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use trawl_api::{CapturePolicyStatus, NetworkTap, Reason};

use super::super::sources::{Source, Sources};
use super::super::status::{PolicyFacts, derive, is_urgent};
use super::*;

struct Scene {
    policy: CapturePolicy,
    tap: Option<NetworkTap>,
    engine: Engine,
    sources: Sources,
    dependency: Option<Problem>,
}

impl Scene {
    fn new(sample: &str) -> Self {
        let policy = object(sample, "p", json!({"rateLimit": {"maxCapturesPerHour": 1}}));
        let target = json!({
            "nodeName": NODE, "interface": "i", "reporterInstance": "r", "heartbeatTime": at(0), "packetsObserved": 1,
            "duplication": "Unknown", "rejectedRecords": 0, "analyzers": [{"name": "Suricata", "healthy": true}],
        });
        let accepted = json!({"type": "Accepted", "status": "True", "observedGeneration": 1, "lastTransitionTime": at(0)});
        let status = json!({"phase": "Active", "targets": [target], "conditions": [accepted]});
        let tap = serde_saphyr::from_str(include_str!(
            "../../../../../deploy/samples/networktap-mirror.yaml"
        ))
        .unwrap();
        let tap = merged(
            tap,
            json!({"metadata": {"uid": TAP, "generation": 1}, "status": status}),
        );
        let mut sources = Sources::default();
        sources.add_poll(TAP, NODE, 0, at(0));
        Self {
            engine: engine_of(std::slice::from_ref(&policy)),
            policy,
            tap: serde_json::from_value(tap).unwrap(),
            sources,
            dependency: None,
        }
    }

    fn status(&mut self) -> CapturePolicyStatus {
        self.engine.update_counts();
        let Self {
            policy,
            tap,
            engine,
            sources,
            dependency,
        } = self;
        derive(&PolicyFacts {
            policy,
            tap: tap.as_ref(),
            engine,
            sources,
            dependency: dependency.as_ref(),
            now: at(1000),
        })
    }

    #[track_caller]
    fn shows(&mut self, type_: &str, expected: &str) {
        let status = self.status();
        let c = status.conditions.iter().find(|c| c.type_ == type_).unwrap();
        let found = format!(
            "{} {} {}: {}",
            status.phase.unwrap(),
            c.status,
            c.reason,
            c.message
        );
        assert!(found.starts_with(expected), "{found}");
    }

    fn set_archive(&mut self, changes: Value) {
        let archive = merged(json!({"events": 1, "missedEvents": 0}), changes);
        self.tap().status.as_mut().unwrap().targets[0].archive = serde_json::from_value(archive).unwrap();
    }

    fn tap(&mut self) -> &mut NetworkTap {
        self.tap.as_mut().unwrap()
    }
}

#[test]
fn each_problem_takes_precedence_over_those_before() {
    let mut scene = Scene::new(ON_ALERTS);
    scene.shows("Ready", "Armed True Accepted: never proved");
    scene.dependency = Some(Problem::new(Reason::AuditUnavailable, ""));
    scene.shows("Ready", "Degraded False AuditUnavailable");
    jobs(&mut scene.engine, &alert(0, json!({})), at(0));
    scene.shows(
        "Ready",
        "RateLimited False RateLimited: maxCapturesPerHour (1) is reached until 2027-01-15T09:00:00Z",
    );
    scene.tap().status.as_mut().unwrap().targets[0].analyzers[0].healthy = false;
    scene.shows(
        "Ready",
        "Degraded False SourceDisconnected: Suricata on node sensor-1",
    );
    scene.sources.expire(at(25_000));
    scene.shows(
        "Ready",
        "Degraded False SourceDisconnected: the sensor on node sensor-1",
    );
    scene.tap().spec.analyzers.suricata.enabled = false;
    scene.shows(
        "Ready",
        "Degraded False SourceDisconnected: the NetworkTap runs no Suricata",
    );
    scene.tap().metadata.generation = Some(2);
    scene.shows("Ready", "Degraded False TapNotActive");
    scene.tap = None;
    scene.shows("Ready", "Degraded False TapNotFound");
    scene.policy.spec.trigger.suricata_alert = None;
    scene.shows("Ready", "Degraded False InvalidSpec: spec.trigger.suricataAlert");
    scene.policy.spec.armed = false;
    scene.shows("Ready", "Disarmed False Disarmed");
}

#[test]
fn policy_on_drops_needs_relay_on_every_node_of_its_tap() {
    let mut scene = Scene::new(ON_DROPS);
    scene.shows(
        "SourceConnected",
        "Degraded False SourceDisconnected: the worker has no Hubble Relay",
    );
    scene.sources.hubble = Ok(["other".into()].into());
    scene.shows(
        "SourceConnected",
        "Degraded False SourceDisconnected: Hubble Relay is not connected to node sensor-1",
    );
    scene.sources.hubble = Ok([NODE.into()].into());
    scene.shows(
        "TapResolved",
        "Armed True TapResolved: the tap is a MirrorInterface",
    );
    scene.shows(
        "Accepted",
        "Armed True Accepted: drops by an explicit deny rule do not match",
    );
    scene
        .engine
        .evaluate(&drop_between(0, "10.0.0.1", "10.0.0.2"), at(0));
    scene.engine.evaluate(&drop_between(0, "", ""), at(0));
    scene.shows("Ready", "Armed True Accepted: 1 of 5 drops between two hosts within 1m; an event at 2027-01-15T08:00:00Z was not captured: the event has no usable IP");
}

#[test]
fn failure_of_the_last_capture_is_shown() {
    let mut scene = Scene::new(ON_ALERTS);
    scene.policy.spec.rate_limit.max_captures_per_hour = 2;
    let mut job = jobs(&mut scene.engine, &alert(0, json!({})), at(0)).remove(0);
    let failure = json!({"reason": "UploadFailed", "message": "", "failedPhase": "Storing", "attempts": 1});
    job.status = serde_json::from_value(json!({"phase": "Failed", "failure": failure})).unwrap();
    scene.engine.add_job(&job, at(0));
    scene.shows("Ready", "Armed True Accepted: its last capture auto-");
    scene.shows("CapturesComplete", "Armed False CapturesIncomplete");
}

#[test]
fn lost_alerts_are_one_gap_for_a_quarter_of_an_hour() {
    let mut scene = Scene::new(ON_ALERTS);
    let gap = scene.sources.add_poll(TAP, NODE, 3, at(0)).unwrap();
    scene.sources.add_gap(Source::Sensors(TAP.into()), gap, at(0));
    scene.shows(
        "SourceConnected",
        "Armed True SourceGap: at 2027-01-15T08:00:00Z: the sensor on node sensor-1 lost 3",
    );
    assert_eq!(scene.sources.add_poll(TAP, NODE, 3, at(900_000)), None);
    scene.sources.expire(at(900_000));
    scene.shows("SourceConnected", "Armed True SourceConnected");
}

#[test]
fn stored_trigger_time_from_the_future_is_not_restored() {
    let mut scene = Scene::new(ON_ALERTS);
    scene.engine.evaluate(&alert(0, json!({})), at(0));
    let stored = serde_json::from_value(json!({"lastTriggerTime": "2099-01-01T00:00:00Z"})).unwrap();
    scene.engine.restore("p", &stored, at(0));
    assert_eq!(scene.engine.counts("p").last_trigger, Some(at(0)));
}

#[test]
fn flush_with_unknown_result_loses_and_doubles_nothing() {
    let mut scene = Scene::new(ON_ALERTS);
    let stored = serde_json::from_value(json!({"decisions": {"notMatched": 10}})).unwrap();
    scene.engine.restore("p", &stored, at(0));
    scene
        .engine
        .evaluate(&alert(0, json!({"alert": {"severity": 4}})), at(0));
    let first = scene.status();
    scene
        .engine
        .evaluate(&alert(1, json!({"alert": {"severity": 4}})), at(0));
    assert!(!is_urgent(&first, &scene.status()));
    for either in [stored, first] {
        scene.engine.restore("p", &either, at(0));
        assert_eq!(scene.status().decisions.unwrap().not_matched, 12);
    }
}

#[test]
fn witness_writes_phase_and_two_conditions_once() {
    let mut scene = Scene::new(ON_ALERTS);
    assert_eq!(witness::decide(&scene.policy, Some(at(0)), at(89_999)), None);
    assert_eq!(
        witness::decide(&object(ON_ALERTS, "p", json!({"armed": false})), None, at(0)),
        None
    );
    assert!(witness::decide(&scene.policy, None, at(0)).is_some());
    let written = witness::decide(&scene.policy, Some(at(0)), at(90_000)).unwrap();
    assert_eq!(
        (
            json!(written).as_object().unwrap().len(),
            written.conditions.len()
        ),
        (2, 2)
    );
    scene.policy.status = Some(written);
    assert_eq!(witness::decide(&scene.policy, Some(at(0)), at(100_000)), None);
}

#[test]
fn proof_belongs_to_one_policy_and_one_spec() {
    let mut policy = object(ON_ALERTS, "p", json!({}));
    let proof = json!({"at": at(0), "generation": 1, "capture": "c", "packets": 1});
    let result = json!({"policyUID": "p", "id": "i", "finishedAt": at(0), "lastProof": proof}).to_string();
    policy.metadata.annotations =
        serde_json::from_value(json!({"trawl.cloud/drill-every": "1h", "trawl.cloud/drill-result": result}))
            .unwrap();
    assert_eq!(
        [3_599_999, 3_600_000].map(|now| drill::is_due(&policy, at(now))),
        [false, true]
    );
    assert_eq!(
        drill::describe(&policy),
        "last proved by a drill at 2027-01-15T08:00:00Z"
    );
    assert!(drill::is_proved(&policy));
    policy.metadata.generation = Some(2);
    assert!(!drill::is_proved(&policy));
    assert!(drill::describe(&policy).ends_with("before its spec or its tap was changed"));
    policy.metadata.uid = Some("copy".into());
    assert!(drill::is_due(&policy, at(0)) && drill::describe(&policy).starts_with("never"));
}

#[test]
fn pre_trigger_beyond_a_full_history_is_a_warning() {
    let mut scene = Scene::new(ON_ALERTS);
    for (filled_ms, reach_ms, expected) in [
        (
            None,
            None,
            "Armed Unknown HistoryUnknown: node sensor-1 does not report",
        ),
        (
            Some(2_000),
            None,
            "Armed Unknown HistoryUnknown: the history on node sensor-1",
        ),
        (Some(600_000), None, "Armed True HistorySufficient"),
        (Some(10_000), Some(10_000), "Armed True HistorySufficient"),
        (
            Some(1_600),
            Some(1_600),
            "Armed False HistoryTooShort: preTrigger is 10s, but the history on node sensor-1 reaches only 1.6 s",
        ),
    ] {
        let target = &mut scene.tap().status.as_mut().unwrap().targets[0];
        target.history_from = filled_ms.map(|filled| Time(at(0) - Duration::from_millis(filled)));
        target.history_reach_milliseconds = reach_ms;
        scene.shows("HistorySufficient", expected);
    }
    scene.sources.expire(at(25_000));
    scene.shows("HistorySufficient", "Degraded Unknown HistoryUnknown");
    scene.tap = None;
    scene.shows("HistorySufficient", "Degraded Unknown HistoryUnknown: no node");
}

#[test]
fn capture_without_its_packets_is_reported_for_a_day() {
    let mut scene = Scene::new(ON_ALERTS);
    scene.policy.spec.rate_limit.max_captures_per_hour = 9;
    let template = jobs(&mut scene.engine, &alert(0, json!({})), at(0)).remove(0);
    scene.shows("CapturesComplete", "Armed Unknown NoCaptures");
    let finish = |scene: &mut Scene, name: &str, hours_ago: u64, status: &str| {
        let checked = json!({"type": "EventCaptured", "status": status, "message": "the cause", "lastTransitionTime": at(0)});
        let requested_at = at(0) - Duration::from_secs(hours_ago * 3600);
        let status = json!({"phase": "Completed", "requestedAt": requested_at, "conditions": [checked]});
        let job = merged(
            json!(template),
            json!({"metadata": {"name": name}, "status": status}),
        );
        scene.engine.add_job(&serde_json::from_value(job).unwrap(), at(0));
    };
    finish(&mut scene, "unchecked", 1, "Unknown");
    scene.shows("CapturesComplete", "Armed Unknown NoCaptures");
    finish(&mut scene, "old", 30, "False");
    scene.shows("CapturesComplete", "Armed False CapturesIncomplete");
    finish(&mut scene, "good", 2, "True");
    scene.shows("CapturesComplete", "Armed True CapturesComplete");
    finish(&mut scene, "empty", 20, "False");
    scene.shows(
        "CapturesComplete",
        "Armed False CapturesIncomplete: packets of the event are missing in 1 of 2 recent captures, last in empty: the cause",
    );
}

#[test]
fn spent_share_warns_and_leaves_the_policy_armed() {
    let mut scene = Scene::new(ON_ALERTS);
    let limits = &mut scene.policy.spec.rate_limit;
    (limits.max_captures_per_hour, limits.max_captures_per_rule) = (10, Some(1));
    scene.shows("WithinRateLimit", "Armed True WithinRateLimit");
    jobs(&mut scene.engine, &alert(0, json!({})), at(0));
    scene.shows(
        "WithinRateLimit",
        "Armed True ShareLimited: maxCapturesPerRule is reached for rule 7 until 2027-01-15T09:00:00Z",
    );
}

#[test]
fn policy_shows_what_its_archive_misses_and_loses() {
    let mut scene = Scene::new(ON_ALERTS);
    let loss = |rule, time| json!({"losses": [{"cause": "Damaged", "ruleID": rule, "from": time, "until": time, "events": 3}]});
    for (archive, expected) in [
        (json!({}), "Armed True FlowsArchived"),
        (loss(7, at(0)), "Armed True FlowsLost"),
        (
            json!({"losses": [{"cause": "Evicted", "from": at(0), "until": at(0), "events": 3}]}),
            "Armed True FlowsArchived",
        ),
        (loss(0, at(0)), "Armed True FlowsArchived"),
        (loss(7, Timestamp::UNIX_EPOCH), "Armed True FlowsArchived"),
        (json!({"events": null}), "Armed Unknown ArchiveUnknown"),
        (
            json!({"problem": "reworded", "problemCause": "HistoryMiss"}),
            "Armed False FlowsMissed",
        ),
        (
            json!({"problem": crate::archive::HISTORY_MISS, "problemCause": "OfALaterVersion"}),
            "Degraded False ArchiveFailing",
        ),
        (
            json!({"problem": "full"}),
            "Degraded False ArchiveFailing: the archive on node sensor-1: full",
        ),
    ] {
        scene.set_archive(archive);
        scene.shows("FlowsArchived", expected);
    }
    jobs(&mut scene.engine, &alert(0, json!({})), at(0));
    scene.shows("Ready", "Degraded False ArchiveFailing");
}

#[test]
fn archive_of_size_0_degrades_only_a_policy_that_needs_it() {
    for (archive_flows, create_jobs, expected) in [
        (None, None, "Armed False ArchiveOff"),
        (Some(true), None, "Degraded False ArchiveFailing"),
        (None, Some(false), "Degraded False ArchiveFailing"),
    ] {
        let mut scene = Scene::new(ON_ALERTS);
        (scene.policy.spec.archive_flows, scene.policy.spec.create_jobs) = (archive_flows, create_jobs);
        scene.set_archive(json!({"events": 0, "limitBytes": 0}));
        scene.shows("FlowsArchived", expected);
        let conditions = scene.status().conditions;
        let problems = conditions.iter().filter_map(trawl_coverage::of_policy_condition);
        assert_eq!(problems.count(), usize::from(expected.starts_with("Degraded")));
    }
}

#[test]
fn sensor_that_never_reports_an_archive_degrades_the_policy() {
    let mut scene = Scene::new(ON_ALERTS);
    scene.set_archive(Value::Null);
    scene.policy.status = Some(scene.status());
    // The clock is set back by an hour.
    for condition in &mut scene.policy.status.as_mut().unwrap().conditions {
        condition.last_transition_time.0 += Duration::from_secs(3600);
    }
    scene.policy.status = Some(scene.status());
    scene.shows("FlowsArchived", "Armed Unknown ArchiveUnknown");
    for condition in &mut scene.policy.status.as_mut().unwrap().conditions {
        condition.last_transition_time.0 -= Duration::from_secs(60);
    }
    scene.shows("Ready", "Degraded False ArchiveUnknown: node sensor-1");
}

#[test]
fn archive_only_policy_is_judged_by_its_archive_alone() {
    let mut scene = Scene::new(ON_DROPS);
    scene.sources.hubble = Ok([NODE.into()].into());
    scene.set_archive(json!({}));
    scene.policy.spec.create_jobs = Some(false);
    scene.dependency = Some(Problem::new(Reason::AuditUnavailable, ""));
    scene.shows("Ready", "Armed True Accepted: the policy archives flows");
    assert!(scene.status().conditions.iter().all(|c| c.status == "True"));
    scene.sources.add_unarchived(TAP, NODE, at(0));
    scene.shows(
        "Ready",
        "Degraded False FlowsMissed: drops that were not archived: 1",
    );
}
