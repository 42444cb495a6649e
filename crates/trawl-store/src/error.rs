//! Errors of a store, as callers distinguish them.

use std::error::Error;

use object_store::client::HttpError;

use crate::Key;
use crate::refusal::Refusal;

pub(crate) const CANNOT_CONNECT: &str = "cannot connect; check endpoint, proxy, network and TLS trust";

/// Why a request to a store failed. Messages contain no credential, no signature, and of the server's text only the error
/// code and the region.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    #[error("{key}: not found in the store")]
    NotFound { key: String },
    #[error("{key}: already exists in the store")]
    AlreadyExists { key: String },
    /// Worth a retry. Says nothing about whether the object exists.
    #[error("the store is unavailable: {problem}")]
    Unreachable { problem: String },
    #[error("{what}: the store refuses this credential")]
    Denied { what: String },
    /// The store refused to delete these versions and delete markers.
    #[error("{key}: not deleted, {} of its versions remain ({}): {problem}", versions.len(), first_of(versions))]
    Remains {
        key: String,
        versions: Vec<String>,
        problem: String,
    },
    /// Not worth a retry.
    #[error("{what}: {problem}")]
    Invalid { what: String, problem: String },
}

impl StoreError {
    /// Whether a retry may succeed.
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Unreachable { .. })
    }
}

/// Converts an error of object_store. Unknown errors become `Unreachable`, which is safe: nothing is deleted because of it.
pub(crate) fn from(key: &Key, error: &object_store::Error) -> StoreError {
    use object_store::Error as E;
    let what = || key.as_str().to_owned();
    match refusal(error) {
        Some(refusal) if refusal.is_not_found() => return StoreError::NotFound { key: what() },
        Some(refusal) => return refusal.error(key.as_str()),
        None => {}
    }
    let text = full_text(error);
    match error {
        E::NotFound { .. } => StoreError::NotFound { key: what() },
        E::AlreadyExists { .. } | E::Precondition { .. } => StoreError::AlreadyExists { key: what() },
        E::PermissionDenied { .. } | E::Unauthenticated { .. } => StoreError::Denied { what: what() },
        E::NotSupported { .. } | E::NotImplemented { .. } | E::InvalidPath { .. } => StoreError::Invalid {
            what: what(),
            problem: "the store does not support this operation".into(),
        },
        _ if is_io(error, std::io::ErrorKind::PermissionDenied) => StoreError::Denied { what: what() },
        _ if text.contains("Requested range") => StoreError::Invalid {
            what: what(),
            problem: "the range begins beyond the end of the object".into(),
        },
        // Only the issuer of temporary credentials is asked by a client whose errors have no `Refusal`.
        _ if text.contains("status code: ") => crate::credentials::unavailable(error),
        _ => StoreError::Unreachable {
            problem: problem(error).into(),
        },
    }
}

/// The error response that caused `error`.
pub(crate) fn refusal(error: &object_store::Error) -> Option<&Refusal> {
    sources(error).find_map(|e| e.downcast_ref())
}

/// The error for a response about `what` that cannot be used.
pub(crate) fn invalid_response(what: &str, response: &str, problem: &str) -> StoreError {
    StoreError::Invalid {
        what: what.into(),
        problem: format!("the store's {response} {problem}"),
    }
}

pub(crate) fn no_such_bucket() -> StoreError {
    StoreError::Invalid {
        what: "bucket".into(),
        problem: "does not exist: create it, or correct the name".into(),
    }
}

/// The first identifiers, for a message.
fn first_of(versions: &[String]) -> String {
    let mut shown: Vec<_> = versions.iter().take(4).map(|id| format!("{id:.64}")).collect();
    if versions.len() > shown.len() {
        shown.push("...".into());
    }
    shown.join(", ")
}

fn sources<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&e: &&'a (dyn Error + 'static)| e.source())
}

fn full_text(error: &(dyn Error + 'static)) -> String {
    sources(error)
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(": ")
}

fn is_io(error: &(dyn Error + 'static), kind: std::io::ErrorKind) -> bool {
    sources(error)
        .filter_map(|e| e.downcast_ref::<std::io::Error>())
        .any(|e| e.kind() == kind)
}

fn problem(error: &(dyn Error + 'static)) -> &'static str {
    use object_store::client::HttpErrorKind as K;
    match sources(error)
        .find_map(|e| e.downcast_ref::<HttpError>())
        .map(HttpError::kind)
    {
        Some(K::Connect) => CANNOT_CONNECT,
        Some(K::Timeout) => "timed out",
        Some(K::Request | K::Interrupted | K::Decode) => "the connection was lost",
        _ => "the server returned an error",
    }
}
