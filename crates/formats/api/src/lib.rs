//! The four Trawl resources: types, closed enums, conditions, validation and CRD generation.
//!
//! `docs/reference/api.md` is generated from this crate and specifies the API.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod common;
pub mod conditions;
pub mod crds;
pub mod drill;
pub mod gateway;
pub mod limits;
pub mod names;
pub mod quantities;
pub mod reference;
pub mod schema;
pub mod validation;
pub mod webhooks;

mod archive_status;
mod capture_job;
mod capture_job_status;
mod capture_policy;
mod kind;
mod legal_hold;
mod messages;
mod mute;
mod network_tap;
mod network_tap_status;
mod port_mirror;
#[cfg(test)]
mod wire_name_tests;

pub use archive_status::*;
pub use capture_job::*;
pub use capture_job_status::*;
pub use capture_policy::*;
pub use common::*;
pub use conditions::{ConditionType, Reason};
pub use kind::Kind;
pub use legal_hold::{LegalHold, LegalHoldError, MAX_HOLD_REASON_BYTES};
pub use mute::*;
pub use network_tap::*;
pub use network_tap_status::*;
pub use port_mirror::*;
pub use quantities::{ByteSize, GoDuration, counter};
pub use trawl_artifact::outcome::{FailureReason, Outcome, StopReason};
pub use trawl_text::sanitize;
pub use trawl_text::{MAX_MESSAGE_BYTES, clean};
pub use validation::FieldProblem;
