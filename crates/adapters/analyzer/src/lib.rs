//! Runs Suricata and Zeek, reads their logs, and judges their health.
#![forbid(unsafe_code)]

mod blindness;
pub mod external;
mod intake;
#[cfg(feature = "managed")]
pub mod logs;
#[cfg(feature = "managed")]
pub mod managed;
pub mod settings;
pub mod statistics;
pub mod timed_message;
