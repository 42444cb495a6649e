//! What the status of an unfinished CaptureJob shows, and its next status.

mod builder;

use trawl_api::conditions::{ConditionStatus, ConditionType, ObservedCondition, Reason};
use trawl_api::{CaptureJobStatus, JobPhase, Outcome};

use super::facts::VerifiedArtifact;
pub(super) use builder::StatusBuilder;

/// The phase that the reporter's fields prove.
pub(super) fn reported_phase(status: &CaptureJobStatus) -> JobPhase {
    if status.runner_result.is_some() && status.started_at.is_some() {
        JobPhase::Storing
    } else {
        capture_phase(status)
    }
}

/// The phase that the capture itself reached, whatever the runner did after it failed.
fn capture_phase(status: &CaptureJobStatus) -> JobPhase {
    if status.capture_ended_at.is_some() {
        JobPhase::Storing
    } else if status.started_at.is_some() {
        JobPhase::Capturing
    } else {
        JobPhase::Pending
    }
}

/// Whether the reporter's fields describe another run than the stored capture. After an outage of the API server,
/// Kubernetes can repeat a pod whose reports never arrived.
pub(super) fn is_reported_by_repeated_pod(status: &CaptureJobStatus, artifact: &VerifiedArtifact) -> bool {
    let Some(result) = &status.runner_result else {
        return false;
    };
    match &result.sha256 {
        Some(hash) => *hash != artifact.manifest.sha256,
        // The pod that has stored the capture knew its hash.
        None => {
            result.outcome == Outcome::Failed
                && (status.started_at.as_ref()).is_none_or(|start| start.0 > artifact.manifest.ended_at)
        }
    }
}

/// Whether a Job was ever created for this CaptureJob. Any trace of one counts, so that no second one is created.
pub(super) fn ever_created(status: &CaptureJobStatus) -> bool {
    status.runner_job_ref.is_some()
        || status.phase.is_some_and(|p| p > JobPhase::Pending)
        || status.started_at.is_some()
        || status.capture_ended_at.is_some()
        || status.runner_result.is_some()
        || status.resolved_interface.is_some()
        || status.conditions.iter().any(|c| {
            c.type_ == ConditionType::FilterValid.as_str()
                || c.type_ == ConditionType::CaptureStarted.as_str()
        })
}

/// The conditions of a CaptureJob about which nothing is known yet.
fn initial_conditions() -> [ObservedCondition; 5] {
    use ConditionStatus::{False, True, Unknown};
    let condition = ObservedCondition::new;
    [
        condition(ConditionType::Accepted, True, Reason::Accepted, ""),
        condition(
            ConditionType::TargetReady,
            Unknown,
            Reason::Pending,
            "not checked yet",
        ),
        condition(
            ConditionType::ArtifactVerified,
            Unknown,
            Reason::Pending,
            "nothing is stored yet",
        ),
        condition(
            ConditionType::Downloadable,
            False,
            Reason::NotDownloadable,
            "only a Completed capture can be downloaded",
        ),
        condition(
            ConditionType::RetentionEnforced,
            Unknown,
            Reason::Pending,
            "nothing is stored yet",
        ),
    ]
}
