//! Kubernetes objects as plain JSON, so that a backup keeps the fields that this version does not know.

use std::fmt;

use jiff::Timestamp;
use kube::Api;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use trawl_api::names::{
    CAPTURE_UID_ANNOTATION, DRILL_ANNOTATION, DRILL_RESULT_ANNOTATION, GROUP, LEGAL_HOLD_ANNOTATION, VERSION,
};
use trawl_api::{LegalHold, clean};
use trawl_artifact::keys::uid_in;

use crate::connect::Connected;

/// The kinds that are read, in the order in which they are restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kind {
    Secret,
    ConfigMap,
    ServiceAccount,
    ClusterRole,
    Role,
    ClusterRoleBinding,
    RoleBinding,
    NetworkTap,
    PortMirror,
    CapturePolicy,
    CaptureJob,
    Deployment,
    DaemonSet,
}

impl Kind {
    pub const ALL: [Self; 13] = [
        Self::Secret,
        Self::ConfigMap,
        Self::ServiceAccount,
        Self::ClusterRole,
        Self::Role,
        Self::ClusterRoleBinding,
        Self::RoleBinding,
        Self::NetworkTap,
        Self::PortMirror,
        Self::CapturePolicy,
        Self::CaptureJob,
        Self::Deployment,
        Self::DaemonSet,
    ];

    pub fn resource(self) -> ApiResource {
        let (group, version) = match self {
            Self::Secret | Self::ConfigMap | Self::ServiceAccount => ("", "v1"),
            Self::ClusterRole | Self::Role | Self::ClusterRoleBinding | Self::RoleBinding => {
                ("rbac.authorization.k8s.io", "v1")
            }
            Self::NetworkTap | Self::PortMirror | Self::CapturePolicy | Self::CaptureJob => (GROUP, VERSION),
            Self::Deployment | Self::DaemonSet => ("apps", "v1"),
        };
        ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, &format!("{self:?}")))
    }

    pub fn api(self, cluster: &Connected) -> Api<DynamicObject> {
        let client = cluster.client.clone();
        match self {
            Self::ClusterRole | Self::ClusterRoleBinding => Api::all_with(client, &self.resource()),
            _ => Api::namespaced_with(client, &cluster.namespace, &self.resource()),
        }
    }

    pub fn is_workload(self) -> bool {
        matches!(self, Self::Deployment | Self::DaemonSet)
    }
}

/// The kind and the name of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectId {
    pub kind: Kind,
    pub name: String,
}

impl ObjectId {
    pub fn new(kind: Kind, name: &str) -> Self {
        Self {
            kind,
            name: name.into(),
        }
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}/{}", self.kind, clean(&self.name, 253))
    }
}

/// An object of a known kind.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Object {
    pub kind: Kind,
    pub metadata: kube::api::ObjectMeta,
    /// All other fields.
    #[serde(flatten)]
    pub fields: Value,
}

impl Object {
    pub fn from_api(kind: Kind, object: DynamicObject) -> Self {
        let (mut metadata, mut fields) = (object.metadata, object.data);
        metadata.managed_fields = None;
        fields["apiVersion"] = kind.resource().api_version.into();
        Self {
            kind,
            metadata,
            fields,
        }
    }

    pub fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    pub fn id(&self) -> ObjectId {
        ObjectId::new(self.kind, self.name())
    }

    pub fn label(&self, name: &str) -> Option<&str> {
        Some(self.metadata.labels.as_ref()?.get(name)?)
    }

    pub fn annotation(&self, name: &str) -> Option<&str> {
        Some(self.metadata.annotations.as_ref()?.get(name)?)
    }

    /// Sets or removes an annotation.
    pub fn annotate(&mut self, name: &str, value: Option<String>) {
        let annotations = self.metadata.annotations.get_or_insert_default();
        match value {
            Some(value) => annotations.insert(name.into(), value),
            None => annotations.remove(name),
        };
    }

    /// Orders copies of an object by age. A resource version is comparable only within the life of one object.
    pub fn revision(&self) -> (Option<Timestamp>, Option<u64>) {
        let version = self.metadata.resource_version.as_ref();
        (
            self.metadata.creation_timestamp.as_ref().map(|time| time.0),
            version.and_then(|text| text.parse().ok()),
        )
    }

    /// The UID under which the capture of a CaptureJob is stored. Jobs of version 0.1 have it only in their status.
    pub fn capture_uid(&self) -> Option<&str> {
        let key = self.fields["status"]["artifact"]["key"].as_str();
        self.annotation(CAPTURE_UID_ANNOTATION)
            .or_else(|| uid_in(key?, self.metadata.namespace.as_ref()?))
            .or(self.metadata.uid.as_deref())
    }

    /// Whether this CaptureJob was itself restored.
    pub fn adopts(&self) -> bool {
        trawl_api::adopted_uid(&self.metadata).is_some()
    }

    pub fn hold(&self) -> Option<LegalHold> {
        LegalHold::of(&self.metadata)
    }

    pub fn set_hold(&mut self, hold: Option<&LegalHold>) {
        self.annotate(LEGAL_HOLD_ANNOTATION, hold.map(LegalHold::to_annotation));
    }

    /// The fields that a user has set.
    pub fn content(&self) -> Value {
        let mut fields = self.fields.as_object().cloned().unwrap_or_default();
        // Controllers fill the token Secrets of a ServiceAccount, and the rules of an aggregated role.
        fields.retain(|name, _| !["apiVersion", "status", "secrets"].contains(&name.as_str()));
        if fields.contains_key("aggregationRule") {
            fields.remove("rules");
        }
        json!(fields)
    }

    /// The request that creates the object again. It names no owner, because the garbage collector deletes an object
    /// whose owner is gone.
    pub fn to_request(&self) -> DynamicObject {
        let mut request = DynamicObject::new(self.name(), &self.kind.resource()).data(self.content());
        let mut annotations = self.metadata.annotations.clone().unwrap_or_default();
        // A drill proves only the installation in which it ran.
        annotations.retain(|name, _| name != DRILL_ANNOTATION && name != DRILL_RESULT_ANNOTATION);
        if self.kind == Kind::CaptureJob {
            // Without this annotation, the job would capture again.
            annotations.insert(
                CAPTURE_UID_ANNOTATION.into(),
                self.capture_uid().unwrap_or_default().into(),
            );
        }
        request.metadata.annotations = Some(annotations);
        request.metadata.labels.clone_from(&self.metadata.labels);
        request
    }
}

/// The elements of a JSON array, or none.
pub(crate) fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}
