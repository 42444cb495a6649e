//! What is asked of a sensor's archive of alert flows, and what a file from it states.

use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::trigger_flow::TriggerFlow;

/// An event whose flow a policy wants archived.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveRequest {
    /// The id of its observation.
    pub id: String,
    /// As in the jobs of the event.
    pub fingerprint: String,
    pub time: Timestamp,
    /// Whether it was raised at the timeout of its flow.
    pub is_late: bool,
    /// `None` when the event names no addresses, or no protocol that Trawl knows.
    pub flow: Option<TriggerFlow>,
    pub flow_start: Option<Timestamp>,
    pub vlans: Vec<u16>,
    /// 0 for a dropped packet.
    pub rule_id: u32,
    pub severity: u8,
    pub retention: Duration,
    pub snaplen: u32,
    pub max_flow_bytes: u32,
    /// Stored with the flow, so that an export needs no other record of the event.
    pub description: String,
    /// Whether the starts of the other flows of each of its hosts are kept, and of those between the two.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub context_of_each_host: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub context_between_hosts: bool,
}

/// What was archived of a flow from its start up to its event. The best comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ArchiveOutcome {
    Whole,
    /// The packets at the event are there, but earlier ones are or may be missing.
    Partial,
    /// The tap's `neverRecord` filter matches the flow.
    NeverRecorded,
    /// The history did not have the packets at the event.
    Missing,
    /// The disk was full, slow or failing, or the capture daemon did not confirm the flow.
    #[serde(other)]
    NotStored,
}

trawl_text::wire_names!(ArchiveOutcome: Whole Partial NeverRecorded Missing NotStored);

/// What a file from the archive has of the end of its flow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchivePart {
    /// The end of the file's window.
    pub until: Timestamp,
    /// Whether the file has the close of its connection. 0.3.0 also stated this after a timeout.
    pub flow_ended: bool,
    /// A lower bound of the bytes on the wire that were left out for a size limit.
    pub cut_bytes: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unfollowed: Option<Unfollowed>,
    /// Absent in manifests of 0.3.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authentication: Option<Authentication>,
}

/// Why a flow is no longer followed, although its file has no close.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unfollowed {
    /// No connection was open, and the flow was silent for longer than Suricata waits.
    Idle,
    /// Anything else, such as a connection that was silent for hours, or whose ports were reused.
    #[serde(other)]
    Unclosed,
}

/// Whether the archive's key vouches for the stored packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Authentication {
    Authenticated,
    /// The archive has no key.
    NoKey,
    /// The archive has a key, but some of the flow was stored without it.
    #[serde(other)]
    NotAuthenticated,
}
