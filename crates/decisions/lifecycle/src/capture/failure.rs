//! Why a capture failed, by the first source that knows: reporter, exit code of the runner, Job, missing artifact.

use trawl_api::{FailedPhase, FailureReason, JobPhase, Outcome};

use super::facts::{CaptureFacts, JobFact, RunnerFact};
use super::status::reported_phase;

/// Why a capture failed, as `status.failure` shows it.
pub(super) struct Failure {
    pub reason: FailureReason,
    pub message: String,
}

/// Reason and message for a capture whose Job ended without a whole artifact.
pub(super) fn cause(f: &CaptureFacts<'_>) -> Failure {
    from_reporter(f)
        .or_else(|| from_exit_code(f))
        .or_else(|| from_job(f))
        .unwrap_or_else(|| Failure {
            reason: FailureReason::ArtifactMissing,
            message: "the capture ended but the store contains no artifact".into(),
        })
}

fn from_reporter(f: &CaptureFacts<'_>) -> Option<Failure> {
    let result = f.status.runner_result.as_ref()?;
    if result.outcome == Outcome::Succeeded {
        return None;
    }
    let reason = result
        .reason
        .or_else(|| FailureReason::from_exit_code(result.exit_code))?;
    let message = result
        .message
        .clone()
        .unwrap_or_else(|| format!("the runner exited with code {}", result.exit_code));
    Some(Failure { reason, message })
}

fn from_exit_code(f: &CaptureFacts<'_>) -> Option<Failure> {
    let RunnerFact::Exited { code, .. } = &f.runner else {
        return None;
    };
    let reason = FailureReason::from_exit_code(*code)?;
    Some(Failure {
        reason,
        message: format!("the runner exited with code {code}"),
    })
}

fn from_job(f: &CaptureFacts<'_>) -> Option<Failure> {
    let JobFact::Failed { reason, message } = &f.job else {
        return None;
    };
    let failure = match (reported_phase(f.status), reason.as_str()) {
        (JobPhase::Pending, "DeadlineExceeded") => FailureReason::TargetUnavailable,
        (JobPhase::Pending, _) => FailureReason::InternalError,
        (JobPhase::Capturing, _) => FailureReason::CaptureFailed,
        _ => FailureReason::UploadFailed,
    };
    let mut text = format!("the Job failed: {reason}: {message}");
    match &f.runner {
        RunnerFact::Exited { code, reason } => {
            text = format!(
                "the runner was terminated (exit code {code}, {})",
                reason.as_deref().unwrap_or("no reason")
            );
        }
        RunnerFact::Waiting(Some(why)) => text = format!("{text}; the runner never started: {why}"),
        _ => {}
    }
    Some(Failure {
        reason: failure,
        message: text,
    })
}

/// Reason and message for a capture whose end was never reported.
pub(super) fn timed_out(f: &CaptureFacts<'_>) -> Failure {
    from_exit_code(f).unwrap_or_else(|| {
        let reason = match reported_phase(f.status) {
            JobPhase::Pending => FailureReason::TargetUnavailable,
            JobPhase::Capturing => FailureReason::CaptureFailed,
            _ => FailureReason::UploadFailed,
        };
        let node = f.spec.target_node.as_deref().unwrap_or("of this capture");
        let message = format!("timed out: node {node} did not report how the capture ended");
        Failure { reason, message }
    })
}

/// Reason and message for a capture whose Job was deleted. A result that was reported before still counts.
pub(super) fn job_deleted(f: &CaptureFacts<'_>) -> Failure {
    if let Some(reported) = from_reporter(f) {
        return reported;
    }
    if f.timed_out() && f.cleanup.pods {
        return timed_out(f);
    }
    let message = "the Job of this capture was deleted; a capture is not run a second time";
    Failure {
        reason: FailureReason::InternalError,
        message: message.to_owned(),
    }
}

/// The phase that a capture had reached when it failed.
pub(super) fn failed_phase(phase: JobPhase) -> FailedPhase {
    match phase {
        JobPhase::Pending => FailedPhase::Pending,
        JobPhase::Capturing => FailedPhase::Capturing,
        _ => FailedPhase::Storing,
    }
}
