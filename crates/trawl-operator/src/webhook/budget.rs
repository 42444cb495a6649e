//! Limits the memory and the time that the bodies of requests take.

use std::time::Duration;

use axum::body::Bytes;
use axum::extract::Request;
use axum::http::{StatusCode, header};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

/// An update carries an object of up to 3 MiB and the stored one of up to 1.5 MiB.
const MAX_BODY_BYTES: usize = 6 << 20;
/// Size of all bodies in one budget together. Parsed JSON takes up to sixteen times as much memory.
const MAX_TOTAL_BYTES: usize = 2 * MAX_BODY_BYTES;
/// How long a client may take to send a body. The API server sends it at once.
const BODY_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a request may wait for permits.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

/// Status and body of a response that is no AdmissionReview.
pub type Rejection = (StatusCode, &'static str);
const TOO_LARGE: Rejection = (StatusCode::PAYLOAD_TOO_LARGE, "the body is larger than 6 MiB");

/// Memory for the bodies in progress.
pub struct BodyBudget {
    permits: Semaphore,
    permit_bytes: usize,
}

impl BodyBudget {
    /// Every body takes at least `permit_bytes`, which also limits their number.
    pub fn new(permit_bytes: usize) -> Self {
        Self {
            permits: Semaphore::new(MAX_TOTAL_BYTES / permit_bytes),
            permit_bytes,
        }
    }

    /// Waits until a body of this length fits.
    pub async fn reserve(&self, length: usize) -> Result<SemaphorePermit<'_>, Rejection> {
        let count = length.div_ceil(self.permit_bytes).max(1);
        let count = count.try_into().map_err(|_| TOO_LARGE)?;
        match timeout(QUEUE_TIMEOUT, self.permits.acquire_many(count)).await {
            Ok(Ok(permits)) => Ok(permits),
            _ => Err((StatusCode::SERVICE_UNAVAILABLE, "too many requests; try again")),
        }
    }

    /// Reads a body, and returns it with its permits. Without Content-Length, it takes those of the largest body.
    pub async fn read(&self, request: Request) -> Result<(Bytes, SemaphorePermit<'_>), Rejection> {
        let length = request.headers().get(header::CONTENT_LENGTH);
        let length = length.map_or(Some(MAX_BODY_BYTES), |value| value.to_str().ok()?.parse().ok());
        let length = length
            .filter(|length| *length <= MAX_BODY_BYTES)
            .ok_or(TOO_LARGE)?;
        let permits = self.reserve(length).await?;
        // A body that is longer than its Content-Length would exceed its permits.
        let limit = (permits.num_permits() * self.permit_bytes).min(MAX_BODY_BYTES);
        match timeout(BODY_TIMEOUT, axum::body::to_bytes(request.into_body(), limit)).await {
            Ok(Ok(body)) => Ok((body, permits)),
            Ok(Err(_)) => Err((StatusCode::BAD_REQUEST, "the body cannot be read")),
            Err(_) => Err((StatusCode::REQUEST_TIMEOUT, "timed out while reading the body")),
        }
    }
}
