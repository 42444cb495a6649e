//! Saves the clock beside the data that expires by it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use trawl_util::{Flush, replace_file};

use crate::{ExpiryClock, FILE};

/// A clock that survives restarts. Deleting its file releases it.
#[derive(Debug)]
pub struct ClockFile {
    path: PathBuf,
    /// Runs on in memory while the disk is full, so that expiry can make room.
    clock: Option<ExpiryClock>,
    last_attempt: Option<ExpiryClock>,
    has_file: bool,
}

impl ClockFile {
    /// Touches no file.
    #[must_use]
    pub fn new(directory: &Path) -> Self {
        Self {
            path: directory.join(FILE),
            clock: None,
            last_attempt: None,
            has_file: false,
        }
    }

    /// The saved clock, or a new one.
    #[must_use]
    pub fn read(&self) -> ExpiryClock {
        let saved = fs::read(&self.path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        saved.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(file = %self.path.display(), %error, "cannot read the saved time; trusting the clock");
            }
            ExpiryClock::default()
        })
    }

    /// [`ExpiryClock::advance`], which also saves the clock when that is due.
    pub fn advance(&mut self, now: SystemTime) -> &ExpiryClock {
        let mut clock = self.clock.take().unwrap_or_else(|| self.read());
        let had_file = std::mem::replace(&mut self.has_file, self.path.try_exists().unwrap_or(true));
        if had_file && !self.has_file {
            clock.release();
            self.last_attempt = None;
        }
        let file = self.path.display();
        clock.advance_and_warn(now, &file);
        if clock.needs_saving(self.last_attempt.as_ref()) {
            self.last_attempt = Some(clock.clone());
            match self.write(&clock) {
                Ok(()) => self.has_file = true,
                Err(error) => tracing::warn!(%file, %error, "cannot save the time; retrying in 5 minutes"),
            }
        }
        self.clock.insert(clock)
    }

    fn write(&self, clock: &ExpiryClock) -> io::Result<()> {
        replace_file(&self.path, &serde_json::to_vec(clock)?, 0o600, Flush::File)
    }
}
