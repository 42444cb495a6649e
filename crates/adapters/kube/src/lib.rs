//! Kubernetes client set-up, server-side apply, leader election and Events, shared by the programs.
#![forbid(unsafe_code)]

pub mod admission;
pub mod apply;
pub mod client;
pub mod events;
pub mod finalizer;
pub mod lease;
pub mod status;
pub mod targets;
pub mod watch;
