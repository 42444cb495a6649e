//! Reads the objects of an installation from the API server.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use kube::api::ListParams;
use serde_json::Value;
use trawl_config::installation::CONFIG_MAP;

use super::object::{Kind, Object, ObjectId};
use crate::Failure;
use crate::connect::{Connected, api_failure};
use crate::trust::CONFIG_KEY;

const PAGE: u32 = 500;

/// Every object of every [`Kind`] in the namespace or at the scope of the cluster.
pub struct Snapshot {
    pub namespace: String,
    /// Whether the namespace is being deleted.
    pub is_terminating: bool,
    pub objects: BTreeMap<ObjectId, Object>,
}

impl Snapshot {
    pub async fn read(cluster: &Connected) -> Result<Self, Failure> {
        let namespace = &cluster.namespace;
        let mut objects = BTreeMap::new();
        for kind in Kind::ALL {
            let mut params = ListParams::default().limit(PAGE);
            loop {
                let what = format!("cannot list {}", kind.resource().plural);
                let page = kind.api(cluster).list(&params).await;
                let page = page.map_err(|error| api_failure(&what, namespace, &error))?;
                let items = page.items.into_iter().map(|item| Object::from_api(kind, item));
                objects.extend(items.map(|object| (object.id(), object)));
                match page.metadata.continue_.filter(|token| !token.is_empty()) {
                    Some(token) => params = params.continue_token(&token),
                    None => break,
                }
            }
        }
        // Read last, because a deletion that begins during the lists makes them incomplete.
        let found = Api::<Namespace>::all(cluster.client.clone()).get(namespace).await;
        let found = found.map_err(|error| api_failure("cannot read the namespace", namespace, &error))?;
        Ok(Self {
            namespace: namespace.clone(),
            is_terminating: found.metadata.deletion_timestamp.is_some(),
            objects,
        })
    }

    pub fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &Object> {
        self.objects.values().filter(move |object| object.kind == kind)
    }

    /// The Deployments and DaemonSets of Trawl's programs, without those of taps.
    pub fn workloads(&self) -> impl Iterator<Item = &Object> {
        self.objects.values().filter(|object| {
            object.kind.is_workload() && object.name().starts_with("trawl-") && !is_dependent(object)
        })
    }

    pub fn config_map(&self) -> Result<&Object, Failure> {
        self.objects.get(&config_map_id()).ok_or_else(|| {
            Failure::new(format!(
                "there is no ConfigMap {CONFIG_MAP} in namespace {}",
                self.namespace
            ))
            .hint("install Trawl first, or choose another namespace with -n NAME")
        })
    }

    pub fn config(&self) -> Result<Value, Failure> {
        config_in(self.config_map()?)
            .ok_or_else(|| Failure::new(format!("{CONFIG_KEY} in the ConfigMap {CONFIG_MAP} is not YAML")))
    }
}

pub fn config_map_id() -> ObjectId {
    ObjectId::new(Kind::ConfigMap, CONFIG_MAP)
}

/// The configuration in its ConfigMap. It is not validated, because it may be of another version of Trawl.
pub fn config_in(config_map: &Object) -> Option<Value> {
    serde_saphyr::from_str(config_map.fields["data"][CONFIG_KEY].as_str()?).ok()
}

/// Whether the operator has made the object for a tap or a capture.
pub fn is_dependent(object: &Object) -> bool {
    let mut owners = object.metadata.owner_references.iter().flatten();
    owners.any(|owner| owner.api_version.starts_with(trawl_api::names::GROUP))
}
