//! The file that new rows are appended to. It is not flushed: the analyzers' logs do not outlive a power cut either.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use super::Loss;

const OPEN: &str = "open.jsonl";
const SEALING: &str = "sealing.jsonl";

#[derive(Debug)]
pub struct Journal {
    directory: PathBuf,
    max_bytes: u64,
    file: Option<File>,
    bytes: u64,
    /// Whether the rows of the rotated file are in batches or counted, and only its deletion is left.
    is_sealed: bool,
}

impl Journal {
    pub fn open(directory: &Path, max_bytes: u64) -> Self {
        Self {
            directory: directory.into(),
            max_bytes,
            file: None,
            is_sealed: false,
            bytes: fs::metadata(directory.join(OPEN)).map_or(0, |metadata| metadata.len()),
        }
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Appends all of `rows` or nothing.
    pub fn append(&mut self, rows: &[u8]) -> Result<(), Loss> {
        if self.bytes + rows.len() as u64 > self.max_bytes {
            return Err(Loss::SpoolFull);
        }
        let mut file = match self.file.take() {
            Some(file) => file,
            None => self.open_file().map_err(|_| Loss::SpoolUnwritable)?,
        };
        if file.write_all(rows).is_err() {
            let _ = file.set_len(self.bytes);
            return Err(Loss::SpoolUnwritable);
        }
        (self.file, self.bytes) = (Some(file), self.bytes + rows.len() as u64);
        Ok(())
    }

    fn open_file(&self) -> io::Result<File> {
        fs::create_dir_all(&self.directory)?;
        File::options()
            .create(true)
            .append(true)
            .mode(0o600)
            .open(self.directory.join(OPEN))
    }

    /// Deletes the file of [`Self::rotate`]. If that fails, it is tried again, and the file is not sealed twice.
    pub fn finish(&mut self) -> io::Result<()> {
        let path = self.directory.join(SEALING);
        let removed = fs::remove_file(&path);
        self.is_sealed = path.exists();
        removed
    }

    /// The file to seal: one that is left from an earlier attempt, or else the open one.
    pub fn rotate(&mut self) -> io::Result<Option<PathBuf>> {
        if self.is_sealed {
            self.finish()?;
        }
        let sealing = self.directory.join(SEALING);
        if sealing.exists() {
            return Ok(Some(sealing));
        }
        if self.bytes == 0 {
            return Ok(None);
        }
        let renamed = fs::rename(self.directory.join(OPEN), &sealing);
        if renamed.is_ok() || !self.directory.join(OPEN).exists() {
            (self.file, self.bytes) = (None, 0);
        }
        renamed.map(|()| Some(sealing))
    }
}
