//! The controllers of NetworkTaps and CaptureJobs, and the webhooks of all four kinds.
//!
//! A reconciler gathers facts, calls `trawl-lifecycle` for a decision, records it and applies it. Only the leader among
//! the replicas runs the controllers, the retention and the sweep; all replicas serve the webhooks and the audit sink.
#![forbid(unsafe_code)]

pub mod archive_key;
pub mod artifact;
pub mod audit;
pub mod cached_job;
pub mod capture;
pub(crate) mod capture_status;
pub mod certificates;
pub mod cli;
mod config_map;
pub mod context;
pub mod controllers;
pub mod dependents;
pub mod error;
mod job_list;
pub mod leader_election;
pub mod metrics;
pub mod notifications;
mod patch;
pub mod pod;
mod policy;
pub mod retention;
pub mod search_password;
pub mod signing_key;
pub mod store_node;
pub mod sweep;
pub mod tap;
mod uninstall;
pub mod webhook;
