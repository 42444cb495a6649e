//! `trawl-captured directories`: creates the directories of a node that Trawl's unprivileged pods write to.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, ensure};

/// The group of Trawl's unprivileged pods. The process must be a member of it, or have `CAP_CHOWN`.
pub(crate) const POD_GROUP: u32 = 65532;

/// Creates those that are missing, writable for `group`. Existing ones keep their owner and mode, unless the kubelet has
/// just created them for a pod that came first.
pub(crate) fn run(group: u32, directories: &[PathBuf]) -> anyhow::Result<ExitCode> {
    for directory in directories {
        create(directory, group).with_context(|| format!("cannot create {}", directory.display()))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// The directory gets its name last, so that neither a pod nor the next run finds it without its permissions.
fn create(directory: &Path, group: u32) -> anyhow::Result<()> {
    if directory.exists() {
        ensure!(directory.is_dir(), "a file has this name");
        if !is_made_by_kubelet(directory)? {
            return Ok(());
        }
        chown(directory, None, Some(group)).with_context(|| format!("cannot give it to group {group}"))?;
        return Ok(fs::set_permissions(directory, Permissions::from_mode(0o770))?);
    }
    let unfinished = directory.with_added_extension("new");
    fs::create_dir_all(&unfinished)?;
    chown(&unfinished, None, Some(group)).with_context(|| format!("cannot give it to group {group}"))?;
    fs::set_permissions(&unfinished, Permissions::from_mode(0o770))?;
    Ok(fs::rename(&unfinished, directory)?)
}

/// A `hostPath` of the type `DirectoryOrCreate` begins empty, owned by root, and with mode 0755.
fn is_made_by_kubelet(directory: &Path) -> std::io::Result<bool> {
    let metadata = directory.symlink_metadata()?;
    let is_default = metadata.is_dir() && metadata.uid() == 0 && metadata.mode() & 0o777 == 0o755;
    Ok(is_default && fs::read_dir(directory)?.next().is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn creates_missing_directories_and_leaves_the_others() {
        let root = tempfile::tempdir().unwrap();
        let group = root.path().metadata().unwrap().gid();
        let [new, interrupted, existing] =
            ["a/new", "interrupted", "existing"].map(|name| root.path().join(name));
        fs::create_dir(root.path().join("interrupted.new")).unwrap();
        fs::create_dir(&existing).unwrap();
        fs::set_permissions(&existing, Permissions::from_mode(0o750)).unwrap();

        let all = [new, interrupted, existing];
        run(group, &all).unwrap();
        assert_eq!(
            all.map(|path| path.metadata().unwrap().mode() & 0o777),
            [0o770, 0o770, 0o750]
        );

        let of_kubelet = root.path().join("of-kubelet");
        fs::create_dir(&of_kubelet).unwrap();
        fs::set_permissions(&of_kubelet, Permissions::from_mode(0o755)).unwrap();
        run(group, std::slice::from_ref(&of_kubelet)).unwrap();
        let metadata = of_kubelet.metadata().unwrap();
        assert_eq!(metadata.mode() & 0o777 == 0o770, metadata.uid() == 0);

        let file = root.path().join("file");
        fs::write(&file, "").unwrap();
        assert!(format!("{:#}", run(group, &[file]).unwrap_err()).ends_with("file: a file has this name"));
    }
}
