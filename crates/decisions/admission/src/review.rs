//! `AdmissionReview` of `admission.k8s.io/v1`: the request of the API server and the response to it, as far as webhooks of
//! Trawl need them.

use std::collections::BTreeSet;

use base64::Engine as _;
use serde::Deserialize;
use serde_json::{Value, json};
use trawl_api::FieldProblem;
use trawl_api::names::{GROUP, VERSION};
use trawl_api::webhooks::{Hooked, Purpose};

const API_VERSION: &str = "admission.k8s.io/v1";
const KIND: &str = "AdmissionReview";
/// The API server sends UUIDs.
const MAX_UID_BYTES: usize = 128;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Review {
    api_version: String,
    kind: String,
    request: Option<AdmissionRequest>,
}

/// A request for admission.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AdmissionRequest {
    /// Identity of this request.
    pub uid: String,
    kind: GroupVersionKind,
    resource: GroupVersionResource,
    #[serde(default)]
    sub_resource: Option<String>,
    /// Name of the object; empty while only a generateName is known.
    #[serde(default)]
    pub name: String,
    /// Namespace of the object.
    #[serde(default)]
    pub namespace: String,
    /// `CREATE`, `UPDATE` or `DELETE`.
    pub operation: String,
    /// The caller.
    pub user_info: UserInfo,
    /// The object as it shall be.
    #[serde(default)]
    pub object: Option<Value>,
    /// The object as it is.
    #[serde(default)]
    pub old_object: Option<Value>,
    /// Whether nothing may be changed.
    #[serde(default)]
    pub dry_run: Option<bool>,
    /// The IDs for which a sensor of the tap has reported that it has no rule.
    #[serde(skip)]
    pub unknown_rules: BTreeSet<i64>,
}

#[derive(Clone, Debug, Deserialize)]
struct GroupVersionKind {
    group: String,
    version: String,
    kind: String,
}

#[derive(Clone, Debug, Deserialize)]
struct GroupVersionResource {
    group: String,
    resource: String,
}

/// The caller, as the API server authenticated them.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct UserInfo {
    /// User name.
    #[serde(default)]
    pub username: String,
    /// Identity of the user, which survives a reuse of the name.
    #[serde(default)]
    pub uid: String,
    /// Groups.
    #[serde(default)]
    pub groups: Option<Vec<String>>,
    /// What else the authenticator knows, for authorizers.
    #[serde(default)]
    pub extra: Option<std::collections::BTreeMap<String, Vec<String>>>,
}

/// A body that is no AdmissionReview with a request, so that there is no `uid` to respond to.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(String);

impl AdmissionRequest {
    /// Reads a body. Drops the fields that grow with the nodes of a tap, because no decision uses them.
    ///
    /// # Errors
    /// It is not an AdmissionReview of version 1 with a request.
    pub fn read(body: &[u8]) -> Result<Self, Malformed> {
        let malformed = |why: &str| Malformed(format!("the body must be an {KIND} of {API_VERSION}: {why}"));
        // The parser's words are left out: they may repeat what the body holds.
        let review: Review = serde_json::from_slice(body)
            .map_err(|e| malformed(&format!("line {} column {} does not fit", e.line(), e.column())))?;
        if review.api_version != API_VERSION || review.kind != KIND {
            return Err(malformed("apiVersion or kind differs"));
        }
        let mut request = review.request.ok_or_else(|| malformed("request is missing"))?;
        let plain = |b: u8| b.is_ascii_alphanumeric() || b == b'-';
        if request.uid.is_empty() || request.uid.len() > MAX_UID_BYTES || !request.uid.bytes().all(plain) {
            return Err(malformed("request.uid must be 1 to 128 letters, digits and '-'"));
        }
        fn items(list: &Value) -> impl Iterator<Item = &Value> {
            list.as_array().into_iter().flatten()
        }
        let targets = request
            .old_object
            .iter()
            .flat_map(|old| items(&old["status"]["targets"]));
        let analyzers = targets.flat_map(|target| items(&target["analyzers"]));
        let unknown = analyzers.flat_map(|analyzer| items(&analyzer["unknownRules"]));
        request.unknown_rules = unknown.filter_map(Value::as_i64).collect();
        for object in request.object.iter_mut().chain(&mut request.old_object) {
            for (parent, field) in [("metadata", "managedFields"), ("status", "targets")] {
                // A null in its place would keep the object from being parsed.
                if let Some(parent) = object.get_mut(parent).and_then(Value::as_object_mut) {
                    parent.remove(field);
                }
            }
        }
        Ok(request)
    }

    /// Returns an error message if the request does not belong to the path that received it.
    pub fn check_path(&self, hooked: &Hooked, purpose: Purpose) -> Option<String> {
        let (kind, resource) = (&self.kind, &self.resource);
        let ours = kind.group == GROUP
            && kind.version == VERSION
            && kind.kind == hooked.kind.as_str()
            && resource.group == GROUP
            && resource.resource == hooked.plural
            && self.sub_resource.as_deref().unwrap_or_default().is_empty();
        let operations: &[&str] = match purpose {
            Purpose::Mutate => &["CREATE", "UPDATE"],
            Purpose::Validate => &["CREATE", "UPDATE", "DELETE"],
        };
        if ours && operations.contains(&self.operation.as_str()) {
            return None;
        }
        Some(format!(
            "{} answers for {GROUP}/{VERSION} {} and {} only; apply the webhook configurations of this version again",
            hooked.path(purpose),
            hooked.kind,
            operations.join(", ")
        ))
    }
}

/// The response to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdmissionResponse {
    /// The request is allowed.
    Allowed {
        /// Operations of a JSON patch (RFC 6902).
        patch: Vec<Value>,
        /// What the caller should know.
        warnings: Vec<String>,
    },
    /// The request is denied.
    Denied(Denial),
}

/// The `metav1.Status` of a denied request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    /// HTTP status code.
    pub code: u16,
    /// Reason of the API, for example `Invalid`.
    pub reason: &'static str,
    /// All problems in one line.
    pub message: String,
    /// Every problem by field.
    pub causes: Vec<FieldProblem>,
    /// What the caller should know besides.
    pub warnings: Vec<String>,
}

impl AdmissionResponse {
    /// The body of the answer to request `uid` about an object of `kind`.
    pub fn to_review(&self, request: &AdmissionRequest) -> Value {
        let mut response = match self {
            Self::Allowed { patch, .. } if !patch.is_empty() => {
                let patch = Value::from(patch.clone()).to_string();
                let patch = base64::engine::general_purpose::STANDARD.encode(patch);
                json!({"allowed": true, "patchType": "JSONPatch", "patch": patch})
            }
            Self::Allowed { .. } => json!({"allowed": true}),
            Self::Denied(denial) => json!({"allowed": false, "status": denial.status(request)}),
        };
        response["uid"] = request.uid.as_str().into();
        let (Self::Allowed { warnings, .. } | Self::Denied(Denial { warnings, .. })) = self;
        if !warnings.is_empty() {
            response["warnings"] = warnings.clone().into();
        }
        json!({"apiVersion": API_VERSION, "kind": KIND, "response": response})
    }
}

impl Denial {
    fn status(&self, request: &AdmissionRequest) -> Value {
        let cause =
            |p: &FieldProblem| json!({"reason": "FieldValueInvalid", "field": p.field, "message": p.message});
        let causes: Vec<_> = self.causes.iter().map(cause).collect();
        json!({
            "status": "Failure",
            "code": self.code,
            "reason": self.reason,
            "message": self.message,
            "details": {"group": GROUP, "kind": request.kind.kind, "name": request.name, "causes": causes},
        })
    }
}
