//! The audit record.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
pub use trawl_artifact::audit_action::Action;

/// Value of [`Record::schema`].
pub const SCHEMA: &str = "trawl.audit/v1";

/// Decision on an act, or its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Decision {
    /// The act is allowed.
    Allowed,
    /// The act is denied.
    Denied,
    /// The act was done.
    Succeeded,
    /// The act was tried and failed.
    Failed,
}

trawl_text::wire_names! {
    Decision:
    Allowed = "allowed",
    Denied = "denied",
    Succeeded = "succeeded",
    Failed = "failed"
}

/// The user who requested the act, as the API server authenticated them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Actor {
    /// User name.
    pub username: String,
    /// UID of the user, when the authenticator states one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub uid: String,
    /// Groups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
}

/// The object of the act.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resource {
    /// API group.
    pub group: String,
    /// Kind.
    pub kind: String,
    /// Namespace.
    pub namespace: String,
    /// Name; empty while only a generateName is known.
    pub name: String,
    /// UID; empty before the object exists.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub uid: String,
}

/// The content of a record, which its caller provides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Entry {
    /// Time of the decision.
    pub recorded_at: Timestamp,
    /// The act.
    pub action: Action,
    /// Decision or result.
    pub decision: Decision,
    /// Reason in CamelCase, from the closed list of reasons or that of the refusals.
    pub reason: String,
    /// One sanitized sentence of at most 512 bytes; never a filter or a template.
    pub message: String,
    /// User.
    pub actor: Actor,
    /// Object.
    pub resource: Resource,
    /// Identity of the request.
    #[serde(rename = "requestID")]
    pub request_id: String,
    /// Identity of the act, equal in all retries.
    pub stable_key: String,
    /// Program that made the decision, for example `trawl-operator`.
    pub initiated_by: String,
    /// Only in decisions of admission.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub admission: Option<Admission>,
}

/// What admission decided on, and for which client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Admission {
    /// Address of the client that called the webhook, and the subject of its certificate if one is required.
    pub peer: String,
    /// `metadata.generation` of the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<i64>,
    /// SHA-256 in lower-case hex of the spec, as JSON with sorted keys and without white space.
    pub spec_sha256: String,
}

/// An entry as a ledger stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    /// [`SCHEMA`].
    pub schema: String,
    /// Content.
    #[serde(flatten)]
    pub entry: Entry,
    /// Position in the file, or key in the bucket.
    pub ledger_key: String,
    /// Time of the commit.
    pub committed_at: Timestamp,
    /// SHA-256 in lower-case hex of the record that the same writer committed before; in a writer's first record, of
    /// the newest record of all. Empty in the first record of a ledger.
    pub previous: String,
    /// Writer in a bucket: the name of the operator and a random number for each of its chains.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub writer: String,
}
