//! Whether a caller may search observations now.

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

/// One request of an authenticated user.
#[derive(Clone, Copy, Debug)]
pub struct SearchContext<'a> {
    pub request_id: &'a str,
    pub namespace: &'a str,
    pub caller: &'a Identity,
    pub request: &'a Request,
}

/// Asks the API server whether `caller` may search.
pub async fn review<B: Backend>(backend: &B, namespace: &str, caller: &Identity) -> Result<(), ApiError> {
    let access = Access::Search { namespace };
    let status = backend.review_access(caller, access).await;
    let status = status.map_err(|cause| ApiError::unavailable("the API server", cause))?;
    checks::access(&status, access)
}

/// Checks the permission and records the decision. A search that cannot be recorded is not run.
pub async fn authorize<B: Backend>(backend: &B, context: SearchContext<'_>) -> Result<(), ApiError> {
    match review(backend, context.namespace, context.caller).await {
        Ok(()) => record_grant(backend, context.entry(Decision::Allowed, backend.now())).await,
        Err(error) if error.code == ErrorCode::Forbidden => {
            record_denial(backend, context.entry(Decision::Denied, backend.now())).await;
            Err(error)
        }
        Err(error) => Err(error),
    }
}

impl SearchContext<'_> {
    fn entry(&self, decision: Decision, now: Timestamp) -> Entry {
        let name = match self.request {
            Request::Context { id } => id.to_string(),
            _ => String::new(),
        };
        Entry {
            recorded_at: now,
            // The list of actions is closed: after a rollback, an operator could not open a ledger with a new one.
            action: Action::ArtifactDownload,
            decision,
            reason: if decision == Decision::Allowed {
                "Searched"
            } else {
                "Forbidden"
            }
            .into(),
            message: describe(self.request),
            actor: audit::actor(self.caller),
            resource: Resource {
                group: trawl_api::names::GROUP.into(),
                kind: "Observation".into(),
                namespace: self.namespace.into(),
                name,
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
fn describe(request: &Request) -> String {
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
