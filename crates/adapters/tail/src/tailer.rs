//! Finds the files of a directory, and reads them in the order in which they were written.

use std::os::unix::fs::DirEntryExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::log_file::{Cursor, Line, LogFile, MAX_LINE_BYTES};

/// Most open files. Further ones wait until rotated ones are deleted.
pub(crate) const MAX_OPEN_FILES: usize = 256;

/// What the name of a file says. The files of a log sort from the oldest to the current one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogName {
    pub log: String,
    /// Whether this is the name that the writer opens.
    pub is_current: bool,
    pub file: String,
}

/// How a program writes its logs.
pub trait Logs {
    /// What the caller keeps for each file.
    type Format;

    /// `None` for a file that is no log.
    fn name(&self, file: &str) -> Option<LogName>;

    /// Whether the program writes to a renamed file until it creates the next one.
    fn writes_after_rename(&self) -> bool;

    /// The format of a file, of whose start `head` was read before a restart.
    fn format(&self, name: &LogName, head: &[u8]) -> Self::Format;
}

struct Followed<F> {
    name: LogName,
    file: LogFile,
    format: F,
    /// Read to its end, and closed by the writer.
    is_finished: bool,
}

/// Follows the logs in one directory.
pub struct Tailer<L: Logs> {
    directory: PathBuf,
    logs: L,
    files: Vec<Followed<L::Format>>,
    /// Cursors of files that are not open yet.
    saved: Vec<Cursor>,
    unreadable: Option<String>,
    buffer: Vec<u8>,
}

impl<L: Logs> Tailer<L> {
    /// Continues at the `saved` cursors. Other files are read from their start.
    pub fn new(directory: &Path, logs: L, saved: Vec<Cursor>) -> Self {
        Self {
            directory: directory.into(),
            logs,
            files: Vec::new(),
            saved,
            unreadable: None,
            buffer: vec![0; MAX_LINE_BYTES + 1],
        }
    }

    /// Reads about a megabyte of each log. Returns whether more may be waiting.
    ///
    /// # Errors
    /// The directory or an open file cannot be read.
    pub fn read(&mut self, mut on_line: impl FnMut(&mut L::Format, Line<'_>)) -> io::Result<bool> {
        self.discover()?;
        let mut has_more = false;
        for files in self.files.chunk_by_mut(|a, b| a.name.log == b.name.log) {
            let count = files.len();
            for (index, followed) in files.iter_mut().enumerate() {
                // Decided before the read, so that the read gets all that was written.
                let is_replaced = index + 1 < count || !self.logs.writes_after_rename();
                let is_closed = is_replaced && (!followed.name.is_current || followed.file.is_deleted()?);
                let mut on_line = |line: Line<'_>| on_line(&mut followed.format, line);
                if !followed.is_finished && followed.file.read(&mut self.buffer, &mut on_line)? {
                    has_more = true;
                    break;
                }
                if is_closed {
                    followed.file.finish(on_line);
                    followed.is_finished = true;
                }
            }
        }
        Ok(has_more)
    }

    /// Opens new files and learns the new names of rotated ones.
    fn discover(&mut self) -> io::Result<()> {
        let mut new = Vec::new();
        for entry in fs::read_dir(&self.directory)? {
            let entry = entry?;
            let name = entry.file_name().to_str().and_then(|file| self.logs.name(file));
            let Some(name) = name else { continue };
            match self.files.iter_mut().find(|f| f.file.cursor.inode == entry.ino()) {
                Some(followed) => followed.name = name,
                None if new.len() < MAX_OPEN_FILES * 64 => new.push(name),
                None => {}
            }
        }
        new.sort();
        self.unreadable = None;
        for name in new {
            match self.open(&name) {
                // Rotated since it was listed: it is found under its new name next time.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => self.unreadable = Some(format!("{}: {error}", name.file)),
                Ok(()) => {}
            }
        }
        self.files.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(())
    }

    fn open(&mut self, name: &LogName) -> io::Result<()> {
        if self.files.len() >= MAX_OPEN_FILES {
            return Err(io::Error::other(format!("more than {MAX_OPEN_FILES} log files")));
        }
        let file = LogFile::open(&self.directory.join(&name.file), &self.saved)?;
        let inode = file.cursor.inode;
        self.saved.retain(|cursor| cursor.inode != inode);
        // A listing can show a file under both its names.
        if self
            .files
            .iter()
            .all(|followed| followed.file.cursor.inode != inode)
        {
            let format = self.logs.format(name, &file.head()?);
            self.files.push(Followed {
                name: name.clone(),
                file,
                format,
                is_finished: false,
            });
        }
        Ok(())
    }

    /// A file that the last read could not open, and why.
    pub fn unreadable(&self) -> Option<&str> {
        self.unreadable.as_deref()
    }

    /// Where a new tailer continues.
    pub fn cursors(&self) -> Vec<Cursor> {
        self.files.iter().map(|followed| followed.file.cursor).collect()
    }

    /// Deletes the rotated files that were read, and releases the disk space of what was read of the others.
    ///
    /// # Errors
    /// A file cannot be deleted.
    pub fn release(&mut self) -> io::Result<()> {
        for followed in &mut self.files {
            if !followed.is_finished {
                followed.file.release()?;
            } else if !followed.file.is_deleted()? {
                match fs::remove_file(self.directory.join(&followed.name.file)) {
                    // Zeek renames a rotated file a second time.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => followed.is_finished = false,
                    result => result?,
                }
            }
        }
        self.files.retain(|followed| !followed.is_finished);
        Ok(())
    }
}
