//! Errors of the API, and the responses that carry them.

use std::time::Duration;

use axum::Json;
use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode, header};
use serde::Serialize;
use trawl_api::gateway::{REASON_HEADER, RefusalReason};
use trawl_search::request::InvalidRequest;

/// The closed set of error codes of the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
pub enum ErrorCode {
    BadRequest,
    Unauthenticated,
    Forbidden,
    NotFound,
    NotDownloadable,
    Expired,
    RateLimited,
    Unavailable,
    SearchDisabled,
    SearchTimedOut,
}

impl ErrorCode {
    /// The codes that a download can end with.
    pub const OF_DOWNLOADS: [Self; 8] = [
        Self::BadRequest,
        Self::Unauthenticated,
        Self::Forbidden,
        Self::NotFound,
        Self::NotDownloadable,
        Self::Expired,
        Self::RateLimited,
        Self::Unavailable,
    ];

    /// The codes that a search can end with.
    pub const OF_SEARCHES: [Self; 8] = [
        Self::BadRequest,
        Self::Unauthenticated,
        Self::Forbidden,
        Self::NotFound,
        Self::RateLimited,
        Self::Unavailable,
        Self::SearchDisabled,
        Self::SearchTimedOut,
    ];

    pub fn status(self) -> StatusCode {
        match self {
            Self::BadRequest => StatusCode::BAD_REQUEST,
            Self::Unauthenticated => StatusCode::UNAUTHORIZED,
            Self::Forbidden => StatusCode::FORBIDDEN,
            Self::NotFound => StatusCode::NOT_FOUND,
            Self::NotDownloadable => StatusCode::CONFLICT,
            Self::Expired => StatusCode::GONE,
            Self::RateLimited => StatusCode::TOO_MANY_REQUESTS,
            Self::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            Self::SearchDisabled => StatusCode::NOT_IMPLEMENTED,
            Self::SearchTimedOut => StatusCode::GATEWAY_TIMEOUT,
        }
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::BadRequest => "BadRequest",
            Self::Unauthenticated => "Unauthenticated",
            Self::Forbidden => "Forbidden",
            Self::NotFound => "NotFound",
            Self::NotDownloadable => "NotDownloadable",
            Self::Expired => "Expired",
            Self::RateLimited => "RateLimited",
            Self::Unavailable => "Unavailable",
            Self::SearchDisabled => "SearchDisabled",
            Self::SearchTimedOut => "SearchTimedOut",
        }
    }

    /// The word of the decision log: `failed` when the gateway could not decide.
    pub fn decision(self) -> &'static str {
        if self.status().is_server_error() {
            "failed"
        } else {
            "denied"
        }
    }
}

/// `Retry-After` while a dependency of the gateway is unavailable.
const UNAVAILABLE_RETRY: Duration = Duration::from_secs(5);

/// An error. `message` goes to the caller, `cause` only to the log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    pub code: ErrorCode,
    pub reason: Option<RefusalReason>,
    pub message: String,
    pub retry_after: Option<Duration>,
    pub cause: Option<String>,
}

impl ApiError {
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            code,
            reason: None,
            message: message.into(),
            retry_after: None,
            cause: None,
        }
    }

    pub fn rate_limited(message: impl Into<String>, wait: Duration) -> Self {
        Self {
            retry_after: Some(wait),
            ..Self::new(ErrorCode::RateLimited, message)
        }
    }

    /// `what` is unavailable. The cause may contain internal addresses, so the caller never sees it.
    pub fn unavailable(what: &str, cause: impl Into<String>) -> Self {
        Self {
            retry_after: Some(UNAVAILABLE_RETRY),
            cause: Some(cause.into()),
            ..Self::new(
                ErrorCode::Unavailable,
                format!("{what} is unavailable; try again"),
            )
        }
    }

    /// The response to request `request_id`.
    pub fn response(&self, request_id: &str) -> Response {
        let body = ErrorBody {
            code: self.code,
            message: &self.message,
            request_id,
        };
        let mut response = (self.code.status(), Json(body)).into_response();
        let headers = response.headers_mut();
        if let Some(wait) = self.retry_after {
            let seconds = (wait.as_secs() + u64::from(wait.subsec_nanos() > 0)).max(1);
            headers.insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        }
        if let Some(reason) = self.reason {
            headers.insert(REASON_HEADER, HeaderValue::from_static(reason.as_str()));
        }
        if self.code == ErrorCode::Unauthenticated {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}

impl From<InvalidRequest> for ApiError {
    fn from(error: InvalidRequest) -> Self {
        Self {
            reason: error.is_unknown.then_some(RefusalReason::UnknownParameter),
            ..Self::new(ErrorCode::BadRequest, error.to_string())
        }
    }
}

#[derive(Serialize)]
struct ErrorBody<'a> {
    code: ErrorCode,
    message: &'a str,
    request_id: &'a str,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_has_its_documented_status() {
        let table = [400, 401, 403, 404, 409, 410, 429, 503];
        let of_searches = ErrorCode::OF_SEARCHES
            .into_iter()
            .zip([400, 401, 403, 404, 429, 503, 501, 504]);
        for (code, status) in ErrorCode::OF_DOWNLOADS.into_iter().zip(table).chain(of_searches) {
            assert_eq!(code.status().as_u16(), status, "{code:?}");
            assert_eq!(serde_json::json!(code), code.as_str());
        }
    }

    #[test]
    fn retry_after_is_rounded_up_to_whole_seconds() {
        for (millis, seconds) in [(0, "1"), (400, "1"), (1000, "1"), (1001, "2")] {
            let error = ApiError::rate_limited("slow down", Duration::from_millis(millis));
            assert_eq!(error.response("r").headers()[header::RETRY_AFTER], seconds);
        }
    }

    #[test]
    fn the_caller_does_not_see_the_cause_of_an_outage() {
        let error = ApiError::unavailable("the API server", "connect 10.0.0.1:6443 refused");
        assert!(!error.message.contains("10.0.0.1"));
        assert!(error.response("r").headers().contains_key(header::RETRY_AFTER));
    }

    #[test]
    fn only_an_unknown_parameter_has_the_reason_header() {
        use trawl_search::request::{Kind, Request};
        for (query, reason) in [("later=1", Some("UnknownParameter")), ("limit=x", None)] {
            let response = ApiError::from(Request::parse(Kind::Records, query).unwrap_err()).response("r");
            let header = response.headers().get("x-trawl-reason");
            assert_eq!(header.map(|value| value.to_str().unwrap()), reason);
        }
    }
}
