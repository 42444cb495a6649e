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
    let private = PrivateError::of(error);
    match error {
        E::NotFound { .. } => StoreError::NotFound { key: what() },
        E::AlreadyExists { .. } | E::Precondition { .. } => StoreError::AlreadyExists { key: what() },
        E::PermissionDenied { .. } | E::Unauthenticated { .. } => StoreError::Denied { what: what() },
        E::NotSupported { .. } | E::NotImplemented { .. } | E::InvalidPath { .. } => StoreError::Invalid {
            what: what(),
            problem: "the store does not support this operation".into(),
        },
        _ if is_io(error, std::io::ErrorKind::PermissionDenied) => StoreError::Denied { what: what() },
        _ if private == Some(PrivateError::InvalidRange) => StoreError::Invalid {
            what: what(),
            problem: "the range begins beyond the end of the object".into(),
        },
        // Only the issuer of temporary credentials is asked by a client whose errors have no `Refusal`.
        _ if private == Some(PrivateError::HttpStatus) => crate::credentials::unavailable(error),
        _ => StoreError::Unreachable {
            problem: problem(error).into(),
        },
    }
}

/// Errors that object_store wraps in `Error::Generic` and whose types it does not export, so that only their text
/// identifies them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PrivateError {
    /// A range of a local file begins beyond its end.
    InvalidRange,
    /// A server responded with an error status.
    HttpStatus,
}

impl PrivateError {
    fn of(error: &object_store::Error) -> Option<Self> {
        let mentions = |words| sources(error).any(|source| source.to_string().contains(words));
        if mentions("Requested range") {
            Some(Self::InvalidRange)
        } else {
            mentions("status code: ").then_some(Self::HttpStatus)
        }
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

#[cfg(test)]
mod tests {
    use object_store::ObjectStoreExt as _;
    use object_store::local::LocalFileSystem;

    use super::*;

    #[tokio::test]
    async fn range_beyond_the_end_of_a_file_is_invalid() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("a"), "four").unwrap();
        let files = LocalFileSystem::new_with_prefix(directory.path()).unwrap();
        let key = Key::parse("a").unwrap();
        let error = files.get_range(&key.path(), 4..8).await.unwrap_err();
        assert_eq!(PrivateError::of(&error), Some(PrivateError::InvalidRange));
        assert!(matches!(from(&key, &error), StoreError::Invalid { .. }));
    }

    #[test]
    fn error_status_without_a_refusal_is_blamed_on_the_issuer() {
        let generic = |text: &str| object_store::Error::Generic {
            store: "S3",
            source: text.into(),
        };
        let refused = generic("Server returned non-2xx status code: 403 Forbidden: ");
        let key = Key::parse("a").unwrap();
        assert_eq!(from(&key, &refused), crate::credentials::unavailable(&refused));
        assert_eq!(PrivateError::of(&generic("error sending request")), None);
    }
}
