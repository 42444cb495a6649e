//! Nodes, stores and ledgers that are unavailable.

use trawl_api::conditions::{ConditionType, Reason};
use trawl_api::{FailedPhase, FailureReason, JobPhase, Outcome};

use super::fixture::{Fixture, at, verified};
use super::tests::{
    CREATE_JOB, DELETE_JOB, NOTHING, VERIFY_ARTIFACT, actions, assert_condition, failure, phase,
};
use super::*;
use crate::timing::Timing;

/// A capture that has timed out at `at(0)`.
fn timed_out() -> Fixture {
    let mut fixture = Fixture::running();
    let slack = i64::try_from(Timing::default().capture_overhead.as_secs()).unwrap();
    fixture.status.requested_at = Some(at(-slack - 10).into());
    fixture
}

#[test]
fn capture_on_a_silent_node_times_out_after_its_job_is_deleted() {
    let mut fixture = timed_out();
    fixture.status.requested_at = Some(at(-600).into());
    assert!(actions(&fixture.decide()) == NOTHING, "there is time left");
    let mut fixture = timed_out();
    assert_eq!(
        actions(&fixture.decide()),
        VERIFY_ARTIFACT,
        "it may have stored its capture"
    );
    fixture.artifact = ArtifactFact::Absent;
    let d = fixture.decide();
    assert_eq!(
        failure(&d),
        (FailureReason::CaptureFailed, FailedPhase::Capturing, 1)
    );
    assert_eq!(actions(&d), DELETE_JOB);
    // The Job is gone, the status was not written, and the pods on the dead node stay.
    fixture.job = JobFact::Absent;
    fixture.cleanup.pods = true;
    let again = fixture.decide();
    assert_eq!(failure(&again), failure(&d), "the same end");
    assert!(actions(&again) == NOTHING);
    fixture.status.started_at = None;
    assert_eq!(
        failure(&fixture.decide()).0,
        FailureReason::TargetUnavailable,
        "it never started"
    );
}

#[test]
fn job_that_was_created_late_has_its_full_time() {
    let mut fixture = timed_out();
    fixture.newest_work = Some(at(-60));
    assert_eq!(actions(&fixture.decide()), NOTHING, "it captures");
    fixture.newest_work = fixture.status.requested_at.as_ref().map(|t| t.0);
    assert_eq!(actions(&fixture.decide()), VERIFY_ARTIFACT);
}

#[test]
fn unreachable_store_keeps_the_phase_after_the_timeout_too() {
    let mut fixture = timed_out();
    fixture.artifact = ArtifactFact::Inconclusive("unavailable".into());
    let d = fixture.decide();
    assert_eq!(phase(&d), Some(JobPhase::Capturing));
    assert!(d.requeue.is_some());
}

#[test]
fn reported_reason_counts_although_the_job_was_deleted() {
    let mut fixture = Fixture::running();
    fixture.job = JobFact::Absent;
    fixture.artifact = ArtifactFact::Absent;
    fixture.result(Outcome::Failed, Some(FailureReason::InvalidFilter), 12);
    assert_eq!(failure(&fixture.decide()).0, FailureReason::InvalidFilter);
}

#[test]
fn unavailable_ledger_changes_only_the_condition_accepted() {
    let mut fixture = Fixture::running();
    fixture.status = fixture.decide().status.unwrap();
    fixture.status.started_at = Some(at(-5).into());
    let blocked = fixture.audit_unavailable();
    let mut expected = fixture.status.clone();
    expected.started_at = None;
    let accepted = blocked.conditions.iter().find(|c| c.type_ == "Accepted").unwrap();
    assert_eq!(
        (accepted.status.as_str(), accepted.reason.as_str()),
        ("Unknown", "AuditUnavailable")
    );
    let others = |s: &trawl_api::CaptureJobStatus| {
        let mut rest = s.clone();
        rest.conditions.retain(|c| c.type_ != "Accepted");
        rest
    };
    assert_eq!(others(&blocked), others(&expected));
    // A job that nothing was written of yet keeps having no phase.
    assert_eq!(Fixture::new().audit_unavailable().phase, None);
    // Once it can be recorded, the same decision says what it always said.
    fixture.status.conditions = blocked.conditions;
    let d = fixture.decide();
    assert_condition(&d, ConditionType::Accepted, "True", Reason::Accepted);
}

#[test]
fn every_ended_capture_has_the_condition_retention_enforced() {
    let mut fixture = Fixture::running();
    fixture.artifact = ArtifactFact::Verified(verified(Outcome::Succeeded).into());
    assert_condition(
        &fixture.decide(),
        ConditionType::RetentionEnforced,
        "True",
        Reason::RetentionEnforced,
    );
    fixture.artifact = ArtifactFact::Verified(verified(Outcome::Failed).into());
    assert_condition(
        &fixture.decide(),
        ConditionType::RetentionEnforced,
        "True",
        Reason::RetentionEnforced,
    );
    fixture.artifact = ArtifactFact::Mismatch("sha256".into());
    assert_condition(
        &fixture.decide(),
        ConditionType::RetentionEnforced,
        "True",
        Reason::RetentionEnforced,
    );
}

#[test]
fn no_job_is_created_after_the_timeout() {
    let mut fixture = timed_out();
    (fixture.status.phase, fixture.status.started_at) = (None, None);
    (fixture.status.runner_job_ref, fixture.job) = (None, JobFact::Absent);
    let d = fixture.decide();
    assert!(actions(&d) == NOTHING);
    assert_eq!(
        failure(&d),
        (FailureReason::TargetUnavailable, FailedPhase::Pending, 0)
    );
    fixture.status = Fixture::new().job_not_created("create the Job: exceeded quota");
    fixture.status.requested_at = timed_out().status.requested_at;
    let words = fixture.decide().status.unwrap().failure.unwrap().message;
    assert!(
        words.ends_with("created: create the Job: exceeded quota"),
        "{words}"
    );
}

#[test]
fn failed_job_creation_is_shown_until_it_succeeds() {
    let mut fixture = Fixture::new();
    fixture.status = fixture.job_not_created("create the Job: exceeded quota");
    let ready = fixture
        .status
        .conditions
        .iter()
        .find(|c| c.type_ == "TargetReady");
    let ready = ready.expect("the condition");
    assert_eq!(
        (&*ready.status, &*ready.reason),
        ("False", "DependencyUnavailable")
    );
    let d = fixture.decide();
    assert_eq!(actions(&d), CREATE_JOB);
    assert_condition(&d, ConditionType::TargetReady, "True", Reason::TargetReady);
}

#[test]
fn storage_failure_is_shown_until_the_next_verification_ends() {
    let mut fixture = Fixture::running();
    fixture.result(Outcome::Succeeded, None, 0);
    fixture.artifact = ArtifactFact::Inconclusive("unavailable".into());
    let first = fixture.decide().status.unwrap();
    fixture.status.conditions.clone_from(&first.conditions);
    fixture.status.phase = first.phase;
    fixture.artifact = ArtifactFact::NotChecked;
    let second = fixture.decide();
    assert_eq!(actions(&second), VERIFY_ARTIFACT);
    assert_eq!(second.status.unwrap().conditions, first.conditions);
}
