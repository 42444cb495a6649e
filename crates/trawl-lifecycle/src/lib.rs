//! State machines of CaptureJob, its retention, NetworkTap, CapturePolicy and PortMirror: facts in, decision out.
//!
//! Nothing here talks to a cluster, a store or a clock. A reconciler gathers facts, calls [`capture::decide`],
//! [`retention::decide`], [`tap::decide`], [`policy::decide`] or [`mirror::decide`], and applies the decision.
#![forbid(unsafe_code)]

pub mod capture;
mod capture_status;
pub mod claim;
mod clock;
pub mod heartbeats;
pub mod mirror;
pub mod policy;
pub mod retention;
pub mod tap;
pub mod timing;
