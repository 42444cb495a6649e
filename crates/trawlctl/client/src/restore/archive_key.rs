//! Decides whether the saved archive key takes the place of the one that an installation has generated.

use std::collections::BTreeSet;

use serde_json::{Map, Value};
use trawl_api::FlowArchiveCause;
use trawl_config::installation::ARCHIVE_KEY_FILE;

use super::keys::DataChange;
use crate::backup::object::{Kind, Object, elements};
use crate::backup::select::archive_key;
use crate::backup::snapshot::Snapshot;

/// The daemons also read with the keys in entries whose names begin with this.
const REPLACED: &str = "replaced-";

/// The change of `secret`, which then has all of its own keys and all saved ones.
///
/// # Errors
/// A warning that says why the installation keeps a different key.
pub fn plan(
    saved: &Object,
    secret: &Object,
    live: &Snapshot,
    keep_existing: bool,
) -> Result<Option<DataChange>, String> {
    let (id, current) = (secret.id(), archive_key(secret));
    let other = archive_key(saved).filter(|key| Some(*key) != current);
    if other.is_some() && current.is_some() && keep_existing {
        return Err(format!("{id} differs from the backup, and is kept"));
    }
    let new = other.filter(|_| current.is_none() || !has_only_readable_flows(live));
    let mut readers = BTreeSet::from_iter(replaced_keys(saved).chain(other).chain(current));
    for present in replaced_keys(secret).chain(new.or(current)) {
        readers.remove(present);
    }
    let version = secret.metadata.resource_version.as_deref().unwrap_or_default();
    let mut data = Map::new();
    for (number, key) in readers.into_iter().enumerate() {
        data.insert(format!("{REPLACED}{version}-{number}"), key.into());
    }
    let outcome = match new {
        Some(key) => {
            data.insert(ARCHIVE_KEY_FILE.into(), key.into());
            "changed: it has the saved archive key"
        }
        None if data.is_empty() => return Ok(None),
        None => "changed: it keeps its archive key, and has the saved ones for reading",
    };
    Ok(Some(DataChange {
        id,
        data: Value::Object(data),
        outcome: outcome.into(),
    }))
}

fn replaced_keys(secret: &Object) -> impl Iterator<Item = &str> {
    let entries = secret.fields["data"].as_object().into_iter().flatten();
    entries
        .filter(|(name, _)| name.starts_with(REPLACED))
        .filter_map(|(_, key)| key.as_str())
}

/// Whether the nodes have archived flows, and none misses a key.
fn has_only_readable_flows(live: &Snapshot) -> bool {
    let targets = live
        .of_kind(Kind::NetworkTap)
        .flat_map(|tap| elements(&tap.fields["status"]["targets"]));
    let archives = Vec::from_iter(targets.map(|target| &target["archive"]));
    let has_flows = |archive: &&Value| archive["events"].as_i64() > Some(0);
    archives.iter().any(has_flows)
        && archives
            .iter()
            .all(|archive| archive["problemCause"] != FlowArchiveCause::KeyMissing.as_str())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn secret(key: Option<&str>) -> Object {
        let metadata = json!({"name": "trawl-archive-key", "resourceVersion": "7"});
        serde_json::from_value(json!({"kind": "Secret", "metadata": metadata, "data": {"key": key}})).unwrap()
    }

    #[test]
    fn saved_key_returns_unless_the_archives_use_another() {
        let replaced = json!({"key": "old", "replaced-7-0": "new"});
        let unreadable = json!({"events": 3, "problemCause": "KeyMissing"});
        for (current, archive, keep_existing, wanted) in [
            (Some("old"), json!(null), false, Ok(None)),
            (None, json!({"events": 3}), true, Ok(Some(json!({"key": "old"})))),
            (Some("new"), json!(null), false, Ok(Some(replaced.clone()))),
            (
                Some("new"),
                json!({"events": 0}),
                false,
                Ok(Some(replaced.clone())),
            ),
            (Some("new"), unreadable, false, Ok(Some(replaced))),
            (
                Some("new"),
                json!({"events": 3}),
                false,
                Ok(Some(json!({"replaced-7-0": "old"}))),
            ),
            (Some("new"), json!(null), true, Err(())),
        ] {
            let tap = json!({"kind": "NetworkTap", "metadata": {"name": "t"}, "status": {"targets": [{"archive": archive}]}});
            let tap: Object = serde_json::from_value(tap).unwrap();
            let live = Snapshot {
                namespace: "site".into(),
                is_terminating: false,
                objects: [(tap.id(), tap)].into(),
            };
            let planned = plan(&secret(Some("old")), &secret(current), &live, keep_existing);
            let data = planned.map(|change| change.map(|change| change.data));
            assert_eq!(data.map_err(drop), wanted, "{current:?} {archive}");
        }
    }
}
