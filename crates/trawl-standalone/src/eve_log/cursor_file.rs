//! The position in the log up to which the alerts are decided.

use std::path::{Path, PathBuf};
use std::{fs, io};

use trawl_tail::Cursor;

pub struct CursorFile {
    path: PathBuf,
    unsaved: Option<Vec<Cursor>>,
    problem: Option<String>,
}

impl CursorFile {
    pub fn new(path: PathBuf) -> Self {
        Self {
            path,
            unsaved: None,
            problem: None,
        }
    }

    pub fn advance(&mut self, cursors: Vec<Cursor>) {
        self.unsaved = Some(cursors);
    }

    /// Writes the position if it has changed, and warns of each new failure.
    pub fn save(&mut self) {
        let Some(cursors) = &self.unsaved else { return };
        let problem = write(&self.path, cursors).err().map(|error| error.to_string());
        if problem.is_none() {
            self.unsaved = None;
        } else if problem != self.problem {
            tracing::warn!(
                problem,
                "cannot save the position in the log of Suricata; retrying"
            );
        }
        self.problem = problem;
    }
}

pub(super) fn write(path: &Path, cursors: &[Cursor]) -> io::Result<()> {
    let partial = path.with_extension("partial");
    fs::write(&partial, serde_json::to_vec(cursors)?)?;
    fs::rename(partial, path)
}
