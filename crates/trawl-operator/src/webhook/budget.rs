//! Limits the memory and the time that the bodies of requests take.

use std::net::IpAddr;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::Request;
use axum::http::{StatusCode, header};
use tokio::time::timeout;
use trawl_serve::shares::{Permit, Shares};

/// An update carries an object of up to 3 MiB and the stored one of up to 1.5 MiB.
pub const MAX_BODY_BYTES: usize = 6 << 20;
/// How long a client may take to send a body. The API server sends it at once.
const BODY_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a request may wait for permits.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

/// Status and body of a response that is no AdmissionReview.
pub type Rejection = (StatusCode, &'static str);
const TOO_LARGE: Rejection = (StatusCode::PAYLOAD_TOO_LARGE, "the body is larger than 6 MiB");
const NO_LENGTH: Rejection = (StatusCode::LENGTH_REQUIRED, "Content-Length is missing");

/// Memory for the bodies in progress.
pub struct BodyBudget {
    bytes: Shares<IpAddr>,
    min_bytes: usize,
}

impl BodyBudget {
    /// Every body takes at least `min_bytes`, which also limits their number.
    pub fn new(bytes: Shares<IpAddr>, min_bytes: usize) -> Self {
        Self { bytes, min_bytes }
    }

    /// Waits until a body of this length from `source` fits.
    pub async fn reserve(&self, source: IpAddr, length: usize) -> Result<Permit, Rejection> {
        let count = length.max(self.min_bytes).try_into().map_err(|_| TOO_LARGE)?;
        let permit = timeout(QUEUE_TIMEOUT, self.bytes.acquire(source, count)).await;
        permit.map_err(|_| {
            tracing::warn!(%source, "refused a call, because too many are in progress");
            (StatusCode::SERVICE_UNAVAILABLE, "too many requests; try again")
        })
    }

    /// Reads a body, and returns it with its permit. The API server always announces the length.
    pub async fn read(&self, source: IpAddr, request: Request) -> Result<(Bytes, Permit), Rejection> {
        let length = request.headers().get(header::CONTENT_LENGTH);
        let length = length
            .and_then(|value| value.to_str().ok()?.parse().ok())
            .ok_or(NO_LENGTH)?;
        if length > MAX_BODY_BYTES {
            return Err(TOO_LARGE);
        }
        let permit = self.reserve(source, length).await?;
        match timeout(BODY_TIMEOUT, axum::body::to_bytes(request.into_body(), length)).await {
            Ok(Ok(body)) => Ok((body, permit)),
            Ok(Err(_)) => Err((StatusCode::BAD_REQUEST, "the body cannot be read")),
            Err(_) => Err((StatusCode::REQUEST_TIMEOUT, "timed out while reading the body")),
        }
    }
}

/// Keeps `permit` until `response` is sent. A response can repeat much of its request, and its client may not read it.
pub fn hold_until_sent(response: String, permit: Permit) -> Bytes {
    Bytes::from_owner(UnsentResponse {
        response,
        _permit: permit,
    })
}

struct UnsentResponse {
    response: String,
    _permit: Permit,
}

impl AsRef<[u8]> for UnsentResponse {
    fn as_ref(&self) -> &[u8] {
        self.response.as_bytes()
    }
}
