//! The init container.

use std::fs::{self, DirBuilder, Permissions};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use trawl_analyzer::managed::content;
use trawl_analyzer::managed::state::state_directory;
use trawl_config::pods::{SensorSpec, tap_objects_name};
use trawl_config::volumes::{HOSTS_SUBPATH, Volumes};

/// A running sensor changes its directory every few seconds.
const ABANDONED_AFTER: Duration = Duration::from_secs(7 * 86_400);
/// For so long a new tap of the same name learns since when there was no sensor.
const CHECKPOINT_KEPT_FOR: Duration = Duration::from_secs(400 * 86_400);

/// The directory of the node is a default of the chart, and must not stop a tap. It belongs to root if the kubelet has
/// created it, as on a node whose capture daemon is upgraded later or runs outside the cluster.
fn create_state_directory(spec: &SensorSpec, volumes: &Volumes) -> anyhow::Result<PathBuf> {
    const ADVICE: &str = "sensor.stateDirectory must belong to user 65532 on the node";
    let state = state_directory(spec, volumes);
    let Err(error) = DirBuilder::new().recursive(true).mode(0o700).create(&state) else {
        return Ok(state);
    };
    tracing::warn!(%error, "keeping the state in the pod: {ADVICE}");
    let temporary = volumes.temporary_state().join(tap_objects_name(&spec.tap.uid));
    let created = DirBuilder::new().mode(0o700).create(&temporary);
    created.map_err(|_| error).context(ADVICE)?;
    Ok(temporary)
}

/// Prepares all volumes.
pub fn prepare(spec: &SensorSpec, volumes: &Volumes) -> anyhow::Result<()> {
    trawl_supervisor::install::install(&volumes.programs()).context("cannot copy the supervisor")?;
    trawl_feed::install_library(&volumes.programs()).context("cannot write the library for feeds")?;
    fs::copy("/etc/hosts", volumes.programs().join(HOSTS_SUBPATH))?;
    remove_abandoned_siblings(&create_state_directory(spec, volumes)?);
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
        if entry
            .file_name()
            .to_string_lossy()
            .ends_with(crate::blind_periods::FILE)
        {
            if age > Some(CHECKPOINT_KEPT_FOR) {
                let _ = fs::remove_file(entry.path());
            }
        } else if is_of_tap && entry.path() != own && age > Some(ABANDONED_AFTER) && is_unused() {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use trawl_analyzer::managed::state::is_state_temporary;

    use super::*;

    #[test]
    fn state_stays_in_the_pod_when_the_directory_of_the_node_is_unusable() {
        let spec = serde_json::json!({
            "tap": {"namespace": "a", "name": "b", "uid": "c"}, "source": trawl_config::pods::SensorSource::MirrorInterface,
            "interface": "d", "promiscuous": true, "analyzers": [], "content": {}, "spoolBytes": 1,
        });
        let spec: SensorSpec = serde_json::from_value(spec).unwrap();
        for is_usable in [true, false] {
            let root = tempfile::tempdir().unwrap();
            let volumes = Volumes(root.path().into());
            if !is_usable {
                // Permissions would not stop a test that runs as root.
                fs::write(volumes.state(), "").unwrap();
                assert!(create_state_directory(&spec, &volumes).is_err());
            }
            fs::create_dir(volumes.temporary_state()).unwrap();
            let created = create_state_directory(&spec, &volumes).unwrap();
            assert!(created.is_dir() && created == state_directory(&spec, &volumes));
            assert_eq!(created.starts_with(volumes.state()), is_usable);
            assert_eq!(is_state_temporary(&spec, &volumes), !is_usable);
        }
    }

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
