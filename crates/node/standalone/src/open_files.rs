//! Looks up in `/proc` whether another process has a file open for writing.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Finds the writer of a log.
pub struct WriterSearch {
    /// Only this process group counts.
    group: Option<u32>,
    /// The descriptor of the last success, which saves the next search.
    descriptor: Option<PathBuf>,
}

impl WriterSearch {
    pub fn new(group: Option<u32>) -> Self {
        Self {
            group,
            descriptor: None,
        }
    }

    /// The directory in `/proc` of the writer that was found last.
    pub fn process(&self) -> Option<&Path> {
        self.descriptor.as_ref()?.parent()?.parent()
    }

    /// Whether one of the files has a writer. `None` when a process cannot be inspected.
    pub fn has_writer(&mut self, files: &[PathBuf]) -> Option<bool> {
        let identity = |path: &Path| fs::metadata(path).map(|found| (found.dev(), found.ino()));
        let wanted: Vec<_> = files.iter().flat_map(|file| identity(file)).collect();
        let writes = |link: &Path| -> std::io::Result<bool> {
            // The mode of the link is the access mode. Readers such as this program never open a log only for writing.
            Ok(link.symlink_metadata()?.mode() & 0o600 == 0o200 && wanted.contains(&identity(link)?))
        };
        if self
            .descriptor
            .as_ref()
            .is_some_and(|known| writes(known).unwrap_or(false))
        {
            return Some(true);
        }
        // `hidepid` hides the processes of other users.
        let mut sees_all = self.group.is_some() || rustix::process::geteuid().is_root();
        let processes = fs::read_dir("/proc").ok()?.flatten().map(|entry| entry.path());
        for process in processes.filter(|process| self.group.is_none() || group_of(process) == self.group) {
            let descriptors = fs::read_dir(process.join("fd"));
            sees_all &= !is_denied(&descriptors);
            for descriptor in descriptors.into_iter().flatten().flatten() {
                match writes(&descriptor.path()) {
                    Ok(true) => {
                        self.descriptor = Some(descriptor.path());
                        return Some(true);
                    }
                    other => sees_all &= !is_denied(&other),
                }
            }
        }
        sees_all.then_some(false)
    }
}

fn is_denied<T>(result: &std::io::Result<T>) -> bool {
    result
        .as_ref()
        .is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
}

/// In `stat`, the name in parentheses is followed by the state, the parent and the group.
fn group_of(process: &Path) -> Option<u32> {
    let stat = fs::read_to_string(process.join("stat")).ok()?;
    stat.rsplit_once(") ")?.1.split(' ').nth(2)?.parse().ok()
}
