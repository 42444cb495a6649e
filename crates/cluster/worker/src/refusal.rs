use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use trawl_search_engine::EngineError;

/// Why a request is refused. Its sensor sends it again.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("a valid bearer token for the audience trawl-worker is required")]
    Unauthenticated,
    #[error("{0}")]
    Forbidden(&'static str),
    #[error("the batch must be at most 1 MiB, and arrive within 10 s")]
    Body,
    #[error("the body is not a valid request for orders; sensor and worker must have the same version")]
    Poll,
    #[error("the body is not a valid report; sensor and worker must have the same version")]
    Report,
    #[error("a batch of observations must be at most about 2 MiB, and arrive within 10 s")]
    Observations,
    #[error("the body is not a valid check of observations; sensor and worker must have the same version")]
    Check,
    #[error("this installation has no search engine")]
    NoEngine,
    #[error("pod names are not enabled in this installation")]
    NoPodNames,
    #[error("the body is not a valid request for pods; caller and worker must have the same version")]
    Cursor,
    #[error(
        "the body is not a valid search of archives, or answer to one; caller and worker must have the same version"
    )]
    ArchiveSearch,
    #[error("the body is not a valid hunt, or report of one; caller and worker must have the same version")]
    Hunt,
    #[error("the worker has restarted or lost the hunt; start it again")]
    NoHunt,
    #[error("no sensor has an archive")]
    NoArchive,
    #[error("{0}")]
    Engine(String),
    #[error("this replica is not the leader")]
    NotLeading,
    #[error("another token from this address is being reviewed")]
    ReviewPending,
    #[error("{0}")]
    Unavailable(&'static str),
}

impl Refusal {
    /// Every value of [`Self::label`].
    pub(crate) const LABELS: [&str; 5] = [
        "not_leading",
        "unauthenticated",
        "forbidden",
        "invalid",
        "unavailable",
    ];

    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Unauthenticated => "unauthenticated",
            Self::Forbidden(_) => "forbidden",
            Self::Body
            | Self::Poll
            | Self::Report
            | Self::Observations
            | Self::Check
            | Self::Cursor
            | Self::ArchiveSearch
            | Self::Hunt => "invalid",
            Self::NotLeading => "not_leading",
            Self::ReviewPending
            | Self::Unavailable(_)
            | Self::NoEngine
            | Self::NoPodNames
            | Self::NoArchive
            | Self::NoHunt
            | Self::Engine(_) => "unavailable",
        }
    }

    /// Logs the cause, which is not for the caller.
    pub(crate) fn unavailable(what: &'static str, error: impl std::fmt::Display) -> Self {
        tracing::warn!(%error, "{what}");
        Self::Unavailable(what)
    }
}

impl From<EngineError> for Refusal {
    fn from(error: EngineError) -> Self {
        Self::Engine(error.to_string())
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let status = match self {
            Self::Unauthenticated => StatusCode::UNAUTHORIZED,
            Self::Forbidden(_) => StatusCode::FORBIDDEN,
            Self::Poll | Self::Report | Self::Check | Self::Cursor | Self::ArchiveSearch | Self::Hunt => {
                StatusCode::BAD_REQUEST
            }
            Self::NoEngine | Self::NoPodNames | Self::NoArchive | Self::NoHunt => StatusCode::NOT_FOUND,
            Self::Engine(_) => StatusCode::BAD_GATEWAY,
            Self::NotLeading => StatusCode::MISDIRECTED_REQUEST,
            Self::ReviewPending => StatusCode::TOO_MANY_REQUESTS,
            Self::Body | Self::Observations => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        (status, self.to_string()).into_response()
    }
}
