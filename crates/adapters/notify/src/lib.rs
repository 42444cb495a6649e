//! Notifications of severe alerts, finished captures and blind sensors.
//!
//! Nothing calls the sender. It polls what the capturing programs have recorded, so it cannot delay a capture, and finds
//! what has happened while it was stopped. [`State`] decides what is new and keeps the queue, `sender` delivers it, and a
//! `sender::Source` connects both to a cluster or to one machine.
#![forbid(unsafe_code)]

mod alerts;
mod capture;
#[cfg(feature = "send")]
pub mod cli;
#[cfg(feature = "send")]
pub mod client;
pub mod format;
mod message;
mod outages;
mod refusals;
pub mod report;
#[cfg(feature = "send")]
pub mod sender;
mod state;

pub use alerts::{ALERTS_CONFIG_MAP, AlertDigest, DIGEST_FILE, RuleAlerts};
pub use capture::{CaptureResult, FinishedCapture};
pub use message::{Message, MessageKind};
pub use outages::TapCoverage;
pub use state::{CONFIG_MAP, QUEUE_CONFIG_MAP, Rejection, STATE_FILE, State};
