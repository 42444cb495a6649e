//! The admission webhooks, which the API server calls before an object of the four kinds is created, changed or
//! deleted.
//!
//! [`trawl_admission`] decides on a blocking thread. The decision is committed to the audit ledger before the
//! response is sent.

mod audit_entry;
mod budget;
mod compile_queue;
mod decide;
mod denial;
mod metrics;
mod permissions;
mod proof;
mod server;
mod silenced_rules;
mod taps;
#[cfg(test)]
mod tests;

use std::future::Future;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use kube::{Api, Client};
use trawl_admission::Rules;
use trawl_api::MirrorProvider;
use trawl_api::webhooks::{CONFIGURATION, SERVICE};
use trawl_audit::Ledger;
use trawl_config::installation::Installation;
use trawl_serve::health::Readiness;
use trawl_serve::metrics::Metrics;
use trawl_serve::tls;

use crate::audit::ledger::{READY_LEDGER, report_readiness};
use crate::certificates::webhook::{READY_CERTIFICATE, SECRET, Settings, WebhookCertificate};
use decide::Webhooks;
use metrics::WebhookMetrics;
use permissions::Permissions;
use proof::{Proofs, READY_PROOFS, Registration};
use taps::Taps;

/// Readiness component of the HTTPS server.
pub const READY_LISTENER: &str = "webhook listener";
/// Readiness components of the webhooks.
pub const READY: [&str; 4] = [READY_CERTIFICATE, READY_LISTENER, READY_PROOFS, READY_LEDGER];

/// How often to check the certificate when no object changes.
const CERTIFICATE_INTERVAL: Duration = Duration::from_secs(60);

/// Source of the serving certificate.
pub enum Certificates {
    /// The operator issues and rotates it.
    Managed(Settings),
    /// `tls.crt` and `tls.key` in this directory.
    Files(PathBuf),
}

impl Certificates {
    /// The files in `directory`, or a certificate of the operator for the Service in `namespace`.
    pub fn from_flags(directory: Option<PathBuf>, namespace: &str) -> Self {
        match directory {
            Some(directory) => Self::Files(directory),
            None => Self::Managed(Settings {
                namespace: namespace.into(),
                secret: SECRET.into(),
                configuration: CONFIGURATION.into(),
                names: vec![format!("{SERVICE}.{namespace}.svc")],
                timing: Default::default(),
                check_interval: CERTIFICATE_INTERVAL,
                now: jiff::Timestamp::now,
            }),
        }
    }
}

/// The admission rules of an installation.
pub fn rules(config: &Installation, providers: Vec<MirrorProvider>) -> Rules {
    Rules {
        namespace: config.namespace.clone(),
        worker: config.worker_username(),
        retention_administrators: config.retention.administrators.clone(),
        retention_ceiling: config.retention.ceiling(),
        providers,
    }
}

/// Why the webhooks cannot be served.
#[derive(Debug, thiserror::Error)]
pub enum WebhookError {
    #[error("--webhook-tls-dir: {0}")]
    Files(#[from] tls::TlsError),
    #[error("webhooks.clientCaPem: {0}")]
    ClientAuthority(tls::TlsError),
    #[error("--webhook-listen: cannot serve the webhooks on {listen}: {source}")]
    Serve {
        listen: SocketAddr,
        source: std::io::Error,
    },
}

/// What the webhook server needs.
pub struct Setup {
    pub client: Client,
    pub config: Installation,
    /// Those that a new PortMirror may name.
    pub mirror_providers: Vec<MirrorProvider>,
    /// Records the decisions.
    pub ledger: Arc<dyn Ledger>,
    pub certificates: Certificates,
    /// Name of the validating configuration.
    pub configuration: String,
    pub listen: SocketAddr,
    pub readiness: Readiness,
    pub metrics: Metrics,
}

/// Serves the webhooks until `stop` resolves. Calls `listening` with the address.
///
/// # Errors
/// The certificate files cannot be used, or the address cannot be bound.
pub async fn serve(
    setup: Setup,
    listening: impl FnOnce(SocketAddr) + Send + 'static,
    stop: impl Future<Output = ()> + Send + Sync + 'static,
) -> Result<(), WebhookError> {
    let Setup {
        client,
        config,
        mirror_providers,
        ledger,
        certificates,
        configuration,
        listen,
        readiness,
        metrics,
    } = setup;
    let metrics = WebhookMetrics::new(&metrics);
    let taps = Taps::new(Api::namespaced(client.clone(), &config.namespace));
    let webhooks = Webhooks::new(
        rules(&config, mirror_providers),
        ledger.clone(),
        taps,
        Permissions::new(client.clone()),
        jiff::Timestamp::now,
    );
    let stop = stop.shared();
    let (tls, certificate) = match certificates {
        Certificates::Files(directory) => {
            let tls = tls::load(tls::Files::in_directory(&directory), tls::HTTP1).await?;
            readiness.set(READY_CERTIFICATE, Ok(()));
            (tls, None)
        }
        Certificates::Managed(settings) => {
            let mut certificate = WebhookCertificate::new(&client, settings, readiness.clone());
            tokio::select! {
                tls = certificate.wait_until_trusted() => (tls, Some(certificate)),
                () = stop.clone() => return Ok(()),
            }
        }
    };
    let rotated = tls.clone();
    let tls = match &config.webhooks.client_ca_pem {
        Some(pem) => {
            tls::require_client_certificates(tls, pem.as_bytes()).map_err(WebhookError::ClientAuthority)?
        }
        None => tls,
    };
    let (mut proofs, mut registration) = (None, None);
    if config.webhooks.client_ca_pem.is_some() {
        tokio::spawn(Registration::remove(client.clone(), configuration));
        readiness.set(READY_PROOFS, Ok(()));
    } else {
        let proofs = proofs.insert(Arc::new(Proofs::new(metrics)));
        let new = Registration::new(&client, &configuration, proofs.clone(), readiness.clone());
        // Before the listener is ready, so that the API server sends a proof with its first call.
        tokio::select! {
            _ = registration.insert(new).reconcile() => {}
            () = stop.clone() => return Ok(()),
        }
    }
    let maintained = proofs.clone().zip(registration);
    let exchange_readiness = readiness.clone();
    let proof_tasks = async move {
        let Some((proofs, registration)) = maintained else {
            return std::future::pending().await;
        };
        let config_maps = Api::namespaced(client, &config.namespace);
        tokio::join!(
            registration.run(),
            proof::share(&proofs, config_maps, exchange_readiness)
        );
    };
    let rotation = async move {
        match certificate {
            Some(certificate) => certificate.rotate(rotated).await,
            None => std::future::pending().await,
        }
    };
    let ledger_readiness = report_readiness(ledger, readiness.clone());
    let on_listening = move |address| {
        tracing::info!(%address, "serving the webhooks");
        readiness.set(READY_LISTENER, Ok(()));
        listening(address);
    };
    tokio::select! {
        result = server::serve(Arc::new(webhooks), proofs, tls, listen, on_listening, stop) => {
            result.map_err(|source| WebhookError::Serve { listen, source })
        }
        () = rotation => Ok(()),
        () = proof_tasks => Ok(()),
        () = ledger_readiness => Ok(()),
    }
}
