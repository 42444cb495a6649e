//! How the sensors of a large tap hand their reports to the worker, which writes many of them with one request.
//!
//! The API server decodes, validates and stores the whole tap for each write. With a write for each sensor, that work grows
//! with the square of the nodes.

use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};
use trawl_api::{NetworkTap, TargetStatus};

/// Path to which a sensor posts a [`Report`]. The answer is [`Stored`].
pub const PATH: &str = "/v1/reports";
/// The sensors of a tap with at most this many nodes write their reports themselves.
const MAX_DIRECT_NODES: i32 = 16;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Report {
    pub target: TargetStatus,
    /// Whether more than counters and times have changed. Other reports wait for those of further nodes.
    pub urgent: bool,
}

/// Confirms that a report is in the status of the tap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    /// By the clock of the API server.
    pub at: Option<Timestamp>,
}

/// Whether the sensors of a tap report through the worker.
pub fn is_relayed(tap: &NetworkTap) -> bool {
    tap.status.as_ref().and_then(|status| status.matched_targets) > Some(MAX_DIRECT_NODES)
}
