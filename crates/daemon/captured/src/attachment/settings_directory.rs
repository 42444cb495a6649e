//! Where the former settings of NICs are kept while they are changed, so that another process restores them after a crash.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use rustix::process::geteuid;

static DIRECTORY: OnceLock<PathBuf> = OnceLock::new();

/// Chooses the directory of the daemon's socket, for the whole process.
pub(crate) fn choose(socket: &Path) {
    let beside = socket.parent().filter(|parent| !parent.as_os_str().is_empty());
    let beside = beside.unwrap_or(Path::new("."));
    let owner = std::fs::metadata(beside).ok().map(|found| found.uid());
    let _ = DIRECTORY.set(for_user(beside, owner, geteuid().as_raw()));
}

/// The chosen directory.
pub(crate) fn get() -> &'static Path {
    DIRECTORY.get().map_or(Path::new("."), PathBuf::as_path)
}

/// Root cannot write into the directory of a daemon that runs as another user, because it has dropped CAP_DAC_OVERRIDE.
fn for_user(beside: &Path, owner: Option<u32>, user: u32) -> PathBuf {
    if owner.is_none_or(|owner| owner == user) {
        return beside.into();
    }
    let mut own = beside.as_os_str().to_owned();
    own.push(format!("-{user}"));
    own.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_user_writes_into_a_directory_of_its_own() {
        let for_user = |owner, user| for_user(Path::new("/run/trawl"), owner, user);
        assert_eq!(for_user(Some(0), 0), Path::new("/run/trawl"));
        assert_eq!(for_user(None, 0), Path::new("/run/trawl"));
        assert_eq!(for_user(Some(998), 0), Path::new("/run/trawl-0"));
    }
}
