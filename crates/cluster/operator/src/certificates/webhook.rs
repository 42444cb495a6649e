//! The certificate of the webhook server, which the operator issues, rotates and adds to the webhook configurations.

pub(super) mod resources;

use std::time::Duration;

use jiff::Timestamp;
use kube::Client;
use trawl_kube::watch::ObjectWatch;
use trawl_serve::health::Readiness;
use trawl_serve::tls::RustlsConfig;

use super::issued::{CertificateError, IssuedCertificate};
use super::rotation::{self, RotationTiming, Step};
use crate::error::Error;
use resources::{Resources, ca_bundles};

/// Readiness component of the certificate.
pub const READY_CERTIFICATE: &str = "webhook certificate";
/// Secret with the certificate. The manifests create it empty.
pub const SECRET: &str = "trawl-webhook-tls";
/// Longest pause after an error.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Pause after a conflict: another replica took the same step.
pub(super) const CONFLICT_INTERVAL: Duration = Duration::from_millis(200);

/// Settings of [`WebhookCertificate`].
pub struct Settings {
    pub namespace: String,
    /// Name of the Secret.
    pub secret: String,
    /// Name of both webhook configurations.
    pub configuration: String,
    /// DNS names and addresses of the server.
    pub names: Vec<String>,
    pub timing: RotationTiming,
    /// How often to check the certificate when no object changes.
    pub check_interval: Duration,
    pub now: fn() -> Timestamp,
}

/// Issues and rotates the certificate.
pub struct WebhookCertificate {
    resources: Resources,
    watch: ObjectWatch,
    settings: Settings,
    readiness: Readiness,
    served: Option<IssuedCertificate>,
}

/// Why a step failed; it is retried.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error(transparent)]
    Kubernetes(#[from] Error),
    #[error(transparent)]
    Certificate(#[from] CertificateError),
}

/// Readiness after a step.
fn readiness(
    error: Option<&StepError>,
    served: Option<&IssuedCertificate>,
    now: Timestamp,
) -> Result<(), String> {
    match (error, served) {
        (Some(error), None) => Err(error.to_string()),
        // Without its configuration the webhooks are not called; without the Secret a restart finds no certificate.
        (Some(error @ StepError::Kubernetes(Error::NotInstalled { .. })), _) => Err(error.to_string()),
        (None, None) => Err("not trusted by the API server yet".into()),
        // Other errors do not affect a valid certificate. They are logged.
        (_, Some(served)) if served.not_after <= now => Err("has expired".into()),
        (_, Some(_)) => Ok(()),
    }
}

impl WebhookCertificate {
    pub fn new(client: &Client, settings: Settings, readiness: Readiness) -> Self {
        let (namespace, secret) = (&settings.namespace, &settings.secret);
        let configuration = &settings.configuration;
        Self {
            resources: Resources::new(client, namespace, secret, configuration),
            watch: resources::watch(client, namespace, secret, configuration),
            settings,
            readiness,
            served: None,
        }
    }

    /// Waits for a certificate that all webhook configurations trust.
    pub async fn wait_until_trusted(&mut self) -> RustlsConfig {
        loop {
            let pause = self.reconcile().await;
            if let Some(Ok(config)) = self.served.as_ref().map(IssuedCertificate::server_config) {
                return RustlsConfig::from_config(config);
            }
            self.watch.changed(pause).await;
        }
    }

    /// Rotates the certificate of `server` until the future is dropped.
    pub async fn rotate(mut self, server: RustlsConfig) {
        loop {
            let before = self.served.clone();
            let pause = self.reconcile().await;
            if self.served != before
                && let Some(served) = &self.served
                && let Ok(config) = served.server_config()
            {
                server.reload_from_config(config);
                tracing::info!(not_after = %served.not_after, "the webhook server has a new certificate");
            }
            self.watch.changed(pause).await;
        }
    }

    /// Takes one step and returns the pause before the next one.
    async fn reconcile(&mut self) -> Duration {
        let result = self.step().await;
        let pause = match &result {
            Ok(Step::Wait) => self.settings.check_interval,
            Ok(step) => {
                tracing::info!(%step, "rotating the webhook certificate");
                Duration::ZERO
            }
            Err(StepError::Kubernetes(error)) if error.is_conflict() => CONFLICT_INTERVAL,
            Err(error) => {
                tracing::warn!(%error, "cannot check the webhook certificate; retrying");
                self.settings.check_interval.min(RETRY_INTERVAL)
            }
        };
        let now = (self.settings.now)();
        let state = readiness(result.as_ref().err(), self.served.as_ref(), now);
        self.readiness.set(READY_CERTIFICATE, state);
        pause
    }

    async fn step(&mut self) -> Result<Step, StepError> {
        let now = (self.settings.now)();
        // The configurations are read before the Secret. A CA bundle from an outdated Secret then causes a conflict
        // when it is written, because the configurations have changed as well.
        let configurations = self.resources.configurations().await?;
        let mut secret = self.resources.secret().await?;
        secret.state = secret.state.only_valid_for(&self.settings.names);
        let bundles = ca_bundles(&configurations);
        if let Some(certificate) = rotation::trusted_certificate(&secret.state, &bundles)
            && self.served.as_ref() != Some(certificate)
        {
            self.served = Some(certificate.clone());
        }
        let step = rotation::next_step(&secret.state, &bundles, now, self.settings.timing);
        match step {
            Step::Wait => {}
            Step::UpdateBundles => {
                let bundle = secret.state.ca_bundle(now);
                self.resources.update_bundles(&configurations, &bundle).await?;
            }
            _ => {
                let (names, lifetime) = (&self.settings.names, self.settings.timing.lifetime);
                let issue = || IssuedCertificate::for_webhooks(names, now, lifetime);
                let state = rotation::apply_step(&secret.state, step, now, issue)?;
                self.resources.replace_secret(secret, &state).await?;
            }
        }
        Ok(step)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readiness_reports_deleted_objects_while_a_certificate_is_served() {
        let now = "2026-01-01T00:00:00Z".parse().unwrap();
        let names = ["a.b.svc".into()];
        let served = IssuedCertificate::for_webhooks(&names, now, Duration::from_secs(3600)).unwrap();
        let what = "ValidatingWebhookConfiguration trawl-cloud".to_owned();
        let missing = StepError::Kubernetes(Error::NotInstalled { what });
        let message = readiness(Some(&missing), Some(&served), now).unwrap_err();
        assert!(
            message.contains("ValidatingWebhookConfiguration trawl-cloud is missing"),
            "{message}"
        );
        let temporary = StepError::Certificate(CertificateError::Parse("x".into()));
        assert_eq!(readiness(Some(&temporary), Some(&served), now), Ok(()));
        assert!(readiness(None, Some(&served), served.not_after).is_err());
    }
}
