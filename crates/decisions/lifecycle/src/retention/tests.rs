use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::SignedDuration;
use proptest::prelude::*;
use trawl_api::{GoDuration, Outcome};

use super::*;
use crate::capture::ArtifactFact;
use crate::capture::fixture::{Fixture, at, verified};

const HOUR: i64 = 3600;

/// A capture that completed at `at(0)` and is kept for an hour.
fn completed(outcome: Outcome) -> Fixture {
    let mut fixture = Fixture::running();
    fixture.artifact = ArtifactFact::Verified(verified(outcome).into());
    fixture.status = fixture.decide().status.expect("it ends");
    fixture
}

fn decide_at(fixture: &Fixture, seconds: i64, deletion: Deletion) -> Decision {
    decide(&facts(fixture, seconds, deletion))
}

fn facts(fixture: &Fixture, seconds: i64, deletion: Deletion) -> RetentionFacts<'_> {
    RetentionFacts {
        generation: fixture.generation,
        deleting: fixture.deleting,
        spec: &fixture.spec,
        legal_hold: fixture.legal_hold.clone(),
        status: &fixture.status,
        deletion,
        now: at(seconds),
        skipped: Duration::ZERO,
        timing: Timing::default(),
    }
}

fn condition<'a>(status: &'a CaptureJobStatus, type_: &str) -> &'a Condition {
    status
        .conditions
        .iter()
        .find(|c| c.type_ == type_)
        .expect("the condition")
}

fn condition_status(status: &CaptureJobStatus, type_: &str) -> (String, String) {
    let found = condition(status, type_);
    (found.status.clone(), found.reason.clone())
}

fn pair(status: &str, reason: &str) -> (String, String) {
    (status.into(), reason.into())
}

#[test]
fn clock_jump_postpones_deletion_and_its_correction_restores_the_download() {
    let mut fixture = completed(Outcome::Succeeded);
    let after_jump = |seconds| {
        decide(&RetentionFacts {
            skipped: Duration::from_secs(100 * 3600),
            ..facts(&fixture, 100 * HOUR + seconds, Deletion::NotTried)
        })
    };
    assert!(after_jump(HOUR).delete);
    assert!(!is_postponed(&after_jump(HOUR).status.unwrap()));
    let postponed = after_jump(HOUR - 1);
    assert!(!postponed.delete && postponed.overdue);
    fixture.status = postponed.status.unwrap();
    fixture
        .status
        .conditions
        .iter_mut()
        .for_each(|c| c.message.clear());
    assert_eq!(
        condition_status(&fixture.status, "Downloadable"),
        pair("False", "NotDownloadable")
    );
    let corrected = decide_at(&fixture, 60, Deletion::NotTried).status.unwrap();
    for type_ in ["Downloadable", "RetentionEnforced"] {
        assert_eq!(condition_status(&corrected, type_), pair("True", type_));
    }
}

#[test]
fn artifact_expires_exactly_at_its_deadline() {
    let fixture = completed(Outcome::Succeeded);
    let before = decide_at(&fixture, HOUR - 1, Deletion::NotTried);
    assert_eq!(
        (before.delete, before.requeue),
        (false, Some(Duration::from_secs(1)))
    );
    let status = before.status.unwrap();
    assert_eq!(
        condition_status(&status, "RetentionEnforced"),
        pair("True", "RetentionEnforced")
    );
    assert_eq!(
        condition_status(&status, "Downloadable"),
        pair("True", "Downloadable")
    );
    assert!(
        decide_at(&fixture, HOUR, Deletion::NotTried).delete,
        "at the deadline it is over"
    );
}

#[test]
fn download_ends_before_deletion_and_expired_follows_it() {
    let mut fixture = completed(Outcome::Succeeded);
    let first = decide_at(&fixture, HOUR, Deletion::NotTried);
    let status = first.status.unwrap();
    assert_eq!(
        condition_status(&status, "Downloadable"),
        pair("False", "Expired")
    );
    assert_eq!(status.phase, Some(JobPhase::Completed));
    assert!(first.delete);
    fixture.status = status;
    let second = decide_at(&fixture, HOUR, Deletion::Deleted);
    let status = second.status.unwrap();
    assert_eq!(status.phase, Some(JobPhase::Expired));
    assert_eq!(
        condition_status(&status, "RetentionEnforced"),
        pair("True", "Expired")
    );
    assert_eq!(
        condition_status(&status, "ArtifactVerified"),
        pair("True", "ArtifactVerified"),
        "it was verified, and stays so"
    );
    assert!(
        status.artifact.is_some() && status.sha256.is_some(),
        "what it was stays known"
    );
    fixture.status = status;
    assert_eq!(
        decide_at(&fixture, 2 * HOUR, Deletion::NotTried),
        Decision::default(),
        "and that is all"
    );
}

#[test]
fn partial_artifact_expires_and_its_capture_stays_failed() {
    let mut fixture = completed(Outcome::Failed);
    assert_eq!(fixture.status.phase, Some(JobPhase::Failed));
    assert!(decide_at(&fixture, HOUR, Deletion::NotTried).delete);
    fixture.status = decide_at(&fixture, HOUR, Deletion::Deleted).status.unwrap();
    assert_eq!(fixture.status.phase, Some(JobPhase::Failed));
    assert!(is_deleted(&fixture.status));
    assert_eq!(
        decide_at(&fixture, 2 * HOUR, Deletion::NotTried),
        Decision::default()
    );
}

#[test]
fn refused_deletion_is_retried_hourly_and_overdue_after_a_day() {
    let mut fixture = completed(Outcome::Succeeded);
    let why = || Deletion::Failed("the store refuses this credential".into());
    let failed = decide_at(&fixture, HOUR, why());
    assert_eq!(
        (failed.requeue, failed.overdue),
        (Some(Duration::from_secs(3600)), false)
    );
    fixture.status = failed.status.unwrap();
    assert_eq!(
        condition_status(&fixture.status, "RetentionEnforced"),
        pair("False", "RetentionFailed")
    );
    assert_eq!(
        fixture.status.phase,
        Some(JobPhase::Completed),
        "Expired would claim that it is gone"
    );
    let again = decide_at(&fixture, 2 * HOUR, Deletion::NotTried);
    assert!(again.delete);
    assert_eq!(
        condition_status(&again.status.unwrap(), "RetentionEnforced"),
        pair("False", "RetentionFailed"),
        "trying again changes nothing yet"
    );
    let late = decide_at(&fixture, 25 * HOUR, why());
    assert!(late.overdue);
    assert!(
        condition(&late.status.unwrap(), "RetentionEnforced")
            .message
            .starts_with("overdue: ")
    );
    let gone = decide_at(&fixture, 26 * HOUR, Deletion::Deleted);
    assert!(!gone.overdue);
    assert_eq!(gone.status.unwrap().phase, Some(JobPhase::Expired));
}

#[test]
fn nothing_is_deleted_while_the_ledger_is_unavailable() {
    let fixture = completed(Outcome::Succeeded);
    let blocked = decide_at(&fixture, HOUR, Deletion::NotRecorded("unavailable".into()));
    assert!(!blocked.delete);
    assert_eq!(blocked.requeue, Some(Timing::default().audit_retry));
    let status = blocked.status.unwrap();
    assert_eq!(
        condition_status(&status, "RetentionEnforced"),
        pair("False", "AuditUnavailable")
    );
    assert_eq!(
        condition_status(&status, "Downloadable"),
        pair("False", "Expired"),
        "it is out of reach all the same"
    );
}

#[test]
fn changed_retention_moves_the_deadline_in_both_directions() {
    let mut fixture = completed(Outcome::Succeeded);
    fixture.spec.retention = Some(GoDuration::parse("2h").unwrap());
    fixture.generation = 2;
    let longer = decide_at(&fixture, HOUR, Deletion::NotTried);
    assert!(!longer.delete);
    let status = longer.status.unwrap();
    assert_eq!(status.retention_deadline, Some(Time(at(2 * HOUR))));
    assert_eq!(
        condition_status(&status, "ArtifactVerified"),
        pair("True", "ArtifactVerified")
    );
    assert!(status.conditions.iter().all(|c| c.observed_generation == Some(2)));
    fixture.spec.retention = Some(GoDuration::parse("1h").unwrap());
    assert!(decide_at(&fixture, HOUR + 1, Deletion::NotTried).delete);
}

#[test]
fn longer_retention_after_expiry_changes_nothing() {
    let mut fixture = completed(Outcome::Succeeded);
    fixture.status = decide_at(&fixture, HOUR, Deletion::NotTried).status.unwrap();
    fixture.spec.retention = Some(GoDuration::parse("30d").unwrap());
    fixture.generation = 2;
    fixture.artifact = ArtifactFact::NotChecked;
    let seen = fixture.decide().status.unwrap();
    assert_eq!(seen.retention_deadline, Some(Time(at(HOUR))));
    fixture.status = seen;
    let after = decide_at(&fixture, HOUR + 1, Deletion::NotTried);
    assert!(after.delete);
    let status = after.status.unwrap();
    assert_eq!(status.retention_deadline, Some(Time(at(HOUR))));
    assert_eq!(
        condition_status(&status, "Downloadable"),
        pair("False", "Expired")
    );
}

#[test]
fn deleted_artifact_is_not_overdue_while_its_record_is_missing() {
    let fixture = completed(Outcome::Succeeded);
    let due = decide_at(
        &fixture,
        26 * HOUR,
        Deletion::DeletedNotRecorded("unavailable".into()),
    );
    assert_eq!(
        (due.overdue, due.requeue),
        (false, Some(Timing::default().audit_retry))
    );
    let status = due.status.unwrap();
    let enforced = condition(&status, "RetentionEnforced");
    assert_eq!(
        (&*enforced.status, &*enforced.reason),
        ("Unknown", "AuditUnavailable")
    );
    assert!(enforced.message.starts_with("deleted, not recorded yet"));
    assert_eq!(status.phase, Some(JobPhase::Completed));
}

#[test]
fn clock_is_checked_hourly_and_captures_without_artifact_are_ignored() {
    let mut fixture = completed(Outcome::Succeeded);
    fixture.spec.retention = Some(GoDuration::parse("30d").unwrap());
    assert_eq!(
        decide_at(&fixture, 0, Deletion::NotTried).requeue,
        Some(Duration::from_secs(3600))
    );
    fixture.status.artifact = None;
    assert_eq!(
        decide_at(&fixture, 31 * 24 * HOUR, Deletion::NotTried),
        Decision::default()
    );
    let mut fixture = completed(Outcome::Succeeded);
    fixture.deleting = true;
    assert_eq!(
        decide_at(&fixture, 2 * HOUR, Deletion::NotTried),
        Decision::default()
    );
    assert_eq!(
        decide_at(&Fixture::running(), 2 * HOUR, Deletion::NotTried),
        Decision::default()
    );
}

/// One event in the life of a stored artifact.
#[derive(Clone, Debug)]
enum Step {
    /// The clock is set, forwards or backwards.
    Clock(i64),
    Retention(u64),
    /// A reconciliation that is interrupted after this number of writes.
    Reconcile {
        refused: bool,
        writes: usize,
    },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        (-2 * HOUR..30 * HOUR).prop_map(Step::Clock),
        (1u64..40).prop_map(Step::Retention),
        (any::<bool>(), 0usize..3).prop_map(|(refused, writes)| Step::Reconcile { refused, writes }),
    ]
}

proptest! {
    /// However often the operator is interrupted: nothing is deleted before its deadline, nothing is downloadable when
    /// a deletion begins, and only what is deleted is Expired.
    #[test]
    fn expired_artifacts_are_deleted_and_were_not_downloadable(steps in prop::collection::vec(step(), 1..40)) {
        let (mut fixture, mut now, mut stored) = (completed(Outcome::Succeeded), 0, true);
        let mut expired = false;
        for step in steps {
            match step {
                Step::Clock(by) => now += by,
                Step::Retention(hours) if fixture.status.phase == Some(JobPhase::Completed) => {
                    fixture.spec.retention = Some(GoDuration::parse(&format!("{hours}h")).unwrap());
                    fixture.generation += 1;
                }
                Step::Retention(_) => {}
                Step::Reconcile { refused, mut writes } => {
                    let mut deletion = Deletion::NotTried;
                    while writes > 0 {
                        let wanted = fixture.spec.effective_retention();
                        let over = at(0) + SignedDuration::try_from(wanted).unwrap() <= at(now);
                        let decision = decide_at(&fixture, now, deletion);
                        if let Some(status) = decision.status {
                            fixture.status = status;
                            writes -= 1;
                        }
                        if !decision.delete {
                            let kept = condition_status(&fixture.status, "RetentionEnforced") == pair("True", "RetentionEnforced");
                            prop_assert!(!expired || !kept, "kept, after the status said Expired");
                            break;
                        }
                        prop_assert!(over || expired, "deleted before its deadline");
                        expired = true;
                        prop_assert_eq!(condition_status(&fixture.status, "Downloadable"), pair("False", "Expired"));
                        stored &= refused;
                        deletion = if refused { Deletion::Failed("no".into()) } else { Deletion::Deleted };
                    }
                }
            }
            prop_assert!(fixture.status.phase != Some(JobPhase::Expired) || !stored);
        }
    }
}

#[test]
fn legal_hold_keeps_an_artifact_until_it_ends_or_is_lifted() {
    let mut fixture = completed(Outcome::Succeeded);
    fixture.hold_until(5 * HOUR);
    let held = decide_at(&fixture, 2 * HOUR, Deletion::NotTried);
    assert!(!held.delete);
    fixture.status = held.status.unwrap();
    assert_eq!(fixture.status.retention_deadline, Some(at(5 * HOUR).into()));
    assert_eq!(
        condition_status(&fixture.status, "Downloadable"),
        pair("True", "Downloadable")
    );
    assert!(
        condition(&fixture.status, "RetentionEnforced")
            .message
            .ends_with("under a legal hold")
    );
    assert_eq!(fixture.decide().status, None, "both controllers agree");
    assert!(decide_at(&fixture, 5 * HOUR, Deletion::NotTried).delete);
    fixture.legal_hold = None;
    assert!(decide_at(&fixture, 2 * HOUR, Deletion::NotTried).delete);
}

#[test]
fn legal_hold_never_shortens_a_retention() {
    let mut fixture = completed(Outcome::Succeeded);
    fixture.hold_until(60);
    assert!(!decide_at(&fixture, HOUR - 1, Deletion::NotTried).delete);
}

#[test]
fn unverified_file_expires_like_a_verified_one() {
    for artifact in [
        ArtifactFact::Mismatch("sha256".into()),
        ArtifactFact::Incomplete("no manifest".into()),
        ArtifactFact::Absent,
    ] {
        let mut fixture = Fixture::running();
        (fixture.job, fixture.artifact) = (crate::capture::JobFact::Succeeded, artifact.clone());
        fixture.status = fixture.decide().status.expect("it ends");
        let late = status_with_retention(&facts(&fixture, 1, Deletion::NotTried));
        assert_eq!(late.is_some(), artifact == ArtifactFact::Absent);
        fixture.status = late.unwrap_or(fixture.status);
        assert_eq!(condition(&fixture.status, "Downloadable").message, UNVERIFIED);
        assert!(!decide_at(&fixture, HOUR - 1, Deletion::NotTried).delete);
        assert!(decide_at(&fixture, HOUR, Deletion::NotTried).delete);

        fixture.legal_hold = Some(LegalHold {
            by: "erin".into(),
            reason: "case".into(),
            until: at(2 * HOUR),
        });
        assert!(!decide_at(&fixture, HOUR, Deletion::NotTried).delete);
        fixture.status = decide_at(&fixture, 2 * HOUR, Deletion::Deleted).status.unwrap();
        assert_eq!(
            condition_status(&fixture.status, "RetentionEnforced"),
            pair("True", "Expired")
        );
        assert_eq!(
            status_with_retention(&facts(&fixture, 2 * HOUR, Deletion::NotTried)),
            None
        );
    }
}
