//! What captures of events add to the protocol, and what any capture says that it lacks.

use serde::{Deserialize, Serialize};

use super::{ArchivePart, ContextPart, TapIdentity};

/// The flow that a capture is about. Its past gets room in the file before other flows do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EventFlow {
    /// The name by which a [`Join`] finds the capture.
    pub capture: String,
    /// Matches both directions of the flow.
    pub filter: String,
    /// The VLAN ids of the flow. Frames with other tags belong to another flow.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub vlans: Vec<u16>,
    /// The pre-trigger time of other flows in milliseconds, if it is shorter than the capture's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub others_pre_trigger_ms: Option<u64>,
}

/// Asks whether the capture of one event has the packets of another, and names that event in the capture if so.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Join {
    pub tap: TapIdentity,
    /// See [`EventFlow::capture`].
    pub capture: String,
    /// Whether both events are of one flow.
    pub is_same_flow: bool,
    /// The period of the event's packets.
    pub from_ns: u64,
    pub until_ns: u64,
    /// Describes the event for the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
}

/// The period of which a capture has every received packet that its filter matches, for the flow of a [`Join`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Coverage {
    pub from_ns: u64,
    pub until_ns: u64,
    /// Whether the file is finished.
    pub is_final: bool,
}

/// What a reader of a capture file must know beside its packets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CaptureNotes {
    pub omissions: Vec<Omission>,
    /// The comments of the events that have joined.
    pub joined: Vec<String>,
    /// Present for a flow from the archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchivePart>,
    /// Present for such a flow with its context.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub context: Option<ContextPart>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub never_record: Vec<ExcludedPeriod>,
    /// Whether some of the capture's past is from files that the archive's key did not authenticate.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unauthenticated: bool,
}

/// A part of a window in which the tap recorded nothing that this filter matches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ExcludedPeriod {
    pub filter: String,
    pub from_ns: u64,
    pub until_ns: u64,
}

impl ExcludedPeriod {
    /// The most that fit into a manifest. A window with more changes names the newest.
    pub const MAX_COUNT: usize = 128;
}

impl CaptureNotes {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.omissions.is_empty()
            && self.joined.is_empty()
            && self.archive.is_none()
            && self.never_record.is_empty()
            && !self.unauthenticated
    }
}

/// A period in which a file lacks packets, for a cause that no loss counter shows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Omission {
    pub cause: OmissionCause,
    pub from_ns: u64,
    pub until_ns: u64,
    /// The interface that received nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interface: Option<String>,
    /// At least so many packets had no room.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packets: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OmissionCause {
    /// The only link of the tap was down.
    LinkDown,
    /// One of several links was down.
    InterfaceDown,
    /// One of several links received nothing while the others did.
    InterfaceSilent,
    NoRoomForOtherFlows,
    NoRoomForEventFlow,
    /// The start of the window was skipped, so that the disk was read up to the event in time.
    ReadTimedOut,
    /// The complete history did not reach that far, so the file has at most the starts of flows and slow flows.
    OnlyFlowStarts,
    /// Like `OnlyFlowStarts` or `BulkCut`, but only other flows than the event's lack packets.
    OnlyOtherFlowStarts,
    /// The archive's limit for the flow, or the size limit of the file, was reached.
    FlowLimit,
    /// This part of the flow was not stored, has left the archive, or is damaged.
    NotArchived,
    /// Sequence numbers or fragment offsets show data that the file lacks.
    SequenceGap,
    /// The file lacks the opening of its connection. Nothing shows when that was, so the period begins at the epoch.
    OpeningMissing,
    /// The sensor did not have the packet of the event, so the file has the copy that the alert logged.
    OnlyLoggedPacket,
    /// The daemon was not running, or its disk did not store this period.
    NotRecorded,
    /// The sensor was overloaded, so the kernel dropped the bulk of fast flows.
    Shunted,
    /// The flow history on disk was at its limit, and left out unanswered flows or flows of the loudest hosts.
    GaveWay,
    /// The full archive has evicted this part of a context.
    Evicted,
    /// The link was too busy for the history in memory, so the kernel dropped bulk that every feed cuts.
    BulkCut,
    /// A cause of a later version.
    #[serde(other)]
    Unknown,
}

trawl_text::wire_names! {
    OmissionCause:
    LinkDown InterfaceDown InterfaceSilent NoRoomForOtherFlows NoRoomForEventFlow ReadTimedOut OnlyFlowStarts
    OnlyOtherFlowStarts FlowLimit NotArchived SequenceGap OpeningMissing OnlyLoggedPacket NotRecorded Shunted GaveWay
    Evicted BulkCut Unknown
}
