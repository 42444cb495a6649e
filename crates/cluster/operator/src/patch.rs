//! JSON patches that apply only to the version of an object that was read.

use std::fmt::Debug;

use kube::Api;
use kube::api::{Patch, PatchParams};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use trawl_api::names::OPERATOR_FIELD_MANAGER;

use crate::error::{Error, Step as _};

/// Applies `operations` to the object `name`. Fails with a conflict if the object has changed since `resource_version`.
pub async fn patch_at<K>(
    api: &Api<K>,
    name: &str,
    resource_version: &str,
    mut operations: Vec<Value>,
    step: &'static str,
) -> Result<(), Error>
where
    K: Clone + DeserializeOwned + Debug,
{
    // A `test` operation would fail as invalid (422), not as a conflict (409).
    operations.push(json!({"op": "add", "path": "/metadata/resourceVersion", "value": resource_version}));
    let patch = serde_json::from_value(operations.into()).map_err(|source| Error::Encode {
        what: "a JSON patch",
        source,
    })?;
    let params = PatchParams {
        field_manager: Some(OPERATOR_FIELD_MANAGER.into()),
        ..PatchParams::default()
    };
    let written = api.patch(name, &params, &Patch::<()>::Json(patch)).await;
    written.map(drop).step(step)
}
