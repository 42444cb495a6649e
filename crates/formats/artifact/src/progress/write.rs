//! Writes progress records atomically.

use std::fs::{File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use jiff::Timestamp;

use super::{MAX_RECORD_BYTES, PROGRESS_SCHEMA, ProgressBody, ProgressError, ProgressRecord, Slot, read};

/// Writes the records of one job into one directory.
#[derive(Clone, Debug)]
pub struct ProgressWriter {
    directory: PathBuf,
    job_uid: String,
}

impl ProgressWriter {
    /// `directory` must exist and be on one file system.
    pub fn new(directory: impl Into<PathBuf>, job_uid: impl Into<String>) -> Self {
        Self {
            directory: directory.into(),
            job_uid: job_uid.into(),
        }
    }

    /// Writes a record to a temporary name, syncs it, and links it to its final name. Never replaces a record.
    pub fn write(&self, body: ProgressBody, now: Timestamp) -> Result<(), ProgressError> {
        let Slot { sequence, file } = body.slot();
        let record = ProgressRecord {
            schema: PROGRESS_SCHEMA.into(),
            job_uid: self.job_uid.clone(),
            sequence,
            recorded_at: now,
            body,
        };
        read::check_record(&record, file, sequence, &self.job_uid)?;
        let bytes =
            serde_json::to_vec(&record).map_err(|source| ProgressError::Malformed { file, source })?;
        if bytes.len() as u64 > MAX_RECORD_BYTES {
            return Err(ProgressError::TooLarge { file });
        }
        self.place(file, &bytes).map_err(|source| match source.kind() {
            io::ErrorKind::AlreadyExists => ProgressError::AlreadyWritten { file },
            _ => ProgressError::Io { file, source },
        })
    }

    fn place(&self, file: &str, bytes: &[u8]) -> io::Result<()> {
        let mut out = tempfile::Builder::new()
            .permissions(Permissions::from_mode(0o640))
            .tempfile_in(&self.directory)?;
        out.write_all(bytes)?;
        out.as_file().sync_all()?;
        out.persist_noclobber(self.directory.join(file))?;
        File::open(&self.directory)?.sync_all()
    }
}
