//! Decides which objects belong in a backup.

use std::collections::BTreeSet;

use serde_json::Value;
use trawl_api::names::GROUP;
use trawl_config::installation::{ARCHIVE_KEY_FILE, ARCHIVE_KEY_SECRET};
use trawl_config::signing::DEFAULT_SECRET;

use super::object::{Kind, Object, ObjectId, elements};
use super::snapshot::{Snapshot, config_map_id, is_dependent};

pub struct Selection {
    pub items: Vec<Object>,
    /// Objects that Trawl needs, but that do not exist.
    pub missing: Vec<String>,
}

pub fn select(snapshot: &Snapshot, config: &Value) -> Selection {
    let mut required = BTreeSet::from([config_map_id(), signing_secret(config)]);
    required.extend(config["content"]["registrySecret"].as_str().map(secret));
    for object in snapshot.objects.values() {
        if matches!(
            object.kind,
            Kind::NetworkTap | Kind::PortMirror | Kind::CapturePolicy | Kind::CaptureJob
        ) {
            required.insert(object.id());
            required.extend(references(&object.fields["spec"]));
        }
    }

    // Whether these exist depends on the store and on the optional components.
    let configured = elements(&config["images"]["pullSecrets"]).chain([&config["secrets"]["runner"]]);
    let mut optional: BTreeSet<_> = configured.filter_map(Value::as_str).map(secret).collect();
    optional.extend(
        snapshot
            .workloads()
            .flat_map(|workload| references(&workload.fields["spec"])),
    );
    optional.extend(rbac_objects(snapshot));

    // The operator would generate another key, so a Secret without one is as good as missing.
    let key_secret = archive_key_secret();
    let has_key = snapshot.objects.get(&key_secret).and_then(archive_key).is_some();
    let lacks_key = !has_key && optional.contains(&key_secret);
    if has_key {
        required.insert(key_secret.clone());
    }

    let selected = snapshot
        .objects
        .iter()
        .filter(|(id, object)| required.contains(id) || (optional.contains(id) && !is_recreated(object)));
    // A CaptureJob that is being deleted can still have a capture and a hold.
    let is_wanted = |object: &&Object| {
        object.metadata.deletion_timestamp.is_none()
            || snapshot.is_terminating
            || object.kind == Kind::CaptureJob
    };
    let missing = required.iter().filter(|id| !snapshot.objects.contains_key(id));
    let missing = missing.chain(lacks_key.then_some(&key_secret));
    Selection {
        items: selected
            .map(|(_, object)| object)
            .filter(is_wanted)
            .cloned()
            .collect(),
        missing: missing.map(ToString::to_string).collect(),
    }
}

/// The Secret with the private signing key.
pub fn signing_secret(config: &Value) -> ObjectId {
    secret(config["signing"]["secret"].as_str().unwrap_or(DEFAULT_SECRET))
}

/// The Secret in which the operator generates the archive key.
pub fn archive_key_secret() -> ObjectId {
    secret(ARCHIVE_KEY_SECRET)
}

/// The key in that Secret, in base64.
pub fn archive_key(secret: &Object) -> Option<&str> {
    secret.fields["data"][ARCHIVE_KEY_FILE].as_str()
}

fn secret(name: &str) -> ObjectId {
    ObjectId::new(Kind::Secret, name)
}

/// The ConfigMaps and Secrets that the spec of a resource or a workload names, at any depth.
pub fn references(spec: &Value) -> Vec<ObjectId> {
    let mut found: Vec<_> = elements(spec).flat_map(references).collect();
    for (field, value) in spec.as_object().into_iter().flatten() {
        let kind = match field.as_str() {
            "configMap" | "configMapRef" | "configMapKeyRef" => Kind::ConfigMap,
            "deviceRef" | "secret" | "secretRef" | "secretKeyRef" | "imagePullSecrets" => Kind::Secret,
            _ => {
                found.extend(references(value));
                continue;
            }
        };
        let names = elements(value)
            .chain([value])
            .filter_map(|source| source["name"].as_str().or(source["secretName"].as_str()));
        found.extend(names.map(|name| ObjectId::new(kind, name)));
    }
    found
}

/// The roles of the namespace, the ClusterRoles for Trawl's API, their bindings, and what those bindings name.
fn rbac_objects(snapshot: &Snapshot) -> BTreeSet<ObjectId> {
    let is_for_trawl = |role: &&Object| {
        let mut groups = elements(&role.fields["rules"]).flat_map(|rule| elements(&rule["apiGroups"]));
        !is_built_in(role) && groups.any(|group| group == GROUP)
    };
    let roles = snapshot.of_kind(Kind::ClusterRole).filter(is_for_trawl);
    let roles: BTreeSet<_> = roles
        .chain(snapshot.of_kind(Kind::Role))
        .map(Object::id)
        .collect();
    let cluster_wide = snapshot
        .of_kind(Kind::ClusterRoleBinding)
        .filter(|binding| roles.contains(&role_of(binding)));
    let mut found = roles.clone();
    for binding in snapshot.of_kind(Kind::RoleBinding).chain(cluster_wide) {
        found.extend([binding.id(), role_of(binding)]);
        let accounts = elements(&binding.fields["subjects"]).filter(|subject| {
            subject["kind"] == "ServiceAccount"
                && subject["namespace"]
                    .as_str()
                    .is_none_or(|namespace| namespace == snapshot.namespace)
        });
        found.extend(
            accounts
                .filter_map(|account| Some(ObjectId::new(Kind::ServiceAccount, account["name"].as_str()?))),
        );
    }
    found
}

fn role_of(binding: &Object) -> ObjectId {
    let role = &binding.fields["roleRef"];
    let kind = if role["kind"] == "Role" {
        Kind::Role
    } else {
        Kind::ClusterRole
    };
    ObjectId::new(kind, role["name"].as_str().unwrap_or_default())
}

fn is_built_in(object: &Object) -> bool {
    object.label("kubernetes.io/bootstrapping").is_some() || object.name() == "kube-root-ca.crt"
}

/// Whether the installation, the operator, cert-manager or Kubernetes makes the object. An old copy could bring back an
/// expired certificate, or a permission that a later version has dropped.
fn is_recreated(object: &Object) -> bool {
    let is_installed =
        object.name().starts_with("trawl-") && object.label("app.kubernetes.io/part-of") == Some("trawl");
    is_installed
        || is_dependent(object)
        || is_built_in(object)
        || object.annotation("cert-manager.io/certificate-name").is_some()
}
