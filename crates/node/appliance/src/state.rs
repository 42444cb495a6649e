//! Small files that outlive a reboot. Later and earlier versions read them too.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use trawl_util::{Flush, replace_file};

pub const DIRECTORY: &str = "/var/lib/trawl-appliance";

/// Empty when there is no such file.
pub fn load(name: &str) -> String {
    fs::read_to_string(Path::new(DIRECTORY).join(name)).unwrap_or_default()
}

pub fn save(name: &str, text: &str) -> Result<()> {
    replace(&Path::new(DIRECTORY).join(name), text.as_bytes())
}

/// After a power cut the file is the old one or the new one.
pub fn replace(path: &Path, bytes: &[u8]) -> Result<()> {
    let directory = path.parent().context("a file has a directory")?;
    fs::create_dir_all(directory)
        .and_then(|()| replace_file(path, bytes, 0o666, Flush::FileAndDirectory))
        .with_context(|| format!("cannot write {}", path.display()))
}
