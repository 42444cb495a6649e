//! The archive of alert flows: what clients put into it, and what the daemon reports of it.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::{Capture, ContextRequest, ContextScope, Period, TapIdentity};

/// Asks the daemon to archive the flows of events, and collects the receipts of earlier requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ArchiveFlows {
    pub tap: TapIdentity,
    pub events: Vec<ArchiveEvent>,
}

/// An event whose flow is to be archived.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ArchiveEvent {
    /// Chosen by the client, and repeated in the receipt.
    pub serial: u64,
    /// The name by which an export finds it.
    pub fingerprint: String,
    pub time_ns: u64,
    /// Whether it was raised at the timeout of its flow, and so has no packet of its own.
    pub is_late: bool,
    pub flow: FlowIdentity,
    pub terms: ArchiveTerms,
    /// Any text. The daemon stores it, and returns it in lists. In a JSON object, `match.transaction` is payload.
    pub description: String,
    #[serde(default, skip_serializing_if = "FlowHints::is_empty")]
    pub hints: FlowHints,
    #[serde(default, skip_serializing_if = "ContextScope::is_empty")]
    pub context: ContextScope,
}

impl ArchiveEvent {
    /// Takes out the logged frame and the transaction.
    pub fn remove_payload(&mut self) {
        self.hints.cut_frame(0);
        if let Ok(mut description) = serde_json::from_str::<serde_json::Value>(&self.description)
            && let Some(matched) = description
                .get_mut("match")
                .and_then(serde_json::Value::as_object_mut)
            && matched.remove("transaction").is_some()
        {
            self.description = description.to_string();
        }
    }
}

/// What helps to find the packets of an event that does not name its flow as the packets do.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct FlowHints {
    /// For each address of the flow, whether the packets may have another. Both are true for an event without a flow.
    pub unknown_addresses: [bool; 2],
    /// The Ethernet frame that the alert logged, or nothing. It is stored if the sensor does not have the event's packet.
    #[serde(with = "hex")]
    pub logged_frame: Vec<u8>,
    /// The length of that frame, if it is cut short.
    pub logged_length: u32,
    /// The alert may come from another link, so that frame only serves the search, and is never stored.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub search_only: bool,
    /// A hunt has found the event, so its frames may be only among the archived flows of other events.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub found_later: bool,
}

impl FlowHints {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Cuts the logged frame to at most `bytes`, and frees the rest.
    pub fn cut_frame(&mut self, bytes: usize) {
        if self.logged_frame.len() > bytes {
            self.logged_length = self.logged_length.max(self.logged_frame.len() as u32);
            self.logged_frame = self.logged_frame[..bytes].to_vec();
        }
    }
}

/// Leaves out the frame, which is payload.
impl fmt::Debug for FlowHints {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FlowHints")
            .field("unknown_addresses", &self.unknown_addresses)
            .field("logged_bytes", &self.logged_frame.len())
            .field("logged_length", &self.logged_length)
            .field("search_only", &self.search_only)
            .finish()
    }
}

/// A flow as an analyzer names it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FlowIdentity {
    pub addresses: [IpAddr; 2],
    pub protocol: u8,
    pub ports: Option<[u16; 2]>,
    /// Frames with other tags belong to another flow.
    pub vlans: Vec<u16>,
    pub start_ns: Option<u64>,
}

/// How much of a flow is kept, for how long, and when it gives way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ArchiveTerms {
    pub rule: ArchiveRule,
    pub retention_seconds: u32,
    /// 0 for whole packets.
    pub snaplen: u32,
    pub max_flow_bytes: u32,
}

/// The rules share the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveRule {
    /// 1, the highest, to 4.
    pub severity: u8,
    /// 0 for dropped packets.
    pub id: u32,
}

impl ArchiveRule {
    /// Stands for the contexts of all severe alerts. No event has the severity 5.
    pub const CONTEXT: Self = Self { severity: 5, id: 0 };
    /// Stands for the contexts of other alerts, which must not take the room of [`Self::CONTEXT`].
    pub const MINOR_CONTEXT: Self = Self { severity: 5, id: 1 };

    #[must_use]
    pub fn is_context(self) -> bool {
        self.severity == Self::CONTEXT.severity
    }
}

/// What the archive has of an event. It is issued when those packets are on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Receipt {
    pub serial: u64,
    pub outcome: ArchiveOutcome,
    /// Present when the sensor did not have the event's packet. With a logged frame, the outcome is still `Partial`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub miss: Option<MissCause>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MissCause {
    /// The time of the event was recorded, and no packet fits the event.
    NoMatchingPacket,
    #[serde(other)]
    NotRecorded,
}

/// What was archived of a flow from its start up to its event. The best comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ArchiveOutcome {
    Whole,
    /// The packets at the event are there, but earlier ones are or may be missing.
    Partial,
    /// The history did not have the packets at the event.
    Missing,
    /// The disk was full, slow or failing.
    #[serde(other)]
    NotStored,
}

/// Writes the archived flow of an event into a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExportFlow {
    pub fingerprint: String,
    /// Its times are ignored, and its tap need not be attached.
    pub capture: Capture,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<ContextRequest>,
    /// Matches the flows that the context leaves out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context_exclusion: Option<String>,
}

/// Asks for the next archived events of a tap, in no order of time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ListArchive {
    pub tap: TapIdentity,
    /// Absent: all events.
    pub fingerprint: Option<String>,
    pub since_ns: u64,
    /// The first time that is too late.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ns: Option<u64>,
    /// [`ArchivePage::next`] of the previous answer, or 0.
    pub cursor: u64,
}

/// Some archived events. An event that was archived twice is listed twice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchivePage {
    pub events: Vec<ListedEvent>,
    /// Blocks and files that may have further events, and are damaged or have another key.
    pub unreadable: u64,
    /// After this page was read.
    pub status: ArchiveStatus,
    /// Absent on the last page.
    pub next: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ListedEvent {
    pub fingerprint: String,
    pub time_ns: u64,
    pub description: String,
    /// False when its outcome was [`ArchiveOutcome::Missing`].
    pub has_packets: bool,
    /// For how long it was stored.
    pub retention_seconds: u64,
}

/// What a file from the archive has of the end of its flow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchivePart {
    /// The archive knows the flow until this time.
    pub until_ns: u64,
    /// Whether the file has the close of its connection.
    pub has_ended: bool,
    /// At least so many bytes on the wire were left out for a size limit.
    pub cut_bytes: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unfollowed: Option<Unfollowed>,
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

/// The part of the archive that belongs to one tap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveStatus {
    /// Whether the files have been read. The numbers say nothing before that.
    pub is_open: bool,
    /// Whether its size is 0, so that it stores no flows. The problem says so too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_off: bool,
    /// The disk space of all taps, and its limit.
    pub bytes: u64,
    pub budget_bytes: u64,
    /// The memory of the index, for all taps.
    pub index_bytes: u64,
    pub events: u64,
    /// The time of the oldest event. Absent without one.
    pub oldest_ns: Option<u64>,
    /// How far back it will reach at the present rate. Absent while that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_reach_seconds: Option<u64>,
    /// Absent until the archive has stored a flow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capture_reserve: Option<CaptureReserve>,
    pub is_encrypted: bool,
    /// The CPU time that the daemon has spent on encrypting and decrypting, for all stores and taps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cipher_cpu_ns: Option<u64>,
    /// What has left the archive before its retention, the newest first. At most [`Self::MAX_LOSSES`].
    pub losses: Vec<ArchiveLoss>,
    /// What keeps it from storing flows, from reaching its size, or from reading or deleting them.
    pub problem: Option<String>,
    /// Present with a problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem_cause: Option<ArchiveCause>,
}

impl ArchiveStatus {
    pub const MAX_LOSSES: usize = 8;
}

/// What captures leave free on the file system of the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CaptureReserve {
    /// The size of that file system. Its path and device differ between containers and subvolumes.
    pub disk_bytes: u64,
    pub keep_free_bytes: u64,
}

impl CaptureReserve {
    /// The bytes to leave free, if it concerns a file system of this size.
    #[must_use]
    pub fn on_disk_of(self, disk_bytes: u64) -> Option<u64> {
        (self.disk_bytes == disk_bytes).then_some(self.keep_free_bytes)
    }
}

/// What the search engine needs of its file system, which may be that of the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ShareDisk {
    /// As in [`CaptureReserve`].
    pub disk_bytes: u64,
    /// With less free space, the engine stops storing.
    pub keep_free_bytes: u64,
    /// What it will still add.
    pub growth_bytes: u64,
}

/// The worst cause among the problems of an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArchiveCause {
    /// It does not affect the flows that an open archive has stored.
    Other,
    /// The key cannot be read, or files of the archive or of a history have another key.
    KeyMissing,
    /// Files cannot be read, or their disk hangs. Also stands for a cause of a later version.
    #[serde(other)]
    Unreadable,
}

/// Archived flows that are gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveLoss {
    pub cause: ArchiveLossCause,
    /// Absent for the sum of several rules.
    pub rule: Option<ArchiveRule>,
    /// The times of their events. Other events of this period may remain.
    pub period: Period,
    /// At least so many.
    pub events: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArchiveLossCause {
    /// They gave way in a full archive.
    Evicted,
    /// Their file is damaged, or was deleted.
    #[serde(other)]
    Damaged,
}

impl fmt::Display for ArchiveLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.events {
            0 => f.write_str("packets of ")?,
            1 => f.write_str("the packets of 1 event of ")?,
            count => write!(f, "the packets of {count} events of ")?,
        }
        match self.rule {
            Some(rule) if rule.is_context() => f.write_str("contexts")?,
            Some(ArchiveRule { id: 0, .. }) => f.write_str("dropped flows")?,
            Some(ArchiveRule { id, severity }) => write!(f, "rule {id} (severity {severity})")?,
            None => f.write_str("several rules")?,
        }
        f.write_str(match self.cause {
            ArchiveLossCause::Evicted => " gave way in the full archive",
            ArchiveLossCause::Damaged => " are in a damaged or deleted file",
        })
    }
}
