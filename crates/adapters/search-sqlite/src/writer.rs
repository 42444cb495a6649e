//! Appends rows, each time together with the position of their source, so that a crash loses and doubles none.

mod batch;
mod expiry;
mod open_file;

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde_json::Value as Json;
use trawl_events::Observation;
use trawl_search::plan::{Field, Row};
use trawl_search::row::{Fields, ObservationFields, Sender};

use crate::Error;
use crate::partition::{self, Partition, State};
use crate::stream;
use batch::Batch;
pub use expiry::{Limits, Usage};
use open_file::OpenFile;

/// A larger batch is faster, and takes more memory.
const BATCH_BYTES: usize = 16 << 20;
/// Bounds what a damaged file loses, and the time for which FTS5 collects the rows of a prefix.
const MAX_FILE_BYTES: u64 = 128 << 20;
/// A time in the last day of the calendar leaves no room for its key.
const LAST_TIME: Timestamp = Timestamp::constant(253_402_100_000, 0);

pub struct Writer {
    directory: PathBuf,
    /// Absent until the first commit needs a file, and after damage.
    open: Option<OpenFile>,
    /// As committed, but `whole_since` may be ahead.
    state: State,
    batch: Batch,
    max_file_bytes: u64,
    damage: Vec<Error>,
}

impl Writer {
    /// Continues with the newest file. If that is damaged, the position is that of the newest sound one.
    ///
    /// # Errors
    /// The directory or a sound file cannot be used.
    pub fn open(directory: &Path) -> Result<Self, Error> {
        let created = DirBuilder::new().recursive(true).mode(0o750).create(directory);
        created.map_err(|source| Error::Directory {
            path: directory.into(),
            source,
        })?;
        let mut writer = Self {
            directory: directory.into(),
            open: None,
            state: State::default(),
            batch: Batch::default(),
            max_file_bytes: MAX_FILE_BYTES,
            damage: Vec::new(),
        };
        let (partitions, lost) = partition::list_and_find_loss(directory)?;
        if let Some(error) = lost {
            // The position is that of the file before, so the caller adds the rows again.
            writer.damage.push(error);
            let _ = partition::write_newest(directory, partitions.last().map_or(0, |last| last.number));
        }
        writer.continue_after(partitions)?;
        Ok(writer)
    }

    /// Opens the newest of the files. If that is damaged, takes the state of the newest sound one.
    fn continue_after(&mut self, mut partitions: Vec<Partition>) -> Result<(), Error> {
        let Some(newest) = partitions.pop() else {
            return Ok(());
        };
        match OpenFile::reopen(newest) {
            Ok((file, state, loss)) => {
                self.damage.extend(loss);
                (self.open, self.state) = (Some(file), state);
                return Ok(());
            }
            Err(error) => self.note_damage(error)?,
        }
        for partition in partitions.iter().rev() {
            let state = partition
                .open_to_write()
                .and_then(|connection| State::read(&connection).map_err(partition.error()));
            match state {
                Ok(state) => {
                    self.state = state.carried_over();
                    break;
                }
                Err(error) => self.note_damage(error)?,
            }
        }
        Ok(())
    }

    /// Returns an error that is no damage.
    fn note_damage(&mut self, error: Error) -> Result<(), Error> {
        if !error.is_damage() {
            return Err(error);
        }
        self.damage.push(error);
        Ok(())
    }

    /// What the last commit was given.
    pub fn position(&self) -> Option<&[u8]> {
        self.state.position.as_deref()
    }

    /// The damage that was found since the last call. A damaged file stays until it expires, and searches name it.
    pub fn take_damage(&mut self) -> Vec<Error> {
        std::mem::take(&mut self.damage)
    }

    pub fn add(&mut self, observation: &Observation) {
        self.batch.add(
            &ObservationFields::new(observation),
            observation.event_time.min(LAST_TIME),
        );
    }

    /// Takes lines that [`trawl_search::row`] has written.
    pub fn add_rows(&mut self, sender: &Sender, lines: &[u8]) {
        for row in serde_json::Deserializer::from_slice(lines).into_iter().flatten() {
            let mut fields = Fields::new();
            flatten("", row, &mut fields);
            fields.extend(
                sender
                    .fields()
                    .into_iter()
                    .map(|(field, value)| (field.name().into(), value)),
            );
            if let Some(time) = Row::get(&fields, Field::Time).and_then(|time| time.time()) {
                self.batch
                    .add(&fields, time.clamp(Timestamp::UNIX_EPOCH, LAST_TIME));
            }
        }
    }

    /// The rows that wait for a commit.
    pub fn waiting(&self) -> usize {
        self.batch.len()
    }

    /// Whether the next step should be a commit.
    pub fn is_full(&self) -> bool {
        self.batch.bytes >= BATCH_BYTES
    }

    /// Stores the added rows and the `position` after them, or neither.
    ///
    /// # Errors
    /// The rows still wait, and the next commit stores them. After [`Error::Removed`] the position is void, so open the
    /// directory again.
    pub fn commit(&mut self, position: &[u8], now: Timestamp) -> Result<(), Error> {
        self.open.as_ref().map_or(Ok(()), OpenFile::check_unchanged)?;
        if self.is_file_complete(now) {
            self.close_file();
        }
        match self.write(position, now) {
            Err(error) if error.is_damage() && self.open.take().is_some() => {
                self.damage.push(error);
                self.write(position, now)
            }
            result => result,
        }
    }

    /// Whether the next commit begins a new file. A file has the rows of one day, so that they expire together.
    pub fn is_file_complete(&self, now: Timestamp) -> bool {
        let first_day = self
            .state
            .receipts
            .and_then(|(first, _)| Timestamp::from_microsecond(first).ok().map(stream::day));
        let is_large = self
            .open
            .as_ref()
            .is_some_and(|file| file.partition.bytes() >= self.max_file_bytes);
        first_day.is_some_and(|day| is_large || day != stream::day(now))
    }

    /// What a reader or a full disk keeps in the file's log stays readable there.
    fn close_file(&mut self) {
        if let Some(file) = self.open.take() {
            let _ = file.connection.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)");
        }
    }

    fn write(&mut self, position: &[u8], now: Timestamp) -> Result<(), Error> {
        let file = match &mut self.open {
            Some(file) => file,
            none => {
                self.state = self.state.carried_over();
                none.insert(OpenFile::create(&self.directory, &self.state)?)
            }
        };
        let mut state = State {
            position: Some(position.into()),
            ..self.state.clone()
        };
        let mut write = || {
            let transaction = file.connection.transaction()?;
            self.batch.write(&transaction, &mut state, now.as_microsecond())?;
            state.write(&transaction)?;
            transaction.commit()
        };
        write().map_err(file.partition.error())?;
        self.state = state;
        file.count_commit(self.batch.len() as u64);
        self.batch.clear();
        Ok(())
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.close_file();
    }
}

/// As VictoriaLogs does: the names of nested objects are joined with dots, and every value is text.
fn flatten(name: &str, value: Json, fields: &mut Fields) {
    match value {
        Json::Null => {}
        Json::Object(members) => {
            let prefix = if name.is_empty() {
                String::new()
            } else {
                format!("{name}.")
            };
            members
                .into_iter()
                .for_each(|(key, member)| flatten(&(prefix.clone() + &key), member, fields));
        }
        Json::String(text) => drop(fields.insert(name.into(), text)),
        other => drop(fields.insert(name.into(), other.to_string())),
    }
}
