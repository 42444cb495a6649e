//! An event joins the capture of an earlier one if that has its packets.
//!
//! Only the capture daemon knows whether a running capture is full, so the policy engine asks it.

use std::ops::Range;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Beginning of the comment that names a joined event in the capture file.
pub const COMMENT_PREFIX: &str = "trawl joined ";
/// After so many events, a file names only the first event of each further rule.
pub const ALWAYS_NAMED: usize = 100;

/// Asks whether a capture has the packets of an event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct JoinRequest {
    /// The name of the CaptureJob.
    pub capture: String,
    /// Whether the capture's own event is of the same flow.
    pub is_same_flow: bool,
    /// The period of the event's packets.
    pub from: Timestamp,
    pub until: Timestamp,
    /// Absent when the file is not to name the event.
    pub description: Option<String>,
    pub asked_at: Timestamp,
}

/// The period of which a capture has the packets of the flow that was asked about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Coverage {
    pub from: Timestamp,
    pub until: Timestamp,
    /// Whether the file is finished.
    pub is_final: bool,
}

impl Coverage {
    pub fn includes(&self, period: &Range<Timestamp>) -> bool {
        self.from <= period.start && period.end <= self.until
    }
}
