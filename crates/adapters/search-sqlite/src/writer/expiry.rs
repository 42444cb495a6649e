//! Deletes the oldest files. Their age counts from when they were written, so no date in a log keeps or removes one.

use std::fs;

use jiff::Timestamp;

use super::{MAX_FILE_BYTES, Writer};
use crate::Error;
use crate::partition::{self, Partition, State};
use crate::stream::Stream;

/// The size is split into at least so many files, so that deleting one keeps most rows.
const MIN_FILES: u64 = 8;
/// The log of the newest file takes a few MiB by itself.
const MIN_FILE_BYTES: u64 = 8 << 20;

pub struct Limits<'a> {
    /// Takes the time at which a file was last written.
    pub is_expired: &'a dyn Fn(Timestamp) -> bool,
    pub max_bytes: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    pub bytes: u64,
    /// When the oldest rows were written.
    pub written_since: Option<Timestamp>,
}

/// The times of one file.
struct Times {
    first_write: Option<Timestamp>,
    last_write: Timestamp,
    newest_row: Option<Timestamp>,
}

impl Times {
    /// A damaged file has only the time of its last change.
    fn of(file: &Partition) -> Self {
        let read = || {
            let connection = file.open_to_read().ok()?;
            let (first, last) = State::read(&connection).ok()?.receipts?;
            Some(Self {
                first_write: Timestamp::from_microsecond(first).ok(),
                last_write: Timestamp::from_microsecond(last).ok()?,
                newest_row: Stream::read_all(&connection)
                    .ok()?
                    .iter()
                    .map(|stream| stream.newest)
                    .max(),
            })
        };
        read().unwrap_or_else(|| {
            let changed = fs::metadata(&file.path).and_then(|file| file.modified()).ok();
            let changed = changed.and_then(|time| time.try_into().ok());
            Self {
                first_write: None,
                last_write: changed.unwrap_or(Timestamp::UNIX_EPOCH),
                newest_row: changed,
            }
        })
    }
}

impl Writer {
    /// Keeps the newest file in any case, because it has the position.
    ///
    /// # Errors
    /// A file cannot be listed or deleted.
    pub fn expire(&mut self, limits: &Limits, now: Timestamp) -> Result<Usage, Error> {
        self.max_file_bytes = (limits.max_bytes / MIN_FILES).clamp(MIN_FILE_BYTES, MAX_FILE_BYTES);
        let files = partition::list(&self.directory)?;
        let mut bytes: u64 = files.iter().map(Partition::bytes).sum();
        for (index, file) in files.iter().enumerate() {
            let mut times = Times::of(file);
            // A clock that was ahead must not keep this file for longer than the later ones.
            let mut writes = std::iter::once(times.last_write)
                .chain(files[index + 1..].iter().map(|later| Times::of(later).last_write));
            times.last_write = writes.find(|time| *time <= now).unwrap_or(now);
            if index + 1 == files.len()
                || (bytes <= limits.max_bytes && !(limits.is_expired)(times.last_write))
            {
                return Ok(Usage {
                    bytes,
                    written_since: times.first_write,
                });
            }
            // Later files have connections that began earlier, and these must not make that time look stored.
            self.state.whole_since = self
                .state
                .whole_since
                .max(times.newest_row.min(Some(times.last_write)));
            if let Some((_, connection)) = &self.open {
                // On a full disk, the first commit after the deletion writes the state.
                let _ = self.state.write(connection);
            }
            bytes = bytes.saturating_sub(file.bytes());
            file.delete()?;
        }
        Ok(Usage::default())
    }
}
