//! Serves the audit sink, through which programs without a ledger credential commit records. Every replica does.

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;

use futures::FutureExt as _;
use kube::Client;
use trawl_audit::{Ledger, sink};
use trawl_serve::health::Readiness;

use crate::certificates::audit_sink::{Settings, SinkCertificates};

/// Readiness component of the HTTPS server.
pub const READY_LISTENER: &str = "audit listener";

/// What the sink needs.
pub struct Sink {
    pub client: Client,
    pub ledger: Arc<dyn Ledger>,
    pub settings: Settings,
    pub listen: SocketAddr,
    pub readiness: Readiness,
}

/// Serves the sink until `stop` resolves. Calls `listening` with its address.
///
/// # Errors
/// The address cannot be bound.
pub async fn serve(
    sink: Sink,
    listening: impl FnOnce(SocketAddr) + Send + 'static,
    stop: impl Future<Output = ()> + Send + Sync + 'static,
) -> std::io::Result<()> {
    let stop = stop.shared();
    let mut certificates = SinkCertificates::new(&sink.client, sink.settings, sink.readiness.clone());
    let tls = tokio::select! {
        tls = certificates.wait_until_trusted() => tls,
        () = stop.clone() => return Ok(()),
    };
    let on_listening = move |address| {
        tracing::info!(%address, "serving the audit sink");
        sink.readiness.set(READY_LISTENER, Ok(()));
        listening(address);
    };
    let rotation = certificates.rotate(tls.clone());
    tokio::select! {
        result = sink::serve(sink.ledger, tls, sink.listen, on_listening, stop) => result,
        () = rotation => Ok(()),
    }
}
