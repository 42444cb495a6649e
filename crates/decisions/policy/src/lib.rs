//! CapturePolicy: which event becomes a capture, and what the policy's status says.
//!
//! [`decide`] is the decision for one event and one policy. The [`Engine`] applies it to many of both, and is the same in
//! the worker, in a sensor that places reservations, in a dry run, and on one machine. A policy's filter is a [`Template`].
//!
//! Nothing here talks to a cluster, a store or a clock.
#![forbid(unsafe_code)]

pub mod archive;
mod archive_condition;
pub mod backlog;
pub mod clock;
mod completeness;
mod decide;
mod decision_row;
pub mod drill;
mod engine;
pub mod file;
mod filter;
mod history;
mod index;
mod job;
mod job_record;
mod join;
mod known_events;
mod limits;
pub mod one_machine;
pub mod orders;
mod outcome;
mod reach;
mod resolved;
pub mod sources;
pub mod status;
mod template;
#[cfg(test)]
mod tests;
mod threshold;
mod wanted;
mod window;
pub mod witness;

pub use decide::decide;
pub use engine::{Counts, Engine, FailedDecision};
pub use filter::{RenderedFilter, flow_filter, selects_by_ports};
pub use history::DecisionHistory;
pub use job::{fingerprint, omit_description, trigger_snapshot};
pub use join::JoinWait;
pub use limits::{Limit, Rule};
pub use outcome::{Failure, Mismatch, Outcome};
pub use resolved::{Policy, Problem, ResolvedTap};
pub use template::placeholder::Placeholder;
pub use template::specimen::{Checked, Event, Family, SpecimenError, check, describe};
pub use template::values::{AddressForm, Values};
pub use template::{RenderError, Template, TemplateError};
pub use trawl_events::values::{Address, Port, Protocol, Severity, ValueError};
