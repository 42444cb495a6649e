//! Decides how the saved signing keys join those that a new installation has generated.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use trawl_artifact::signature::TrustedKeys;
use trawl_config::signing::{GENERATED_KEYS_FILE, PRIVATE_KEY_FILE};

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
    pub warnings: Vec<String>,
}

pub fn plan(saved: &BTreeMap<ObjectId, &Object>, live: &Snapshot) -> Result<KeyPlan, Failure> {
    let (config, live_map) = (live.config()?, live.config_map()?);
    let mut plan = KeyPlan {
        changes: Vec::new(),
        trusted: public_keys(live_map),
        warnings: Vec::new(),
    };
    let Some(saved_map) = saved.get(&config_map_id()) else {
        return Ok(plan);
    };
    let generates = config["signing"]["generate"] == true;
    if generates && let Some(secret) = saved.get(&signing_secret(&config)) {
        plan.changes.extend(private_key(secret, live));
    }
    let mut added = public_keys(saved_map);
    added.retain(|key| !plan.trusted.contains(key));
    if added.is_empty() {
        return Ok(plan);
    }
    // The operator does not start with an invalid key in its list.
    TrustedKeys::parse(&added)
        .map_err(|error| Failure::usage(format!("the public keys of the backup: {error}")))?;
    let names = added.join(", ");
    // A key that is gone from the very same ConfigMap may have been revoked.
    if !generates || saved_map.metadata.uid == live_map.metadata.uid {
        plan.warnings.push(format!("this installation does not trust {names}; to restore the captures of a key, add it to signing.publicKeys"));
        return Ok(plan);
    }
    let keys = generated_keys(live_map).chain(added.iter().map(String::as_str));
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

fn generated_keys(config_map: &Object) -> impl Iterator<Item = &str> {
    config_map.fields["data"][GENERATED_KEYS_FILE]
        .as_str()
        .unwrap_or_default()
        .split_whitespace()
}

fn public_keys(config_map: &Object) -> Vec<String> {
    let signing = &config_in(config_map).unwrap_or_default()["signing"];
    let generated = generated_keys(config_map).filter(|_| signing["generate"] == true);
    let configured = elements(&signing["publicKeys"]).filter_map(Value::as_str);
    generated.chain(configured).map(str::to_owned).collect()
}
