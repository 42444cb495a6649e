//! The HTTPS server of the webhooks.

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{ConnectInfo, Request};
use axum::http::{Extensions, HeaderMap, HeaderValue, StatusCode, Version, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use trawl_api::webhooks::{HOOKED, Hooked, Purpose};
use trawl_serve::tls::{self, RustlsConfig, TlsInfo};

use super::decide::Webhooks;

/// An update carries an object of up to 3 MiB and the stored one of up to 1.5 MiB.
const MAX_BODY_BYTES: usize = 6 << 20;
/// Size of all bodies in progress together. Parsed JSON takes up to sixteen times as much memory.
const MAX_TOTAL_BYTES: usize = 2 * MAX_BODY_BYTES;
/// Bytes for one permit of the semaphore; most bodies take one.
const PERMIT_BYTES: usize = 64 << 10;
/// How long a client may take to send a body. The API server sends it at once.
const BODY_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a request may wait for permits.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);
/// Requests at once on one HTTP/2 connection; the API server queues the rest.
const MAX_STREAMS: u32 = 256;
/// How long requests may continue after the operator was asked to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// Routes for every path of the two webhook configurations.
pub fn router(webhooks: Arc<Webhooks>) -> Router {
    let permits = Arc::new(Semaphore::new(MAX_TOTAL_BYTES / PERMIT_BYTES));
    let mut router = Router::new();
    for hooked in &HOOKED {
        for purpose in [Purpose::Mutate, Purpose::Validate] {
            if purpose == Purpose::Validate || hooked.mutated {
                let (webhooks, permits) = (webhooks.clone(), permits.clone());
                let handler = move |request| handle(webhooks, permits, hooked, purpose, request);
                router = router.route(&hooked.path(purpose), post(handler));
            }
        }
    }
    router.layer(middleware::from_fn(close_connection))
}

/// Makes the API server choose a replica for each request. It never retries a webhook, and would send requests over idle
/// connections to a replica that is frozen or ends just then. To Services it speaks HTTP/1.1.
async fn close_connection(request: Request, next: Next) -> Response {
    let is_http1 = request.version() < Version::HTTP_2;
    let mut response = next.run(request).await;
    if is_http1 {
        response
            .headers_mut()
            .insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

/// The address of the client, and the subject of its certificate if one is required.
fn peer(connection: &Extensions) -> String {
    let address = connection
        .get::<ConnectInfo<SocketAddr>>()
        .map(|info| info.ip().to_canonical().to_string());
    let certificate = connection
        .get::<Arc<TlsInfo>>()
        .and_then(|info| info.peer_certificates.first());
    let parsed = certificate.and_then(|der| x509_parser::parse_x509_certificate(der).ok());
    let subject = parsed.map(|(_, certificate)| trawl_api::clean(&certificate.subject().to_string(), 256));
    Vec::from_iter(address.into_iter().chain(subject)).join(" ")
}

async fn handle(
    webhooks: Arc<Webhooks>,
    permits: Arc<Semaphore>,
    hooked: &'static Hooked,
    purpose: Purpose,
    request: Request,
) -> Response {
    let Some(count) = permits_for(request.headers()) else {
        return (StatusCode::PAYLOAD_TOO_LARGE, "the body is larger than 6 MiB").into_response();
    };
    let Ok(Ok(_permits)) = timeout(QUEUE_TIMEOUT, permits.acquire_many_owned(count)).await else {
        let why = "too many requests; try again";
        return (StatusCode::SERVICE_UNAVAILABLE, why).into_response();
    };
    let peer = peer(request.extensions());
    // A body that is longer than its Content-Length would exceed its permits.
    let limit = (count as usize * PERMIT_BYTES).min(MAX_BODY_BYTES);
    let body = match timeout(BODY_TIMEOUT, axum::body::to_bytes(request.into_body(), limit)).await {
        Ok(Ok(body)) => body,
        Ok(Err(_)) => return (StatusCode::BAD_REQUEST, "the body cannot be read").into_response(),
        Err(_) => return (StatusCode::REQUEST_TIMEOUT, "timed out while reading the body").into_response(),
    };
    match webhooks.review(hooked, purpose, &body, &peer).await {
        Ok(review) => Json(review).into_response(),
        Err(malformed) => (StatusCode::BAD_REQUEST, malformed.to_string()).into_response(),
    }
}

/// Permits for a body: the maximum without Content-Length, `None` when it is too long.
fn permits_for(headers: &HeaderMap) -> Option<u32> {
    let length = headers.get(header::CONTENT_LENGTH);
    let length = length.map_or(Some(MAX_BODY_BYTES), |value| value.to_str().ok()?.parse().ok())?;
    (length <= MAX_BODY_BYTES)
        .then(|| length.div_ceil(PERMIT_BYTES).max(1))?
        .try_into()
        .ok()
}

/// Serves until `stop` resolves. Calls `listening` with the address once connections are accepted.
///
/// # Errors
/// The address cannot be bound.
pub async fn serve(
    webhooks: Arc<Webhooks>,
    certificate: RustlsConfig,
    listen: SocketAddr,
    listening: impl FnOnce(SocketAddr) + Send + 'static,
    stop: impl Future<Output = ()> + Send + 'static,
) -> std::io::Result<()> {
    let listener = trawl_serve::listen::bind(listen).await?;
    listening(listener.local_addr()?);
    let mut server = tls::server(listener, certificate, STOP_TIMEOUT, stop);
    server.http_builder().http2().max_concurrent_streams(MAX_STREAMS);
    server
        .serve(router(webhooks).into_make_service_with_connect_info::<SocketAddr>())
        .await
}
