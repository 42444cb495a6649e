//! The Secrets that hold certificates and keys. The manifests create them empty, except those of the signing key and the archive key.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::PostParams;
use kube::{Api, Client};
use serde_json::json;
use trawl_api::names::OPERATOR_FIELD_MANAGER;
use trawl_kube::apply::apply;

use crate::error::{Error, Step as _};

type Data = BTreeMap<String, ByteString>;

/// The Secrets of one namespace.
pub struct Secrets(Api<Secret>);

impl Secrets {
    pub fn new(client: &Client, namespace: &str) -> Self {
        Self(Api::namespaced(client.clone(), namespace))
    }

    /// Reads a Secret that may be missing.
    pub async fn find(&self, name: &str) -> Result<Option<Secret>, Error> {
        self.0.get_opt(name).await.step("read a Secret")
    }

    /// Reads a Secret of the manifests.
    pub async fn read(&self, name: &str) -> Result<Secret, Error> {
        self.find(name).await?.ok_or_else(|| Error::NotInstalled {
            what: format!("Secret {name}"),
        })
    }

    /// Reads a Secret, and creates it without data if it is missing.
    pub async fn read_or_create(&self, name: &str) -> Result<Secret, Error> {
        if let Some(secret) = self.find(name).await? {
            return Ok(secret);
        }
        let metadata = json!({"name": name, "labels": {"app.kubernetes.io/part-of": "trawl"}});
        let empty = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata});
        // RBAC can limit an apply to one name, but not a POST. An apply also keeps what another replica has just stored.
        let created = apply(&self.0, OPERATOR_FIELD_MANAGER, name, &empty).await;
        created.step("create a Secret")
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
