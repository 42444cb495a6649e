use trawl_audit::Entry;

use super::*;

const BACKUP_HOUR: i64 = 10;
const LIFT: &str = "its legal hold may be lifted";

fn at(hour: i64) -> Timestamp {
    Timestamp::from_second(hour * 3600).unwrap()
}

fn entry(hour: i64, uid: &str, action: &str, message: &str) -> Entry {
    let entry = json!({"recordedAt": at(hour), "action": action, "decision": "allowed", "reason": "", "message": message,
        "actor": {"username": "erin"}, "requestID": "", "stableKey": "", "initiatedBy": "",
        "resource": {"group": "trawl.cloud", "kind": "CaptureJob", "namespace": "site", "name": "job", "uid": uid}});
    serde_json::from_value(entry).unwrap()
}

fn created() -> Entry {
    entry(
        0,
        "first",
        "capturejob.manual_create",
        "this CaptureJob may be created",
    )
}

fn adopted(hour: i64) -> Entry {
    entry(
        hour,
        "second",
        "capturejob.manual_create",
        "this CaptureJob may adopt the stored capture of the CaptureJob first",
    )
}

fn change(hour: i64, uid: &str, message: &str) -> Entry {
    entry(hour, uid, "retention.change", message)
}

fn hold(until: i64) -> String {
    format!("it may be under a legal hold until {}: case 17", at(until))
}

/// The step at hour 20 for a capture that ended at hour 1, with a retention of a day.
fn step(saved_hold: Option<i64>, entries: &[Entry], hold_until: Option<i64>) -> String {
    let job = json!({"kind": "CaptureJob", "metadata": {"name": "job", "uid": "first"}, "spec": {"retention": "24h"},
        "status": {"phase": "Completed", "completedAt": at(1), "artifact": {}}});
    let mut job: Object = serde_json::from_value(job).unwrap();
    job.set_hold(
        saved_hold
            .map(|until| LegalHold {
                by: "erin".into(),
                reason: "saved".into(),
                until: at(until),
            })
            .as_ref(),
    );
    let backup = Backup {
        namespace: "site".into(),
        created_at: at(BACKUP_HOUR),
        namespace_deleted: false,
        missing: Vec::new(),
        items: vec![job],
    };
    let mut history = History::new("site");
    entries.iter().for_each(|entry| history.add(entry));
    let sources = Sources {
        backups: &[backup],
        history: &history,
        stored: None,
        hold_until: hold_until.map(at),
        now: at(20),
    };
    match &plan(&sources, std::iter::empty())[..] {
        [(_, Step::Create(job))] => match job.hold() {
            Some(hold) => format!("held until {}", hold.until.as_second() / 3600),
            None => format!("kept for {}", retention(job).as_secs() / 3600),
        },
        [(_, other)] => format!("{other:?}"),
        steps => panic!("{steps:?}"),
    }
}

#[test]
fn last_change_after_the_backup_decides() {
    let retention = |to| format!("the retention of this CaptureJob may change from 24h to {to}");
    for (saved, message, expected) in [
        (None, hold(99), "held until 99"),
        (Some(99), hold(50), "held until 50"),
        (Some(99), LIFT.into(), "kept for 24"),
        (Some(99), retention("2h"), "held until 99"),
        (None, retention("2h"), "RetentionOver"),
        (
            None,
            format!("{}; {}", retention("2h"), hold(99)),
            "held until 99",
        ),
        (Some(99), format!("{}; {LIFT}", retention("2d")), "kept for 48"),
        (None, format!("{}; {LIFT}", hold(99)), "held until 99"),
        (Some(99), format!("unproven caller: {LIFT}"), "held until 99"),
        (None, format!("unproven caller: {}", hold(99)), "held until 99"),
        (
            None,
            "it may be under a legal hold until soon".into(),
            "HoldUnknown",
        ),
        (None, "the wording of a later version".into(), "HoldUnknown"),
    ] {
        assert_eq!(
            step(saved, &[created(), change(11, "first", &message)], None),
            expected,
            "{message}"
        );
    }
}

#[test]
fn record_before_the_backup_only_extends_a_hold() {
    assert_eq!(step(Some(99), &[change(9, "first", LIFT)], None), "held until 99");
    assert_eq!(
        step(None, &[change(9, "first", &hold(99))], None),
        "held until 99"
    );
}

#[test]
fn denied_and_foreign_records_lift_nothing() {
    let [mut denied, mut foreign] = [11, 12].map(|hour| change(hour, "first", LIFT));
    denied.decision = trawl_audit::Decision::Denied;
    foreign.resource.namespace = "other".into();
    let same_name = change(13, "other", LIFT);
    assert_eq!(
        step(Some(99), &[created(), denied, foreign, same_name], None),
        "held until 99"
    );
}

#[test]
fn hold_follows_the_capture_through_earlier_restores() {
    let mut entries = vec![created(), change(11, "first", &hold(99)), adopted(12)];
    assert_eq!(step(None, &entries, None), "held until 99");
    entries.push(change(14, "second", LIFT));
    assert_eq!(step(None, &entries, None), "kept for 24");
    let failure = "Pending -> Failed: this CaptureJob was restored, and is not run a second time";
    entries.insert(3, entry(13, "second", "capturejob.transition", failure));
    assert_eq!(step(None, &entries, None), "held until 99");
}

#[test]
fn ledger_that_begins_after_the_backup_proves_nothing() {
    for entries in [&[][..], &[adopted(12)]] {
        assert_eq!(step(Some(30), entries, None), "HoldUnknown");
        assert_eq!(step(Some(30), entries, Some(50)), "held until 50");
        assert_eq!(step(Some(99), entries, Some(50)), "held until 99");
    }
    assert_eq!(step(None, &[created()], Some(50)), "kept for 24");
}

#[test]
fn only_a_confirmed_deletion_leaves_a_job_out() {
    let mut deletion = entry(11, "first", "artifact.expire", "");
    assert_eq!(step(None, &[created(), deletion.clone()], None), "kept for 24");
    deletion.decision = trawl_audit::Decision::Succeeded;
    assert_eq!(step(None, &[created(), deletion], None), "NoCapture");
}
