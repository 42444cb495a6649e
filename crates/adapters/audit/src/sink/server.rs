//! The server of the audit sink, in front of a ledger.

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use trawl_serve::tls::{self, RustlsConfig, TlsInfo};

use super::{CALLERS, Caller, HEALTH_PATH, MAX_ENTRY_BYTES, RECORDS_PATH};
use crate::{Entry, Ledger, LedgerError};

/// Requests at the same time; further ones are rejected with 503.
const MAX_REQUESTS: usize = 64;
/// How long a client may take to send an entry.
const BODY_TIMEOUT: Duration = Duration::from_secs(3);
/// How long requests may continue after the program was asked to stop.
const GRACE: Duration = Duration::from_secs(8);
/// Requests at once on one HTTP/2 connection.
const MAX_STREAMS: u32 = 64;

/// TLS configuration of the sink: TLS 1.3 only, and only for clients with a certificate that one of the authorities in
/// `clients` (PEM, any number) signed.
///
/// # Errors
/// A text is no valid PEM, or `certificate` and `key` do not belong together.
pub fn tls(certificate: &str, key: &str, clients: &str) -> Result<Arc<ServerConfig>, String> {
    let pem = |e: rustls::pki_types::pem::Error| e.to_string();
    let provider = Arc::new(ring::default_provider());
    let mut roots = RootCertStore::empty();
    for root in CertificateDer::pem_slice_iter(clients.as_bytes()) {
        roots.add(root.map_err(pem)?).map_err(|e| e.to_string())?;
    }
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone());
    let verifier = verifier.build().map_err(|e| e.to_string())?;
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(certificate.as_bytes()).collect();
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(pem)?;
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(|e| e.to_string())?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain.map_err(pem)?, key)
        .map_err(|e| e.to_string())?;
    config.alpn_protocols = tls::HTTP2.iter().map(|name| name.as_bytes().to_vec()).collect();
    Ok(Arc::new(config))
}

#[derive(Clone)]
struct Sink {
    ledger: Arc<dyn Ledger>,
    permits: Arc<Semaphore>,
}

/// Routes that commit the entries of clients to `ledger`.
pub fn router(ledger: Arc<dyn Ledger>) -> Router {
    let permits = Arc::new(Semaphore::new(MAX_REQUESTS));
    Router::new()
        .route(RECORDS_PATH, post(commit))
        .route(HEALTH_PATH, get(health))
        .with_state(Sink { ledger, permits })
}

/// Serves until `stop` resolves. `listening` is told the address once connections are accepted.
///
/// # Errors
/// The address cannot be bound.
pub async fn serve(
    ledger: Arc<dyn Ledger>,
    certificate: RustlsConfig,
    listen: SocketAddr,
    listening: impl FnOnce(SocketAddr) + Send + 'static,
    stop: impl Future<Output = ()> + Send + 'static,
) -> std::io::Result<()> {
    let listener = trawl_serve::listen::bind(listen).await?;
    listening(listener.local_addr()?);
    let mut server = tls::server(listener, certificate, GRACE, stop);
    server.http_builder().http2().max_concurrent_streams(MAX_STREAMS);
    server.serve(router(ledger).into_make_service()).await
}

async fn health(State(sink): State<Sink>, Extension(info): Extension<Arc<TlsInfo>>) -> Response {
    if caller(&info).is_none() {
        return forbidden("this certificate may not record anything");
    }
    match sink.ledger.health().await {
        Ok(()) => StatusCode::OK.into_response(),
        Err(error) => unavailable(&error),
    }
}

async fn commit(State(sink): State<Sink>, Extension(info): Extension<Arc<TlsInfo>>, body: Body) -> Response {
    let Some(caller) = caller(&info) else {
        return forbidden("this certificate may not record anything");
    };
    let Ok(_permit) = sink.permits.try_acquire() else {
        let why = "too many requests; try again";
        return (StatusCode::SERVICE_UNAVAILABLE, why).into_response();
    };
    let entry = match read(body).await {
        Ok(entry) => entry,
        Err(refusal) => return refusal.into_response(),
    };
    if entry.initiated_by != caller.name || !caller.actions.contains(&entry.action) {
        tracing::warn!(
            caller = caller.name,
            action = entry.action.as_str(),
            "denied a record that this program may not make"
        );
        return forbidden("this program may not record this action or in this name");
    }
    match sink.ledger.commit(entry).await {
        Ok(record) => Json(record).into_response(),
        Err(LedgerError::Conflict) => {
            (StatusCode::CONFLICT, LedgerError::Conflict.to_string()).into_response()
        }
        Err(error) => unavailable(&error),
    }
}

async fn read(body: Body) -> Result<Entry, (StatusCode, &'static str)> {
    let body = timeout(BODY_TIMEOUT, axum::body::to_bytes(body, MAX_ENTRY_BYTES)).await;
    let body = body
        .map_err(|_| (StatusCode::REQUEST_TIMEOUT, "timed out while reading the entry"))?
        .map_err(|_| {
            (
                StatusCode::PAYLOAD_TOO_LARGE,
                "the entry cannot be read, or is larger than 64 KiB",
            )
        })?;
    serde_json::from_slice(&body).map_err(|_| (StatusCode::BAD_REQUEST, "the body is not an audit entry"))
}

/// The program that the certificate names. The TLS handshake has verified the certificate.
fn caller(info: &TlsInfo) -> Option<&'static Caller> {
    let (_, certificate) = x509_parser::parse_x509_certificate(info.peer_certificates.first()?).ok()?;
    let mut names = certificate.subject().iter_common_name();
    let (Some(name), None) = (names.next()?.as_str().ok(), names.next()) else {
        return None;
    };
    CALLERS.iter().find(|caller| caller.name == name)
}

fn forbidden(message: &'static str) -> Response {
    (StatusCode::FORBIDDEN, message).into_response()
}

fn unavailable(error: &LedgerError) -> Response {
    tracing::error!(%error, "a record was not committed");
    (StatusCode::SERVICE_UNAVAILABLE, error.to_string()).into_response()
}
