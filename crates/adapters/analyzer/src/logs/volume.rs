//! The files in the log volume of an analyzer.

use std::ffi::OsString;
use std::fs::{self, DirEntry};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use trawl_config::pods::Analyzer;
use trawl_events::Format;
use trawl_tail::{LogName, Logs};

const EVE: &str = "eve.json";
const ROTATED_EVE: &str = "eve.json.1";
pub const ROTATE_BYTES: u64 = 8 << 20;

#[derive(Clone)]
pub struct LogVolume {
    pub analyzer: Analyzer,
    pub directory: PathBuf,
}

impl Logs for LogVolume {
    type Format = Format;

    fn name(&self, file: &str) -> Option<LogName> {
        let (log, is_current) = match self.analyzer {
            Analyzer::Suricata if file == super::DRILL_LOG => ("drill", true),
            Analyzer::Suricata => [EVE, ROTATED_EVE]
                .contains(&file)
                .then_some(("eve", file == EVE))?,
            Analyzer::Zeek => {
                let stem = file.strip_suffix(".log").filter(|stem| !stem.starts_with('.'))?;
                without_rotation_time(stem).map_or((stem, true), |log| (log, false))
            }
        };
        Some(LogName {
            log: log.into(),
            is_current,
            file: file.into(),
        })
    }

    fn writes_after_rename(&self) -> bool {
        self.analyzer == Analyzer::Suricata
    }

    fn format(&self, name: &LogName, head: &[u8]) -> Format {
        let mut format = match self.analyzer {
            Analyzer::Suricata => Format::Eve,
            Analyzer::Zeek => Format::zeek(&name.log),
        };
        format.read_header(head);
        format
    }
}

/// `conn` of `conn.2026-12-17-15-02-31` and of `conn-26-12-17_15.14.14`; Zeek uses both.
fn without_rotation_time(stem: &str) -> Option<&str> {
    [".0000-00-00-00-00-00", "-00-00-00_00.00.00"]
        .into_iter()
        .find_map(|pattern| {
            let (log, time) = stem.split_at_checked(stem.len().checked_sub(pattern.len())?)?;
            (time.replace(|c: char| c.is_ascii_digit(), "0") == pattern).then_some(log)
        })
}

impl LogVolume {
    fn is_log(&self, entry: &DirEntry) -> bool {
        entry
            .file_name()
            .to_str()
            .and_then(|file| self.name(file))
            .is_some()
    }

    pub fn has_logs(&self) -> bool {
        fs::read_dir(&self.directory)
            .into_iter()
            .flatten()
            .flatten()
            .any(|entry| self.is_log(&entry))
    }

    /// The used share, from 0 to 1.
    pub fn usage(&self) -> io::Result<f64> {
        let volume = rustix::fs::statvfs(&self.directory)?;
        Ok(1.0 - volume.f_bfree as f64 / volume.f_blocks.max(1) as f64)
    }

    /// Renames a long EVE file. Returns whether Suricata has yet to open the next one.
    pub fn rotate(&self) -> io::Result<bool> {
        let (current, rotated) = (self.directory.join(EVE), self.directory.join(ROTATED_EVE));
        if !rotated.exists() && current.metadata().is_ok_and(|file| file.len() >= ROTATE_BYTES) {
            fs::rename(&current, &rotated)?;
        }
        Ok(rotated.exists() && !current.exists())
    }

    /// Some of what is no readable log and takes space or the name of one, such as extracted files and core dumps.
    pub fn other_files(&self) -> io::Result<Vec<OsString>> {
        let is_other = |entry: &DirEntry| {
            // Zeek finds the logs of an earlier run by these.
            let is_shadow = entry.file_name().to_string_lossy().contains(".shadow.");
            entry.metadata().is_ok_and(|file| match self.is_log(entry) {
                true => !file.is_file() || file.mode() & 0o040 == 0,
                false => file.is_dir() || file.len() > if is_shadow { 4096 } else { 0 },
            })
        };
        Ok(fs::read_dir(&self.directory)?
            .flatten()
            .filter(is_other)
            .take(256)
            .map(|entry| entry.file_name())
            .collect())
    }
}
