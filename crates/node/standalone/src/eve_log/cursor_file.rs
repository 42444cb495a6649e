//! The position in the log up to which the alerts are decided.

use std::io;
use std::path::{Path, PathBuf};

use trawl_coverage::{Kind, Problem};
use trawl_tail::Cursor;
use trawl_util::{Flush, replace_file};

pub struct CursorFile {
    path: PathBuf,
    unsaved: Option<Vec<Cursor>>,
    error: Option<io::Error>,
}

impl CursorFile {
    pub fn new(path: PathBuf) -> Self {
        Self {
            path,
            unsaved: None,
            error: None,
        }
    }

    pub fn advance(&mut self, cursors: Vec<Cursor>) {
        self.unsaved = Some(cursors);
    }

    /// Writes the position if it has changed.
    pub fn save(&mut self) {
        let Some(cursors) = &self.unsaved else { return };
        self.error = write(&self.path, cursors).err();
        if self.error.is_none() {
            self.unsaved = None;
        }
    }

    /// Jobs are written to the same directory, and would fail too.
    pub fn problem(&self) -> Option<Problem> {
        let message = format!(
            "cannot save the position in the log of Suricata: {}",
            self.error.as_ref()?
        );
        Some(Problem::new(Kind::PolicyFailing, message))
    }
}

pub(super) fn write(path: &Path, cursors: &[Cursor]) -> io::Result<()> {
    replace_file(path, &serde_json::to_vec(cursors)?, 0o600, Flush::Nothing)
}
