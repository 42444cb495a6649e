//! Divides the memory of the webhooks, and limits the time that the bodies of requests take.

use std::net::IpAddr;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::{StatusCode, header};
use futures::TryStreamExt;
use tokio::time::timeout;
use trawl_serve::connections::{self, Limits};
use trawl_serve::shares::{Permit, Shares};

/// An update carries an object of up to 3 MiB and the stored one of up to 1.5 MiB.
pub const MAX_BODY_BYTES: usize = 6 << 20;

/// Memory of the webhooks. The rest of the operator's 256 MiB is for the controllers.
const TOTAL_BYTES: usize = 208 << 20;
/// Bodies as they arrive. Each source gets one of the largest, and a pod can have an IPv4 and an IPv6 address.
pub const CALLS_BYTES: usize = 3 * MAX_BODY_BYTES;
/// Bodies at the secret path.
pub const PROVING_BYTES: usize = MAX_BODY_BYTES;
/// Parsed bodies. An update of the largest tap that etcd can store needs most of this.
pub const DECIDING_BYTES: usize = 48 << 20;
/// Parsed bodies with filters to compile. Each user gets half.
pub const COMPILING_BYTES: usize = 16 << 20;
/// A connection with its TLS buffers. One with the longest head was measured at 35 KiB.
const CONNECTION_BYTES: usize = 45 << 10;
/// Connections get the rest.
const MAX_CONNECTIONS: usize =
    (TOTAL_BYTES - CALLS_BYTES - PROVING_BYTES - DECIDING_BYTES - COMPILING_BYTES) / CONNECTION_BYTES;
/// By default an API server handles 600 requests at once. Each makes two calls with a connection each. The
/// two addresses of a pod leave a tenth.
pub const CONNECTIONS: Limits = Limits {
    total: MAX_CONNECTIONS,
    per_source: MAX_CONNECTIONS * 45 / 100,
    source: connections::by_address,
};
/// Least that a body counts for before it is parsed.
pub const MIN_RAW_BYTES: usize = 8 << 10;
/// Least that a parsed body counts for.
pub const MIN_PARSED_BYTES: usize = 64 << 10;

/// How long a client may take to send a body. The API server sends it at once.
const BODY_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a request may wait for permits.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

/// Status and body of a response that is no AdmissionReview.
pub type Rejection = (StatusCode, &'static str);
const TOO_LARGE: Rejection = (StatusCode::PAYLOAD_TOO_LARGE, "the body is larger than 6 MiB");
pub const TOO_COMPLEX: Rejection = (
    StatusCode::PAYLOAD_TOO_LARGE,
    "the body has too many fields, and would take too much memory",
);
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
        match timeout(BODY_TIMEOUT, collect(request.into_body(), length)).await {
            Ok(Some(body)) => Ok((body, permit)),
            Ok(None) => Err((StatusCode::BAD_REQUEST, "the body cannot be read")),
            Err(_) => Err((StatusCode::REQUEST_TIMEOUT, "timed out while reading the body")),
        }
    }
}

/// Reads at most `length` bytes into one buffer. `axum::body::to_bytes` keeps every chunk and then copies them all.
async fn collect(body: Body, length: usize) -> Option<Bytes> {
    let (mut chunks, mut buffer) = (body.into_data_stream(), Vec::with_capacity(length));
    while let Some(chunk) = chunks.try_next().await.ok()? {
        if buffer.len() + chunk.len() > length {
            return None;
        }
        buffer.extend_from_slice(&chunk);
    }
    Some(buffer.into())
}

/// The memory that a request holds.
pub struct Reservation {
    pub until_sent: Permit,
    pub until_decided: Option<Permit>,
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
