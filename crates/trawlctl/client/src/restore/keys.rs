//! Decides how the saved signing keys join those that a new installation has generated.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use trawl_artifact::signature::TrustedKeys;
use trawl_config::signing::{GENERATED_KEYS_FILE, KEYS_ANNOTATION, PRIVATE_KEY_FILE};

use super::restart::RESTORED_AT;
use crate::Failure;
use crate::backup::object::{Kind, Object, ObjectId, elements};
use crate::backup::select::signing_secret;
use crate::backup::snapshot::{Snapshot, config_in, config_map_id};

/// New entries for an existing ConfigMap or Secret.
pub struct DataChange {
    pub id: ObjectId,
    pub data: Value,
    pub outcome: String,
}

pub struct KeyPlan {
    pub changes: Vec<DataChange>,
    /// The public keys that the operator trusts after the changes.
    pub trusted: Vec<String>,
    /// The Secret with which this installation signs.
    pub signing_secret: ObjectId,
    /// Its saved copy must not be created, because the operator would trust that key again.
    pub is_revoked: bool,
    pub warnings: Vec<String>,
}

pub fn plan(saved: &BTreeMap<ObjectId, &Object>, live: &Snapshot) -> Result<KeyPlan, Failure> {
    let (config, live_map) = (live.config()?, live.config_map()?);
    let secret_id = signing_secret(&config);
    let live_keys = generated_keys(live_map, live.objects.get(&secret_id));
    let mut plan = KeyPlan {
        changes: Vec::new(),
        trusted: public_keys(live_map, &live_keys),
        signing_secret: secret_id,
        is_revoked: false,
        warnings: Vec::new(),
    };
    let Some(saved_map) = saved.get(&config_map_id()) else {
        return Ok(plan);
    };
    let generates = config["signing"]["generate"] == true;
    let saved_secret = saved.get(&signing_secret(&config_in(saved_map).unwrap_or_default()));
    let saved_keys = generated_keys(saved_map, saved_secret.copied());
    let mut added = public_keys(saved_map, &saved_keys);
    added.retain(|key| !plan.trusted.contains(key));
    // A key that is gone from a list that once had it may have been revoked.
    let may_be_revoked = !live_keys.is_empty()
        && (saved_map.metadata.uid == live_map.metadata.uid || live_map.annotation(RESTORED_AT).is_some());
    if generates && let Some(secret) = saved.get(&plan.signing_secret) {
        if may_be_revoked && saved_keys.first().is_some_and(|key| added.contains(key)) {
            plan.is_revoked = true;
        } else {
            plan.changes.extend(private_key(secret, live));
        }
    }
    if added.is_empty() {
        return Ok(plan);
    }
    // The operator does not start with an invalid key in its list.
    TrustedKeys::parse(&added)
        .map_err(|error| Failure::usage(format!("the public keys of the backup: {error}")))?;
    let names = added.join(", ");
    if !generates || may_be_revoked {
        plan.warnings.push(format!("this installation does not trust {names}; to restore the captures of a key, add it to signing.publicKeys"));
        return Ok(plan);
    }
    let keys = live_keys.iter().chain(&added).map(String::as_str);
    plan.changes.push(DataChange {
        id: config_map_id(),
        data: json!({GENERATED_KEYS_FILE: String::from_iter(keys.flat_map(|key| [key, "\n"]))}),
        outcome: format!("changed: it also trusts {names}"),
    });
    plan.trusted.append(&mut added);
    Ok(plan)
}

/// Puts the saved key into an empty Secret, or in the place of a new installation's key that has signed nothing.
fn private_key(saved: &Object, live: &Snapshot) -> Option<DataChange> {
    let secret = live.objects.get(&saved.id())?;
    let key = saved.fields["data"].get(PRIVATE_KEY_FILE)?;
    let is_rotated = secret.metadata.uid == saved.metadata.uid || secret.annotation(RESTORED_AT).is_some();
    let is_used = live.of_kind(Kind::CaptureJob).any(|job| !job.adopts());
    let outcome = match secret.fields["data"].get(PRIVATE_KEY_FILE) {
        None => "changed: it has the saved signing key",
        Some(current) if current == key || is_rotated || is_used => return None,
        Some(_) => "changed: the saved signing key replaces the unused new one",
    };
    Some(DataChange {
        id: saved.id(),
        data: json!({PRIVATE_KEY_FILE: key}),
        outcome: outcome.into(),
    })
}

/// The generated public keys, the current one first. As for the operator, a copy counts only when the list is gone.
fn generated_keys(config_map: &Object, secret: Option<&Object>) -> Vec<String> {
    let keys = config_map.fields["data"][GENERATED_KEYS_FILE]
        .as_str()
        .filter(|keys| !keys.is_empty())
        .or_else(|| secret?.annotation(KEYS_ANNOTATION))
        .or_else(|| config_map.annotation(KEYS_ANNOTATION));
    keys.unwrap_or_default()
        .split_whitespace()
        .map(str::to_owned)
        .collect()
}

fn public_keys(config_map: &Object, generated: &[String]) -> Vec<String> {
    let signing = &config_in(config_map).unwrap_or_default()["signing"];
    let generated = generated
        .iter()
        .map(String::as_str)
        .filter(|_| signing["generate"] == true);
    let configured = elements(&signing["publicKeys"]).filter_map(Value::as_str);
    generated.chain(configured).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use trawl_artifact::signature::SigningKey;

    use super::*;

    /// The Secret and the ConfigMap of an installation, and its public key.
    fn installation() -> ([Object; 2], String) {
        let (key, pem) = SigningKey::generate().unwrap();
        let key = key.public_key();
        let objects = json!([
            {"kind": "Secret", "data": {PRIVATE_KEY_FILE: pem},
                "metadata": {"name": "key", "uid": key, "annotations": {"trawl.cloud/public-keys": key}}},
            {"kind": "ConfigMap", "metadata": {"name": "trawl-config", "uid": key},
                "data": {"trawl.yaml": "signing: {generate: true, secret: key}", GENERATED_KEYS_FILE: key}},
        ]);
        (serde_json::from_value(objects).unwrap(), key)
    }

    fn plan_for(saved: &[Object], live: &[Object]) -> KeyPlan {
        let live = Snapshot {
            namespace: "site".into(),
            is_terminating: false,
            objects: live.iter().map(|object| (object.id(), object.clone())).collect(),
        };
        plan(&saved.iter().map(|object| (object.id(), object)).collect(), &live).unwrap()
    }

    #[test]
    fn revoked_key_does_not_return() {
        let [(saved, _), (mut same, _), (mut restored, _)] = [(); 3].map(|()| installation());
        assert_eq!(plan_for(&saved, &same).changes.len(), 2);
        same[1].metadata.uid.clone_from(&saved[1].metadata.uid);
        restored[1].annotate(RESTORED_AT, Some("2030-01-01T00:00:00Z".into()));
        for live in [same, restored] {
            let plan = plan_for(&saved, &live);
            assert_eq!((plan.changes.len(), plan.warnings.len()), (0, 1));
            let plan = plan_for(&saved, &live[1..]);
            assert_eq!((plan.is_revoked, plan.signing_secret), (true, saved[0].id()));
        }
    }

    #[test]
    fn keys_that_a_forced_upgrade_erased_are_read_from_their_copy() {
        let [(mut saved, old), (mut live, new)] = [(); 2].map(|()| installation());
        for objects in [&mut saved, &mut live] {
            objects[1].fields["data"][GENERATED_KEYS_FILE].take();
        }
        let plan = plan_for(&saved, &live);
        assert_eq!(
            plan.changes.last().unwrap().data[GENERATED_KEYS_FILE],
            format!("{new}\n{old}\n")
        );
        assert_eq!(plan.trusted, [new, old]);
    }
}
