//! Looks up in `/proc` which files other processes have open.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Whether a process of this group has one of the files open. `None` when one of them cannot be inspected.
pub fn group_has_open(group: u32, files: &[PathBuf]) -> Option<bool> {
    let identity = |path: &Path| fs::metadata(path).map(|found| (found.dev(), found.ino()));
    let wanted: Vec<_> = files.iter().flat_map(|file| identity(file)).collect();
    if wanted.is_empty() {
        return Some(false);
    }
    let processes = fs::read_dir("/proc").ok()?.flatten().map(|entry| entry.path());
    for process in processes.filter(|process| group_of(process) == Some(group)) {
        for descriptor in fs::read_dir(process.join("fd")).ok()?.flatten() {
            match identity(&descriptor.path()) {
                Ok(found) if wanted.contains(&found) => return Some(true),
                Err(error) if error.kind() == ErrorKind::PermissionDenied => return None,
                _ => {}
            }
        }
    }
    Some(false)
}

/// In `stat`, the name in parentheses is followed by the state, the parent and the group.
fn group_of(process: &Path) -> Option<u32> {
    let stat = fs::read_to_string(process.join("stat")).ok()?;
    stat.rsplit_once(") ")?.1.split(' ').nth(2)?.parse().ok()
}
