//! Records of Suricata, Zeek and Hubble, and the observations and events that they become.
//!
//! A [`Normalizer`] takes one line of a log and returns an [`Observation`], [`Statistics`] or a [`Rejection`]. The JSON
//! Schema of observations, `docs/observation.schema.json`, is generated from their types, which hold no invalid value.
#![forbid(unsafe_code)]

mod addressless;
pub mod category;
pub mod details;
pub mod drop_reason;
mod duplicates;
mod eve;
pub mod event;
mod extra_logs;
mod fields;
pub mod gap;
pub mod hubble;
pub mod metadata;
mod normalizer;
pub mod observation;
mod other_flows;
pub mod pod;
pub mod push;
mod record;
pub mod references;
#[cfg(test)]
mod tests;
pub mod text;
mod time;
pub mod values;
mod zeek;

pub use addressless::AddresslessAlert;
pub use eve::{AlertPayload, Blindness, LoggedFrame, PROTOCOL_LOGS, without_prefix};
pub use extra_logs::{DEFAULT_ZEEK_LOGS, Retained};
pub use normalizer::{Counters, Format, Normalized, Normalizer, Origin};
pub use observation::Observation;
pub use record::{Rejection, Statistics};
pub use zeek::reporter::{Diagnostic, Location, Subject};
