//! Reads what `configure` has applied in this boot.

use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::Context;
use serde_json::Value;

use crate::configuration::{self, Configuration};
use crate::settings::Settings;
use crate::sizing::Sizing;

/// Only root can enter it.
pub const DIRECTORY: &str = "/run/trawl-node";

pub const SIZING: &str = "sizing.json";

/// `None` without a valid `trawl.json`.
pub fn sizing() -> Option<Sizing> {
    serde_json::from_slice(&fs::read(Path::new(DIRECTORY).join(SIZING)).ok()?).ok()
}

/// The name that k3s was given in this boot.
pub fn node_name() -> anyhow::Result<String> {
    let file: Value = serde_json::from_slice(&fs::read(Path::new(DIRECTORY).join("k3s.yaml"))?)?;
    Ok(file["node-name"].as_str().context("k3s has no node name")?.into())
}

/// The bytes of the file that this boot has read.
pub fn bytes() -> io::Result<Vec<u8>> {
    configuration::read(&copy_path())
}

/// The file that this boot has read; `None` if there was none.
pub fn configuration(settings: &Settings) -> Option<Result<Configuration, Vec<String>>> {
    match bytes() {
        Ok(bytes) => Some(Configuration::parse(&bytes, settings.mode)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => Some(Err(vec![format!(
            "cannot read {}: {error}",
            copy_path().display()
        )])),
    }
}

pub fn copy_path() -> PathBuf {
    Path::new(DIRECTORY).join("trawl.json")
}
