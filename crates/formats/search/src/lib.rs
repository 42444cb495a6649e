//! Searches for observations, without the engine that runs them.
//!
//! | module | has |
//! |---|---|
//! | [`filter`], [`request`] | what a user asks the gateway, as typed values and as a URL |
//! | [`typed`] | the same as people type and paste it |
//! | [`answer`] | what the gateway answers |
//! | [`plan`] | what a search asks of a store, whichever that is |
//! | [`archives`] | how the sensors' archives add the alerts that the engine lacks |
//! | [`hunt`] | searches for many indicators, and with rules |
//! | [`join`] | which records belong to an alert or a connection |
//! | [`timeline`] | the minutes around a record, and which of their rows are shown |
//! | [`row`] | how observations, decisions, archive outcomes, gaps and blind periods are stored in the engine |
//! | [`delivery`], [`backlog`] | how sensors hand rows to the worker, and learn that they are on the engine's disk |
#![forbid(unsafe_code)]

pub mod answer;
pub mod archives;
pub mod backlog;
pub mod delivery;
pub mod filter;
pub mod hunt;
pub mod join;
pub mod plan;
pub mod request;
pub mod row;
pub mod timeline;
pub mod typed;

pub use filter::Filter;
pub use request::Request;

/// The RBAC resource, in the API group of Trawl, that a search needs [`VERB`] on. No object stands behind it.
pub const RESOURCE: &str = "observations";
pub const VERB: &str = "list";
