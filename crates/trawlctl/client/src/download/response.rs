//! Responses of the gateway.

use std::time::Duration;

use reqwest::{Response, StatusCode, Url, header};
use serde::Deserialize;
use trawl_api::gateway::{REASON_HEADER, RefusalReason};
use trawl_text::{clean, is_sha256};

use super::https::describe_error;
use crate::Failure;
use crate::search::describe::visible;

/// Header with the hash of the capture file.
pub const SHA256_HEADER: &str = "x-trawl-sha256";
pub const REQUEST_ID: &str = "x-request-id";
/// Longest error body that is read, in bytes.
const MAX_ERROR_BYTES: usize = 64 * 1024;
/// Longest `Retry-After` that is respected.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// Why an attempt failed, and whether another may succeed.
#[derive(Debug)]
pub enum TransferError {
    /// Retry, after `Retry-After` if the server sent it.
    Retryable {
        failure: Failure,
        wait: Option<Duration>,
    },
    Final(Failure),
}

impl TransferError {
    pub fn failure(&self) -> &Failure {
        match self {
            Self::Retryable { failure, .. } | Self::Final(failure) => failure,
        }
    }

    pub fn retryable(message: impl Into<String>) -> Self {
        Self::Retryable {
            failure: Failure::new(message),
            wait: None,
        }
    }
}

impl From<Failure> for TransferError {
    fn from(failure: Failure) -> Self {
        Self::Final(failure)
    }
}

impl From<TransferError> for Failure {
    fn from(error: TransferError) -> Self {
        error.failure().clone()
    }
}

/// Where the bytes are, with the SHA-256 that they must have (none for a manifest).
#[derive(Debug)]
pub enum GatewayResponse {
    /// In the body of this response.
    Body {
        response: Response,
        sha256: Option<String>,
    },
    /// In the store, behind a presigned URL. `Err` says why that is not followed.
    Redirect {
        url: Result<Url, Failure>,
        sha256: Option<String>,
    },
}

/// Reads a response of the gateway.
pub async fn read(response: Response) -> Result<GatewayResponse, TransferError> {
    let sha256 = response
        .headers()
        .get(SHA256_HEADER)
        .and_then(|value| value.to_str().ok())
        .map(str::to_owned);
    if sha256.as_deref().is_some_and(|hash| !is_sha256(hash)) {
        return Err(
            Failure::new("the gateway announced a hash that is not a SHA-256 in lower-case hex").into(),
        );
    }
    match response.status() {
        StatusCode::OK | StatusCode::PARTIAL_CONTENT | StatusCode::RANGE_NOT_SATISFIABLE => {
            Ok(GatewayResponse::Body { response, sha256 })
        }
        StatusCode::SEE_OTHER => {
            let location = response
                .headers()
                .get(header::LOCATION)
                .and_then(|value| value.to_str().ok());
            let url =
                location.ok_or_else(|| Failure::new("the gateway sent a redirect without a location"))?;
            Ok(GatewayResponse::Redirect {
                url: redirect_target(url),
                sha256,
            })
        }
        status => Err(Refusal::read(response).await?.into_error(advice(status))),
    }
}

fn redirect_target(location: &str) -> Result<Url, Failure> {
    let url = Url::parse(location).map_err(|_| Failure::new("the gateway redirected to an invalid URL"))?;
    if url.scheme() != "https" || !url.username().is_empty() || url.password().is_some() {
        return Err(
            Failure::new("the gateway redirected to a store without https, which is not followed")
                .hint("ask the administrator to give the store an https endpoint"),
        );
    }
    Ok(url)
}

#[derive(Default, Deserialize)]
pub struct ErrorBody {
    #[serde(default)]
    pub code: String,
    #[serde(default)]
    pub message: String,
}

/// The `Retry-After` of a response.
pub fn retry_after(response: &Response) -> Option<Duration> {
    let seconds = response
        .headers()
        .get(header::RETRY_AFTER)?
        .to_str()
        .ok()?
        .parse()
        .ok()?;
    Some(Duration::from_secs(seconds).min(MAX_WAIT))
}

/// The body of a refusal, or its beginning.
pub async fn error_body(mut response: Response) -> reqwest::Result<Vec<u8>> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await?
        && body.len() + chunk.len() <= MAX_ERROR_BYTES
    {
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}

/// An error response of the gateway.
pub struct Refusal {
    pub status: StatusCode,
    pub reason: Option<RefusalReason>,
    pub body: ErrorBody,
    pub request_id: Option<String>,
    pub wait: Option<Duration>,
}

impl Refusal {
    pub async fn read(response: Response) -> Result<Self, TransferError> {
        let (status, wait) = (response.status(), retry_after(&response));
        let request_id = response
            .headers()
            .get(REQUEST_ID)
            .and_then(|v| v.to_str().ok())
            .map(|id| clean(id, 64));
        let reason = response
            .headers()
            .get(REASON_HEADER)
            .and_then(|name| RefusalReason::from_wire(name.to_str().ok()?));
        let body = error_body(response).await.map_err(|error| {
            TransferError::retryable(format!(
                "the response of the gateway was interrupted: {}",
                describe_error(error)
            ))
        })?;
        let body: ErrorBody = serde_json::from_slice(&body).unwrap_or_default();
        Ok(Self {
            status,
            reason,
            body,
            request_id,
            wait,
        })
    }

    /// The error, with `advice` on what to do next.
    pub fn into_error(self, advice: &str) -> TransferError {
        let Self {
            status, body, wait, ..
        } = &self;
        let code = match body.code.is_empty() {
            true => status.to_string(),
            false => clean(&body.code, 64),
        };
        let id = self.request_id.as_ref().map(|id| format!(" (request {id})"));
        let message = format!(
            "the gateway answered {code}: {}{}",
            clean(&body.message, 512),
            id.unwrap_or_default()
        );
        let failure = Failure::new(visible(&message)).hint(advice);
        match *status {
            StatusCode::NOT_FOUND => TransferError::Final(failure.not_found()),
            StatusCode::NOT_IMPLEMENTED => TransferError::Final(failure),
            StatusCode::TOO_MANY_REQUESTS => TransferError::Retryable { failure, wait: *wait },
            _ if status.is_server_error() => TransferError::Retryable { failure, wait: *wait },
            _ => TransferError::Final(failure),
        }
    }
}

/// What to do about a refused download.
fn advice(status: StatusCode) -> &'static str {
    match status {
        StatusCode::UNAUTHORIZED => {
            "try again; a token must be fresh, and for the audience of the gateway: \
             kubectl -n trawl-system create token SERVICEACCOUNT --audience trawl-artifact-gateway"
        }
        StatusCode::FORBIDDEN => {
            "ask the administrator for the role trawl-analyst, which grants get on capturejobs/download"
        }
        StatusCode::NOT_FOUND => {
            "check the name with: trawlctl capture list; if the capture is listed, its file is missing from the store"
        }
        StatusCode::CONFLICT => {
            "look at its phase with: trawlctl capture describe NAME; wait with: trawlctl capture watch NAME"
        }
        StatusCode::GONE => {
            "its retention is over and the file is deleted; a new capture needs a longer --retention"
        }
        StatusCode::BAD_REQUEST => "check the name and the namespace (-n)",
        StatusCode::TOO_MANY_REQUESTS => "wait a minute: 30 downloads a minute are allowed",
        _ if status.is_server_error() => {
            "try again later; if the error persists, give the administrator the request ID"
        }
        _ => "is this the URL of a Trawl gateway?",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redirect_is_only_followed_to_https_without_credentials() {
        assert!(redirect_target("https://store/bucket/key?signature=1").is_ok());
        for location in [
            "http://store/key",
            "file:///etc/passwd",
            "https://user:word@store/key",
            "ftp://store/",
        ] {
            assert!(redirect_target(location).is_err(), "{location}");
        }
    }

    #[test]
    fn every_refusal_says_what_to_do_next() {
        for status in [400, 401, 403, 404, 409, 410, 429, 500, 503, 418] {
            let status = StatusCode::from_u16(status).expect("status");
            let body = ErrorBody {
                code: "Code".into(),
                message: "why\u{1b}[2J".into(),
            };
            let refusal = Refusal {
                status,
                reason: None,
                body,
                request_id: Some("r-1".into()),
                wait: None,
            };
            let failure = Failure::from(refusal.into_error(advice(status)));
            assert!(format!("{failure:?}").contains("hint: Some"), "{status}");
            assert!(
                failure.to_string().contains("Code: why [2J (request r-1)"),
                "{failure}"
            );
        }
    }
}
