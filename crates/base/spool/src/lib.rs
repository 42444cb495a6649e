//! A bounded queue of batches on disk that survives a crash.
//!
//! Each batch is a file that is named by its sequence number, and gets that name only when it is flushed.
#![forbid(unsafe_code)]

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use trawl_util::{Flush, replace_file_with};

/// Files take whole blocks of the disk.
const BLOCK_BYTES: u64 = 4096;

/// Why a batch is not in the spool.
#[derive(Debug, thiserror::Error)]
pub enum PushError {
    #[error("the spool is full")]
    Full,
    #[error("cannot write to the spool: {0}")]
    Write(#[from] io::Error),
}

/// The queue in one directory, for one process at a time.
#[derive(Debug)]
pub struct Spool {
    directory: PathBuf,
    suffix: &'static str,
    max_bytes: u64,
    used_bytes: u64,
    /// Length of each batch, by sequence number.
    batches: BTreeMap<u64, u64>,
    next: u64,
}

/// The oldest batches, joined.
#[derive(Debug, Default)]
pub struct Front {
    pub bytes: Vec<u8>,
    sequences: Vec<u64>,
}

impl Spool {
    /// Opens or creates a spool that takes at most `max_bytes` of the disk.
    ///
    /// # Errors
    /// The directory cannot be created or read.
    pub fn open(directory: &Path, max_bytes: u64) -> io::Result<Self> {
        Self::open_with_suffix(directory, ".jsonl", max_bytes)
    }

    /// The same for batches that are no JSON lines.
    ///
    /// # Errors
    /// The directory cannot be created or read.
    pub fn open_with_suffix(directory: &Path, suffix: &'static str, max_bytes: u64) -> io::Result<Self> {
        fs::create_dir_all(directory)?;
        let mut batches = BTreeMap::new();
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let name = entry.file_name();
            if let Some(sequence) = name
                .to_str()
                .and_then(|name| name.strip_suffix(suffix)?.parse::<u64>().ok())
            {
                batches.insert(sequence, entry.metadata()?.len());
            }
        }
        Ok(Self {
            used_bytes: batches
                .values()
                .map(|length| length.next_multiple_of(BLOCK_BYTES))
                .sum(),
            next: batches.last_key_value().map_or(0, |(last, _)| last + 1),
            batches,
            ..Self::empty(directory, suffix, max_bytes)
        })
    }

    /// A spool in a directory that cannot be opened now. Each push tries to create it.
    pub fn empty(directory: &Path, suffix: &'static str, max_bytes: u64) -> Self {
        Self {
            directory: directory.into(),
            suffix,
            max_bytes,
            used_bytes: 0,
            batches: BTreeMap::new(),
            next: 0,
        }
    }

    /// What the batches take of the disk.
    pub fn used_bytes(&self) -> u64 {
        self.used_bytes
    }

    /// The numbers of the batches, the oldest first.
    pub fn sequences(&self) -> Vec<u64> {
        self.batches.keys().copied().collect()
    }

    /// The number that the next batch gets.
    pub fn next_sequence(&self) -> u64 {
        self.next
    }

    /// Appends a batch and flushes it to the disk.
    ///
    /// # Errors
    /// The batch is not stored; older ones are unchanged.
    pub fn push(&mut self, batch: &[u8]) -> Result<(), PushError> {
        let length = batch.len() as u64;
        let used_bytes = self.used_bytes + length.next_multiple_of(BLOCK_BYTES);
        if used_bytes > self.max_bytes {
            return Err(PushError::Full);
        }
        fs::create_dir_all(&self.directory)?;
        let partial = self.directory.join("partial");
        let (path, flush) = (self.path(self.next), Flush::FileAndDirectory);
        replace_file_with(&path, &partial, 0o600, flush, |file| file.write_all(batch))?;
        self.batches.insert(self.next, length);
        (self.used_bytes, self.next) = (used_bytes, self.next + 1);
        Ok(())
    }

    /// The oldest batch, and those after it that fit into `max_bytes` with it. They stay until they are removed.
    ///
    /// # Errors
    /// A batch cannot be read.
    pub fn front(&self, max_bytes: usize) -> io::Result<Option<Front>> {
        let mut front = Front::default();
        for (&sequence, &length) in &self.batches {
            if !front.sequences.is_empty() && front.bytes.len() + length as usize > max_bytes {
                break;
            }
            front.bytes.extend(self.read(sequence)?);
            front.sequences.push(sequence);
        }
        Ok((!front.sequences.is_empty()).then_some(front))
    }

    /// Deletes these batches.
    ///
    /// # Errors
    /// A file cannot be deleted.
    pub fn remove(&mut self, front: &Front) -> io::Result<()> {
        front
            .sequences
            .iter()
            .try_for_each(|sequence| self.delete(*sequence))
    }

    /// One batch. It is empty when its file is gone.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read(&self, sequence: u64) -> io::Result<Vec<u8>> {
        unless_missing(fs::read(self.path(sequence)))
    }

    /// The first `max_bytes` of a batch.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read_start(&self, sequence: u64, max_bytes: u64) -> io::Result<Vec<u8>> {
        let mut start = Vec::new();
        File::open(self.path(sequence))?
            .take(max_bytes)
            .read_to_end(&mut start)?;
        Ok(start)
    }

    /// Deletes one batch.
    ///
    /// # Errors
    /// The file cannot be deleted.
    pub fn delete(&mut self, sequence: u64) -> io::Result<()> {
        unless_missing(fs::remove_file(self.path(sequence)))?;
        self.used_bytes -= self
            .batches
            .remove(&sequence)
            .unwrap_or(0)
            .next_multiple_of(BLOCK_BYTES);
        Ok(())
    }

    fn path(&self, sequence: u64) -> PathBuf {
        self.directory.join(format!("{sequence:020}{}", self.suffix))
    }
}

/// A batch that was deleted by hand must not block those after it.
fn unless_missing<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(T::default()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pop(spool: &mut Spool, max_bytes: usize) -> Vec<u8> {
        let front = spool.front(max_bytes).unwrap().unwrap();
        spool.remove(&front).unwrap();
        front.bytes
    }

    #[test]
    fn batches_stay_in_order_across_restarts_until_removed() {
        let directory = tempfile::tempdir().unwrap();
        let open = || Spool::open(directory.path(), 1 << 20).unwrap();
        for batch in [b"a\n", b"b\n", b"c\n"] {
            open().push(batch).unwrap();
            fs::write(directory.path().join("partial"), "cut off by a cra").unwrap();
        }
        assert_eq!(open().front(0).unwrap().unwrap().bytes, b"a\n");
        assert_eq!(pop(&mut open(), 5), b"a\nb\n");
        assert_eq!(pop(&mut open(), 5), b"c\n");
        assert!(open().front(5).unwrap().is_none());
    }

    #[test]
    fn full_spool_keeps_the_oldest_batches() {
        let directory = tempfile::tempdir().unwrap();
        let mut spool = Spool::open(directory.path(), 2 * BLOCK_BYTES).unwrap();
        spool.push(b"a").unwrap();
        spool.push(b"b").unwrap();
        assert!(matches!(spool.push(b"c"), Err(PushError::Full)));
        assert_eq!(pop(&mut spool, 1), b"a");
        fs::remove_dir_all(&directory).unwrap();
        spool.push(b"d").unwrap();
        assert_eq!((pop(&mut spool, 9), spool.used_bytes()), (b"d".to_vec(), 0));
    }
}
