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

/// The job of the capture `first`, which ended at hour 1, with a retention of a day.
fn job(uid: &str, held_until: Option<i64>) -> Object {
    let job = json!({"kind": "CaptureJob", "spec": {"retention": "24h"},
        "metadata": {"name": "job", "uid": uid, "annotations": {"trawl.cloud/capture-uid": "first"}},
        "status": {"phase": "Completed", "completedAt": at(1), "artifact": {}}});
    let mut job: Object = serde_json::from_value(job).unwrap();
    let hold = held_until.map(|until| LegalHold {
        by: "erin".into(),
        reason: "saved".into(),
        until: at(until),
    });
    job.set_hold(hold.as_ref());
    job
}

/// Captures by their UID and the hour of their end.
fn store(captures: &[(&str, i64)]) -> StoreListing {
    let captures = captures.iter().map(|&(uid, hour)| {
        let mut job = job(uid, None);
        job.metadata.annotations = None;
        (
            uid.into(),
            Ok(StoredCapture {
                job,
                ended_at: at(hour),
            }),
        )
    });
    captures.collect()
}

#[derive(Default)]
struct Site {
    saved: Option<Object>,
    live: Option<Object>,
    stored: Option<StoreListing>,
    hold_until: Option<i64>,
}

impl Site {
    /// The steps at hour 20.
    fn steps(&self, entries: &[Entry]) -> Vec<String> {
        let backup = Backup {
            namespace: "site".into(),
            created_at: at(BACKUP_HOUR),
            namespace_deleted: false,
            missing: Vec::new(),
            items: Vec::from_iter(self.saved.clone()),
        };
        let mut history = History::new("site");
        for entry in entries {
            history.add(entry);
        }
        let sources = Sources {
            backups: &[backup],
            history: &history,
            stored: self.stored.as_ref(),
            hold_until: self.hold_until.map(at),
            now: at(20),
        };
        let held = |hold: LegalHold| format!("held until {}", hold.until.as_second() / 3600);
        let steps = plan(&sources, self.live.iter())
            .into_iter()
            .map(|(_, step)| match step {
                Step::Create(job) => job
                    .hold()
                    .map_or_else(|| format!("kept for {}", retention(&job).as_secs() / 3600), held),
                Step::Check(Some(hold)) => held(hold),
                other => format!("{other:?}"),
            });
        steps.collect()
    }

    #[track_caller]
    fn assert_reports(&self, entries: &[Entry], kind: &str, words: &str) {
        let steps = self.steps(entries);
        assert!(
            steps
                .iter()
                .any(|step| step.starts_with(kind) && step.contains(words)),
            "{steps:?}"
        );
    }
}

/// The step for a job that is only in the backup.
fn step(saved_hold: Option<i64>, entries: &[Entry], hold_until: Option<i64>) -> String {
    let site = Site {
        saved: Some(job("first", saved_hold)),
        hold_until,
        ..Site::default()
    };
    let mut steps = site.steps(entries);
    steps.retain(|step| !step.starts_with("Warning"));
    steps.join(", ")
}

fn deleted(hour: i64) -> Entry {
    Entry {
        decision: trawl_audit::Decision::Succeeded,
        ..entry(hour, "first", "artifact.expire", "")
    }
}

fn completed(hour: i64, uid: &str) -> Entry {
    entry(
        hour,
        uid,
        "capturejob.transition",
        "Storing -> Completed: 10 packets",
    )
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

#[test]
fn reason_that_the_ledger_has_redacted_still_holds() {
    for reason in [
        "\u{200b}".into(),
        "token=é ".repeat(28),
        "a: \"b\"; \\".into(),
        hold(21),
    ] {
        let message = trawl_api::sanitize(&hold(99).replace("case 17", &reason));
        assert_eq!(
            step(None, &[created(), change(11, "first", &message)], None),
            "held until 99",
            "{reason}"
        );
    }
}

#[test]
fn unproven_caller_only_extends_a_retention() {
    for (to, expected) in [("48h", "kept for 48"), ("2h", "kept for 24")] {
        let message =
            format!("unproven caller: the retention of this CaptureJob may change from 24h to {to}");
        assert_eq!(
            step(None, &[created(), change(11, "first", &message)], None),
            expected
        );
    }
}

#[test]
fn outdated_ledger_proves_nothing_although_it_was_continued() {
    let site = Site {
        saved: Some(job("first", None)),
        stored: Some(store(&[("first", 1), ("unrecorded", 7)])),
        ..Site::default()
    };
    let continued = |hour| entry(hour, "", "networktap.create", "");
    for (next, expected) in [
        (continued(19), "HoldUnknown"),
        (continued(8), "kept for 24"),
        (change(19, "first", &hold(99)), "held until 99"),
        (change(5, "first", &hold(99)), "HoldUnknown"),
    ] {
        assert_eq!(site.steps(&[created(), next]), [expected, "HoldUnknown"]);
    }
}

#[test]
fn ledger_that_lacks_a_saved_job_proves_nothing() {
    let mut saved = job("second", None);
    saved.metadata.creation_timestamp = Some(at(5).into());
    let site = Site {
        saved: Some(saved),
        ..Site::default()
    };
    assert_eq!(site.steps(&[created()]), ["HoldUnknown"]);
    assert_eq!(site.steps(&[created(), adopted(5)]), ["kept for 24"]);
}

#[test]
fn job_from_an_etcd_snapshot_gets_its_later_hold() {
    let site = Site {
        live: Some(job("first", None)),
        ..Site::default()
    };
    let entries = [
        created(),
        change(11, "first", &hold(99)),
        change(12, "first", LIFT),
    ];
    assert_eq!(site.steps(&entries[..2]), ["held until 99"]);
    assert_eq!(site.steps(&entries), [""; 0]);
}

#[test]
fn existing_job_with_an_unknown_hold_is_reported_or_held() {
    let mut site = Site {
        live: Some(job("second", None)),
        ..Site::default()
    };
    site.assert_reports(&[], "Problem", "hold is unknown");
    site.assert_reports(&[adopted(12)], "Problem", "hold is unknown");
    site.hold_until = Some(50);
    assert_eq!(site.steps(&[adopted(12)]), ["held until 50"]);
    assert_eq!(site.steps(&[created(), adopted(12)]), ["Check(None)"]);
    site.saved = Some(job("second", None));
    assert_eq!(site.steps(&[]), ["Check(None)"], "this job was never lost");
}

#[test]
fn existing_job_that_lost_a_longer_retention_is_reported() {
    let site = Site {
        live: Some(job("second", None)),
        ..Site::default()
    };
    let extended = change(
        11,
        "first",
        "the retention of this CaptureJob may change from 24h to 9d",
    );
    site.assert_reports(&[created(), extended, adopted(12)], "Problem", "9d");
}

#[test]
fn capture_that_ended_after_the_backup_is_missed_in_the_store() {
    let mut running = job("first", None);
    running.fields["status"] = json!({"phase": "Capturing"});
    for saved in [Some(running), None] {
        let site = Site {
            saved,
            stored: Some(store(&[])),
            ..Site::default()
        };
        site.assert_reports(&[created(), change(11, "first", &hold(99))], "Problem", "store");
        site.assert_reports(&[created(), completed(11, "first")], "Problem", "store");
        for entries in [
            &[created()][..],
            &[completed(11, "first"), deleted(12)],
            &[completed(-999, "first")],
        ] {
            assert!(site.steps(entries).iter().all(|step| step == "NoCapture"));
        }
    }
}

#[test]
fn deleted_capture_does_not_return_from_a_copy_of_the_store() {
    let site = Site {
        saved: Some(job("first", None)),
        stored: Some(store(&[("first", 1)])),
        ..Site::default()
    };
    let entries = [created(), deleted(11), adopted(12), completed(12, "second")];
    site.assert_reports(&entries[..2], "Warning", "was deleted");
    assert_eq!(site.steps(&entries[..2]).len(), 1);
    assert_eq!(site.steps(&entries), ["kept for 24"]);
}

#[test]
fn saved_hold_is_not_dropped_in_silence() {
    let site = Site {
        saved: Some(job("first", Some(99))),
        ..Site::default()
    };
    for message in [LIFT.into(), hold(50)] {
        site.assert_reports(
            &[created(), change(11, "first", &message)],
            "Warning",
            "lifted or shortened",
        );
    }
    assert_eq!(
        site.steps(&[created(), change(11, "first", &hold(100))]),
        ["held until 100"]
    );
}

#[test]
fn unverified_file_is_reported_with_its_key_and_hold() {
    let site = |reason: &str, stored| {
        let mut failed = job("first", None);
        failed.metadata.namespace = Some("site".into());
        failed.fields["status"] = json!({"phase": "Failed", "completedAt": at(1), "retentionDeadline": at(25),
            "failure": {"reason": reason, "message": "", "failedPhase": "Storing", "attempts": 1}});
        Site {
            saved: Some(failed),
            stored,
            ..Site::default()
        }
    };
    let held = [created(), change(11, "first", &hold(99))];
    let untrusted = StoreListing::from([("first".into(), Err("untrusted".into()))]);
    for stored in [
        None,
        Some(store(&[])),
        Some(store(&[("first", 1)])),
        Some(untrusted),
    ] {
        let site = site("ArtifactMismatch", stored);
        assert_eq!(site.steps(&held).len(), 1);
        site.assert_reports(&held, "Warning", "captures/site/first/capture.pcapng");
        site.assert_reports(&held, "Warning", "hold until 1970-01-05T03:00:00Z: case 17");
        site.assert_reports(&[created()], "Warning", "has no legal hold");
        site.assert_reports(&[], "Warning", "may be under a legal hold");
    }
    assert_eq!(
        site("ArtifactMismatch", None).steps(&[created(), deleted(12)]),
        ["NoCapture"]
    );
    let late = site("ArtifactMissing", Some(store(&[("first", 1)])));
    assert_eq!(late.steps(&held), ["held until 99"]);
}
