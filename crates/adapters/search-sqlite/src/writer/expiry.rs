//! Deletes the oldest files. Their age counts from when they were written, so no date in a log keeps or removes one.

use jiff::Timestamp;
use trawl_search::delivery::Span;

use super::{MAX_FILE_BYTES, Writer};
use crate::Error;
use crate::partition::{self, Partition, State};
use crate::stream::Stream;

/// A larger step in the numbers comes from a file that was named by hand.
const MAX_MISSING: u64 = 1000;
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
    writes: Span,
    newest_row: Option<Timestamp>,
}

impl Times {
    /// `None` for a file that is damaged or empty.
    fn of(file: &Partition) -> Option<Self> {
        let connection = file.open_to_read().ok()?;
        let (first, last) = State::read(&connection).ok()?.receipts?;
        Some(Self {
            writes: Span {
                first: Timestamp::from_microsecond(first).ok()?,
                last: Timestamp::from_microsecond(last).ok()?,
            },
            newest_row: Stream::read_all(&connection)
                .ok()?
                .iter()
                .map(|stream| stream.newest)
                .max(),
        })
    }
}

impl Writer {
    /// Puts an empty file in the place of each that is missing between two others. Returns when their rows were written.
    ///
    /// # Errors
    /// A file cannot be listed or made.
    pub fn replace_missing(&self, now: Timestamp) -> Result<Vec<Span>, Error> {
        let (files, mut spans) = (partition::list(&self.directory)?, Vec::new());
        for later in 1..files.len() {
            let numbers = files[later - 1].number + 1..files[later].number;
            if !(1..=MAX_MISSING).contains(&(numbers.end.saturating_sub(numbers.start))) {
                continue;
            }
            for number in numbers {
                Partition::create(&self.directory, number, &State::default())?;
            }
            let first = files[..later]
                .iter()
                .rev()
                .find_map(Times::of)
                .map(|times| times.writes.last);
            let last = files[later..]
                .iter()
                .find_map(Times::of)
                .map_or(now, |times| times.writes.first);
            spans.push(Span::at(first.unwrap_or(Timestamp::UNIX_EPOCH)).union(Span::at(last)));
        }
        Ok(spans)
    }

    /// Keeps the newest file in any case, because it has the position.
    ///
    /// # Errors
    /// A file cannot be listed or deleted.
    pub fn expire(&mut self, limits: &Limits, now: Timestamp) -> Result<Usage, Error> {
        self.max_file_bytes = (limits.max_bytes / MIN_FILES).clamp(MIN_FILE_BYTES, MAX_FILE_BYTES);
        let files = partition::list(&self.directory)?;
        let mut bytes: u64 = files.iter().map(Partition::bytes).sum();
        for (index, file) in files.iter().enumerate() {
            // A file without times, or with those of a clock that was ahead, stays no longer than the next one.
            let mut times = files[index..].iter().filter_map(Times::of);
            let times = times.find(|times| times.writes.last <= now);
            let is_expired = times
                .as_ref()
                .is_some_and(|times| (limits.is_expired)(times.writes.last));
            if index + 1 == files.len() || (bytes <= limits.max_bytes && !is_expired) {
                return Ok(Usage {
                    bytes,
                    written_since: times.map(|times| times.writes.first),
                });
            }
            // Later files have connections that began earlier, and these must not make that time look stored.
            let newest = times.map_or(Some(now), |times| times.newest_row.min(Some(times.writes.last)));
            self.state.whole_since = self.state.whole_since.max(newest);
            if let Some(file) = &self.open {
                // On a full disk, the first commit after the deletion writes the state.
                let _ = self.state.write(&file.connection);
            }
            bytes = bytes.saturating_sub(file.bytes());
            file.delete()?;
        }
        Ok(Usage::default())
    }
}
