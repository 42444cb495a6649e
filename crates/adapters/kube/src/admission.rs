//! Classifies the errors of admission control.
//!
//! The API server gives them no `reason` or `details` of their own: a denial has the code that the webhook chose, which
//! RBAC and quotas use too. Only the message tells them apart, and it is parsed here.

use kube::core::Status;
use trawl_api::Reason;

/// Why admission control did not admit a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdmissionError<'a> {
    /// A webhook denied the request. `message` is the webhook's own.
    WebhookDenied { webhook: &'a str, message: &'a str },
    /// An admission policy or a plugin of the API server denied the request.
    PolicyDenied,
    /// The API server could not call a webhook. `cause` omits the webhook's URL.
    CallFailed { webhook: &'a str, cause: &'a str },
}

impl<'a> AdmissionError<'a> {
    /// Returns `None` for any other error, such as a refusal by RBAC or a quota.
    pub fn of(status: &'a Status) -> Option<Self> {
        let after = |words| status.message.split_once(words).map(|(_, rest)| rest);
        if let Some(rest) = after("admission webhook \"")
            && let Some((webhook, message)) = rest.split_once("\" denied the request")
        {
            let message = message.trim_start_matches([':', ' ']);
            return Some(Self::WebhookDenied { webhook, message });
        }
        if let Some(rest) = after("failed calling webhook \"") {
            return Some(Self::CallFailed {
                webhook: rest.split('"').next().unwrap_or(rest),
                cause: rest.rsplit("\": ").next().unwrap_or(rest),
            });
        }
        after(" denied ").map(|_| Self::PolicyDenied)
    }

    /// Whether a webhook or a policy examined the request and denied it.
    pub fn is_denial(self) -> bool {
        !matches!(self, Self::CallFailed { .. })
    }

    /// Whether Trawl's webhook denied the request because it could not write the audit record.
    pub fn is_audit_unavailable(self) -> bool {
        matches!(self, Self::WebhookDenied { message, .. } if message.starts_with(Reason::AuditUnavailable.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(message: &str) -> Status {
        Status::failure(message, "")
    }

    #[test]
    fn denial_names_the_webhook_and_its_message() {
        let status = status(r#"admission webhook "a.trawl.cloud" denied the request: spec.filter: invalid"#);
        let error = AdmissionError::of(&status).unwrap();
        let expected = AdmissionError::WebhookDenied {
            webhook: "a.trawl.cloud",
            message: "spec.filter: invalid",
        };
        assert_eq!(error, expected);
        assert!(error.is_denial() && !error.is_audit_unavailable());
    }

    #[test]
    fn denial_without_an_audit_record_is_recognized() {
        let status =
            status(r#"admission webhook "a.trawl.cloud" denied the request: AuditUnavailable: full"#);
        assert!(AdmissionError::of(&status).unwrap().is_audit_unavailable());
    }

    #[test]
    fn failed_call_names_its_cause_without_the_url() {
        let status = status(
            r#"Internal error occurred: failed calling webhook "a.trawl.cloud": failed to call webhook: Post "https://trawl.svc:443/validate?timeout=10s": context deadline exceeded"#,
        );
        let error = AdmissionError::of(&status).unwrap();
        let expected = AdmissionError::CallFailed {
            webhook: "a.trawl.cloud",
            cause: "context deadline exceeded",
        };
        assert_eq!(error, expected);
        assert!(!error.is_denial());
    }

    #[test]
    fn policy_denies_but_rbac_and_quota_do_not() {
        let policy = status("ValidatingAdmissionPolicy 'a' with binding 'b' denied request: no");
        assert_eq!(AdmissionError::of(&policy), Some(AdmissionError::PolicyDenied));
        for message in [
            r#"capturejobs.trawl.cloud is forbidden: User "a" cannot create resource "capturejobs""#,
            r#"capturejobs.trawl.cloud "a" is forbidden: exceeded quota: jobs"#,
        ] {
            assert_eq!(AdmissionError::of(&status(message)), None);
        }
    }
}
