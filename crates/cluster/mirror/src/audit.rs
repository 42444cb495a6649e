//! Commits intent and outcome of a change to the audit ledger.

use jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::names::{GROUP, MIRROR_FIELD_MANAGER};
use trawl_api::{Kind, MAX_MESSAGE_BYTES, MirrorChange, PortMirror};
use trawl_audit::{Action, Actor, Decision, Entry, Ledger, LedgerError, Resource};
use trawl_lifecycle::mirror::{ChangeRecord, Stage};
use trawl_text::short_digest;

/// Leaves room for the number of the part.
const PART_BYTES: usize = MAX_MESSAGE_BYTES - 16;

/// Commits `record`, as several entries if its message is long. Repeating it adds nothing.
pub async fn commit(
    ledger: &dyn Ledger,
    mirror: &PortMirror,
    record: &ChangeRecord,
) -> Result<(), LedgerError> {
    let (uid, namespace) = (
        mirror.uid().unwrap_or_default(),
        mirror.namespace().unwrap_or_default(),
    );
    let request_id = format!("{uid}/{}", record.number);
    let (decision, key) = match record.stage {
        // An intent that was not acted on is followed by another with the same number.
        Stage::Intent => (
            Decision::Allowed,
            format!("intent-{}", short_digest(format!("{record:?}"))),
        ),
        Stage::Unverified => (Decision::Failed, "unverified".into()),
        Stage::Succeeded => (Decision::Succeeded, "outcome".into()),
        Stage::Failed => (Decision::Failed, "outcome".into()),
    };
    for (index, message) in parts(&record.message).into_iter().enumerate() {
        let entry = Entry {
            recorded_at: Timestamp::now(),
            action: match record.change {
                MirrorChange::Configure => Action::PortMirrorConfigure,
                MirrorChange::Revert => Action::PortMirrorRevert,
            },
            decision,
            reason: record.reason.to_string(),
            message,
            actor: Actor {
                username: format!("system:serviceaccount:{namespace}:{MIRROR_FIELD_MANAGER}"),
                ..Actor::default()
            },
            resource: Resource {
                group: GROUP.into(),
                kind: Kind::PortMirror.as_str().into(),
                namespace: namespace.clone(),
                name: mirror.name_any(),
                uid: uid.clone(),
            },
            request_id: request_id.clone(),
            stable_key: format!("portmirror/{request_id}/{key}/{index}"),
            initiated_by: MIRROR_FIELD_MANAGER.into(),
            admission: None,
        };
        match ledger.commit(entry).await {
            // The outcome was committed before a restart, which knew more about it.
            Err(LedgerError::Conflict) if record.stage != Stage::Intent => break,
            result => result?,
        };
    }
    Ok(())
}

/// Splits at spaces what the ledger would cut off: the former mirror of a large switch must be recorded whole.
fn parts(message: &str) -> Vec<String> {
    let mut parts = Vec::<String>::new();
    for word in message.split_inclusive(' ') {
        match parts.last_mut() {
            Some(part) if part.len() + word.len() <= PART_BYTES => part.push_str(word),
            _ => parts.push(word.into()),
        }
    }
    match parts.len() {
        1 => parts,
        count => (1..)
            .zip(parts)
            .map(|(number, part)| format!("({number}/{count}) {part}"))
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_messages_are_split_without_loss() {
        let message = String::from_iter((0..48).map(|port| format!("{port:x>64}, ")));
        let split = parts(&message);
        assert!(split.iter().all(|part| part.len() <= MAX_MESSAGE_BYTES));
        assert_eq!(
            String::from_iter(split.iter().map(|part| &part["(1/7) ".len()..])),
            message
        );
        assert_eq!(parts("a short one"), ["a short one"]);
    }
}
