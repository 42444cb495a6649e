//! Refuses a new `--never-record` that is ambiguous. An instance that already has one must still start after an upgrade, and its
//! daemon then widens the filter.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use trawl_filter::Ambiguity;

use crate::directory::{ArchiveSource, STATE, write_durably};

/// Has the filter of the last run, or nothing.
fn file(output: &Path) -> PathBuf {
    output.join(STATE).join("never-record")
}

pub fn check(filter: &str, output: &Path) -> anyhow::Result<()> {
    let Some(ambiguity) = Ambiguity::of(filter) else {
        return Ok(());
    };
    let may_have_run = match fs::read_to_string(file(output)) {
        // The releases up to 0.4.0 write no such file.
        Err(error) if error.kind() == ErrorKind::NotFound => ArchiveSource::load(output).is_ok(),
        last => last.is_ok_and(|last| last == filter),
    };
    ensure!(may_have_run, "--never-record: {ambiguity}");
    tracing::warn!("--never-record: {ambiguity}");
    Ok(())
}

pub fn remember(filter: &str, output: &Path) {
    if let Err(error) = write_durably(&file(output), filter.as_bytes()) {
        tracing::warn!(%error, "cannot record the filter of --never-record");
    }
}
