//! Server-side apply. Each program applies only its own fields, so that a conflict between field managers is a bug; it is
//! resolved by force, because a dropped request would be worse.

use std::fmt::Debug;

use kube::Resource;
use kube::api::{Api, ObjectMeta, Patch, PatchParams};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Applies `object`, which must carry its name, and returns what is stored now.
pub async fn apply<K>(
    api: &Api<K>,
    manager: &str,
    name: &str,
    object: &(impl Serialize + Debug),
) -> kube::Result<K>
where
    K: Resource + Clone + DeserializeOwned + Debug,
{
    api.patch(name, &params(manager), &Patch::Apply(object)).await
}

/// Applies the `status` subresource: exactly the given fields belong to `manager` afterwards.
///
/// With `uid` the status of a re-created object is not changed, and the result is a conflict. The API
/// server ignores `metadata.uid` in an apply of a custom resource's status, so the UID is read and the resource
/// version that was read with it is the precondition.
pub async fn apply_status<K>(
    api: &Api<K>,
    manager: &str,
    name: &str,
    uid: Option<&str>,
    status: &impl Serialize,
) -> kube::Result<K>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug,
{
    let mut body = serde_json::json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": {"name": name},
        "status": status,
    });
    let Some(uid) = uid else {
        return api
            .patch_status(name, &params(manager), &Patch::Apply(&body))
            .await;
    };
    let mut attempt = 1;
    loop {
        body["metadata"]["resourceVersion"] = metadata_of(api, name, uid).await?.resource_version.into();
        match api
            .patch_status(name, &params(manager), &Patch::Apply(&body))
            .await
        {
            // Another program wrote between the two requests.
            Err(error) if is_conflict(&error) && attempt < STATUS_ATTEMPTS => attempt += 1,
            answer => return answer,
        }
    }
}

/// Applies the `status` subresource at one resource version: the result is a conflict when the object was changed or
/// re-created since, so that no decision on outdated facts is applied.
pub async fn apply_status_at<K>(
    api: &Api<K>,
    manager: &str,
    name: &str,
    resource_version: &str,
    status: &impl Serialize,
) -> kube::Result<K>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug,
{
    let body = serde_json::json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": {"name": name, "resourceVersion": resource_version},
        "status": status,
    });
    api.patch_status(name, &params(manager), &Patch::Apply(&body))
        .await
}

/// Reads the metadata of the object with this UID. A re-created object is a conflict.
pub async fn metadata_of<K>(api: &Api<K>, name: &str, uid: &str) -> kube::Result<ObjectMeta>
where
    K: Resource + Clone + DeserializeOwned + Debug,
{
    let metadata = api.get_metadata(name).await?.metadata;
    if metadata.uid.as_deref() != Some(uid) {
        return Err(recreated(name));
    }
    Ok(metadata)
}

/// Attempts to write a status while other programs write to the same object.
const STATUS_ATTEMPTS: u32 = 5;

fn recreated(name: &str) -> kube::Error {
    let message = format!("{name} was re-created; its status was not changed");
    kube::Error::Api(
        kube::core::Status::failure(&message, "Conflict")
            .with_code(409)
            .boxed(),
    )
}

fn params(manager: &str) -> PatchParams {
    PatchParams::apply(manager).force()
}

/// Whether the object does not exist.
pub fn is_not_found(error: &kube::Error) -> bool {
    has_code(error, 404)
}

/// Whether the object exists already, or was changed since it was read.
pub fn is_conflict(error: &kube::Error) -> bool {
    has_code(error, 409)
}

/// Whether the result of a write is invalid, or a `test` of a JSON patch has failed.
pub fn is_invalid(error: &kube::Error) -> bool {
    has_code(error, 422)
}

fn has_code(error: &kube::Error, code: u16) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == code)
}
