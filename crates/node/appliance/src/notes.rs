//! What steps of this boot tell the status, which is another process.

use std::fs;
use std::path::Path;

use crate::{applied, files};

pub const DATA_DISK: &str = "data disk";
pub const FIREWALL: &str = "firewall";
pub const INSTALL: &str = "install";
/// `nixos-modules/update.nix` deletes it when the wait ends.
pub const REBOOT: &str = "reboot";
pub const RESTORE: &str = "restore";
pub const USB: &str = "usb";

/// The text of a check that passes, or that of its problem.
pub type Outcome = Result<String, String>;

/// Also logs it.
pub fn put(name: &str, outcome: &Outcome) {
    let (Ok(text) | Err(text)) = outcome;
    println!("{name}: {text}");
    let bytes = serde_json::to_vec(outcome).unwrap_or_default();
    if let Err(error) = files::write(&path(name), 0o600, &bytes) {
        eprintln!("{error:#}");
    }
}

pub fn get(name: &str) -> Option<Outcome> {
    serde_json::from_slice(&fs::read(path(name)).ok()?).ok()
}

/// The notes that are a line of the status as they are.
pub fn all() -> Vec<(&'static str, Outcome)> {
    [USB, INSTALL, RESTORE, DATA_DISK, REBOOT]
        .into_iter()
        .filter_map(|name| Some((name, get(name)?)))
        .collect()
}

fn path(name: &str) -> std::path::PathBuf {
    Path::new(applied::DIRECTORY).join("notes").join(name)
}
