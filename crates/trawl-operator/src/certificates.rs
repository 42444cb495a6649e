//! Certificates that the operator issues and rotates itself, for its webhooks, the audit sink and its clients, and the worker.

pub mod audit_sink;
mod issued;
pub mod rotation;
mod secrets;
mod state;
#[cfg(test)]
mod tests;
pub mod webhook;
pub mod worker;
