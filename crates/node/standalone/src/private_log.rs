//! The log of a Suricata that this program starts, unless `--eve` or Suricata's `-l` names one.
//!
//! For a Suricata after `--`, `trawl-captured feed` limits the log to what Trawl reads, and closes and rotates it.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use parking_lot::Mutex;
use tokio::sync::watch;
use trawl_config::pods::Analyzer;
use trawl_feed::suricata::{self, EVE_FILE};
use trawl_tail::Cursor;

use crate::cli::DEFAULT_EVE;
use crate::directory::STATE;
use crate::{Args, managed};

const DIRECTORY: &str = "suricata";
const MAX_ROTATED_BYTES: u64 = 1 << 30;
/// Rotated files also take at most the size of the disk divided by this number.
const DISK_SHARE: u64 = 20;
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
        if let Some(root) = &args.managed.directory {
            let volumes = managed::volumes(root)?;
            if !args.managed.separate_supervisor {
                let created = managed::supervisor::create_directory(&volumes.0);
                created.with_context(|| format!("--suricata {}", root.display()))?;
            }
            return Ok(Self::Private(PrivateLog::create(
                volumes.logs(Analyzer::Suricata),
                cursor_file,
            )?));
        }
        if !trawl_feed::is_suricata(program) {
            return Ok(Self::Named(eve.unwrap_or_else(|| DEFAULT_EVE.into())));
        }
        Ok(match (eve, suricata::log_directory(program)) {
            (None, None) => Self::Private(PrivateLog::create(
                args.output.join(STATE).join(DIRECTORY),
                cursor_file,
            )?),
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

    /// Keeps each rotated file of a private log until the cursors in the returned channel have reached its end.
    pub fn add_reader(&self) -> watch::Sender<Vec<Cursor>> {
        let position = watch::Sender::default();
        if let Self::Private(log) = self {
            log.readers.lock().push(position.subscribe());
        }
        position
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
    /// The positions of the readers beside the reader of alerts.
    readers: Mutex<Vec<watch::Receiver<Vec<Cursor>>>>,
}

impl PrivateLog {
    fn create(directory: PathBuf, cursor_file: PathBuf) -> anyhow::Result<Self> {
        if !directory.exists() {
            // A saved position belongs to another log.
            let _ = fs::remove_file(&cursor_file);
            let created = DirBuilder::new().recursive(true).mode(0o700).create(&directory);
            created.with_context(|| format!("cannot create {}", directory.display()))?;
        }
        let new = Self {
            directory,
            cursor_file,
            readers: Mutex::default(),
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

    fn positions(&self) -> Vec<Vec<Cursor>> {
        let mut readers = self.readers.lock();
        readers.retain(|reader| reader.has_changed().is_ok());
        Vec::from_iter(readers.iter().map(|reader| reader.borrow().clone()))
    }

    /// Deletes the rotated files that all readers have finished, until the future is dropped.
    pub async fn delete_finished(log: Option<&Self>) {
        let Some(log) = log else {
            return std::future::pending().await;
        };
        loop {
            tokio::time::sleep(DELETION_INTERVAL).await;
            let (directory, cursor_file) = (log.directory.clone(), log.cursor_file.clone());
            let mut positions = log.positions();
            let delete = move || {
                let decided = serde_json::from_slice(&fs::read(cursor_file).unwrap_or_default());
                positions.push(decided.unwrap_or_default());
                delete_finished(&directory, &positions, max_rotated_bytes(&directory));
            };
            let _ = tokio::task::spawn_blocking(delete).await;
        }
    }
}

fn max_rotated_bytes(directory: &Path) -> u64 {
    let disk = rustix::fs::statvfs(directory)
        .ok()
        .filter(|disk| disk.f_blocks > 0);
    disk.map_or(MAX_ROTATED_BYTES, |disk| {
        (disk.f_blocks.saturating_mul(disk.f_frsize) / DISK_SHARE).min(MAX_ROTATED_BYTES)
    })
}

/// Also deletes the oldest unfinished files beyond `max_bytes`, so that a reader that is stuck cannot fill the disk.
fn delete_finished(directory: &Path, positions: &[Vec<Cursor>], max_bytes: u64) {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut rotated = Vec::from_iter(entries.filter_map(|entry| {
        let is_rotated = entry
            .file_name()
            .to_str()?
            .strip_prefix(EVE_FILE)?
            .starts_with('.');
        is_rotated.then_some((entry.metadata().ok()?, entry.path()))
    }));
    rotated.sort_by_key(|(file, _)| std::cmp::Reverse(file.modified().ok()));
    let mut newer_bytes = 0;
    for (file, path) in rotated {
        let has_finished = |cursors: &Vec<Cursor>| cursors.iter().any(|cursor| cursor.has_finished(&file));
        if !positions.iter().all(has_finished) {
            // Suricata may still write to the newest file.
            let is_kept = newer_bytes == 0 || newer_bytes + file.len() <= max_bytes;
            newer_bytes += file.len();
            if is_kept {
                continue;
            }
            tracing::warn!(file = %path.display(), "deleting a log of Suricata before all of it was read, to keep the disk free");
        }
        let _ = fs::remove_file(path);
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;
    use std::time::UNIX_EPOCH;

    use super::*;

    #[test]
    fn rotated_file_stays_until_all_readers_finish_or_room_ends() {
        let directory = tempfile::tempdir().unwrap();
        let names = ["eve.json.1", "eve.json.2", "eve.json.3", "eve.json.4", "eve.json"];
        let finished = Vec::from_iter(names.iter().zip(1..).map(|(name, second)| {
            let file = fs::File::create(directory.path().join(name)).unwrap();
            file.set_len(10).unwrap();
            file.set_modified(UNIX_EPOCH + Duration::from_secs(second))
                .unwrap();
            let cursor = serde_json::json!({
                "inode": file.metadata().unwrap().ino(), "offset": 10, "head_checksum": 0,
                "in_oversized_line": false, "is_finished": true,
            });
            serde_json::from_value::<Cursor>(cursor).unwrap()
        }));
        let left_by = |max_bytes| {
            delete_finished(
                directory.path(),
                &[finished.clone(), finished[..1].into()],
                max_bytes,
            );
            names.map(|name| directory.path().join(name).exists())
        };
        assert_eq!(left_by(30), [false, true, true, true, true]);
        assert_eq!(left_by(29), [false, false, true, true, true]);
        assert_eq!(left_by(0), [false, false, false, true, true]);
    }
}
