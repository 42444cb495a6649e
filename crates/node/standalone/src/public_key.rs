//! Records the sensor's public key where `trawlctl` on this machine trusts it.

use std::fs::{self, DirBuilder, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::Path;

use anyhow::{Context as _, ensure};
use trawl_config::signing::{MACHINE_KEYS_DIRECTORY, user_keys_directory};

use crate::directory::{key_file, read_key};

/// Records the key of an output directory: for all users if this one may, and otherwise or with `XDG_STATE_HOME` for
/// this user.
pub fn record(output: &Path) -> anyhow::Result<()> {
    // Another user may have prepared the directory, and would then sign as this machine.
    let private = key_file(output).symlink_metadata()?;
    ensure!(
        private.uid() == rustix::process::geteuid().as_raw() && private.mode() & 0o077 == 0,
        "another user owns or can read {}",
        key_file(output).display()
    );
    let key = read_key(output)?.public_key();
    if std::env::var_os("XDG_STATE_HOME").is_none() && write(Path::new(MACHINE_KEYS_DIRECTORY), &key).is_ok()
    {
        return Ok(());
    }
    let directory = user_keys_directory().context("this user has no home directory")?;
    write(&directory, &key).with_context(|| format!("cannot write in {}", directory.display()))
}

fn write(directory: &Path, key: &str) -> io::Result<()> {
    let (path, text) = (directory.join(key.replace('/', "_")), format!("{key}\n"));
    if path.is_file() && fs::read_to_string(&path).is_ok_and(|found| found == text) {
        return Ok(());
    }
    DirBuilder::new().recursive(true).mode(0o755).create(directory)?;
    // A random name, because root also writes here and must follow no link of the service's user.
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    file.write_all(text.as_bytes())?;
    file.as_file().set_permissions(Permissions::from_mode(0o644))?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}
