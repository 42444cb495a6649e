//! The HTTPS server of the webhooks.

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{ConnectInfo, Path, Request};
use axum::http::{Extensions, HeaderValue, StatusCode, Version, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use serde_json::json;
use trawl_api::webhooks::{HOOKED, Hooked, Purpose};
use trawl_serve::tls::{self, RustlsConfig, TlsInfo};

use super::audit_entry::UNPROVEN;
use super::budget::{BodyBudget, Rejection};
use super::decide::Webhooks;
use super::proof::{Fingerprint, Origin, PROOF_ROUTE, Proofs};

/// Least memory that a body counts for while it is decided; most bodies are smaller.
const PARSED_PERMIT_BYTES: usize = 64 << 10;
/// The same while it is only hashed, or waits for its proof.
const RAW_PERMIT_BYTES: usize = 8 << 10;
/// Requests at once on one HTTP/2 connection; the API server queues the rest.
const MAX_STREAMS: u32 = 256;
/// How long requests may continue after the operator was asked to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// Body of the response to a call without proof. The API server reports it as a failed call, which clients retry.
const NO_PROOF: &str =
    "no proof that this call came from the API server; try again, and see docs/webhooks.md";

/// What the handlers share.
struct State {
    webhooks: Arc<Webhooks>,
    deciding: BodyBudget,
    /// Calls that wait for a proof. They must block neither proofs nor decisions, so each has a budget.
    waiting: BodyBudget,
    proving: BodyBudget,
}

/// Routes for every path of the two webhook configurations. `proofs` is `None` when TLS authenticates the callers.
pub fn router(webhooks: Arc<Webhooks>, proofs: Option<Arc<Proofs>>) -> Router {
    let state = Arc::new(State {
        webhooks,
        deciding: BodyBudget::new(PARSED_PERMIT_BYTES),
        waiting: BodyBudget::new(RAW_PERMIT_BYTES),
        proving: BodyBudget::new(RAW_PERMIT_BYTES),
    });
    let mut router = Router::new();
    for hooked in &HOOKED {
        for purpose in [Purpose::Mutate, Purpose::Validate] {
            if purpose == Purpose::Validate || hooked.mutated {
                let state = state.clone();
                // A mutating webhook records nothing, so it needs no proof.
                let proofs = proofs.clone().filter(|_| purpose == Purpose::Validate);
                let handler = move |request| handle(state, proofs, hooked, purpose, request);
                router = router.route(&hooked.path(purpose), post(handler));
            }
        }
    }
    if let Some(proofs) = proofs {
        let handler = move |Path(token), request| handle_proof(state, proofs, token, request);
        router = router.route(PROOF_ROUTE, post(handler));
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
    state: Arc<State>,
    proofs: Option<Arc<Proofs>>,
    hooked: &'static Hooked,
    purpose: Purpose,
    request: Request,
) -> Result<Response, Rejection> {
    let mut peer = peer(request.extensions());
    let (body, _permits) = match proofs {
        None => state.deciding.read(request).await?,
        Some(proofs) => {
            let (body, _waiting) = state.waiting.read(request).await?;
            match proofs.origin(&body).await {
                Origin::ApiServer => {}
                Origin::UnprovenDuringUpgrade => peer = format!("{UNPROVEN}{peer}"),
                Origin::Unproven => {
                    tracing::warn!(
                        peer,
                        "refused a call without proof that it came from the API server"
                    );
                    return Err((StatusCode::FORBIDDEN, NO_PROOF));
                }
            }
            let permits = state.deciding.reserve(body.len()).await?;
            (body, permits)
        }
    };
    Ok(match state.webhooks.review(hooked, purpose, &body, &peer).await {
        Ok(review) => Json(review).into_response(),
        Err(malformed) => (StatusCode::BAD_REQUEST, malformed.to_string()).into_response(),
    })
}

/// Stores the request as a proof and allows it; the validating webhook decides.
async fn handle_proof(
    state: Arc<State>,
    proofs: Arc<Proofs>,
    token: String,
    request: Request,
) -> Result<Response, Rejection> {
    if !proofs.accepts_token(&token).await {
        return Err((StatusCode::FORBIDDEN, NO_PROOF));
    }
    let (body, _permits) = state.proving.read(request).await?;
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
    let listener = trawl_serve::listen::bind(listen).await?;
    listening(listener.local_addr()?);
    let mut server = tls::server(listener, certificate, STOP_TIMEOUT, stop);
    server.http_builder().http2().max_concurrent_streams(MAX_STREAMS);
    server
        .serve(router(webhooks, proofs).into_make_service_with_connect_info::<SocketAddr>())
        .await
}
