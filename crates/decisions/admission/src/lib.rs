//! Admission of the four kinds: a request in, a verdict out.
//!
//! The same functions decide for the webhooks of the operator and for `trawlctl lint`. They know no client, no clock
//! and no ledger. Filters and templates are compiled, which blocks for two seconds at most: use
//! `spawn_blocking` from async code.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod action;
mod adoption;
mod capture_job;
mod capture_policy;
mod capture_settings;
mod decide;
mod findings;
mod legal_hold;
pub mod lint;
pub mod memory;
mod metadata;
mod mutate;
mod mute_authors;
mod network_tap;
mod patch;
mod port_mirror;
pub mod review;
mod schema;
mod spec;
mod template;
#[cfg(test)]
mod tests;

use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;
pub use trawl_api::Kind;
use trawl_api::{FieldProblem, MirrorProvider};
use trawl_artifact::audit_action::Action;

pub use adoption::adopted_uid;
pub use legal_hold::text as legal_hold_text;

/// What an installation allows.
#[derive(Clone, Debug)]
pub struct Rules {
    /// The one namespace.
    pub namespace: String,
    /// User name of the event worker, the only one who may create CaptureJobs of type Policy.
    pub worker: String,
    /// Groups whose members may change the retention of a CaptureJob.
    pub retention_administrators: Vec<String>,
    /// Longest retention that is accepted, and what an empty one becomes.
    pub retention_ceiling: Duration,
    /// Providers that a PortMirror may name.
    pub providers: Vec<MirrorProvider>,
}

/// Operation of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Operation {
    /// A new object.
    Create,
    /// Another version of an object.
    Update,
    /// The end of an object.
    Delete,
}

/// The caller, as the API server authenticated them.
#[derive(Clone, Debug, Default)]
pub struct Caller {
    /// User name.
    pub username: String,
    /// Groups.
    pub groups: Vec<String>,
}

/// Whether the tap that an object names exists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TapReference {
    /// Not looked up, or the lookup failed.
    #[default]
    Unknown,
    /// It exists.
    Found,
    /// It does not exist.
    Missing,
}

/// A request, with what the webhook looked up.
#[derive(Clone, Debug)]
pub struct Request {
    /// Kind of the object.
    pub kind: Kind,
    /// Operation of a request.
    pub operation: Operation,
    /// Namespace of the object.
    pub namespace: String,
    /// The new object; absent when it is deleted.
    pub object: Option<Value>,
    /// The stored object; absent when it is created.
    pub old: Option<Value>,
    /// Who asks.
    pub caller: Caller,
    /// When.
    pub now: Timestamp,
    /// The tap that the object names.
    pub tap: TapReference,
    /// Whether the caller has the [`required_permission`].
    pub has_required_permission: bool,
}

/// A verb on a subresource of CaptureJobs that only RBAC knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Permission {
    /// The verb.
    pub verb: &'static str,
    /// The subresource.
    pub subresource: &'static str,
}

impl Permission {
    /// To create a CaptureJob that adopts a stored capture, with its requester and its legal hold.
    pub const ADOPT: Self = Self {
        verb: "create",
        subresource: "adopt",
    };
    /// To place, change and lift a legal hold.
    pub const LEGAL_HOLD: Self = Self {
        verb: "update",
        subresource: "legalhold",
    };
}

impl std::fmt::Display for Permission {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the verb {} on capturejobs/{}", self.verb, self.subresource)
    }
}

/// The answer of a validating webhook.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// Why the request is refused; empty when it is admitted.
    pub problems: Vec<FieldProblem>,
    /// What the caller should know although the request is admitted; each at most 256 bytes.
    pub warnings: Vec<String>,
    /// What is recorded before the answer is given, whether it is admitted or refused; `None` when nothing that
    /// Trawl acts on would change.
    pub action: Option<Action>,
}

/// The answer of a mutating webhook.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mutation {
    /// Operations of a JSON patch (RFC 6902).
    pub patch: Vec<Value>,
    /// What the caller should know.
    pub warnings: Vec<String>,
}

/// Decides about a request.
///
/// Deletions are admitted unless there is a legal hold: what exists elsewhere or under older rules must be able to go. So
/// are updates that change neither the spec nor what this crate guards in the metadata, and the disarming of a policy.
#[must_use]
pub fn validate(rules: &Rules, request: &Request) -> Verdict {
    decide::verdict(rules, request)
}

/// What the caller needs for this request beside its own verb.
#[must_use]
pub fn required_permission(request: &Request) -> Option<Permission> {
    if adopted_uid(request).is_some() {
        return Some(Permission::ADOPT);
    }
    legal_hold::is_changed(request).then_some(Permission::LEGAL_HOLD)
}

/// Whether [`validate`] compiles a filter or a template for this request: nothing else here takes long.
#[must_use]
pub fn compiles(request: &Request) -> bool {
    decide::compiles(request)
}

/// Completes an object before [`validate`] sees it. Updates that leave a field as it was leave it so.
#[must_use]
pub fn mutate(rules: &Rules, request: &Request) -> Mutation {
    mutate::mutation(rules, request)
}
