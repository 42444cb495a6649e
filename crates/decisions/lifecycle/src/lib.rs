//! State machines of CaptureJob, its retention, NetworkTap and PortMirror: facts in, decision out.
//!
//! Nothing here talks to a cluster, a store or a clock. A reconciler gathers facts, calls [`capture::decide`],
//! [`retention::decide`], [`tap::decide`] or [`mirror::decide`], and applies the decision.
#![forbid(unsafe_code)]

pub mod capture;
mod capture_status;
pub mod claim;
pub mod heartbeats;
pub mod mirror;
pub mod retention;
mod store_node;
pub mod tap;
pub mod timing;
