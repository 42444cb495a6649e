//! Where the key of the archive and of the histories on disk is.

use std::env;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use trawl_history::ArchiveKey;

const VARIABLE: &str = "TRAWL_ARCHIVE_KEY";
const CREDENTIAL: &str = "trawl.archive-key";
/// Where `trawl-captured.service` has its keys, and where the manual puts the one that a reboot forgets.
const OF_SERVICE: [&str; 3] = [
    "/run/trawl-key/archive.key",
    "/run/credentials/trawl-captured.service/trawl.archive-key",
    "/run/trawl/history.key",
];
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

/// Reads the daemon's key, and keeps rereading it. Only the default file is ever created.
pub(crate) fn watch(named: Option<&Path>) -> io::Result<ArchiveKey> {
    let key = match named.map(Path::to_owned).or_else(credential) {
        Some(path) => ArchiveKey::new(path, false),
        None => ArchiveKey::new(default_file(), true),
    };
    key.reload();
    let shared = key.clone();
    std::thread::Builder::new()
        .name("trawl-key".into())
        .spawn(move || {
            loop {
                std::thread::sleep(RELOAD_INTERVAL);
                shared.reload();
            }
        })?;
    Ok(key)
}

/// The files in which a daemon of this machine may have its key.
pub(crate) fn known_files() -> Vec<PathBuf> {
    let own = env::var_os(VARIABLE)
        .map(PathBuf::from)
        .into_iter()
        .chain(credential());
    own.chain([default_file()])
        .chain(OF_SERVICE.map(PathBuf::from))
        .collect()
}

/// A login shell may inherit the variable from a service with other credentials.
fn credential() -> Option<PathBuf> {
    let path = Path::new(&env::var_os("CREDENTIALS_DIRECTORY")?).join(CREDENTIAL);
    path.try_exists().unwrap_or(true).then_some(path)
}

fn default_file() -> PathBuf {
    // Depending on its settings, sudo keeps or replaces HOME, so root's key must not depend on that.
    let home = || env::home_dir().filter(|_| !rustix::process::geteuid().is_root());
    let state = env::var_os("XDG_STATE_HOME")
        .map(PathBuf::from)
        .filter(|path| path.is_absolute());
    let base = state.or_else(|| Some(home()?.join(".local/state")));
    base.unwrap_or_else(|| "/etc".into()).join("trawl/archive.key")
}
