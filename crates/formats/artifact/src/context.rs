//! What a file from the archive states of the context of its alert.

use std::net::IpAddr;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::omission::OmissionCause;

/// The starts of the other flows of an alert's hosts. The bulk of those flows is never claimed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ContextPart {
    pub hosts: Vec<IpAddr>,
    pub from: Timestamp,
    pub until: Timestamp,
    /// Later than `until` if the context was exported before its end.
    pub requested_until: Timestamp,
    /// Where the window of the alert's own flow begins. The window of the manifest includes the context.
    pub flow_from: Timestamp,
    /// The packets that are not of that flow.
    pub packets: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<ContextGap>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub excluded: Option<ExcludedFlows>,
}

/// The flows that the requester had left out of a context. No other count of the manifest includes their packets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ExcludedFlows {
    pub filter: String,
    /// Includes the packets that could not be decoded far enough to test them.
    pub packets: u64,
}

impl ExcludedFlows {
    /// Has no control characters.
    pub fn sentence(&self) -> String {
        let filter = trawl_text::clean(&self.filter, 2048);
        let packets = trawl_text::counted(self.packets, "packet");
        format!("on request, the context leaves out the flows that match \"{filter}\": {packets}")
    }
}

/// A period in which the context lacks flows of one host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ContextGap {
    pub host: IpAddr,
    pub cause: OmissionCause,
    pub from: Timestamp,
    pub until: Timestamp,
}

impl ContextPart {
    /// What the context has, as a part of a sentence.
    pub fn summary(&self) -> String {
        let hosts = Vec::from_iter(self.hosts.iter().map(IpAddr::to_string)).join(" and ");
        format!(
            "{} packets of other flows of {hosts}, without bulk, from {:.0} to {:.0}",
            self.packets, self.from, self.until
        )
    }
}
