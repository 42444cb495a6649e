//! How sensors push alerts to the worker: `POST` of observations as JSON lines, with a bearer token.

use serde::{Deserialize, Serialize};

/// Path of the request.
pub const PATH: &str = "/v1/alerts";
/// Largest body of a request.
pub const MAX_BATCH_BYTES: usize = 1 << 20;

/// The response to a batch that needs not be sent again. The numbers add up to its lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acknowledgement {
    /// Alerts that all policies have decided on.
    #[serde(rename = "stored")]
    pub decided: u64,
    /// Lines that are no alert.
    pub rejected: u64,
}

/// The number of lines of a batch.
pub fn count_lines(batch: &[u8]) -> u64 {
    batch.split_inclusive(|byte| *byte == b'\n').count() as u64
}
