use serde_json::{Value, json};

use super::Presence::*;
use super::*;
use trawl_testbed::reports::{ago, archive, archived, stored_alert, tap};

fn presence(
    seconds: i64,
    stored: Value,
    taps: Option<&[NetworkTap]>,
    captures: Option<&Captures>,
) -> Presence {
    let alert = stored_alert(seconds, stored);
    let judge = PacketJudge {
        files: None,
        index: &alert.packets,
        taps,
        captures,
        now: ago(0),
    };
    judge.judge(&alert.observation).unwrap().presence
}

#[test]
fn status_of_the_archive_overrules_the_stored_outcome() {
    let loss = |cause, rule: Option<u32>, until| json!([{"cause": cause, "ruleID": rule, "from": ago(2000), "until": ago(until), "events": 3}]);
    let own = Some(2_019_401);
    for (changes, expected) in [
        (json!({}), Archived),
        (json!({"oldestEventTime": ago(1000)}), Archived),
        (json!({"losses": loss("Evicted", Some(7), 500)}), Archived),
        (json!({"losses": loss("Evicted", own, 1001)}), Archived),
        (json!({"losses": loss("Evicted", own, 1000)}), MaybeGone),
        (json!({"losses": loss("Damaged", None, 500)}), MaybeGone),
        (
            json!({"losses": loss("Evicted", own, 500), "oldestEventTime": ago(400)}),
            Evicted,
        ),
        (json!({"oldestEventTime": ago(999)}), Lost),
        (json!({"oldestEventTime": null, "events": 0}), Lost),
        (json!({"oldestEventTime": null, "events": null}), Unknown),
        (json!({"problem": "/a is locked", "events": null}), Unknown),
        (json!({"problem": "2 files in /a cannot be read"}), Archived),
        (
            json!({"problem": "reworded", "problemCause": "HistoryMiss"}),
            Archived,
        ),
        (
            json!({"problem": "reworded", "problemCause": "Unreadable"}),
            Unknown,
        ),
        (
            json!({"problem": "reworded", "problemCause": "OfALaterVersion"}),
            Unknown,
        ),
        (
            json!({"problem": "/srv/changsha is nearly full", "problemCause": "Other"}),
            Archived,
        ),
    ] {
        let taps = [tap(archive(changes.clone()))];
        assert_eq!(
            presence(1000, archived("Whole"), Some(&taps), None),
            expected,
            "{changes}"
        );
    }
}

#[test]
fn flow_is_unknown_without_a_fresh_report_of_its_archive() {
    let with = |field: &str, value| {
        let mut report = archive(json!({}));
        report[field] = value;
        Some(vec![tap(report)])
    };
    for taps in [
        None,
        Some(Vec::new()),
        with("archive", Value::Null),
        with("nodeName", json!("other")),
        with("heartbeatTime", json!(ago(91))),
    ] {
        assert_eq!(presence(1000, archived("Whole"), taps.as_deref(), None), Unknown);
    }
}

#[test]
fn first_flow_is_archived_before_a_report_counts_it() {
    let taps = [tap(archive(json!({"events": 0, "oldestEventTime": null})))];
    assert_eq!(presence(5, archived("Whole"), Some(&taps), None), Archived);
}

#[test]
fn absent_outcome_differs_from_a_bad_one() {
    let mut expired = archived("Whole");
    expired["archive"]["expires_at"] = json!(ago(0));
    for (seconds, stored, expected) in [
        (1000, archived("Partial"), Partial),
        (1000, archived("Missing"), Missed),
        (1000, archived("OfALaterRelease"), Missed),
        (1000, expired, Expired),
        (1000, json!({"matched": false}), NotKept),
        (1000, json!({"matched": true}), Unknown),
        (5, json!({"matched": true}), Pending),
        (8 * 86_400, json!({"matched": true}), NotKept),
        (8 * 86_400, json!({}), Unknown),
    ] {
        assert_eq!(
            presence(seconds, stored.clone(), Some(&[tap(archive(json!({})))]), None),
            expected,
            "{stored}"
        );
    }
}

#[test]
fn capture_counts_only_with_its_file_and_a_true_verdict() {
    let job = |phase, verdict, deadline| {
        let condition = json!({"type": "EventCaptured", "status": verdict, "reason": "", "message": "", "lastTransitionTime": ago(0)});
        let status = json!({"phase": phase, "retentionDeadline": ago(deadline), "conditions": [condition]});
        Some(Captures::from([(
            "auto-1".into(),
            CaptureState::of(&serde_json::from_value(status).unwrap()),
        )]))
    };
    for (captures, expected) in [
        (job("Completed", "True", -9), [Captured, Joined]),
        (job("Completed", "True", 0), [Expired; 2]),
        (job("Completed", "False", -9), [Missed, Unknown]),
        (job("Completed", "Unknown", -9), [Unknown; 2]),
        (job("Failed", "True", -9), [Unknown; 2]),
        (job("Capturing", "Unknown", -9), [Pending; 2]),
        (Some(Captures::new()), [Expired; 2]),
        (None, [Unknown; 2]),
    ] {
        let found = ["captures", "joined"].map(|field| {
            presence(
                1000,
                json!({"matched": true, field: ["auto-1"]}),
                Some(&[tap(json!({}))]),
                captures.as_ref(),
            )
        });
        assert_eq!(found, expected);
    }
}
