//! Dependents: the objects that a CaptureJob or NetworkTap owns. An object with another owner is never changed.

use std::collections::BTreeMap;
use std::fmt::Debug;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::ServiceAccount;
use k8s_openapi::api::rbac::v1::{PolicyRule, Role, RoleBinding, RoleRef, Subject};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::api::{DeleteParams, PostParams};
use kube::{Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use trawl_api::names::OPERATOR_FIELD_MANAGER;
use trawl_kube::apply::{apply, is_conflict, is_not_found};

use crate::context::Context;
use crate::error::{Error, Step};

/// Annotation with the owner's name, for pods: their owner reference names only the workload.
pub const OWNER_ANNOTATION: &str = "trawl.cloud/owner-name";

/// Whether `object` is controlled by the object with this UID.
pub fn is_owned_by(object: &impl ResourceExt, uid: &str) -> bool {
    object
        .owner_references()
        .iter()
        .any(|o| o.uid == uid && o.controller == Some(true))
}

/// Metadata of a dependent, with the owner reference.
pub fn metadata(
    name: &str,
    namespace: &str,
    owner: OwnerReference,
    labels: BTreeMap<String, String>,
) -> ObjectMeta {
    ObjectMeta {
        name: Some(name.into()),
        namespace: Some(namespace.into()),
        owner_references: Some(vec![owner]),
        labels: Some(labels),
        ..ObjectMeta::default()
    }
}

/// Labels of a dependent. Dependents are watched by `uid_label`.
pub fn labels(component: &str, uid_label: &str, uid: &str) -> BTreeMap<String, String> {
    [
        ("app.kubernetes.io/name", component),
        ("app.kubernetes.io/part-of", "trawl"),
        ("app.kubernetes.io/managed-by", OPERATOR_FIELD_MANAGER),
        (uid_label, uid),
    ]
    .map(|(k, v)| (k.to_owned(), v.to_owned()))
    .into()
}

/// Applies a dependent, unless an object of that name has another owner.
pub async fn apply_dependent<K>(ctx: &Context, uid: &str, object: &K) -> Result<(), Error>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + DeserializeOwned
        + Serialize
        + Debug,
{
    let api = ctx.api::<K>();
    let name = object.name_any();
    if let Some(found) = api
        .get_metadata_opt(&name)
        .await
        .step("check the owner of an object")?
        && !is_owned_by(&found, uid)
    {
        return Err(Error::Foreign {
            kind: K::kind(&()).into_owned(),
            name,
        });
    }
    apply(&api, OPERATOR_FIELD_MANAGER, &name, object)
        .await
        .step("apply a dependent object")?;
    Ok(())
}

/// Creates a dependent that never changes. This takes one request if it does not exist yet.
async fn create_dependent<K>(ctx: &Context, uid: &str, object: &K) -> Result<(), Error>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + DeserializeOwned
        + Serialize
        + Debug,
{
    let (api, name) = (ctx.api::<K>(), object.name_any());
    let params = PostParams {
        field_manager: Some(OPERATOR_FIELD_MANAGER.into()),
        ..PostParams::default()
    };
    match api.create(&params, object).await {
        Ok(_) => return Ok(()),
        Err(error) if is_conflict(&error) => {}
        Err(error) => return Err(error).step("create a dependent object"),
    }
    match api
        .get_metadata_opt(&name)
        .await
        .step("check the owner of an object")?
    {
        Some(found) if is_owned_by(&found, uid) => Ok(()),
        _ => Err(Error::Foreign {
            kind: K::kind(&()).into_owned(),
            name,
        }),
    }
}

/// The identity of a pod at the API server.
pub struct PodIdentity {
    account: ServiceAccount,
    role: Role,
    binding: RoleBinding,
}

/// An identity with the name in `meta` and the permissions `rules`.
pub fn identity(meta: &ObjectMeta, rules: Vec<PolicyRule>) -> PodIdentity {
    let name = meta.name.clone().unwrap_or_default();
    let account = ServiceAccount {
        metadata: meta.clone(),
        automount_service_account_token: Some(false),
        ..ServiceAccount::default()
    };
    let role = Role {
        metadata: meta.clone(),
        rules: Some(rules),
    };
    let binding = RoleBinding {
        metadata: meta.clone(),
        role_ref: RoleRef {
            api_group: "rbac.authorization.k8s.io".into(),
            kind: "Role".into(),
            name: name.clone(),
        },
        subjects: Some(vec![Subject {
            kind: "ServiceAccount".into(),
            name,
            namespace: meta.namespace.clone(),
            ..Subject::default()
        }]),
    };
    PodIdentity {
        account,
        role,
        binding,
    }
}

/// Creates the identity of a pod that runs once. The API server refuses a RoleBinding whose Role does not exist.
pub async fn create_identity(ctx: &Context, uid: &str, identity: &PodIdentity) -> Result<(), Error> {
    let rights = async {
        create_dependent(ctx, uid, &identity.role).await?;
        create_dependent(ctx, uid, &identity.binding).await
    };
    futures::try_join!(create_dependent(ctx, uid, &identity.account), rights)?;
    Ok(())
}

/// Deletes the identity of a pod that has done its work, which invalidates its tokens.
pub async fn delete_identity(ctx: &Context, name: &str) -> Result<(), Error> {
    futures::try_join!(
        delete_dependent::<ServiceAccount>(ctx, name),
        delete_dependent::<RoleBinding>(ctx, name),
        delete_dependent::<Role>(ctx, name),
    )?;
    Ok(())
}

async fn delete_dependent<K>(ctx: &Context, name: &str) -> Result<(), Error>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug,
{
    match ctx.api::<K>().delete(name, &DeleteParams::default()).await {
        Err(error) if !is_not_found(&error) => Err(error).step("delete a dependent object"),
        _ => Ok(()),
    }
}

/// Applies an identity. The API server refuses a RoleBinding whose Role does not exist.
pub async fn apply_identity(ctx: &Context, uid: &str, identity: &PodIdentity) -> Result<(), Error> {
    let rights = async {
        apply_dependent(ctx, uid, &identity.role).await?;
        apply_dependent(ctx, uid, &identity.binding).await
    };
    futures::try_join!(apply_dependent(ctx, uid, &identity.account), rights)?;
    Ok(())
}

/// A rule for one named object.
pub fn rule(group: &str, resource: &str, name: &str, verbs: &[&str]) -> PolicyRule {
    PolicyRule {
        api_groups: Some(vec![group.into()]),
        resources: Some(vec![resource.into()]),
        resource_names: Some(vec![name.into()]),
        verbs: verbs.iter().map(|v| (*v).to_owned()).collect(),
        ..PolicyRule::default()
    }
}
