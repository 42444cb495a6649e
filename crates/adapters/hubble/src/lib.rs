//! Client of Hubble Relay: follows the packets that Cilium drops, resumes after outages, and reports gaps.
#![forbid(unsafe_code)]

mod cursor;
pub mod flow;
mod follow;
mod nodes;
mod relay;

#[allow(
    unused_qualifications,
    clippy::all,
    clippy::pedantic,
    clippy::allow_attributes_without_reason,
    reason = "generated"
)]
mod proto {
    tonic::include_proto!("grpc.health.v1");
    tonic::include_proto!("observer");

    /// Values of `Node::state` and `NodeStatus::state`.
    pub const NODE_CONNECTED: i32 = 1;
    pub const NODE_ERROR: i32 = 4;
    /// A value of `Flow::traffic_direction`.
    pub const EGRESS: i32 = 2;
}

pub use cursor::Cursor;
pub use follow::{Update, follow};
pub use relay::RelayConfig;
