//! The decision itself. Order matters: deletion, terminal phase, namespace, adoption, spec, artifact, Job.

use trawl_api::conditions::{ConditionStatus, ConditionType, Reason};
use trawl_api::validation::summary;
use trawl_api::{CaptureJobStatus, FailureReason, JobPhase, Outcome};

use super::decision::{After, Before, Decision, Transition};
use super::facts::{ArtifactFact, CaptureFacts, JobFact, RunnerFact, VerifiedArtifact};
use super::failure::Failure;
use super::status::{StatusBuilder, ever_created, is_reported_by_repeated_pod};
use super::{adoption, archived, cleanup, failure, start};
use crate::capture_status::{is_expired, operator_part, retention_deadline};

/// What to write and do about a CaptureJob.
pub fn decide(f: &CaptureFacts<'_>) -> Decision {
    let ended = f.status.phase.is_some_and(JobPhase::is_terminal);
    let mut decision = if f.deleting {
        cleanup::decide(f)
    } else if ended {
        after_end(f)
    } else if f.namespace_ok {
        with_finalizer(f, unfinished(f))
    } else {
        wrong_namespace(f)
    };
    decision.record = transition_to_record(f, &decision);
    decision
}

/// Nothing may be created for a CaptureJob that could be deleted without cleanup.
fn with_finalizer(f: &CaptureFacts<'_>, mut decision: Decision) -> Decision {
    if !f.finalizer {
        let job = creates_job(&decision);
        decision.before = Some(Before::Create { finalizer: true, job });
    }
    decision
}

fn creates_job(decision: &Decision) -> bool {
    matches!(decision.before, Some(Before::Create { job: true, .. }))
}

/// The creation of a Job and every end are always recorded, for node and reason may differ from what was recorded
/// before; any other change of phase is recorded once.
fn transition_to_record(f: &CaptureFacts<'_>, decision: &Decision) -> Option<Transition> {
    let transition = Transition {
        from: f.status.phase,
        to: decision.status.as_ref()?.phase?,
    };
    let ends = !matches!(
        transition.to,
        JobPhase::Pending | JobPhase::Capturing | JobPhase::Storing
    );
    let changes = transition.from != Some(transition.to);
    let wanted = creates_job(decision) || changes && (ends || f.recorded != Some(transition));
    wanted.then_some(transition)
}

/// Only a changed retention changes a CaptureJob that has ended: it moves the deadline.
fn after_end(f: &CaptureFacts<'_>) -> Decision {
    let deadline = if f.status.has_stored_file() && !is_expired(f.status) {
        retention_deadline(f.spec, f.status, f.legal_hold.as_ref())
    } else {
        f.status.retention_deadline.clone()
    };
    if f.status.observed_generation == Some(f.generation) && f.status.retention_deadline == deadline {
        return Decision::default();
    }
    Decision {
        status: Some(CaptureJobStatus {
            retention_deadline: deadline,
            ..operator_part(f.status, f.generation)
        }),
        ..Decision::default()
    }
}

fn wrong_namespace(f: &CaptureFacts<'_>) -> Decision {
    use ConditionStatus::False;
    let mut status = StatusBuilder::new(f);
    let message = "this object is outside the installation's namespace; create it there";
    status.set_condition(ConditionType::Accepted, False, Reason::WrongNamespace, message);
    status.set_condition(
        ConditionType::TargetReady,
        False,
        Reason::TargetUnavailable,
        message,
    );
    status.fail(FailureReason::TargetUnavailable, message);
    Decision::end(status.build())
}

fn unfinished(f: &CaptureFacts<'_>) -> Decision {
    if f.adopts {
        return adoption::decide(f);
    }
    if !ever_created(f.status)
        && f.job == JobFact::Absent
        && let Some(refused) = invalid_spec(f)
    {
        return refused;
    }
    match &f.artifact {
        ArtifactFact::Verified(artifact) => verified(f, artifact),
        ArtifactFact::Mismatch(message) => {
            let mut status = StatusBuilder::with_target(f);
            status.set_condition(
                ConditionType::ArtifactVerified,
                ConditionStatus::False,
                Reason::ChecksumMismatch,
                message,
            );
            status.fail(FailureReason::ArtifactMismatch, message);
            status.start_retention_of_unverified_file();
            Decision::end(status.build())
        }
        ArtifactFact::Inconclusive(message) => wait_for_store(f, message),
        ArtifactFact::NotChecked | ArtifactFact::Absent | ArtifactFact::Incomplete(_) => by_job(f),
    }
}

pub(super) fn wait_for_store(f: &CaptureFacts<'_>, message: &str) -> Decision {
    let mut status = StatusBuilder::with_target(f);
    status.set_storage_failure(message);
    Decision::wait(status.build(), f.timing.job_requeue)
}

fn invalid_spec(f: &CaptureFacts<'_>) -> Option<Decision> {
    let problems = f.spec.validate();
    let reason = match problems.first()?.field.as_str() {
        "spec.filter" => FailureReason::InvalidFilter,
        _ => FailureReason::InvalidBounds,
    };
    let mut status = StatusBuilder::new(f);
    let message = summary(&problems);
    status.set_condition(
        ConditionType::Accepted,
        ConditionStatus::False,
        Reason::InvalidSpec,
        message.as_str(),
    );
    status.fail(reason, &message);
    Some(Decision::end(status.build()))
}

pub(super) fn verified(f: &CaptureFacts<'_>, artifact: &VerifiedArtifact) -> Decision {
    let mut status = StatusBuilder::with_target(f);
    status.set_artifact(artifact);
    if let Some((reason, why)) = why_empty(f, artifact) {
        status.set_condition(
            ConditionType::Downloadable,
            ConditionStatus::False,
            Reason::NotDownloadable,
            "the stored artifact contains no packets",
        );
        status.fail(reason, &format!("no packet was captured: {why}"));
    } else if let Some(why) = archived::why_not_as_requested(f.spec, &artifact.manifest) {
        status.set_condition(
            ConditionType::Downloadable,
            ConditionStatus::False,
            Reason::NotDownloadable,
            why,
        );
        status.fail(FailureReason::CaptureFailed, why);
    } else if artifact.manifest.outcome == Outcome::Succeeded {
        status.complete();
    } else {
        let mut cause = failure::cause(f);
        if cause.reason == FailureReason::ArtifactMissing || is_reported_by_repeated_pod(f.status, artifact) {
            cause = Failure {
                reason: FailureReason::CaptureFailed,
                message: "the capture ended early; a partial artifact is stored".into(),
            };
        }
        status.set_condition(
            ConditionType::Downloadable,
            ConditionStatus::False,
            Reason::NotDownloadable,
            "the stored artifact is partial",
        );
        status.fail(cause.reason, &cause.message);
    }
    status.set_retention_deadline();
    Decision::end(status.build())
}

/// Why the empty capture of an event could not have held its packets.
fn why_empty(f: &CaptureFacts<'_>, artifact: &VerifiedArtifact) -> Option<(FailureReason, &'static str)> {
    let trigger =
        f.spec.trigger.as_ref().filter(|_| {
            artifact.manifest.packet_count == 0 && artifact.manifest.outcome == Outcome::Succeeded
        })?;
    if artifact.manifest.covers_nothing() {
        return Some((
            FailureReason::CaptureFailed,
            "the capture window ended before the start of the packet history",
        ));
    }
    Some((
        FailureReason::FlowNotOnInterface,
        super::trigger::why_not_on_interface(trigger)?,
    ))
}

/// Nothing is known of an artifact that would end the capture: its Job decides.
fn by_job(f: &CaptureFacts<'_>) -> Decision {
    let created = ever_created(f.status);
    let silent = f.status.runner_result.is_none();
    match &f.job {
        JobFact::Absent if !created => start::decide(f),
        JobFact::Foreign if !created => start::job_name_taken(f),
        JobFact::Active if silent && !f.timed_out() => wait_for_runner(f),
        // The Job is gone, but its runner is still terminating and may store what it has.
        JobFact::Absent | JobFact::Foreign if f.cleanup.pods && !f.timed_out() => wait_for_runner(f),
        _ if f.artifact == ArtifactFact::NotChecked => verify(f),
        // The Job would run on after the capture has failed.
        JobFact::Active if silent => Decision {
            before: Some(Before::DeleteJob),
            ..without_artifact(f, failure::timed_out(f))
        },
        JobFact::Absent | JobFact::Foreign => without_artifact(f, failure::job_deleted(f)),
        JobFact::Active | JobFact::Succeeded | JobFact::Failed { .. } => {
            without_artifact(f, failure::cause(f))
        }
    }
}

/// The Job runs, or its last pod is terminating.
fn wait_for_runner(f: &CaptureFacts<'_>) -> Decision {
    let mut status = StatusBuilder::with_target(f);
    if let (RunnerFact::Waiting(Some(why)), None) = (&f.runner, &f.status.started_at) {
        let (type_, reason) = (ConditionType::TargetReady, Reason::DependencyUnavailable);
        status.set_condition(
            type_,
            ConditionStatus::False,
            reason,
            format!("the pod of the capture waits: {why}"),
        );
    }
    Decision::wait(status.build(), f.timing.job_requeue)
}

pub(super) fn verify(f: &CaptureFacts<'_>) -> Decision {
    let mut status = StatusBuilder::with_target(f);
    status.show_storing();
    // The result of the last verification stays until this one replaces it.
    if let Some(message) = last_storage_failure(f.status) {
        status.set_storage_failure(message);
    }
    Decision {
        after: Some(After::VerifyArtifact),
        ..Decision::wait(status.build(), f.timing.job_requeue)
    }
}

fn last_storage_failure(status: &CaptureJobStatus) -> Option<&str> {
    let mut conditions = status.conditions.iter();
    let verified = conditions.find(|c| c.type_ == ConditionType::ArtifactVerified.as_str())?;
    (verified.reason == Reason::StorageFailure.as_str()).then_some(&verified.message)
}

/// The capture is over and has no artifact; an incomplete one is kept as unverified.
fn without_artifact(f: &CaptureFacts<'_>, failure: Failure) -> Decision {
    let mut status = StatusBuilder::with_target(f);
    let (found, is_stored) = match &f.artifact {
        ArtifactFact::Incomplete(found) => (found.as_str(), true),
        _ => ("the store contains no artifact of this capture", false),
    };
    status.set_condition(
        ConditionType::ArtifactVerified,
        ConditionStatus::False,
        Reason::ArtifactMissing,
        found,
    );
    status.fail(failure.reason, &failure.message);
    if is_stored {
        status.start_retention_of_unverified_file();
    }
    Decision::end(status.build())
}
