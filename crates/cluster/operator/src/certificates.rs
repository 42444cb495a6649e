//! Certificates that the operator issues and rotates itself, for its webhooks, the audit sink and its clients, the worker, the
//! gateway and the search engine.

pub mod audit_sink;
pub mod gateway;
mod issued;
mod published;
pub mod rotation;
pub mod search_engine;
pub(crate) mod secrets;
mod state;
#[cfg(test)]
mod tests;
pub mod webhook;
pub mod worker;
