//! The audit record of a decision, which is written before the caller gets an answer.

use k8s_openapi::jiff::Timestamp;
use trawl_audit::{Action, Actor, Decision, Entry, Resource};

use crate::checks::{Artifact, Identity};
use crate::error::ApiError;
use crate::request::Target;

/// Name of this program in records, and in the certificate that it shows to the audit sink.
pub const PROGRAM: &str = "trawl-gateway";

/// What all records of one request have in common.
#[derive(Clone, Copy, Debug)]
pub struct RequestContext<'a> {
    pub request_id: &'a str,
    pub caller: &'a Identity,
    pub target: &'a Target,
    pub now: Timestamp,
}

pub fn actor(caller: &Identity) -> Actor {
    Actor {
        username: caller.username.clone(),
        uid: caller.uid.clone().unwrap_or_default(),
        groups: caller.groups.clone(),
    }
}

impl RequestContext<'_> {
    /// The record of a granted download.
    pub fn allowed(&self, artifact: &Artifact) -> Entry {
        let part = self.target.part().as_str();
        let hash = artifact.sha256.as_ref();
        let hash = hash.map(|hash| format!(" (SHA-256 {hash})")).unwrap_or_default();
        let (kind, reason) = match (artifact.is_unverified, artifact.is_partial) {
            (true, _) => ("unverified ", "Unverified"),
            (false, true) => ("partial ", "Downloadable"),
            (false, false) => ("", "Downloadable"),
        };
        let message = format!("{part} of the {kind}capture allowed{hash}");
        self.entry(Decision::Allowed, reason, message, &artifact.job_uid)
    }

    /// The record of a caller without the permission.
    pub fn denied(&self, error: &ApiError) -> Entry {
        let message = format!("{}: {}", self.target.part().as_str(), error.message);
        self.entry(Decision::Denied, "Forbidden", message, "")
    }

    fn entry(&self, decision: Decision, reason: &str, message: String, uid: &str) -> Entry {
        Entry {
            recorded_at: self.now,
            action: Action::ArtifactDownload,
            decision,
            reason: reason.into(),
            message,
            actor: actor(self.caller),
            resource: Resource {
                group: trawl_api::names::GROUP.into(),
                kind: "CaptureJob".into(),
                namespace: self.target.namespace().into(),
                name: self.target.name().into(),
                uid: uid.into(),
            },
            request_id: self.request_id.into(),
            // Every request is an act of its own.
            stable_key: format!("download/{}", self.request_id),
            initiated_by: PROGRAM.into(),
            admission: None,
        }
    }
}
