//! The init container.

use std::fs::{self, DirBuilder, Permissions};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use trawl_config::pods::{SensorSpec, tap_objects_name};
use trawl_config::volumes::{HOSTS_SUBPATH, Volumes};

use crate::analyzer::content;

/// A running sensor changes its directory every few seconds.
const ABANDONED_AFTER: Duration = Duration::from_secs(7 * 86_400);

/// Where the sensor of this tap keeps cursors, alerts and content.
pub fn state_directory(spec: &SensorSpec, volumes: &Volumes) -> PathBuf {
    volumes.state().join(tap_objects_name(&spec.tap.uid))
}

/// Prepares all volumes.
pub fn prepare(spec: &SensorSpec, volumes: &Volumes) -> anyhow::Result<()> {
    trawl_supervisor::install::install(&volumes.programs()).context("cannot copy the supervisor")?;
    trawl_feed::install_library(&volumes.programs()).context("cannot write the library for feeds")?;
    fs::copy("/etc/hosts", volumes.programs().join(HOSTS_SUBPATH))?;
    let state = state_directory(spec, volumes);
    let created = DirBuilder::new().recursive(true).mode(0o700).create(&state);
    created.context("sensor.stateDirectory must belong to user 65532 on the node")?;
    remove_abandoned_siblings(&state);
    for analyzer in &spec.analyzers {
        let workers = analyzer
            .further_workers()
            .map(|number| volumes.worker_logs(analyzer.name, number));
        for logs in workers.chain([volumes.logs(analyzer.name)]) {
            DirBuilder::new().recursive(true).mode(0o750).create(&logs)?;
            // Set-group-ID gives the analyzer's files the group of the sensor.
            fs::set_permissions(&logs, Permissions::from_mode(0o2770))?;
        }
        if let Err(error) = content::open(spec, analyzer, volumes).restore() {
            tracing::warn!(analyzer = %analyzer.name, %error, "cannot restore the last good content");
        }
    }
    Ok(())
}

/// Deletes the state of deleted taps in a directory of the node.
fn remove_abandoned_siblings(own: &Path) {
    for entry in fs::read_dir(own.with_file_name(""))
        .into_iter()
        .flatten()
        .flatten()
    {
        let age = entry
            .metadata()
            .and_then(|m| m.modified())
            .ok()
            .and_then(|at| at.elapsed().ok());
        let is_of_tap = entry
            .file_name()
            .to_string_lossy()
            .starts_with(&tap_objects_name(""));
        // The lock protects a running sensor from a clock that was stepped.
        let is_unused = || fs::File::open(entry.path()).is_ok_and(|directory| directory.try_lock().is_ok());
        if is_of_tap && entry.path() != own && age > Some(ABANDONED_AFTER) && is_unused() {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_old_and_unused_state_of_other_taps_is_removed() {
        let root = tempfile::tempdir().unwrap();
        let names = [
            "trawl-tap-deleted",
            "trawl-tap-locked",
            "trawl-tap-own",
            "other",
            "trawl-tap-new",
        ];
        let directories = names.map(|name| {
            fs::create_dir(root.path().join(name)).unwrap();
            fs::File::open(root.path().join(name)).unwrap()
        });
        directories[..4]
            .iter()
            .for_each(|old| old.set_modified(std::time::UNIX_EPOCH).unwrap());
        directories[1].lock().unwrap();
        remove_abandoned_siblings(&root.path().join(names[2]));
        assert_eq!(
            names.map(|name| root.path().join(name).exists()),
            [false, true, true, true, true]
        );
    }
}
