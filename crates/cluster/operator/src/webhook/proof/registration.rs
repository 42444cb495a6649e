//! Keeps the webhook with the secret path in the validating configuration, and rotates its token.
//!
//! The manifests do not have that webhook, so applying them neither conflicts with it nor removes it.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::admissionregistration::v1::{ValidatingWebhook, ValidatingWebhookConfiguration};
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;
use tokio::time::{Instant, sleep};
use trawl_kube::watch::ObjectWatch;
use trawl_serve::health::Readiness;

use super::{Proofs, tokens};
use crate::error::{Error, Step as _};
use crate::patch::patch_at;

/// Readiness component of that webhook.
pub const READY_PROOFS: &str = "webhook proofs";
const PROOF_WEBHOOK: &str = "proof.validate.trawl.cloud";
const PATH_PREFIX: &str = "/proof/";
/// How often to check the configuration when it does not change.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Shortest time between two checks: any caller can request one.
const MIN_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, thiserror::Error)]
enum RegistrationError {
    #[error(transparent)]
    Kubernetes(#[from] Error),
    #[error("cannot make a token: {0}")]
    Random(#[from] getrandom::Error),
}

pub struct Registration {
    api: Api<ValidatingWebhookConfiguration>,
    configuration: String,
    watch: ObjectWatch,
    proofs: Arc<Proofs>,
    readiness: Readiness,
    /// The token is replaced at every start, because the API server logs the URL of calls that fail.
    has_rotated: bool,
}

impl Registration {
    pub fn new(client: &Client, configuration: &str, proofs: Arc<Proofs>, readiness: Readiness) -> Self {
        let mut watch = ObjectWatch::default();
        watch.add::<ValidatingWebhookConfiguration>(Api::all(client.clone()), configuration);
        Self {
            api: Api::all(client.clone()),
            configuration: configuration.into(),
            watch,
            proofs,
            readiness,
            has_rotated: false,
        }
    }

    /// Removes the webhook, for an operator that requires client certificates. It does no harm if it stays.
    pub async fn remove(client: Client, configuration: String) {
        let api: Api<ValidatingWebhookConfiguration> = Api::all(client);
        let patch = Patch::Strategic(json!({"webhooks": [{"name": PROOF_WEBHOOK, "$patch": "delete"}]}));
        if let Err(error) = api.patch(&configuration, &PatchParams::default(), &patch).await {
            tracing::info!(%error, "cannot remove the webhook {PROOF_WEBHOOK}");
        }
    }

    /// Reconciles after every change until the future is dropped.
    pub async fn run(mut self) {
        loop {
            let pause = self.reconcile().await;
            sleep(MIN_INTERVAL).await;
            tokio::select! {
                () = self.watch.changed(pause) => {}
                () = self.proofs.check_requested.notified() => {}
            }
        }
    }

    /// Adds or repairs the webhook, and returns the pause before the next check.
    pub async fn reconcile(&mut self) -> Duration {
        loop {
            match self.step().await {
                Ok(()) => {
                    self.readiness.set(READY_PROOFS, Ok(()));
                    return CHECK_INTERVAL;
                }
                Err(RegistrationError::Kubernetes(error)) if error.is_conflict() => sleep(MIN_INTERVAL).await,
                Err(error) => {
                    tracing::warn!(%error, "cannot check the webhook {PROOF_WEBHOOK}; retrying");
                    self.readiness.set(READY_PROOFS, Err(error.to_string()));
                    return RETRY_INTERVAL;
                }
            }
        }
    }

    async fn step(&mut self) -> Result<(), RegistrationError> {
        let name = &self.configuration;
        let missing = || Error::NotInstalled {
            what: format!("ValidatingWebhookConfiguration {name}"),
        };
        let object = self.api.get_opt(name).await;
        let object = object
            .step("read the webhook configuration")?
            .ok_or_else(missing)?;
        let mut webhooks = object.webhooks.unwrap_or_default();
        let index = webhooks.iter().position(|webhook| webhook.name == PROOF_WEBHOOK);
        let current = index.map(|index| webhooks.remove(index));
        let known = &self.proofs.tokens;
        if let Some(token) = current.as_ref().and_then(token_of) {
            known.send_modify(|known| known.set_current(token, Instant::now()));
        }
        let fresh = known.borrow().fresh(Instant::now()).map(str::to_owned);
        let token = fresh
            .filter(|_| self.has_rotated)
            .map_or_else(tokens::generate, Ok)?;
        let wanted = proof_webhook(&webhooks, &token).ok_or_else(missing)?;
        if current.as_ref() == Some(&wanted) {
            return Ok(());
        }
        let (operation, place) = index.map_or(("add", "-".into()), |index| ("replace", index.to_string()));
        let operations =
            vec![json!({"op": operation, "path": format!("/webhooks/{place}"), "value": wanted})];
        let version = object.metadata.resource_version.unwrap_or_default();
        let step = "change the webhook configuration";
        patch_at(&self.api, name, &version, operations, step).await?;
        known.send_modify(|known| known.set_current(&token, Instant::now()));
        self.has_rotated = true;
        Ok(())
    }
}

fn token_of(webhook: &ValidatingWebhook) -> Option<&str> {
    let client = &webhook.client_config;
    let address = client
        .service
        .as_ref()
        .map_or(&client.url, |service| &service.path);
    let (_, token) = address.as_ref()?.rsplit_once(PATH_PREFIX)?;
    tokens::is_token(token).then_some(token)
}

/// A webhook that is called whenever one of `others` is, at their server. `None` if there are no others.
fn proof_webhook(others: &[ValidatingWebhook], token: &str) -> Option<ValidatingWebhook> {
    let mut webhook = others.first()?.clone();
    webhook.name = PROOF_WEBHOOK.into();
    // With `Fail`, the API server would show the URL to the requester when a call fails.
    webhook.failure_policy = Some("Ignore".into());
    webhook.rules = Some(
        others
            .iter()
            .flat_map(|other| other.rules.clone().unwrap_or_default())
            .collect(),
    );
    let selection = |w: &ValidatingWebhook| {
        (
            w.namespace_selector.clone(),
            w.object_selector.clone(),
            w.match_conditions.clone(),
        )
    };
    if others.iter().any(|other| selection(other) != selection(&webhook)) {
        webhook.namespace_selector = Some(Default::default());
        webhook.object_selector = Some(Default::default());
        webhook.match_conditions = None;
    }
    let (client, path) = (&mut webhook.client_config, format!("{PATH_PREFIX}{token}"));
    if let Some(service) = &mut client.service {
        service.path = Some(path);
    } else {
        let (server, _) = client.url.as_ref()?.rsplit_once('/')?;
        client.url = Some(format!("{server}{path}"));
    }
    Some(webhook)
}

#[cfg(test)]
mod tests {
    use trawl_api::webhooks::Purpose;

    use super::*;

    fn installed() -> Vec<ValidatingWebhook> {
        serde_json::from_value(Purpose::Validate.configuration()["webhooks"].take()).unwrap()
    }

    #[test]
    fn proof_webhook_covers_the_others_and_hides_its_failures() {
        let token = tokens::generate().unwrap();
        let webhook = proof_webhook(&installed(), &token).unwrap();
        assert_eq!(token_of(&webhook), Some(token.as_str()));
        assert_eq!(webhook.failure_policy.as_deref(), Some("Ignore"));
        assert_eq!(webhook.rules.unwrap().len(), 4);
        let service = webhook.client_config.service.unwrap();
        assert_eq!(service.name, "trawl-webhook");
        assert_eq!(
            service.path,
            Some(super::super::PROOF_ROUTE.replace("{token}", &token))
        );
        assert_eq!(token_of(&proof_webhook(&installed(), "guessable").unwrap()), None);
    }

    #[test]
    fn selector_of_one_webhook_does_not_hide_requests_of_the_others() {
        let mut others = installed();
        others[0].object_selector = serde_json::from_value(json!({"matchLabels": {"a": "b"}})).unwrap();
        let webhook = proof_webhook(&others, "t").unwrap();
        assert_eq!(webhook.object_selector, Some(Default::default()));
    }
}
