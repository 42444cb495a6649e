//! Authorised downloads of captures, and searches for observations.
//!
//! [`authorize`] decides whether a caller may download an artifact now, with the checks in [`checks`] and the services in
//! [`backend`]. [`search`] decides on searches. [`http`] turns a decision into a response.
#![forbid(unsafe_code)]

pub mod audit;
pub mod authorize;
pub mod backend;
pub mod checks;
pub mod decision_log;
pub mod error;
pub mod http;
pub mod metrics;
pub mod range;
pub mod rate_limit;
pub mod request;
pub mod request_id;
pub mod run;
pub mod search;
mod sources;
pub mod tickets;

pub use trawl_serve::tls;
