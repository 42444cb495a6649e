//! The Secrets that hold certificates and keys. The manifests create them empty.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::PostParams;
use kube::{Api, Client};
use trawl_api::names::OPERATOR_FIELD_MANAGER;
use trawl_kube::apply::is_not_found;

use crate::error::{Error, Step as _};

type Data = BTreeMap<String, ByteString>;

/// The Secrets of one namespace.
pub struct Secrets(Api<Secret>);

impl Secrets {
    pub fn new(client: &Client, namespace: &str) -> Self {
        Self(Api::namespaced(client.clone(), namespace))
    }

    /// Reads a Secret.
    pub async fn read(&self, name: &str) -> Result<Secret, Error> {
        self.0
            .get(name)
            .await
            .map_err(|error| match is_not_found(&error) {
                true => Error::NotInstalled {
                    what: format!("Secret {name}"),
                },
                false => Error::Api {
                    step: "read a Secret",
                    source: Box::new(error),
                },
            })
    }

    /// Replaces the data. Fails with a conflict if the Secret has changed since it was read.
    pub async fn replace(&self, mut secret: Secret, data: Data) -> Result<(), Error> {
        let name = secret.metadata.name.clone().unwrap_or_default();
        secret.data = Some(data);
        let params = PostParams {
            field_manager: Some(OPERATOR_FIELD_MANAGER.into()),
            ..PostParams::default()
        };
        let written = self.0.replace(&name, &params, &secret).await;
        written.map(drop).step("update a Secret")
    }
}
