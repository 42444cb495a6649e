//! What a sensor reports of its archive of alert flows.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The archive of alert flows on a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FlowArchive {
    /// Disk space that the archive takes for all taps of the node. Absent: not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<i64>,
    /// The most disk space that it may take; 0 if the settings of the node turn it off. Absent: not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit_bytes: Option<i64>,
    /// Events of this tap whose flows it has. Absent: not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events: Option<i64>,
    /// Time of the oldest of these events. Absent: it has none, or that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oldest_event_time: Option<Time>,
    /// How many seconds back it will reach at the present rate, within the retention. Absent: not known yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_reach_seconds: Option<i64>,
    /// Whether new flows are encrypted. Absent: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encrypted: Option<bool>,
    /// Events since the sensor started whose packets had left the history, or could not be stored.
    pub missed_events: i64,
    /// Flows that have left the archive before their retention, the newest first; at most 8 entries. Absent: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<FlowArchiveLoss>,
    /// What keeps it from storing, reading or deleting flows, at most 256 characters. Absent: nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// Cause of the problem. Unreadable: stored flows may not be readable. KeyMissing: the archive key is lost or has
    /// changed. HistoryMiss: the history lacked the packets of a recent event. NotStored: the flow of a recent event was not
    /// stored. AlertsSkipped: alerts arrived before the policies. Other: any other problem. Later versions may add causes.
    /// Absent: no problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem_cause: Option<String>,
}

impl FlowArchive {
    /// The cause of the problem, if there is one. A cause of a later version counts as the worst one.
    #[must_use]
    pub fn cause(&self) -> Option<FlowArchiveCause> {
        self.problem.as_ref()?;
        let Some(name) = &self.problem_cause else {
            return Some(FlowArchiveCause::Other);
        };
        let known = FlowArchiveCause::ALL.iter().find(|cause| cause.as_str() == name);
        Some(known.copied().unwrap_or(FlowArchiveCause::Unreadable))
    }
}

/// The values of [`FlowArchive::problem_cause`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlowArchiveCause {
    /// Files cannot be read, or their disk hangs.
    Unreadable,
    /// The key cannot be read, or stored packets have another key.
    KeyMissing,
    /// The archive works, but the history lacked the packets of a recent event.
    HistoryMiss,
    /// The flow of a recent event did not reach the disk.
    NotStored,
    /// Too many alerts arrived before the sensor knew its policies.
    AlertsSkipped,
    /// Any other problem. It does not affect the flows that an open archive has stored.
    Other,
}

trawl_text::wire_names!(FlowArchiveCause: Unreadable KeyMissing HistoryMiss NotStored AlertsSkipped Other);

/// Archived flows that are gone.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FlowArchiveLoss {
    /// Why they are gone. Evicted: they gave way in a full archive. Damaged: their file is damaged, or was deleted.
    pub cause: FlowArchiveLossCause,
    /// Signature id of their alerts, or 0 for dropped flows. Absent: the entry sums up several rules.
    #[serde(rename = "ruleID", default, skip_serializing_if = "Option::is_none")]
    pub rule_id: Option<u32>,
    /// Time of the earliest of their events, rounded down.
    pub from: Time,
    /// Time of the latest of their events, rounded up. Other events of this period may remain.
    pub until: Time,
    /// At least so many events have lost their flows.
    pub events: i64,
}

/// Why archived flows are gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum FlowArchiveLossCause {
    /// They gave way in a full archive.
    Evicted,
    /// Their file is damaged, or was deleted.
    Damaged,
}
