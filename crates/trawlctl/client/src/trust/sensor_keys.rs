//! The public keys that the sensors of this machine have recorded.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use trawl_artifact::signature::TrustedKeys;
use trawl_config::signing::{MACHINE_KEYS_DIRECTORY, user_keys_directory};

/// Each key by itself, so that a damaged file hides no other.
pub fn read() -> Vec<TrustedKeys> {
    let user = rustix::process::geteuid().as_raw();
    // Only root can create the machine's directory, and it gives it to the user of the service.
    let machine = (PathBuf::from(MACHINE_KEYS_DIRECTORY), None);
    let directories = [machine]
        .into_iter()
        .chain(user_keys_directory().zip(Some(Some(user))));
    let files = directories.flat_map(|(directory, owner)| {
        let is_trusted = is_protected(&directory, owner);
        let entries = is_trusted.then(|| fs::read_dir(directory).ok()).flatten();
        let files = entries.into_iter().flatten().flatten().map(|entry| entry.path());
        files.filter(move |file| file.is_file() && is_protected(file, owner))
    });
    let key = |file: PathBuf| TrustedKeys::parse(&[fs::read_to_string(file).ok()?.trim()]).ok();
    files.filter_map(key).collect()
}

/// Whether `path` exists and only its owner can write it. Warns if others can.
fn is_protected(path: &Path, owner: Option<u32>) -> bool {
    let Ok(found) = path.metadata() else {
        return false;
    };
    let is_protected = found.mode() & 0o022 == 0 && owner.is_none_or(|owner| found.uid() == owner);
    if !is_protected {
        eprintln!(
            "warning: {} is not trusted, because another user can write it",
            path.display()
        );
    }
    is_protected
}
