//! Adds and removes a finalizer. The result is a conflict when the object was changed or re-created since it was read.

use std::fmt::Debug;

use kube::api::{Api, Patch, PatchParams};
use kube::{Resource, ResourceExt};
use serde::de::DeserializeOwned;

use crate::apply::is_not_found;

/// Returns the object as it is stored now.
pub async fn add<K>(api: &Api<K>, manager: &str, object: &K, finalizer: &str) -> kube::Result<K>
where
    K: Resource + Clone + DeserializeOwned + Debug,
{
    let finalizers = others(object, finalizer).chain([finalizer]).collect();
    replace(api, manager, object, finalizers).await
}

/// Succeeds also when the object is gone.
pub async fn remove<K>(api: &Api<K>, manager: &str, object: &K, finalizer: &str) -> kube::Result<()>
where
    K: Resource + Clone + DeserializeOwned + Debug,
{
    match replace(api, manager, object, others(object, finalizer).collect()).await {
        Err(error) if is_not_found(&error) => Ok(()),
        result => result.map(drop),
    }
}

fn others<'a>(object: &'a impl Resource, finalizer: &str) -> impl Iterator<Item = &'a str> {
    let all = object.finalizers().iter().map(String::as_str);
    all.filter(move |name| *name != finalizer)
}

async fn replace<K>(api: &Api<K>, manager: &str, object: &K, finalizers: Vec<&str>) -> kube::Result<K>
where
    K: Resource + Clone + DeserializeOwned + Debug,
{
    let patch = serde_json::json!({"metadata": {
        "uid": object.uid(),
        "resourceVersion": object.resource_version(),
        "finalizers": finalizers,
    }});
    let params = PatchParams {
        field_manager: Some(manager.into()),
        ..PatchParams::default()
    };
    api.patch(&object.name_any(), &params, &Patch::Merge(patch)).await
}
