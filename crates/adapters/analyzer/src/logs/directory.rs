//! The logs of one process of an analyzer, and how far they were read.

use std::ffi::OsString;
use std::path::PathBuf;
use std::{fs, io};

use trawl_tail::{Cursor, Tailer};
use trawl_util::{Flush, replace_file};

use super::volume::LogVolume;

pub struct LogDirectory {
    pub volume: LogVolume,
    pub tailer: Tailer<LogVolume>,
    /// The directory as the supervisor names it; empty for its own.
    mounted: PathBuf,
    pub cursor_file: PathBuf,
    saved: Vec<Cursor>,
}

impl LogDirectory {
    /// Continues where `cursor_file` says.
    pub fn new(volume: LogVolume, mounted: PathBuf, cursor_file: PathBuf) -> Self {
        let saved: Vec<Cursor> =
            serde_json::from_slice(&fs::read(&cursor_file).unwrap_or_default()).unwrap_or_default();
        Self {
            tailer: Tailer::new(&volume.directory, volume.clone(), saved.clone()),
            volume,
            mounted,
            cursor_file,
            saved,
        }
    }

    /// A failure is no reason to stop: all it can cause is repeated records after a restart.
    pub fn save_cursors(&mut self) {
        let cursors = self.tailer.cursors();
        if cursors != self.saved {
            let text = serde_json::json!(cursors).to_string();
            if replace_file(&self.cursor_file, text.as_bytes(), 0o666, Flush::Nothing).is_ok() {
                self.saved = cursors;
            }
        }
    }

    /// What is no readable log, by the names that the supervisor needs to delete it.
    pub fn other_files(&self) -> io::Result<Vec<OsString>> {
        let names = self.volume.other_files()?.into_iter();
        Ok(names.map(|name| self.mounted.join(name).into()).collect())
    }
}
