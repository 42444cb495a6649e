//! `trawl-captured directories`: creates the directories of a node that Trawl's unprivileged pods write to.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, ensure};

/// Creates those that are missing, writable for `group`. Existing ones keep their owner and mode.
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
        return Ok(());
    }
    let unfinished = directory.with_added_extension("new");
    fs::create_dir_all(&unfinished)?;
    chown(&unfinished, None, Some(group)).with_context(|| format!("cannot give it to group {group}"))?;
    fs::set_permissions(&unfinished, Permissions::from_mode(0o770))?;
    Ok(fs::rename(&unfinished, directory)?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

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

        let file = root.path().join("file");
        fs::write(&file, "").unwrap();
        assert!(format!("{:#}", run(group, &[file]).unwrap_err()).ends_with("file: a file has this name"));
    }
}
