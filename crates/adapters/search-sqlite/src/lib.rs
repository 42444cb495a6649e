//! A directory of SQLite files as a store of rows: `docs/contributing/formats/records.md`.
//!
//! One [`Writer`] appends to the newest file, and expires whole files. Any number of [`Store`]s read, and need no right to
//! write. A plan becomes one bound statement for each file, which selects candidates by their time and by an index of
//! terms. The plan's predicate then tests each candidate, so the index never decides what a filter means.
#![deny(unsafe_code)]

mod checksums;
mod columns;
mod counter;
mod partition;
mod section;
mod store;
mod stream;
mod terms;
#[cfg(test)]
mod tests;
mod writer;

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use rusqlite::ErrorCode;

pub use store::Store;
pub use writer::{Limits, Usage, Writer};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot use {}: {source}", .path.display())]
    Directory { path: PathBuf, source: io::Error },
    #[error("{}: {source}", .path.display())]
    Database { path: PathBuf, source: rusqlite::Error },
    #[error("{} has format {version}, which only a newer Trawl reads", .path.display())]
    Newer { path: PathBuf, version: u32 },
    #[error("{}: its last {rows} records are missing, because its -wal file was damaged or removed", .path.display())]
    LostRows { path: PathBuf, rows: u64 },
    #[error("{}: its last records may be missing, because its -rows file was removed or cannot be read", .0.display())]
    LostCount(PathBuf),
    #[error("{} was moved or deleted", .0.display())]
    LostFile(PathBuf),
    #[error("no file of the records can be read: {0}")]
    Unreadable(String),
    #[error("no readable file has this record, but it may be in {0}")]
    MayBeInDamage(String),
    #[error("{} was moved, deleted or truncated while it was written", .0.display())]
    Removed(PathBuf),
    #[error("the search of the records did not end within {} s", .0.as_secs())]
    TimedOut(Duration),
}

impl Error {
    /// Whether the content of a file is wrong, so that a later attempt would fail too.
    fn is_damage(&self) -> bool {
        match self {
            Self::Database { source, .. } => matches!(
                source.sqlite_error_code(),
                None | Some(
                    ErrorCode::DatabaseCorrupt
                        | ErrorCode::NotADatabase
                        | ErrorCode::ConstraintViolation
                        | ErrorCode::Unknown
                )
            ),
            _ => false,
        }
    }
}
