//! Whether a caller may search observations, or hunt, now.

use k8s_openapi::jiff::Timestamp;
use sha2::{Digest, Sha256};
use trawl_audit::{Action, Decision, Entry, Resource};
use trawl_search::Request;
use trawl_search_engine::EngineError;

use crate::audit::{self, PROGRAM};
use crate::authorize::{Backend, record_denial, record_grant};
use crate::checks::{self, Identity};
use crate::error::{ApiError, ErrorCode};
use crate::request::Access;

/// One search or hunt of an authenticated user.
#[derive(Clone, Debug)]
pub struct SearchContext<'a> {
    pub request_id: &'a str,
    pub access: Access<'a>,
    pub caller: &'a Identity,
    /// The ID of the record that is asked for, or empty.
    pub name: String,
    pub message: String,
}

/// Asks the API server whether `caller` has the permission.
pub async fn review<B: Backend>(backend: &B, access: Access<'_>, caller: &Identity) -> Result<(), ApiError> {
    let status = backend.review_access(caller, access).await;
    let status = status.map_err(|cause| ApiError::unavailable("the API server", cause))?;
    checks::access(&status, access)
}

/// Checks the permission, and records a denial.
pub async fn permit<B: Backend>(backend: &B, context: &SearchContext<'_>) -> Result<(), ApiError> {
    let result = review(backend, context.access, context.caller).await;
    if result
        .as_ref()
        .is_err_and(|error| error.code == ErrorCode::Forbidden)
    {
        record_denial(backend, context.entry(Decision::Denied, backend.now())).await;
    }
    result
}

/// Records a permitted search. One that cannot be recorded is not run.
pub async fn record<B: Backend>(backend: &B, context: &SearchContext<'_>) -> Result<(), ApiError> {
    record_grant(backend, context.entry(Decision::Allowed, backend.now())).await
}

impl SearchContext<'_> {
    fn entry(&self, decision: Decision, now: Timestamp) -> Entry {
        let (namespace, kind, done) = match self.access {
            Access::Hunt { namespace } => (namespace, "Hunt", "Hunted"),
            Access::Search { namespace } => (namespace, "Observation", "Searched"),
            Access::Download(target) | Access::Unverified(target) => {
                (target.namespace(), "Observation", "Searched")
            }
        };
        Entry {
            recorded_at: now,
            // The list of actions is closed: after a rollback, an operator could not open a ledger with a new one.
            action: Action::ArtifactDownload,
            decision,
            reason: if decision == Decision::Allowed {
                done
            } else {
                "Forbidden"
            }
            .into(),
            message: self.message.clone(),
            actor: audit::actor(self.caller),
            resource: Resource {
                group: trawl_api::names::GROUP.into(),
                kind: kind.into(),
                namespace: namespace.into(),
                name: self.name.clone(),
                uid: String::new(),
            },
            request_id: self.request_id.into(),
            stable_key: format!("search/{}", self.request_id),
            initiated_by: PROGRAM.into(),
            admission: None,
        }
    }
}

/// The ledger outlives the observations and cannot be changed, so it gets no addresses and no names. The hash lets an
/// auditor confirm a query that is known from elsewhere.
pub fn describe(request: &Request) -> String {
    let (mut period, mut parameters) = (String::new(), Vec::new());
    for (name, value) in request.parameters() {
        match name {
            "since" | "until" | "time" => period += &format!(" {name} {value}"),
            "limit" | "cursor" => {}
            _ => parameters.push(name),
        }
    }
    parameters.dedup();
    let by = match parameters.is_empty() {
        true => String::new(),
        false => format!(" by {}", parameters.join(", ")),
    };
    let hash = hex::encode(Sha256::digest(request.query()));
    format!(
        "search of kind {}{by}{period} (SHA-256 of the query {hash})",
        request.kind()
    )
}

impl From<EngineError> for ApiError {
    fn from(error: EngineError) -> Self {
        match error {
            EngineError::TimedOut(_) => Self::new(
                ErrorCode::SearchTimedOut,
                format!("{error}; search a shorter period, or for an address or a name"),
            ),
            EngineError::Unreachable(cause) => Self::unavailable("the search engine", cause),
            _ => Self {
                message: error.to_string(),
                ..Self::unavailable("the search engine", error.to_string())
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use trawl_search::request::Kind;

    use super::*;

    #[test]
    fn ledger_gets_the_period_and_no_search_terms() {
        let query = "name=secret.example&address=192.0.2.7&address=192.0.2.8&since=2026-08-29T10:00:00Z";
        let message = describe(&Request::parse(Kind::Records, query).unwrap());
        let (sentence, hash) = message.split_once(" (SHA-256 of the query ").unwrap();
        assert_eq!(
            sentence,
            "search of kind records by address, name since 2026-08-29T10:00:00Z"
        );
        assert_eq!(hash.len(), 65);
        assert_eq!(trawl_text::sanitize(&message), message);
    }
}
