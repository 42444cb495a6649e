//! Stored captures: everything that reads, verifies or deletes them.

mod annex;
mod compare;
mod confirmations;
mod delete;
mod queue;
mod verify;

pub use annex::{read_annex, write_annex};
pub use delete::{delete, delete_or_fail, is_empty};
pub use queue::VerificationQueue;
pub use verify::{ExpectedArtifact, verify};
