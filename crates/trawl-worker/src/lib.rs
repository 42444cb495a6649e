//! The event worker: receives the alerts of sensors.
//!
//! [`authenticate`] finds the tap and node of a token, [`batch`] checks that every alert is of them, and [`ingest`] stores
//! the alerts before it acknowledges them.
#![forbid(unsafe_code)]

pub mod authenticate;
pub mod batch;
pub mod ingest;
mod refusal;

pub use refusal::Refusal;
