//! What steps of this boot tell the status, which is another process.

use std::fs;
use std::path::Path;

use crate::{applied, files};

pub const DATA_DISK: &str = "data disk";
pub const INSTALL: &str = "install";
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

pub fn all() -> Vec<(&'static str, Outcome)> {
    let get = |name| Some((name, serde_json::from_slice(&fs::read(path(name)).ok()?).ok()?));
    [USB, INSTALL, RESTORE, DATA_DISK]
        .into_iter()
        .filter_map(get)
        .collect()
}

fn path(name: &str) -> std::path::PathBuf {
    Path::new(applied::DIRECTORY).join("notes").join(name)
}
