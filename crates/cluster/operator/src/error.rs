//! Errors of reconciliations.

use std::time::Duration;

use kube::runtime::controller::Action;

/// A failed step; the reconciliation is retried.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot {step}: {}", message(.source))]
    Api {
        step: &'static str,
        #[source]
        source: Box<kube::Error>,
    },
    #[error("{what} is missing: apply the manifests of this version again")]
    NotInstalled { what: String },
    #[error("{kind} {name} exists and has another owner; delete it")]
    Foreign { kind: String, name: String },
    #[error("cannot {step}: {source}")]
    Store {
        step: &'static str,
        #[source]
        source: trawl_store::StoreError,
    },
    #[error("cannot delete the stored objects: {0}")]
    NotDeleted(String),
    /// The act was not recorded, so it must not happen.
    #[error(transparent)]
    Audit(#[from] trawl_audit::LedgerError),
    #[error(transparent)]
    NotLeading(#[from] trawl_kube::lease::NotLeading),
    #[error("cannot encode {what}: {source}")]
    Encode {
        what: &'static str,
        #[source]
        source: serde_json::Error,
    },
}

/// Adds the name of the failed step, such as "read the Job", to an error.
pub(crate) trait Step<T> {
    fn step(self, step: &'static str) -> Result<T, Error>;
}

impl<T> Step<T> for kube::Result<T> {
    fn step(self, step: &'static str) -> Result<T, Error> {
        self.map_err(|source| Error::Api {
            step,
            source: Box::new(source),
        })
    }
}

impl<T> Step<T> for Result<T, trawl_store::StoreError> {
    fn step(self, step: &'static str) -> Result<T, Error> {
        self.map_err(|source| Error::Store { step, source })
    }
}

impl Error {
    /// Whether the object has changed since it was read.
    pub(crate) fn is_conflict(&self) -> bool {
        matches!(self, Self::Api { source, .. } if trawl_kube::apply::is_conflict(source))
    }

    /// Pause before a retry: short after a conflict, longer for the store.
    pub(crate) fn retry(&self) -> Action {
        Action::requeue(match self {
            Self::Api { source, .. } if trawl_kube::apply::is_conflict(source) => Duration::from_millis(200),
            Self::Api { .. } | Self::Encode { .. } => Duration::from_secs(3),
            Self::Audit(_) | Self::NotLeading(_) => Duration::from_secs(5),
            Self::Store { .. } | Self::NotDeleted(_) | Self::Foreign { .. } | Self::NotInstalled { .. } => {
                Duration::from_secs(15)
            }
        })
    }
}

/// The message of the API server without the rest of its `Status`.
fn message(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => format!("{} ({})", status.message, status.code),
        other => other.to_string(),
    }
}
