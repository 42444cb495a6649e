//! Records of the operator's own acts: before it acts, and after.
//!
//! The stable key is a digest of the decision with its reason and message. An operator that is killed and then
//! repeats a decision therefore adds no second record. Changing the text of a message changes the key of acts that an
//! upgrade interrupts.

use sha2::{Digest, Sha256};
use trawl_api::conditions::Reason;
use trawl_api::names::{GROUP, OPERATOR_FIELD_MANAGER};
use trawl_api::{CaptureJob, CaptureJobStatus, JobPhase};
use trawl_artifact::audit_message;
use trawl_audit::{Action, Actor, Decision, Entry, Ledger, LedgerError, Record, Resource};

/// The CaptureJob of an act.
#[derive(Clone, Copy, Debug)]
pub struct CaptureRef<'a> {
    /// Empty when only the UID is known.
    pub name: &'a str,
    pub uid: &'a str,
}

impl<'a> CaptureRef<'a> {
    pub fn of(job: &'a CaptureJob) -> Self {
        Self {
            name: job.metadata.name.as_deref().unwrap_or_default(),
            uid: job.metadata.uid.as_deref().unwrap_or_default(),
        }
    }
}

/// An act with its reason.
#[derive(Clone, Debug)]
pub struct Act {
    pub action: Action,
    pub decision: Decision,
    pub reason: String,
    pub message: String,
}

impl Act {
    /// A change of the phase. `node` is the node on which a Job will be created.
    pub fn transition(from: Option<JobPhase>, to: &CaptureJobStatus, node: Option<&str>) -> Self {
        let phase = |phase: Option<JobPhase>| phase.map_or("nothing", JobPhase::as_str);
        let (reason, detail) = match (to.phase, &to.failure) {
            (Some(JobPhase::Failed), Some(failure)) => (failure.reason.to_string(), failure.message.clone()),
            (Some(JobPhase::Completed), _) => (text(Reason::ArtifactVerified), artifact(to)),
            (Some(JobPhase::Expired), _) => (text(Reason::Expired), artifact(to)),
            _ => match node {
                Some(node) => (
                    text(Reason::TargetReady),
                    format!("a Job may be made on node {node}"),
                ),
                None => (text(Reason::Accepted), String::new()),
            },
        };
        let message = audit_message::transition(phase(from), phase(to.phase), &detail);
        Self {
            action: Action::CaptureJobTransition,
            decision: Decision::Allowed,
            reason,
            message,
        }
    }

    /// That the job of a policy exists; admission has recorded that it may. The worker could die between the two.
    pub fn created_by(policy: &trawl_api::ImmutablePolicyReference) -> Self {
        Self {
            action: Action::CaptureJobPolicyCreate,
            decision: Decision::Succeeded,
            reason: text(Reason::Accepted),
            message: format!(
                "created for CapturePolicy {} (uid {}, generation {})",
                policy.name, policy.uid, policy.generation
            ),
        }
    }

    /// The deletion of stored objects.
    pub fn expire(decision: Decision, reason: Reason, message: impl Into<String>) -> Self {
        Self {
            action: Action::ArtifactExpire,
            decision,
            reason: text(reason),
            message: message.into(),
        }
    }
}

fn text(reason: Reason) -> String {
    reason.as_str().into()
}

fn artifact(status: &CaptureJobStatus) -> String {
    let hash = status.sha256.as_deref().unwrap_or("unknown");
    let (packets, bytes) = (status.packet_count.unwrap_or(0), status.size_bytes.unwrap_or(0));
    format!("{packets} packets, {bytes} bytes, sha256 {hash}")
}

/// Commits an entry of [`entry`]. Returns the existing record if an operator of version 0.1 recorded the same act,
/// whose keys had another form.
///
/// # Errors
/// The record may not be stored: the act must not happen.
pub async fn commit(ledger: &dyn Ledger, mut entry: Entry) -> Result<Record, LedgerError> {
    if let Some(digest) = digest_v1(&entry) {
        let stable_key = format!("operator/{digest}");
        if ledger.contains(&stable_key).await? {
            entry = Entry {
                stable_key,
                request_id: digest,
                ..entry
            };
        }
    }
    ledger.commit(entry).await
}

/// SHA-256 of everything that was decided. `action` and `decision` are passed by name because the names depend on the
/// version of the key.
fn digest(entry: &Entry, action: &str, decision: &str) -> String {
    let resource = &entry.resource;
    let mut hash = Sha256::new();
    for part in [
        &resource.namespace,
        &resource.uid,
        action,
        decision,
        &entry.reason,
        &entry.message,
    ] {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hex::encode(hash.finalize())
}

/// The digest in keys of version 1, which had the names of Rust's enum variants in it. These literals never change.
/// Acts that version 1 did not record have none.
fn digest_v1(entry: &Entry) -> Option<String> {
    let action = match entry.action {
        Action::CaptureJobTransition => "CaptureJobTransition",
        Action::ArtifactExpire => "ArtifactExpire",
        _ => return None,
    };
    let decision = match entry.decision {
        Decision::Allowed => "Allowed",
        Decision::Denied => "Denied",
        Decision::Succeeded => "Succeeded",
        Decision::Failed => "Failed",
    };
    Some(digest(entry, action, decision))
}

/// The entry of an act that the operator of `namespace` decided at `now`.
pub fn entry(namespace: &str, capture: CaptureRef<'_>, act: Act, now: jiff::Timestamp) -> Entry {
    let mut entry = Entry {
        recorded_at: now,
        action: act.action,
        decision: act.decision,
        reason: act.reason,
        message: act.message,
        actor: Actor {
            username: format!("system:serviceaccount:{namespace}:{OPERATOR_FIELD_MANAGER}"),
            ..Actor::default()
        },
        resource: Resource {
            group: GROUP.into(),
            kind: "CaptureJob".into(),
            namespace: namespace.into(),
            name: capture.name.into(),
            uid: capture.uid.into(),
        },
        request_id: String::new(),
        stable_key: String::new(),
        initiated_by: OPERATOR_FIELD_MANAGER.into(),
        admission: None,
    };
    entry.request_id = digest(&entry, entry.action.as_str(), entry.decision.as_str());
    entry.stable_key = format!("operator/v2/{}", entry.request_id);
    entry
}

#[cfg(test)]
mod tests {
    use trawl_audit::LocalLedger;

    use super::*;

    #[test]
    fn the_stable_key_depends_on_the_decision_and_not_on_the_time() {
        let capture = CaptureRef { name: "a", uid: "u" };
        let status = |phase| CaptureJobStatus {
            phase: Some(phase),
            ..CaptureJobStatus::default()
        };
        let act = |to, node| Act::transition(Some(JobPhase::Pending), &status(to), node);
        let key = |act, second| {
            let now = jiff::Timestamp::from_second(second).unwrap();
            entry("ns", capture, act, now).stable_key
        };
        let first = key(act(JobPhase::Pending, None), 1);
        assert_eq!(first, key(act(JobPhase::Pending, None), 2));
        for other in [act(JobPhase::Pending, Some("n")), act(JobPhase::Storing, None)] {
            assert_ne!(first, key(other, 1));
        }
        let other = CaptureRef { uid: "v", ..capture };
        let now = jiff::Timestamp::from_second(1).unwrap();
        assert_ne!(
            first,
            entry("ns", other, act(JobPhase::Pending, None), now).stable_key
        );
    }

    #[tokio::test]
    async fn an_act_recorded_before_an_upgrade_is_not_recorded_again() {
        let directory = tempfile::tempdir().unwrap();
        let (ledger, opened) = LocalLedger::open(directory.path()).unwrap();
        let pending = CaptureJobStatus {
            phase: Some(JobPhase::Pending),
            ..CaptureJobStatus::default()
        };
        let entry = || {
            let act = Act::transition(None, &pending, Some("n"));
            entry(
                "ns",
                CaptureRef { name: "a", uid: "u" },
                act,
                jiff::Timestamp::now(),
            )
        };
        // As version 0.1 wrote it.
        let digest = "0f69b98f659a76adb5a347c26d37b04f6ab191549603dd8d34b720280e55b563";
        let stable_key = format!("operator/{digest}");
        let old = Entry {
            request_id: digest.into(),
            stable_key,
            ..entry()
        };
        let first = ledger.commit(old).await.unwrap();
        assert_eq!(commit(&ledger, entry()).await.unwrap(), first);
        assert_eq!(trawl_audit::verify(&opened.path).unwrap().records, 1);
    }

    #[tokio::test]
    async fn a_new_act_is_recorded_once_under_a_versioned_key() {
        let directory = tempfile::tempdir().unwrap();
        let (ledger, opened) = LocalLedger::open(directory.path()).unwrap();
        let entry = || {
            let act = Act::expire(Decision::Succeeded, Reason::Expired, "deleted");
            entry(
                "ns",
                CaptureRef { name: "a", uid: "u" },
                act,
                jiff::Timestamp::now(),
            )
        };
        let first = commit(&ledger, entry()).await.unwrap();
        assert!(
            first.entry.stable_key.starts_with("operator/v2/"),
            "{}",
            first.entry.stable_key
        );
        assert_eq!(commit(&ledger, entry()).await.unwrap(), first);
        assert_eq!(trawl_audit::verify(&opened.path).unwrap().records, 1);
    }
}
