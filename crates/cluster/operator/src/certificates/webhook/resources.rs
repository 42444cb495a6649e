//! The Secret with the certificate, and the two webhook configurations with the CA bundles.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, ValidatingWebhookConfiguration,
};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, PostParams};
use kube::{Api, Client};
use serde_json::json;
use trawl_api::names::OPERATOR_FIELD_MANAGER;
use trawl_api::webhooks::Purpose;
use trawl_kube::apply::is_not_found;
use trawl_kube::watch::ObjectWatch;

use crate::certificates::state::CertificateState;
use crate::error::{Error, Step};
use crate::patch::patch_at;

/// Access to these objects.
pub struct Resources {
    secrets: Api<Secret>,
    secret: String,
    configurations: [(Purpose, Api<DynamicObject>); 2],
    configuration: String,
}

/// The Secret and its parsed data.
pub struct CertificateSecret {
    object: Secret,
    pub state: CertificateState,
}

/// The CA bundles of a webhook configuration.
pub struct Configuration {
    resource_version: String,
    /// One for each webhook.
    bundles: Vec<String>,
}

impl Resources {
    pub fn new(client: &Client, namespace: &str, secret: &str, configuration: &str) -> Self {
        let api = |purpose: Purpose| {
            let kind = purpose.configuration_kind();
            let gvk = GroupVersionKind::gvk("admissionregistration.k8s.io", "v1", kind);
            let plural = format!("{}s", kind.to_lowercase());
            let resource = ApiResource::from_gvk_with_plural(&gvk, &plural);
            (purpose, Api::all_with(client.clone(), &resource))
        };
        Self {
            secrets: Api::namespaced(client.clone(), namespace),
            secret: secret.into(),
            configurations: [Purpose::Mutate, Purpose::Validate].map(api),
            configuration: configuration.into(),
        }
    }

    pub async fn secret(&self) -> Result<CertificateSecret, Error> {
        let object = self
            .secrets
            .get(&self.secret)
            .await
            .map_err(|e| self.describe(e, &self.secret))?;
        let data = object.data.as_ref();
        let state = data.map(|data| CertificateState::from_data(data, ""));
        Ok(CertificateSecret {
            object,
            state: state.unwrap_or_default(),
        })
    }

    /// Replaces the data of the Secret. Fails with a conflict if it has changed since it was read.
    pub async fn replace_secret(
        &self,
        secret: CertificateSecret,
        state: &CertificateState,
    ) -> Result<(), Error> {
        let mut object = secret.object;
        object.data = Some(state.to_data(""));
        let params = PostParams {
            field_manager: Some(OPERATOR_FIELD_MANAGER.into()),
            ..PostParams::default()
        };
        let written = self.secrets.replace(&self.secret, &params, &object).await;
        written.map(drop).step("store the webhook certificate")
    }

    /// Reads both configurations, in the order of `self.configurations`.
    pub async fn configurations(&self) -> Result<Vec<Configuration>, Error> {
        let mut all = Vec::new();
        for (purpose, api) in &self.configurations {
            let object = api.get(&self.configuration).await;
            let object = object.map_err(|e| self.describe(e, purpose.configuration_kind()))?;
            let webhooks = object.data["webhooks"].as_array().into_iter().flatten();
            let bundle = |w: &serde_json::Value| {
                let bundle = w["clientConfig"]["caBundle"].as_str().unwrap_or_default();
                let bundle = STANDARD.decode(bundle).unwrap_or_default();
                String::from_utf8_lossy(&bundle).into_owned()
            };
            all.push(Configuration {
                bundles: webhooks.map(bundle).collect(),
                resource_version: object.metadata.resource_version.unwrap_or_default(),
            });
        }
        Ok(all)
    }

    /// Sets the CA bundle of every webhook that has another one. Fails with a conflict if a configuration has changed
    /// since it was read.
    pub async fn update_bundles(&self, configurations: &[Configuration], bundle: &str) -> Result<(), Error> {
        let value = STANDARD.encode(bundle);
        for ((_, api), known) in self.configurations.iter().zip(configurations) {
            let other = known.bundles.iter().enumerate().filter(|(_, old)| *old != bundle);
            let operations: Vec<_> = other
                .map(|(n, _)| json!({"op": "add", "path": format!("/webhooks/{n}/clientConfig/caBundle"), "value": value}))
                .collect();
            if operations.is_empty() {
                continue;
            }
            let step = "set the CA bundle of the webhook configurations";
            patch_at(
                api,
                &self.configuration,
                &known.resource_version,
                operations,
                step,
            )
            .await?;
        }
        Ok(())
    }

    fn describe(&self, error: kube::Error, what: &str) -> Error {
        if is_not_found(&error) {
            let what = if what == self.secret {
                format!("Secret {what}")
            } else {
                format!("{what} {}", self.configuration)
            };
            return Error::NotInstalled { what };
        }
        Error::Api {
            step: "read the objects of the webhook certificate",
            source: Box::new(error),
        }
    }
}

/// Watches the Secret and both configurations.
pub fn watch(client: &Client, namespace: &str, secret: &str, configuration: &str) -> ObjectWatch {
    let mut watch = ObjectWatch::default();
    watch.add::<Secret>(Api::namespaced(client.clone(), namespace), secret);
    watch.add::<MutatingWebhookConfiguration>(Api::all(client.clone()), configuration);
    watch.add::<ValidatingWebhookConfiguration>(Api::all(client.clone()), configuration);
    watch
}

/// The CA bundles of all webhooks.
pub fn ca_bundles(configurations: &[Configuration]) -> Vec<String> {
    configurations.iter().flat_map(|c| c.bundles.clone()).collect()
}
