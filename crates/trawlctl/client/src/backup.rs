//! `trawlctl backup`: saves the objects that a new installation of Trawl does not bring back.

pub mod file;
pub mod object;
pub(crate) mod select;
pub(crate) mod snapshot;

use jiff::Timestamp;

use crate::cli::{BackupArgs, ClusterArgs};
use crate::connect::connect;
use crate::{Failure, output};
use file::Backup;
use snapshot::Snapshot;

/// Writes a backup. Writes nothing if a kind cannot be listed.
pub async fn run(cluster_args: &ClusterArgs, args: &BackupArgs) -> Result<(), Failure> {
    let cluster = connect(cluster_args).await?;
    // Taken first, so that a restore treats a change during the backup as a later one.
    let created_at = Timestamp::now();
    let snapshot = Snapshot::read(&cluster).await?;
    let config = match snapshot.config() {
        Err(_) if snapshot.is_terminating => serde_json::Value::Null,
        config => config?,
    };
    let selection = select::select(&snapshot, &config);
    let backup = Backup {
        namespace: cluster.namespace,
        created_at,
        namespace_deleted: snapshot.is_terminating,
        missing: selection.missing,
        items: selection.items,
    };
    backup.write(&args.file)?;
    let path = args.file.display();
    output::line(&format!("{} objects saved to {path}", backup.items.len()))?;
    if backup.namespace_deleted {
        output::warn([format!(
            "the namespace is being deleted, so {path} has only the remaining objects; restore it together with your last backup"
        )]);
    } else if !backup.missing.is_empty() {
        let message = format!(
            "the backup is incomplete: {} not found",
            backup.missing.join(", ")
        );
        return Err(
            Failure::new(message).hint("create the missing objects, or remove the references to them")
        );
    }
    Ok(())
}
