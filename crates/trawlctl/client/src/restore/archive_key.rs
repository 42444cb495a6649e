//! Decides whether the saved archive key takes the place of the one that an installation has generated.

use serde_json::{Value, json};
use trawl_api::FlowArchiveCause;
use trawl_config::installation::ARCHIVE_KEY_FILE;

use super::keys::DataChange;
use crate::backup::object::{Kind, Object, elements};
use crate::backup::select::archive_key;
use crate::backup::snapshot::Snapshot;

/// The change of `secret`. A key that is replaced stays in it under another name.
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
    let Some(key) = archive_key(saved).filter(|key| Some(*key) != current) else {
        return Ok(None);
    };
    let mut data = json!({ARCHIVE_KEY_FILE: key});
    let mut outcome = String::from("changed: it has the saved archive key");
    if let Some(current) = current {
        if keep_existing {
            return Err(format!("{id} differs from the backup, and is kept"));
        }
        if has_only_readable_flows(live) {
            return Err(format!(
                "{id} differs from the backup, and is kept because the archives use it; to get the saved key, delete it and run the command again"
            ));
        }
        let version = secret.metadata.resource_version.as_deref().unwrap_or_default();
        let entry = format!("replaced-{version}");
        outcome += &format!(", and the former one as {entry}");
        data[entry] = current.into();
    }
    Ok(Some(DataChange { id, data, outcome }))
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
    use super::*;

    fn secret(key: Option<&str>) -> Object {
        let metadata = json!({"name": "trawl-archive-key", "resourceVersion": "7"});
        serde_json::from_value(json!({"kind": "Secret", "metadata": metadata, "data": {"key": key}})).unwrap()
    }

    #[test]
    fn saved_key_returns_unless_the_archives_use_another() {
        let replaced = json!({"key": "old", "replaced-7": "new"});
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
            (Some("new"), json!({"events": 3}), false, Err(())),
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
