//! The HTTPS server of the webhooks.

use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::extract::{Path, Request};
use axum::http::{Extensions, HeaderValue, StatusCode, header};
use axum::middleware;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Extension, Json, Router};
use serde_json::json;
use trawl_api::webhooks::{HOOKED, Hooked, NO_PROOF, Purpose};
use trawl_serve::connections::{self, Source};
use trawl_serve::shares::Shares;
use trawl_serve::tls::{self, RustlsConfig, TlsInfo};

use super::budget::{
    BodyBudget, CALLS_BYTES, CONNECTIONS, DECIDING_BYTES, MAX_BODY_BYTES, MIN_PARSED_BYTES, MIN_RAW_BYTES,
    PROVING_BYTES, Rejection, Reservation, TOO_COMPLEX, hold_until_sent,
};
use super::decide::Webhooks;
use super::proof::{Fingerprint, PROOF_ROUTE, Proofs};

/// What a connection may buffer outside the budgets, and so the longest head of a request.
const MAX_BUFFER_BYTES: usize = 16 << 10;
/// Closes connections whose client reads nothing for this long. The API server has given up by then.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long requests may continue after the operator was asked to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// What the handlers share.
struct State {
    webhooks: Arc<Webhooks>,
    /// Every call to a mutating or validating path, from its head to its response. Any pod can hold its share for seconds.
    calls: BodyBudget,
    /// Parsed bodies. A request with filters to compile leaves this budget and `calls` for the queue of its user.
    deciding: BodyBudget,
    /// Calls with the secret path. They must not queue behind the calls that wait for them.
    proving: BodyBudget,
}

/// Routes for every path of the two webhook configurations. `proofs` is `None` when TLS authenticates the callers.
pub fn router(webhooks: Arc<Webhooks>, proofs: Option<Arc<Proofs>>) -> Router {
    let state = Arc::new(State {
        webhooks,
        calls: BodyBudget::new(Shares::new(CALLS_BYTES, MAX_BODY_BYTES), MIN_RAW_BYTES),
        deciding: BodyBudget::new(Shares::new(DECIDING_BYTES, DECIDING_BYTES), MIN_PARSED_BYTES),
        proving: BodyBudget::new(Shares::new(PROVING_BYTES, PROVING_BYTES), MIN_RAW_BYTES),
    });
    let mut router = Router::new();
    for hooked in &HOOKED {
        for purpose in [Purpose::Mutate, Purpose::Validate] {
            if purpose == Purpose::Validate || hooked.mutated {
                let state = state.clone();
                // A mutating webhook records nothing, so it needs no proof.
                let proofs = proofs.clone().filter(|_| purpose == Purpose::Validate);
                let handler =
                    move |Extension(source), request| handle(state, proofs, hooked, purpose, source, request);
                router = router.route(&hooked.path(purpose), post(handler));
            }
        }
    }
    if let Some(proofs) = proofs {
        let handler = move |Path(token), Extension(source), request| {
            handle_proof(state, proofs, token, source, request)
        };
        router = router.route(PROOF_ROUTE, post(handler));
    }
    router.layer(middleware::map_response(close_connection))
}

/// Makes the API server choose a replica for each request. It never retries a webhook, and would send requests over idle
/// connections to a replica that is frozen or ends just then.
async fn close_connection(mut response: Response) -> Response {
    response
        .headers_mut()
        .insert(header::CONNECTION, HeaderValue::from_static("close"));
    response
}

/// The address of the client, and the subject of its certificate if one is required.
fn peer(source: IpAddr, connection: &Extensions) -> String {
    let certificate = connection
        .get::<Arc<TlsInfo>>()
        .and_then(|info| info.peer_certificates.first());
    let parsed = certificate.and_then(|der| x509_parser::parse_x509_certificate(der).ok());
    let subject = parsed.map(|(_, certificate)| trawl_api::clean(&certificate.subject().to_string(), 256));
    subject.map_or_else(|| source.to_string(), |subject| format!("{source} {subject}"))
}

async fn handle(
    state: Arc<State>,
    proofs: Option<Arc<Proofs>>,
    hooked: &'static Hooked,
    purpose: Purpose,
    Source(source): Source,
    request: Request,
) -> Result<Response, Rejection> {
    let peer = peer(source, request.extensions());
    let (body, permit) = state.calls.read(source, request).await?;
    if let Some(proofs) = proofs
        && !proofs.prove(&body).await
    {
        tracing::warn!(
            peer,
            "refused a call without proof that it came from the API server"
        );
        return Err((StatusCode::FORBIDDEN, NO_PROOF));
    }
    let parsed_bytes = trawl_admission::memory::estimate(&body);
    if parsed_bytes > DECIDING_BYTES {
        return Err(TOO_COMPLEX);
    }
    let mut memory = Reservation {
        until_sent: permit,
        until_decided: Some(state.deciding.reserve(source, parsed_bytes).await?),
    };
    let review = state.webhooks.review(hooked, purpose, body, &peer, &mut memory);
    Ok(match review.await {
        Ok(review) => {
            let body = hold_until_sent(review.to_string(), memory.until_sent);
            ([(header::CONTENT_TYPE, "application/json")], body).into_response()
        }
        Err(malformed) => (StatusCode::BAD_REQUEST, malformed.to_string()).into_response(),
    })
}

/// Stores the request as a proof and allows it; the validating webhook decides.
async fn handle_proof(
    state: Arc<State>,
    proofs: Arc<Proofs>,
    token: String,
    Source(source): Source,
    request: Request,
) -> Result<Response, Rejection> {
    if !proofs.accepts_token(&token).await {
        return Err((StatusCode::FORBIDDEN, NO_PROOF));
    }
    let (body, _permit) = state.proving.read(source, request).await?;
    let request = Fingerprint::of(&body).ok_or((StatusCode::BAD_REQUEST, "request.uid is missing"))?;
    proofs.add(&request);
    let response = json!({"uid": request.uid, "allowed": true});
    let review =
        json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response});
    Ok(Json(review).into_response())
}

/// Serves until `stop` resolves. Calls `listening` with the address once connections are accepted.
///
/// # Errors
/// The address cannot be bound.
pub async fn serve(
    webhooks: Arc<Webhooks>,
    proofs: Option<Arc<Proofs>>,
    certificate: RustlsConfig,
    listen: SocketAddr,
    listening: impl FnOnce(SocketAddr) + Send + 'static,
    stop: impl Future<Output = ()> + Send + 'static,
) -> std::io::Result<()> {
    let listener = connections::listen(listen, WRITE_TIMEOUT).await?;
    listening(listener.local_addr()?);
    let refused = AtomicU64::new(0);
    // With HTTP/2, each connection could buffer many bodies outside the budgets.
    let mut server = tls::server(listener, certificate, STOP_TIMEOUT, stop)
        .http1_only()
        .accept_error_handler(move |peer, error| {
            // A line for each would let the caller flood the log.
            if connections::is_limit(error) && refused.fetch_add(1, Ordering::Relaxed).is_multiple_of(1000) {
                tracing::warn!(peer = peer.map(ToString::to_string), %error, "refusing connections to the webhooks");
            }
        });
    server.http_builder().http1().max_buf_size(MAX_BUFFER_BYTES);
    server
        .serve(connections::limited(router(webhooks, proofs), CONNECTIONS))
        .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doctor_recognizes_the_refusal_without_proof() {
        assert!(trawl_api::webhooks::lacks_proof(NO_PROOF));
    }
}
