//! Every state and fact of a CaptureJob, and the decision that follows from it.

use std::time::Duration;

use trawl_api::conditions::{ConditionType, Reason};
use trawl_api::{FailedPhase, FailureReason, JobPhase, Outcome, RunnerResult};

use super::fixture::{Fixture, at, failed_job, verified};
use super::*;

const CREATED: JobFact = JobFact::Active;

/// What a decision does beside writing the status.
pub(super) type Actions = (Option<Before>, Option<After>);

pub(super) const NOTHING: Actions = (None, None);
pub(super) const CREATE_JOB: Actions = (
    Some(Before::Create {
        finalizer: false,
        job: true,
    }),
    None,
);
pub(super) const DELETE_JOB: Actions = (Some(Before::DeleteJob), None);
pub(super) const VERIFY_ARTIFACT: Actions = (None, Some(After::VerifyArtifact));

pub(super) fn actions(d: &Decision) -> Actions {
    (d.before, d.after)
}

pub(super) fn creates_job(d: &Decision) -> bool {
    matches!(d.before, Some(Before::Create { job: true, .. }))
}

pub(super) fn phase(d: &Decision) -> Option<JobPhase> {
    d.status.as_ref().and_then(|s| s.phase)
}

pub(super) fn failure(d: &Decision) -> (FailureReason, FailedPhase, i32) {
    let failure = d
        .status
        .as_ref()
        .and_then(|s| s.failure.as_ref())
        .expect("a failure");
    (failure.reason, failure.failed_phase, failure.attempts)
}

fn condition(d: &Decision, type_: ConditionType) -> (String, String) {
    let conditions = &d.status.as_ref().expect("a status").conditions;
    let c = conditions
        .iter()
        .find(|c| c.type_ == type_.as_str())
        .expect("the condition");
    (c.status.clone(), c.reason.clone())
}

pub(super) fn assert_condition(d: &Decision, type_: ConditionType, status: &str, reason: Reason) {
    assert_eq!(
        condition(d, type_),
        (status.to_owned(), reason.as_str().to_owned())
    );
}

#[test]
fn a_ready_target_gets_a_finalizer_and_one_job() {
    let mut fixture = Fixture::new();
    fixture.finalizer = false;
    let d = fixture.decide();
    assert_eq!(
        actions(&d),
        (
            Some(Before::Create {
                finalizer: true,
                job: true
            }),
            None
        ),
        "nothing is created without the finalizer"
    );
    assert_eq!(phase(&d), Some(JobPhase::Pending));
    assert_condition(&d, ConditionType::TargetReady, "True", Reason::TargetReady);
    assert_condition(&d, ConditionType::Downloadable, "False", Reason::NotDownloadable);
    assert_condition(&d, ConditionType::RetentionEnforced, "Unknown", Reason::Pending);
}

#[test]
fn unready_target_is_reported_and_fails_after_the_timeout() {
    use FailureReason::{TapInactive, TargetUnavailable};
    type Change = fn(&mut Fixture);
    let cases: [(&str, Change, Reason, FailureReason); 12] = [
        ("no tap", |b| b.tap = None, Reason::TapNotFound, TapInactive),
        (
            "tap deleted",
            |b| b.tap_mut().deleting = true,
            Reason::TapNotActive,
            TapInactive,
        ),
        (
            "tap refused",
            |b| b.tap_condition("Accepted", "False", 1),
            Reason::TapNotActive,
            TapInactive,
        ),
        (
            "tap accepted at an older generation",
            |b| b.tap_mut().generation = 2,
            Reason::TapNotActive,
            TapInactive,
        ),
        (
            "targets unresolved",
            |b| b.tap_condition("TargetsResolved", "Unknown", 1),
            Reason::TapNotActive,
            TapInactive,
        ),
        (
            "tap in Error",
            |b| b.tap_mut().status.phase = Some(trawl_api::TapPhase::Error),
            Reason::TapNotActive,
            TapInactive,
        ),
        (
            "tap Pending",
            |b| b.tap_mut().status.phase = Some(trawl_api::TapPhase::Pending),
            Reason::TapNotActive,
            TapInactive,
        ),
        (
            "sensor never reported",
            |b| b.tap_mut().status.targets.clear(),
            Reason::TapNotActive,
            TapInactive,
        ),
        (
            "sensor silent",
            |b| b.heartbeat(-90),
            Reason::TargetUnavailable,
            TargetUnavailable,
        ),
        (
            "sensor not ready",
            |b| b.tap_condition("WorkloadReady", "False", 1),
            Reason::TargetUnavailable,
            TargetUnavailable,
        ),
        (
            "no node",
            |b| b.node = NodeFact::Absent,
            Reason::TargetUnavailable,
            TargetUnavailable,
        ),
        (
            "node not chosen",
            |b| b.node = NodeFact::NotSelected,
            Reason::TargetUnavailable,
            TargetUnavailable,
        ),
    ];
    for (name, change, reason, failed_with) in cases {
        let mut fixture = Fixture::new();
        change(&mut fixture);
        let d = fixture.decide();
        assert_eq!(
            (actions(&d), phase(&d)),
            (NOTHING, Some(JobPhase::Pending)),
            "{name}: waits"
        );
        assert_condition(&d, ConditionType::TargetReady, "False", reason);
        assert!(d.requeue.is_some_and(|r| r <= Duration::from_secs(15)), "{name}");

        fixture.created_at = at(-179);
        assert_eq!(
            fixture.decide().requeue,
            Some(Duration::from_secs(1)),
            "{name}: no longer than the wait"
        );
        fixture.created_at = at(-180);
        let d = fixture.decide();
        assert_eq!(failure(&d), (failed_with, FailedPhase::Pending, 0), "{name}");
        assert!(actions(&d) == NOTHING && d.requeue.is_none(), "{name}");
    }
}

#[test]
fn failing_sensor_does_not_stop_captures_on_other_nodes() {
    let mut fixture = Fixture::new();
    fixture.tap_condition("WorkloadReady", "False", 1);
    fixture.tap_mut().type_ = trawl_api::TapType::NodeInterface;
    assert_eq!(actions(&fixture.decide()), CREATE_JOB);
}

#[test]
fn impossible_request_fails_at_once_and_creates_nothing() {
    let mut fixture = Fixture::new();
    fixture.namespace_ok = false;
    let d = fixture.decide();
    assert_condition(&d, ConditionType::Accepted, "False", Reason::WrongNamespace);
    assert_eq!((phase(&d), actions(&d)), (Some(JobPhase::Failed), NOTHING));

    let mut fixture = Fixture::new();
    fixture.spec.duration = trawl_api::GoDuration::parse("2h").unwrap();
    let d = fixture.decide();
    assert_condition(&d, ConditionType::Accepted, "False", Reason::InvalidSpec);
    assert_eq!(
        failure(&d),
        (FailureReason::InvalidBounds, FailedPhase::Pending, 0)
    );

    let mut fixture = Fixture::new();
    fixture.spec.filter = Some("host \u{7}".into());
    assert_eq!(failure(&fixture.decide()).0, FailureReason::InvalidFilter);

    let mut fixture = Fixture::policy();
    fixture.spec.target_node = None;
    assert_eq!(
        failure(&fixture.decide()),
        (FailureReason::TargetUnavailable, FailedPhase::Pending, 0)
    );

    let mut fixture = Fixture::new();
    fixture.job = JobFact::Foreign;
    let d = fixture.decide();
    assert_eq!(
        failure(&d),
        (FailureReason::InternalError, FailedPhase::Pending, 0)
    );
    assert!(actions(&d) == NOTHING, "a foreign Job is not touched");
}

#[test]
fn phase_follows_the_reporter_and_never_goes_back() {
    let mut fixture = Fixture::new();
    fixture.job = CREATED;
    assert_eq!(phase(&fixture.decide()), Some(JobPhase::Pending));
    assert_eq!(
        fixture.decide().status.unwrap().runner_job_ref.unwrap().name,
        "trawl-capture-uid"
    );
    fixture.status.started_at = Some(at(-2).into());
    assert_eq!(phase(&fixture.decide()), Some(JobPhase::Capturing));
    fixture.status.capture_ended_at = Some(at(-1).into());
    assert_eq!(phase(&fixture.decide()), Some(JobPhase::Storing));
    fixture.status.phase = Some(JobPhase::Storing);
    fixture.status.capture_ended_at = None;
    assert_eq!(
        phase(&fixture.decide()),
        Some(JobPhase::Storing),
        "not behind what was shown"
    );
    assert!(actions(&fixture.decide()) == NOTHING);
}

#[test]
fn artifact_is_verified_once_the_runner_has_reported() {
    let mut fixture = Fixture::running();
    fixture.result(Outcome::Succeeded, None, 0);
    let d = fixture.decide();
    assert_eq!(
        (phase(&d), actions(&d)),
        (Some(JobPhase::Storing), VERIFY_ARTIFACT)
    );
}

#[test]
fn verified_artifact_completes_the_capture_whatever_its_job_says() {
    for job in [
        CREATED,
        JobFact::Succeeded,
        failed_job("BackoffLimitExceeded"),
        JobFact::Absent,
        JobFact::Foreign,
    ] {
        let mut fixture = Fixture::running();
        fixture.job = job.clone();
        fixture.artifact = ArtifactFact::Verified(verified(Outcome::Succeeded).into());
        let d = fixture.decide();
        assert_eq!(
            (phase(&d), actions(&d)),
            (Some(JobPhase::Completed), NOTHING),
            "{job:?}"
        );
        assert_condition(
            &d,
            ConditionType::ArtifactVerified,
            "True",
            Reason::ArtifactVerified,
        );
        assert_condition(&d, ConditionType::Downloadable, "True", Reason::Downloadable);
        let status = d.status.unwrap();
        assert_eq!((status.packet_count, status.size_bytes), (Some(7), Some(900)));
        assert_eq!(status.completed_at, Some(at(0).into()));
        assert_eq!(
            status.retention_deadline,
            Some(at(3600).into()),
            "completedAt + retention"
        );
    }
}

#[test]
fn interrupted_capture_failed_while_capturing_although_storing_was_shown() {
    let mut fixture = Fixture::running();
    fixture.status.phase = Some(JobPhase::Storing);
    fixture.job = failed_job("BackoffLimitExceeded");
    fixture.runner = RunnerFact::Exited {
        code: 137,
        reason: Some("Error".into()),
    };
    fixture.artifact = ArtifactFact::Absent;
    assert_eq!(
        failure(&fixture.decide()),
        (FailureReason::CaptureFailed, FailedPhase::Capturing, 1)
    );
}

#[test]
fn partial_artifact_fails_with_the_runners_reason_and_stays_referenced() {
    let mut fixture = Fixture::running();
    fixture.result(Outcome::Failed, Some(FailureReason::InterfaceUnavailable), 11);
    let artifact = verified(Outcome::Failed);
    fixture.status.runner_result.as_mut().unwrap().sha256 = Some(artifact.manifest.sha256.clone());
    fixture.artifact = ArtifactFact::Verified(artifact.into());
    let d = fixture.decide();
    assert_eq!(
        failure(&d),
        (FailureReason::InterfaceUnavailable, FailedPhase::Capturing, 1)
    );
    assert_condition(
        &d,
        ConditionType::ArtifactVerified,
        "True",
        Reason::ArtifactVerified,
    );
    assert_condition(&d, ConditionType::Downloadable, "False", Reason::NotDownloadable);
    assert!(actions(&d) == NOTHING, "a partial artifact is evidence");
    let status = d.status.unwrap();
    assert!(status.artifact.is_some() && status.retention_deadline.is_some());

    fixture.status.runner_result = None;
    assert_eq!(
        failure(&fixture.decide()).0,
        FailureReason::CaptureFailed,
        "no reason was reported"
    );
}

#[test]
fn mismatching_artifact_fails_the_capture_and_is_kept() {
    let mut fixture = Fixture::running();
    fixture.artifact = ArtifactFact::Mismatch("sha256".into());
    let d = fixture.decide();
    assert_eq!(
        failure(&d),
        (FailureReason::ArtifactMismatch, FailedPhase::Capturing, 1)
    );
    assert_eq!(actions(&d), NOTHING);
    assert!(d.status.as_ref().unwrap().has_unverified_file());
    assert_condition(
        &d,
        ConditionType::ArtifactVerified,
        "False",
        Reason::ChecksumMismatch,
    );
    fixture.status = d.status.unwrap();
    fixture.artifact = ArtifactFact::NotChecked;
    assert_eq!(fixture.decide(), Decision::default());
}

#[test]
fn unreachable_store_keeps_the_phase() {
    for job in [
        CREATED,
        JobFact::Succeeded,
        failed_job("DeadlineExceeded"),
        JobFact::Absent,
    ] {
        let mut fixture = Fixture::running();
        fixture.job = job;
        fixture.artifact = ArtifactFact::Inconclusive("no connection".into());
        let d = fixture.decide();
        assert_eq!((phase(&d), actions(&d)), (Some(JobPhase::Capturing), NOTHING));
        assert_eq!(d.requeue, Some(Duration::from_secs(15)));
        assert_condition(
            &d,
            ConditionType::ArtifactVerified,
            "Unknown",
            Reason::StorageFailure,
        );
    }
}

#[test]
fn failure_reason_comes_from_reporter_then_exit_code_then_job() {
    use FailureReason::*;
    let exited = |code| RunnerFact::Exited {
        code,
        reason: Some("Error".into()),
    };
    let failed = || failed_job("BackoffLimitExceeded");
    let reporter = |b: &mut Fixture| b.result(Outcome::Failed, Some(UploadFailed), 15);
    let nothing = |_: &mut Fixture| {};
    type Change = fn(&mut Fixture);
    let cases: [(&str, JobFact, RunnerFact, Change, FailureReason); 8] = [
        ("reporter", failed(), exited(12), reporter, UploadFailed),
        (
            "reporter without reason",
            failed(),
            exited(12),
            |b| b.result(Outcome::Failed, None, 13),
            CaptureFailed,
        ),
        ("exit code", failed(), exited(12), nothing, InvalidFilter),
        (
            "killed while capturing",
            failed(),
            exited(137),
            nothing,
            CaptureFailed,
        ),
        (
            "killed while storing",
            failed(),
            exited(137),
            |b| b.status.capture_ended_at = Some(at(-1).into()),
            UploadFailed,
        ),
        (
            "killed before the start",
            failed(),
            exited(137),
            |b| b.status.started_at = None,
            InternalError,
        ),
        (
            "deadline before the start",
            failed_job("DeadlineExceeded"),
            RunnerFact::Waiting(Some("ImagePullBackOff".into())),
            |b| b.status.started_at = None,
            TargetUnavailable,
        ),
        (
            "succeeded with nothing",
            JobFact::Succeeded,
            exited(0),
            nothing,
            ArtifactMissing,
        ),
    ];
    for (name, job, runner, change, reason) in cases {
        let mut fixture = Fixture::running();
        fixture.status.phase = Some(JobPhase::Pending);
        (fixture.job, fixture.runner) = (job, runner);
        change(&mut fixture);
        assert_eq!(
            actions(&fixture.decide()),
            VERIFY_ARTIFACT,
            "{name}: the store is checked first"
        );
        fixture.artifact = ArtifactFact::Absent;
        let d = fixture.decide();
        assert_eq!(failure(&d).0, reason, "{name}");
        assert_condition(
            &d,
            ConditionType::ArtifactVerified,
            "False",
            Reason::ArtifactMissing,
        );
    }
}

#[test]
fn incomplete_artifact_fails_the_capture_and_is_kept() {
    let mut fixture = Fixture::running();
    fixture.job = failed_job("BackoffLimitExceeded");
    fixture.artifact = ArtifactFact::Incomplete("a capture without its manifest".into());
    let d = fixture.decide();
    assert_eq!(
        (failure(&d).0, actions(&d)),
        (FailureReason::CaptureFailed, NOTHING)
    );
    assert!(d.status.unwrap().has_unverified_file());
}

#[test]
fn capture_is_refused_away_from_the_directory_store() {
    let mut fixture = Fixture::new();
    fixture.store_node = Some("node");
    assert_eq!(actions(&fixture.decide()), CREATE_JOB);
    fixture.store_node = Some("first");
    let d = fixture.decide();
    assert_eq!(
        (failure(&d).0, actions(&d)),
        (FailureReason::TargetUnavailable, NOTHING)
    );
    assert_condition(&d, ConditionType::TargetReady, "False", Reason::StoreOnOtherNode);
}

#[test]
fn deleted_job_is_an_internal_error_and_not_created_again() {
    for trace in [
        |b: &mut Fixture| b.status.runner_job_ref = Some(trawl_api::LocalRef::new("trawl-capture-uid")),
        |b: &mut Fixture| b.status.started_at = Some(at(-1).into()),
        |b: &mut Fixture| b.status.resolved_interface = Some("mirror0".into()),
        |b: &mut Fixture| b.status.phase = Some(JobPhase::Capturing),
    ] {
        let mut fixture = Fixture::new();
        trace(&mut fixture);
        fixture.cleanup.pods = true;
        assert!(
            actions(&fixture.decide()) == NOTHING,
            "a terminating runner may still store something"
        );
        fixture.cleanup.pods = false;
        assert_eq!(actions(&fixture.decide()), VERIFY_ARTIFACT);
        fixture.artifact = ArtifactFact::Absent;
        let d = fixture.decide();
        assert_eq!((failure(&d).0, failure(&d).2), (FailureReason::InternalError, 1));
        assert!(!creates_job(&d));
    }
}

#[test]
fn terminal_phase_stays_and_changed_retention_moves_the_deadline() {
    for phase_ in [JobPhase::Completed, JobPhase::Failed, JobPhase::Expired] {
        let mut fixture = Fixture::running();
        fixture.artifact = ArtifactFact::Verified(verified(Outcome::Succeeded).into());
        fixture.status = fixture.decide().status.unwrap();
        fixture.status.phase = Some(phase_);
        fixture.artifact = ArtifactFact::Mismatch("later".into());
        (fixture.job, fixture.tap) = (JobFact::Absent, None);
        assert_eq!(fixture.decide().status, None, "{phase_:?}");

        fixture.spec.retention = Some(trawl_api::GoDuration::parse("2h").unwrap());
        fixture.generation = 2;
        let status = fixture.decide().status.unwrap();
        assert_eq!(
            (status.phase, status.observed_generation),
            (Some(phase_), Some(2))
        );
        let deadline = if phase_ == JobPhase::Expired {
            at(3600)
        } else {
            at(7200)
        };
        assert_eq!(status.retention_deadline, Some(deadline.into()), "{phase_:?}");
        let verified = status
            .conditions
            .iter()
            .find(|c| c.type_ == "ArtifactVerified")
            .unwrap();
        assert_eq!(
            (verified.status.as_str(), verified.observed_generation),
            ("True", Some(2)),
            "carried forward"
        );
    }
}

#[test]
fn runner_message_is_sanitized_before_it_enters_the_status() {
    let mut fixture = Fixture::running();
    fixture.job = failed_job("BackoffLimitExceeded");
    fixture.artifact = ArtifactFact::Absent;
    fixture.status.runner_result = Some(RunnerResult {
        outcome: Outcome::Failed,
        reason: Some(FailureReason::UploadFailed),
        stop_reason: None,
        packet_count: None,
        size_bytes: None,
        sha256: None,
        store_room_bytes: None,
        exit_code: 15,
        message: Some(format!("line\nbreak {}", "x".repeat(600))),
    });
    let message = fixture.decide().status.unwrap().failure.unwrap().message;
    assert!(message.len() <= 512 && !message.contains('\n'));
}

#[test]
fn transition_is_recorded_once_but_job_creation_and_end_always() {
    let transition = |from, to| Some(Transition { from, to });
    let pending = transition(None, JobPhase::Pending);
    let mut fixture = Fixture::new();
    fixture.recorded = pending;
    assert_eq!(fixture.decide().record, pending, "it names the node");
    fixture.job = JobFact::Active;
    assert_eq!(fixture.decide().record, None);
    fixture.recorded = None;
    assert_eq!(fixture.decide().record, pending);

    let failed = transition(Some(JobPhase::Capturing), JobPhase::Failed);
    let mut fixture = Fixture::running();
    assert_eq!(fixture.decide().record, None, "the phase stays");
    fixture.artifact = ArtifactFact::Mismatch("sha256".into());
    fixture.recorded = failed;
    assert_eq!(fixture.decide().record, failed, "its reason may differ");
}

#[test]
fn pending_capture_says_why_its_pod_waits() {
    let mut fixture = Fixture::running();
    (fixture.status.phase, fixture.status.started_at) = (Some(JobPhase::Pending), None);
    fixture.runner = RunnerFact::Waiting(Some("not scheduled: Insufficient cpu".into()));
    let status = fixture.decide().status.unwrap();
    let target = trawl_api::conditions::find(&status.conditions, ConditionType::TargetReady).unwrap();
    assert_eq!(
        (status.phase, target.status.as_str()),
        (Some(JobPhase::Pending), "False")
    );
    assert!(target.message.ends_with("Insufficient cpu"));
}
