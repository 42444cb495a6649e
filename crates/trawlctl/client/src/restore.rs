//! `trawlctl restore`: brings back an installation's objects from backups, the store and the audit ledger.
//!
//! A backup is older than the loss, so it can lack a legal hold, and a job that is restored without its hold lets the
//! capture expire. The operator never deletes a capture that has no CaptureJob. A restore therefore determines each hold
//! first, and creates the job with the hold in one request, or not at all.

mod apply;
mod archive_key;
mod captures;
mod history;
mod keys;
mod plan;
mod restart;
mod sources;

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::backup::file::Backup;
use crate::backup::object::{Kind, Object, ObjectId};
use crate::backup::select::archive_key_secret;
use crate::backup::snapshot::{Snapshot, config_map_id};
use crate::cli::{ClusterArgs, RestoreArgs};
use crate::connect::connect;
use crate::{Failure, output};
use apply::Applier;

/// Restores what can be restored, and names the rest. Running it again continues.
pub async fn run(cluster_args: &ClusterArgs, args: &RestoreArgs) -> Result<(), Failure> {
    if args.hold_until.is_some_and(|until| until <= Timestamp::now()) {
        return Err(Failure::usage("--hold-until must be in the future"));
    }
    let backups: Vec<_> = args
        .files
        .iter()
        .map(|path| Backup::read(path))
        .collect::<Result<_, _>>()?;
    let cluster = connect(cluster_args).await?;
    check_namespace(&backups, &cluster.namespace)?;
    let live = Snapshot::read(&cluster).await?;
    if live.is_terminating {
        return Err(
            Failure::new(format!("the namespace {} is being deleted", live.namespace)).hint(
                "save its remaining objects and let the deletion finish, as docs/operate/backup.md describes",
            ),
        );
    }
    let mut saved = newest_objects(&backups);
    let mut keys = keys::plan(&saved, &live)?;
    let key_secret = archive_key_secret();
    if let Some(secret) = live.objects.get(&key_secret)
        && let Some(saved) = saved.remove(&key_secret)
    {
        match archive_key::plan(saved, secret, &live, args.keep_existing) {
            Ok(change) => keys.changes.extend(change),
            Err(warning) => keys.warnings.push(warning),
        }
    }
    let config = sources::config(args, &live)?;
    let history = sources::history(args, &config).await?;
    let stored = sources::stored(args, config, &keys.trusted).await?;
    let incomplete = backups.iter().filter(|backup| !backup.namespace_deleted);
    output::warn(incomplete.flat_map(|backup| &backup.missing).map(|id| {
        format!(
            "{} did not exist at the time of the backup",
            trawl_api::clean(id, 300)
        )
    }));
    output::warn(&keys.warnings);

    let mut applier = Applier::new(&cluster, live, args.dry_run);
    for change in keys.changes {
        // Without its keys, the operator would refuse every capture.
        applier
            .patch_data(&change.id, change.data, &change.outcome)
            .await?;
        saved.remove(&change.id);
    }
    if keys.is_revoked {
        saved.remove(&keys.signing_secret);
    }
    // The configuration comes from the new installation, and was saved only for its public keys.
    saved.remove(&config_map_id());
    // The operator may need a Secret to start, and its webhooks must admit Trawl's own kinds.
    let resources = saved.split_off(&ObjectId::new(Kind::NetworkTap, ""));
    for (id, object) in &saved {
        // A newer signing key stays in use, because saved captures need only the old public key.
        let may_differ = args.keep_existing || *id == keys.signing_secret;
        applier.create_if_missing(object, may_differ).await;
    }
    restart::restart_workloads(&mut applier).await?;
    for object in resources.values() {
        applier.create_if_missing(object, args.keep_existing).await;
    }
    let sources = plan::Sources {
        backups: &backups,
        history: &history,
        stored: stored.as_ref(),
        hold_until: args.hold_until,
        now: Timestamp::now(),
    };
    let steps = plan::plan(&sources, applier.live.of_kind(Kind::CaptureJob));
    captures::restore(&mut applier, steps).await;
    applier.finish()
}

fn check_namespace(backups: &[Backup], namespace: &str) -> Result<(), Failure> {
    let items = backups.iter().flat_map(|backup| &backup.items);
    match items
        .filter_map(|item| item.metadata.namespace.as_deref())
        .find(|saved| *saved != namespace)
    {
        None => Ok(()),
        Some(saved) => Err(Failure::usage(format!(
            "the backup is of the namespace {}, not {namespace}",
            trawl_api::clean(saved, 63)
        ))
        .hint(
            "the name is part of the keys in the store; install Trawl in that namespace, and name it with -n",
        )),
    }
}

/// The newest copy of each object other than CaptureJobs.
fn newest_objects(backups: &[Backup]) -> BTreeMap<ObjectId, &Object> {
    let items = backups.iter().flat_map(|backup| &backup.items);
    let mut items: Vec<_> = items.filter(|item| item.kind != Kind::CaptureJob).collect();
    items.sort_by_key(|item| item.revision());
    let mut newest = BTreeMap::new();
    newest.extend(items.into_iter().map(|item| (item.id(), item)));
    newest
}
