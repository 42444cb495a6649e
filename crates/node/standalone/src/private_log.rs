//! The log of a Suricata that this program starts, unless `--eve` or Suricata's `-l` names one.
//!
//! `trawl-captured feed` limits it to alerts and statistics, and closes and rotates it.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use trawl_feed::suricata::{self, EVE_FILE};
use trawl_tail::Cursor;

use crate::Args;
use crate::cli::DEFAULT_EVE;
use crate::directory::STATE;

const DIRECTORY: &str = "suricata";
const DELETION_INTERVAL: Duration = Duration::from_secs(5);

/// Where Suricata's log is.
pub enum LogLocation {
    Private(PrivateLog),
    /// The file of `--eve`, for a Suricata that this program starts without `-l`.
    BySettings(PathBuf),
    /// The file of `--eve`, or else the one in the directory of Suricata's `-l`, or else the usual one.
    Named(PathBuf),
}

impl LogLocation {
    /// Creates the directory of a private log.
    pub fn prepare(args: &Args, cursor_file: PathBuf) -> anyhow::Result<Self> {
        let program = &args.feed.program;
        let eve = args.eve.clone();
        if !trawl_feed::is_suricata(program) {
            return Ok(Self::Named(eve.unwrap_or_else(|| DEFAULT_EVE.into())));
        }
        Ok(match (eve, suricata::log_directory(program)) {
            (None, None) => Self::Private(PrivateLog::create(args, cursor_file)?),
            (Some(file), None) => Self::BySettings(file),
            (eve, Some(directory)) => Self::Named(eve.unwrap_or_else(|| directory.join(EVE_FILE))),
        })
    }

    pub fn file(&self) -> PathBuf {
        match self {
            Self::Private(log) => log.file(),
            Self::BySettings(file) | Self::Named(file) => file.clone(),
        }
    }

    pub fn private(&self) -> Option<&PrivateLog> {
        match self {
            Self::Private(log) => Some(log),
            Self::BySettings(_) | Self::Named(_) => None,
        }
    }
}

pub struct PrivateLog {
    pub directory: PathBuf,
    cursor_file: PathBuf,
}

impl PrivateLog {
    fn create(args: &Args, cursor_file: PathBuf) -> anyhow::Result<Self> {
        let directory = args.output.join(STATE).join(DIRECTORY);
        if !directory.exists() {
            // A saved position belongs to another log.
            let _ = fs::remove_file(&cursor_file);
            let created = DirBuilder::new().mode(0o700).create(&directory);
            created.with_context(|| format!("cannot create {}", directory.display()))?;
        }
        let new = Self {
            directory,
            cursor_file,
        };
        // Suricata owns the directory, and must not lead this program to another file.
        if new.file().symlink_metadata().is_ok_and(|file| !file.is_file()) {
            fs::remove_file(new.file()).with_context(|| format!("{} is no file", new.file().display()))?;
        }
        Ok(new)
    }

    fn file(&self) -> PathBuf {
        self.directory.join(EVE_FILE)
    }

    /// Deletes the rotated files whose alerts are decided, until it is dropped.
    pub async fn delete_finished(log: Option<&Self>) {
        let Some(log) = log else {
            return std::future::pending().await;
        };
        loop {
            tokio::time::sleep(DELETION_INTERVAL).await;
            let (directory, cursor_file) = (log.directory.clone(), log.cursor_file.clone());
            let _ = tokio::task::spawn_blocking(move || delete_finished(&directory, &cursor_file)).await;
        }
    }
}

/// What stays after a failure is deleted by later rotations.
fn delete_finished(directory: &Path, cursor_file: &Path) {
    let saved: Vec<Cursor> =
        serde_json::from_slice(&fs::read(cursor_file).unwrap_or_default()).unwrap_or_default();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let is_finished = entry
            .metadata()
            .is_ok_and(|file| saved.iter().any(|cursor| cursor.has_finished(&file)));
        if is_finished && entry.file_name() != EVE_FILE {
            let _ = fs::remove_file(entry.path());
        }
    }
}
