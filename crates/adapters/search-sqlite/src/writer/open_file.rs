//! The file that the writer appends to, and the checks that searches still find what it writes.

use std::path::Path;

use rusqlite::Connection;

use crate::Error;
use crate::partition::{self, Inodes, Partition, State};
use crate::stream::Stream;

pub struct OpenFile {
    pub partition: Partition,
    pub connection: Connection,
    committed_rows: u64,
    /// When the file was opened.
    inodes: Inodes,
    /// Of the database without its log, at the last commit. It only grows.
    length: u64,
}

impl OpenFile {
    /// Begins the next file of the directory.
    pub fn create(directory: &Path, state: &State) -> Result<Self, Error> {
        let number = partition::list(directory)?
            .last()
            .map_or(1, |newest| newest.number + 1);
        let partition = Partition::create(directory, number, state)?;
        let connection = partition
            .open_to_write()
            .inspect_err(|_| drop(partition.delete()))?;
        let _ = partition::write_newest(directory, number);
        Ok(Self::new(partition, connection, 0))
    }

    /// Checks every page. Also returns the file's state, and the error for committed rows that are missing.
    pub fn reopen(partition: Partition) -> Result<(Self, State, Option<Error>), Error> {
        let connection = partition.open_to_write()?;
        partition.check_pages(&connection)?;
        let state = State::read(&connection).map_err(partition.error())?;
        let streams = Stream::read_all(&connection).map_err(partition.error())?;
        let rows = Stream::total_rows(&streams).unsigned_abs();
        // The position went back with lost rows, so the caller adds them again.
        let loss = partition
            .check_row_count(partition.read_row_count(), &streams)
            .err();
        if loss.is_some() {
            // On a full disk, searches name the loss until the next commit.
            let _ = partition.write_row_count(rows);
        }
        Ok((Self::new(partition, connection, rows), state, loss))
    }

    fn new(partition: Partition, connection: Connection, committed_rows: u64) -> Self {
        Self {
            inodes: partition.inodes(),
            length: partition.length(),
            partition,
            connection,
            committed_rows,
        }
    }

    /// Fails if the file was removed, replaced or truncated. SQLite would go on writing rows that no search finds.
    pub fn check_unchanged(&self) -> Result<(), Error> {
        match self.partition.inodes() == self.inodes && self.partition.length() >= self.length {
            true => Ok(()),
            false => Err(Error::Removed(self.partition.path.clone())),
        }
    }

    pub fn count_commit(&mut self, rows: u64) {
        self.committed_rows += rows;
        self.length = self.partition.length();
        // The rows are stored even if this fails.
        let _ = self.partition.write_row_count(self.committed_rows);
    }
}
