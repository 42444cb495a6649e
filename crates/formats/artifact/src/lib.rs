//! Formats of a capture: manifest, annex, progress records, object keys; verification of the capture file.
#![forbid(unsafe_code)]

pub mod alert_match;
pub mod annex;
pub mod archive;
pub mod audit_action;
pub mod audit_message;
pub mod context;
pub mod event_comment;
pub mod join;
pub mod keys;
pub mod manifest;
pub mod omission;
pub mod outcome;
pub mod progress;
pub mod range;
pub mod shortfall;
pub mod signature;
pub mod trigger_flow;
pub mod trigger_packet;
pub mod verdict;
pub mod verify;

pub use verify::{Measured, Mismatch, Verifier, VerifyError, VerifyReport};
