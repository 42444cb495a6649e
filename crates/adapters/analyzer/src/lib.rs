//! Runs Suricata and Zeek, reads their logs, and judges their health.
#![forbid(unsafe_code)]

mod blindness;
pub mod external;
pub mod home_networks;
mod intake;
#[cfg(feature = "managed")]
pub mod logs;
#[cfg(feature = "managed")]
pub mod managed;
pub mod mutes;
#[cfg(feature = "managed")]
mod note;
pub mod replay;
pub mod settings;
pub mod statistics;
pub mod timed_message;
