//! Classifies the errors of creating a CaptureJob.

use kube::core::Status;
use trawl_api::Reason;
use trawl_kube::admission::AdmissionError;
use trawl_policy::Problem;

/// Whether the job itself is refused. RBAC and quotas answer 403 too, also for a moment while an API server starts.
pub fn is_final(status: &Status) -> bool {
    match status.code {
        400 | 422 => true,
        403 => AdmissionError::of(status).is_some_and(AdmissionError::is_denial),
        _ => false,
    }
}

/// An error after which the worker tries again.
#[derive(Debug, thiserror::Error)]
pub enum CreateError {
    #[error("{}", .0.message)]
    Refused(Box<Status>),
    #[error(transparent)]
    Connection(kube::Error),
    #[error("timed out")]
    TimedOut,
}

impl From<kube::Error> for CreateError {
    fn from(error: kube::Error) -> Self {
        match error {
            kube::Error::Api(status) => Self::Refused(status),
            other => Self::Connection(other),
        }
    }
}

impl CreateError {
    /// What the status of the policies reports while the worker retries.
    pub fn problem(&self) -> Problem {
        let reason = match self {
            Self::Refused(status)
                if AdmissionError::of(status).is_some_and(AdmissionError::is_audit_unavailable) =>
            {
                Reason::AuditUnavailable
            }
            _ => Reason::DependencyUnavailable,
        };
        Problem::new(
            reason,
            format!("events are waiting: cannot create a CaptureJob: {self}"),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DENIED: &str = r#"admission webhook "capturejobs.validate.trawl.cloud" denied the request"#;

    fn status(code: u16, message: &str) -> Status {
        Status::failure(message, "").with_code(code)
    }

    #[test]
    fn only_invalid_and_denied_jobs_are_given_up() {
        assert!(is_final(&status(422, "spec.duration: Invalid value")));
        assert!(is_final(&status(403, DENIED)));
        assert!(is_final(&status(
            403,
            "ValidatingAdmissionPolicy 'a' denied request: no"
        )));
        assert!(!is_final(&status(403, "is forbidden: exceeded quota: jobs")));
        assert!(!is_final(&status(500, DENIED)));
    }

    #[test]
    fn unavailable_ledger_has_its_own_reason() {
        let problem =
            |message: &str| CreateError::from(kube::Error::Api(status(500, message).into())).problem();
        let message = format!("{DENIED}: AuditUnavailable: No space left on device");
        assert_eq!(problem(&message).reason, Reason::AuditUnavailable);
        assert!(
            problem(&message)
                .message
                .ends_with(&format!("CaptureJob: {message}"))
        );
        assert_eq!(
            problem("etcdserver: leader changed").reason,
            Reason::DependencyUnavailable
        );
        assert_eq!(
            CreateError::TimedOut.problem().reason,
            Reason::DependencyUnavailable
        );
    }
}
