//! Takes the key of the archive and the histories into a backup and out of one. `nixos-modules/archive-key.nix` creates it.
//!
//! A backup has the key itself, because its encrypted credential opens on one machine only. No disk of a sensor gets it.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use trawl_control::{ArchiveCause, AttachmentStatus};

use crate::files;
use crate::settings::Settings;

/// The encrypted credential, below [`crate::backup::ROOT`].
pub const CREDENTIAL: &str = "trawl-key/archive-key.cred";
/// The daemon also reads packets with the keys of all credentials whose paths begin like this.
pub const REPLACED_CREDENTIAL: &str = "trawl-key/archive-key.cred.replaced";
/// The name of the key in a backup.
pub const ENTRY: &str = "trawl-key/archive.key";
pub const BYTES: usize = 32;
/// Where `archive.key` of `trawl.json` goes. The unit of captured imports it from there.
pub const OF_CONFIGURATION: &str = "/run/credstore/trawl.archive-key";
pub const DECRYPTED: &str = "/run/trawl-key/archive.key";

/// The key of this boot.
pub fn current() -> Option<Vec<u8>> {
    [OF_CONFIGURATION, DECRYPTED]
        .into_iter()
        .find_map(|path| fs::read(path).ok())
}

/// Writes a credential of `key` that this machine can decrypt.
pub fn encrypt(settings: &Settings, key: &[u8], credential: &Path) -> Result<()> {
    let memory = tempfile::tempdir_in("/run").context("cannot make a directory in /run")?;
    let saved = memory.path().join("saved");
    files::write(&saved, 0o600, key)?;
    let mut command = settings.command("trawl-archive-key", [&saved]);
    command
        .env("TRAWL_KEY_CREDENTIAL", credential)
        .env("TRAWL_KEY_FILE", memory.path().join("decrypted"))
        .env("TRAWL_KEY_OWNER", "root");
    crate::programs::output(&mut command)
        .map(drop)
        .context("cannot encrypt the archive key")
}

/// Whether the archive has flows, and the daemon misses no key.
pub fn reads_all_flows(attachments: &[AttachmentStatus]) -> bool {
    let mut archives = attachments
        .iter()
        .filter_map(|attachment| attachment.archive.as_ref());
    archives.clone().any(|archive| archive.events > 0)
        && archives.all(|archive| archive.problem_cause != Some(ArchiveCause::KeyMissing))
}
