//! The periods in which a capture lacks packets, for a cause that no loss counter shows.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Omission {
    pub cause: OmissionCause,
    pub from: Timestamp,
    pub until: Timestamp,
    /// The interface that received nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interface: Option<String>,
    /// A lower bound of the packets that had no room. The loss balance counts them as filtered.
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
    /// Older packets of other flows than the event's did not fit into the size limit.
    NoRoomForOtherFlows,
    /// Older packets of the event's flow did not fit.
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
    /// The file does not show the start of its flow. Nothing says when the flow began, so the period begins at the epoch.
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
    /// The same in a capture without a past, only until its request had reached the daemon.
    CutUntilStart,
    /// A cause of a later version.
    #[serde(other)]
    Unknown,
}

trawl_text::wire_names! {
    OmissionCause:
    LinkDown InterfaceDown InterfaceSilent NoRoomForOtherFlows NoRoomForEventFlow ReadTimedOut OnlyFlowStarts
    OnlyOtherFlowStarts FlowLimit NotArchived SequenceGap OpeningMissing OnlyLoggedPacket NotRecorded Shunted GaveWay
    Evicted BulkCut CutUntilStart Unknown
}
