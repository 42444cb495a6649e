//! The certificates of the audit sink and of its clients, which the operator issues, rotates and distributes.

mod plan;

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use rustls::ServerConfig;
use trawl_audit::sink;
use trawl_kube::watch::ObjectWatch;
use trawl_serve::health::Readiness;
use trawl_serve::tls::RustlsConfig;

use super::issued::{CertificateError, IssuedCertificate};
use super::rotation::RotationTiming;
use super::secrets::Secrets;
use super::webhook::{CONFLICT_INTERVAL, RETRY_INTERVAL};
use crate::error::Error;
use plan::{CLIENTS, Change, SinkState};

/// Readiness component of the sink.
pub const READY_SINK: &str = "audit sink";
/// Secret with all certificates, which only operators read.
pub const SECRET: &str = "trawl-audit-tls";
/// Service of the sink.
pub const SERVICE: &str = "trawl-audit";
/// The kubelet takes up to 90 s to update a mounted Secret.
pub(super) const PROPAGATION: Duration = Duration::from_secs(180);
/// How often to check the certificates when no Secret changes. Shorter than the propagation time.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Settings of [`SinkCertificates`].
pub struct Settings {
    pub namespace: String,
    /// DNS names and addresses of the sink.
    pub names: Vec<String>,
    pub timing: RotationTiming,
    /// How often to check the certificates when no Secret changes.
    pub check_interval: Duration,
    pub now: fn() -> Timestamp,
}

impl Settings {
    /// Settings for an installation in `namespace`.
    pub fn new(namespace: &str) -> Self {
        let name = format!("{SERVICE}.{namespace}.svc");
        Self {
            namespace: namespace.into(),
            names: vec![format!("{name}.cluster.local"), name],
            timing: RotationTiming {
                propagation: PROPAGATION,
                ..RotationTiming::default()
            },
            check_interval: CHECK_INTERVAL,
            now: Timestamp::now,
        }
    }
}

/// What the server uses.
#[derive(Clone, PartialEq, Eq)]
struct Served {
    certificate: IssuedCertificate,
    client_cas: String,
}

/// Issues and rotates the certificates.
pub struct SinkCertificates {
    secrets: Secrets,
    watch: ObjectWatch,
    settings: Settings,
    readiness: Readiness,
    served: Option<Served>,
}

/// Why a step failed; it is retried.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error(transparent)]
    Kubernetes(#[from] Error),
    #[error(transparent)]
    Certificate(#[from] CertificateError),
}

impl SinkCertificates {
    pub fn new(client: &Client, settings: Settings, readiness: Readiness) -> Self {
        let mut watch = ObjectWatch::default();
        for name in CLIENTS.iter().map(|client| client.secret).chain([SECRET]) {
            watch.add::<Secret>(Api::namespaced(client.clone(), &settings.namespace), name);
        }
        Self {
            secrets: Secrets::new(client, &settings.namespace),
            watch,
            settings,
            readiness,
            served: None,
        }
    }

    /// Waits for a certificate that all clients trust.
    pub async fn wait_until_trusted(&mut self) -> RustlsConfig {
        loop {
            let pause = self.reconcile().await;
            if let Some(config) = self.server_config() {
                return RustlsConfig::from_config(config);
            }
            self.watch.changed(pause).await;
        }
    }

    /// Rotates the certificates until the future is dropped.
    pub async fn rotate(mut self, server: RustlsConfig) {
        loop {
            let before = self.served.clone();
            let pause = self.reconcile().await;
            if self.served != before
                && let Some(config) = self.server_config()
            {
                server.reload_from_config(config);
                tracing::info!("the audit sink has a new certificate or trusts a new client certificate");
            }
            self.watch.changed(pause).await;
        }
    }

    fn server_config(&self) -> Option<Arc<ServerConfig>> {
        let Served {
            certificate,
            client_cas,
        } = self.served.as_ref()?;
        let config = sink::tls(&certificate.certificate, &certificate.key, client_cas);
        config
            .inspect_err(|error| tracing::error!(error, "the certificate of the audit sink cannot be used"))
            .ok()
    }

    /// Takes one step and returns the pause before the next one.
    async fn reconcile(&mut self) -> Duration {
        let result = self.step().await;
        let readiness = match (&result, &self.served) {
            (Err(error @ StepError::Kubernetes(Error::NotInstalled { .. })), _) => Err(error.to_string()),
            (Err(error), None) => Err(error.to_string()),
            (Ok(_), None) => Err("not trusted by its clients yet".into()),
            (_, Some(served)) if served.certificate.not_after <= (self.settings.now)() => {
                Err("its certificate has expired".into())
            }
            (_, Some(_)) => Ok(()),
        };
        self.readiness.set(READY_SINK, readiness);
        match result {
            Ok(true) => Duration::ZERO,
            Ok(false) => self.settings.check_interval,
            Err(StepError::Kubernetes(error)) if error.is_conflict() => CONFLICT_INTERVAL,
            Err(error) => {
                tracing::warn!(%error, "cannot check the certificates of the audit sink; retrying");
                self.settings.check_interval.min(RETRY_INTERVAL)
            }
        }
    }

    /// Takes the next step; returns whether there was one.
    async fn step(&mut self) -> Result<bool, StepError> {
        let Settings {
            names, timing, now, ..
        } = &self.settings;
        let now = now();
        let mut clients = Vec::new();
        for client in &CLIENTS {
            clients.push(self.secrets.read(client.secret).await?);
        }
        let secret = self.secrets.read(SECRET).await?;
        let published: Vec<_> = clients
            .iter()
            .map(|s| s.data.clone().unwrap_or_default())
            .collect();
        let state = SinkState::from_data(&secret.data.clone().unwrap_or_default(), names);
        if let Some(certificate) = state.trusted_certificate(&published) {
            let client_cas = state.client_ca_bundle(now);
            // Without a client certificate there is no CA to verify clients with.
            if !client_cas.is_empty() {
                self.served = Some(Served {
                    certificate: certificate.clone(),
                    client_cas,
                });
            }
        }
        match plan::next_change(&state, &published, names, now, *timing)? {
            None => return Ok(false),
            Some(Change::Store(state)) => self.secrets.replace(secret, state.to_data()).await?,
            Some(Change::Publish(n, data)) => self.secrets.replace(clients.swap_remove(n), data).await?,
        }
        Ok(true)
    }
}
