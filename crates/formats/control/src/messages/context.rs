//! The context of an alert: the starts of the other flows of its hosts, before and after it.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::{OmissionCause, TapIdentity};

/// Which context the archive keeps for an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct ContextScope {
    /// The flows of each of its hosts.
    pub each_host: bool,
    /// The flows between its two hosts, even if these serve many others.
    pub between_hosts: bool,
}

impl ContextScope {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// Asks for the context in the export of a flow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ContextRequest {
    /// One or two.
    pub hosts: Vec<IpAddr>,
    /// See [`context_time_ns`].
    pub time_ns: u64,
}

/// Asks what the export of a context would have now. The answer has no packets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DescribeContext {
    pub tap: TapIdentity,
    pub context: ContextRequest,
}

/// Answers [`DescribeContext`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ContextDescription {
    pub part: ContextPart,
    /// Whether it needs the flow history, although the time for storing it in the archive has passed.
    pub is_unstored: bool,
}

/// The middle of an event's context. An alert at a timeout comes minutes after its traffic.
#[must_use]
pub fn context_time_ns(event_ns: u64, is_late: bool, flow_start_ns: Option<u64>) -> u64 {
    flow_start_ns
        .filter(|_| is_late)
        .map_or(event_ns, |ns| ns.min(event_ns))
}

/// What a file has of a context.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ContextPart {
    pub hosts: Vec<IpAddr>,
    pub from_ns: u64,
    pub until_ns: u64,
    /// Later than `until_ns` if the context was exported before its end.
    pub requested_until_ns: u64,
    /// Where the window of the event's own flow begins.
    pub flow_from_ns: u64,
    /// The packets that are not of that flow.
    pub packets: u64,
    pub gaps: Vec<ContextGap>,
    /// The packets that the exclusion of the request has left out. Absent without an exclusion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub excluded_packets: Option<u64>,
}

/// A period in which a context lacks flows of one host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ContextGap {
    pub host: IpAddr,
    pub cause: OmissionCause,
    pub from_ns: u64,
    pub until_ns: u64,
}
