//! The audit record `trawl.audit/v1`, and the ledgers that store it.
//!
//! A privileged act is allowed only after its record is committed: [`Ledger::commit`] returns when the record is
//! durable.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod encoding;
mod health;
mod index;
mod local;
mod object;
mod record;
pub mod sink;
mod verify;
mod writer;

pub use health::LedgerHealth;
pub use local::{LocalLedger, Opened};
pub use object::{
    Bucket, BucketError, BucketReport, COMPLETE_EVERY, CheckedLedger, Completed, Finding, Locks,
    ObjectLedger, record_key, time_of,
};
pub use record::{Action, Actor, Admission, Decision, Entry, Record, Resource, SCHEMA};
pub use sink::SinkClient;
pub use verify::{LedgerReport, VerifyError, read_records, verify, verify_reader};

#[cfg(test)]
mod tests;

/// Stores audit records.
#[async_trait::async_trait]
pub trait Ledger: Send + Sync {
    /// Commits an entry and returns the stored record. A second commit with the same stable key and the same content
    /// returns the first record; with other content it is a conflict.
    ///
    /// # Errors
    /// The record may not be stored: the act must not happen.
    async fn commit(&self, entry: Entry) -> Result<Record, LedgerError>;

    /// Whether a record with this stable key was committed, or its commit has begun.
    ///
    /// # Errors
    /// The ledger is unavailable, or cannot be searched.
    async fn contains(&self, _stable_key: &str) -> Result<bool, LedgerError> {
        Err(LedgerError::Unavailable("this ledger cannot be searched".into()))
    }

    /// Checks that the ledger can be reached and that its last commit did not fail.
    ///
    /// # Errors
    /// Why records cannot be committed.
    async fn health(&self) -> Result<(), LedgerError>;
}

/// Why a record was not committed.
#[derive(Debug, thiserror::Error)]
pub enum LedgerError {
    /// The stable key belongs to a record with other content.
    #[error("the audit ledger already contains a different record for this request")]
    Conflict,
    /// The ledger cannot be written now.
    #[error("the audit ledger is unavailable: {0}")]
    Unavailable(String),
}
