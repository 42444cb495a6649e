//! The messages. Names of fields and variants are the wire format: `camelCase` JSON; requests with unknown fields are refused.

mod archive;
mod context;
mod disk_history;
mod event;
mod feed;
mod past;
mod status;

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::checksum::{Checksum, ChecksumAlgorithm};
pub use archive::*;
pub use context::*;
pub use disk_history::*;
pub use event::*;
pub use feed::*;
pub use past::*;
pub use status::*;

/// Version of every request; the daemon refuses any other.
pub const PROTOCOL_VERSION: u32 = 1;
/// Largest JSON body of one request, in bytes.
pub const MAX_MESSAGE_BYTES: usize = 64 * 1024;
/// Largest JSON body of one reply, in bytes: the status of hundreds of attachments.
pub const MAX_REPLY_BYTES: usize = 4 * 1024 * 1024;
/// Default path of captured's socket.
pub const DEFAULT_SOCKET: &str = "/run/trawl/captured.sock";
/// How long an attachment stays open after its last client has disconnected, in seconds, so that a restarted sensor
/// finds it and its counters again.
pub const ATTACH_LINGER_SECS: u64 = 30;

/// A type that is sent as one message.
pub trait Message {
    /// Largest JSON body, in bytes.
    const LIMIT: usize;
}

impl Message for Request {
    const LIMIT: usize = MAX_MESSAGE_BYTES;
}

impl Message for Reply {
    const LIMIT: usize = MAX_REPLY_BYTES;
}

/// The request of a client, one per connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Request {
    /// Must equal [`PROTOCOL_VERSION`].
    pub version: u32,
    /// The request itself.
    pub body: RequestBody,
}

/// The requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", content = "value")]
pub enum RequestBody {
    /// Open an interface for a tap. Idempotent for the same tap and source. The attachment lives as long as the
    /// connection stays open, and [`ATTACH_LINGER_SECS`] longer.
    Attach(Attach),
    /// Close a tap's interface at once.
    Detach(Detach),
    /// Return the status of all attachments.
    Status,
    /// Start a capture. The output file is sent with this message as one `SCM_RIGHTS` descriptor. Half-closing the
    /// connection cancels the capture: the file is finished and the summary is sent. Closing it ends the capture as well.
    Capture(Capture),
    /// Send a copy of everything that an attachment receives into a network namespace, for an analyzer. The namespace
    /// is sent with this message as one `SCM_RIGHTS` descriptor (of `/proc/self/ns/net`, for example). The feed lives as
    /// long as the connection.
    Feed(Feed),
    /// The same into rings in shared memory. Two descriptors are sent with this message: the memory for the packets, and
    /// that for the readers' cursors.
    SharedFeed(SharedFeed),
    /// Start a capture whose file comes later. Idempotent.
    // The wire protocol keeps the name that 0.4.0 uses.
    #[serde(rename = "Hold")]
    Reserve(Reservation),
    /// Return the addresses of some recent packets of a tap.
    SampleAddresses(TapIdentity),
    Join(Join),
    ArchiveFlows(ArchiveFlows),
    /// The output file is sent with this message, and the replies are those of a capture.
    ExportFlow(ExportFlow),
    ListArchive(ListArchive),
    DescribeContext(DescribeContext),
    /// Holds for five minutes.
    ShareDisk(ShareDisk),
    /// A stream socket is sent with this message. Closing the connection ends the read.
    ReadPast(ReadPast),
}

/// A capture whose packets wait in memory, so that the history may be recycled. The first `Capture` with the same filter,
/// window and bounds takes them over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Reservation {
    /// With `trigger_ns`. Its comments and checksum are ignored.
    pub capture: Capture,
    /// How long it waits for that request, 1 ms to 2 minutes.
    pub lifetime_ms: u64,
}

/// The tap that an attachment belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TapIdentity {
    pub namespace: String,
    pub name: String,
    /// UID of the NetworkTap object; a re-created tap of the same name is another tap.
    pub uid: String,
}

/// The kind of interface: captured takes the frames of a mirror interface away from the node, and copies those of a node's own
/// interface.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", content = "value")]
pub enum Source {
    MirrorInterface(InterfaceSpec),
    NodeInterface(InterfaceSpec),
}

impl Source {
    /// The interface, whatever its kind.
    #[must_use]
    pub fn spec(&self) -> &InterfaceSpec {
        match self {
            Self::MirrorInterface(spec) | Self::NodeInterface(spec) => spec,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct InterfaceSpec {
    /// Linux interface name, 1 to 15 bytes.
    pub interface: String,
    pub promiscuous: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Attach {
    pub tap: TapIdentity,
    pub source: Source,
    /// Up to 7 more interfaces of the same kind, whose frames are merged with those of `source` in time order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub additional_interfaces: Vec<String>,
    /// Memory for packet history in bytes, 0 to 4 GiB; absent takes the daemon's default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_bytes: Option<u64>,
    /// How long packets stay in that memory at most, 1 s to 24 h; absent takes the daemon's default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_ms: Option<u64>,
    /// Whether the history is sized from the machine's memory when neither this request nor the daemon's options name a
    /// size.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub history_from_memory: bool,
    /// How long the link may be silent. The daemon only repeats it in its status, for the appliance's console.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_silence_ms: Option<u64>,
    /// Whether the flow history continues on disk. Absent leaves an open attachment as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flows_on_disk: Option<bool>,
    /// With `flows_on_disk`: settings of the daemon that rule it out are no problem.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub flows_on_disk_optional: bool,
    /// Replaces [`ATTACH_LINGER_SECS`], up to an hour.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub linger_ms: Option<u64>,
    /// BPF text for the frames that only feeds get. Empty excludes nothing, and absent leaves an open attachment as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub never_record: Option<String>,
    /// Whether an interface with another process's XDP program is refused. An open attachment is joined regardless.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub refuse_xdp_programs: bool,
}

impl Attach {
    /// One interface, with the daemon's history.
    #[must_use]
    pub fn new(tap: TapIdentity, source: Source) -> Self {
        Self {
            tap,
            source,
            additional_interfaces: Vec::new(),
            history_bytes: None,
            history_ms: None,
            history_from_memory: false,
            max_silence_ms: None,
            flows_on_disk: None,
            flows_on_disk_optional: false,
            linger_ms: None,
            never_record: None,
            refuse_xdp_programs: false,
        }
    }

    /// The names of all interfaces, beginning with that of `source`.
    pub fn interfaces(&self) -> impl Iterator<Item = &str> {
        let all = std::iter::once(&self.source.spec().interface).chain(&self.additional_interfaces);
        all.map(String::as_str)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Detach {
    pub tap: TapIdentity,
}

/// A bounded capture on an attached interface.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Capture {
    /// The attachment to read from.
    pub tap: TapIdentity,
    /// BPF text, at most 1024 bytes of printable ASCII; absent or empty captures everything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    /// Whether the filter also matches packets inside tunnels and other encapsulations.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub filter_tunnels: bool,
    /// Whether matching frames that arrived twice within 5 ms are written once.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drop_duplicates: bool,
    /// 1 ms to 1 h.
    pub duration_ms: u64,
    /// Upper bound of the whole file in bytes, 1 MiB to 1 GiB.
    pub max_size_bytes: u64,
    /// Bytes kept of each packet: 0 for all, or 64 to 262144.
    pub snaplen: u32,
    /// Time of the trigger, in nanoseconds since the epoch, not in the future; absent is now. The window ends
    /// `duration_ms` after it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trigger_ns: Option<u64>,
    /// How long before the trigger the capture should begin, in milliseconds, 0 to 30 days. `Started` reports how much of
    /// it is covered.
    #[serde(default)]
    pub pre_trigger_ms: u64,
    /// Comments for the pcapng section header, such as requester and reason. At most 16 of 1024 bytes.
    #[serde(default)]
    pub comments: Vec<String>,
    /// The checksum that `Ended` reports.
    #[serde(default, skip_serializing_if = "ChecksumAlgorithm::is_default")]
    pub checksum: ChecksumAlgorithm,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub event: Option<Box<EventFlow>>,
    /// A further UDP port on which the filters open tunnels.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tunnel_port: Option<u16>,
    /// Whether the file may begin with packets from the flow history, which its omissions then state.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub flow_starts: bool,
    /// Makes the capture wait for a free slot instead of being refused. 1 is served first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u8>,
}

/// A reply of captured. `Attach` is answered by `Attached` (the connection then stays open), `Detach` by `Detached`,
/// `Status` by `Status`, `Capture` by `FilterAccepted`, `Started`, `Progress`..., `Ended`, `Feed` by `Fed` (the connection then
/// stays open), `SharedFeed` by a `Doorbell` for each ring and `Fed`, `Reserve` by `Reserved`,
/// `SampleAddresses` by `Addresses`, `Join` by `Coverage`. `Error` ends any of them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", content = "value")]
#[expect(
    clippy::large_enum_variant,
    reason = "replies are sent one at a time, and never collected"
)]
pub enum Reply {
    Attached(AttachmentStatus),
    Detached,
    Status(DaemonStatus),
    FilterAccepted,
    /// Every few seconds while a capture with a priority waits for a slot, or while stored frames are read.
    Waiting,
    Started(Started),
    /// About once a second.
    Progress(Progress),
    Ended(Ended),
    /// Follows the last frame of a [`ReadPast`].
    PastRead(PastRead),
    /// Carries the descriptor by which the reader of the next ring is woken.
    Doorbell,
    Fed(FeedStatus),
    // The wire protocol keeps the name that 0.4.0 uses.
    #[serde(rename = "Held")]
    Reserved,
    /// Source and destination of each packet.
    Addresses(Vec<[std::net::IpAddr; 2]>),
    /// `None` when the tap has no capture of that name.
    Coverage(Option<Coverage>),
    /// Answers `ArchiveFlows` with the receipts that the tap has not collected yet.
    Receipts(Vec<Receipt>),
    /// Answers `ListArchive`.
    ArchivePage(ArchivePage),
    /// Answers `DescribeContext`.
    Context(ContextDescription),
    DiskShared,
    Error(ErrorReply),
}

/// How frames are received, as read back from the socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CaptureMode {
    ZeroCopy,
    Copy,
    Generic,
    AfPacket,
}

impl CaptureMode {
    /// The name in status, manifests and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ZeroCopy => "zero-copy",
            Self::Copy => "copy",
            Self::Generic => "generic",
            Self::AfPacket => "af-packet",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Started {
    pub interface: String,
    /// Absent for the stored packets of a tap that is not attached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<CaptureMode>,
    /// When the capture was started, in nanoseconds since the epoch, as all times here.
    pub started_at_ns: u64,
    /// Requested start of the window.
    pub requested_from_ns: u64,
    /// Actual start of the window: later than requested when the history does not reach that far.
    pub covered_from_ns: u64,
    /// What the file is known to lack already, so that a salvaged file does not claim to cover that time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub omissions: Vec<Omission>,
    /// As in [`CaptureNotes`], for the same reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub never_record: Vec<ExcludedPeriod>,
    /// As in [`CaptureNotes`], for the same reason.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unauthenticated: bool,
    /// The filter in effect; absent when everything is captured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<EffectiveFilter>,
}

impl Started {
    /// The name of the mode in manifests.
    pub fn mode_name(&self) -> &'static str {
        self.mode.map_or("unknown", CaptureMode::as_str)
    }
}

/// A filter as captured applies it: with VLAN tags, fragments, extension headers, ERSPAN and tunnels added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EffectiveFilter {
    /// The filter text with every abbreviation expanded.
    pub normalized: String,
    /// Most VLAN tags in front of a matching packet.
    pub vlan_tags: u8,
    /// Whether port tests match later fragments, which carry no ports.
    pub later_fragments: bool,
    /// Whether packets with IPv6 extension headers match.
    pub ip6_extension_headers: bool,
    /// Whether frames inside ERSPAN match.
    pub erspan: bool,
    /// Whether packets inside tunnels match.
    pub tunnels: bool,
    /// What was not added, and why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<LeftOut>,
}

/// Something that is usually added to a filter and was not added to this one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LeftOut {
    /// vlanTags, laterFragments, ip6ExtensionHeaders, erspan or tunnels.
    pub layer: String,
    /// The end of a sentence; never repeats a value of the filter.
    pub reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    pub packets: u64,
    /// Bytes of the file so far.
    pub bytes: u64,
    pub elapsed_ms: u64,
    /// Present when they have changed, so that the client has them if the daemon is killed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notes: Option<CaptureNotes>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum StopReason {
    Duration,
    Size,
    Cancelled,
    Error,
}

impl StopReason {
    /// The name on the wire.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Duration => "Duration",
            Self::Size => "Size",
            Self::Cancelled => "Cancelled",
            Self::Error => "Error",
        }
    }
}

/// The summary of a finished capture file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Ended {
    pub stop_reason: StopReason,
    /// As in [`Started`].
    pub started_at_ns: u64,
    /// The end of the window, or the start time of a capture whose window was over by then.
    pub ended_at_ns: u64,
    /// Packets in the file.
    pub packets: u64,
    /// Length of the file in bytes.
    pub bytes: u64,
    /// `sha256` or `crc32`, as requested.
    #[serde(flatten)]
    pub checksum: Checksum,
    pub first_packet_ns: Option<u64>,
    pub last_packet_ns: Option<u64>,
    /// Packets cut to `snaplen` bytes.
    pub truncated_packets: u64,
    pub balance: LossBalance,
    /// Absent when no part of the window was read from the history on disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<DiskPart>,
    /// Source of the timestamps, for example `kernel-realtime`.
    pub clock_source: String,
    /// The error, for `StopReason::Error`.
    pub message: Option<String>,
    #[serde(default, skip_serializing_if = "CaptureNotes::is_empty")]
    pub notes: CaptureNotes,
}

/// `seen = matched + filtered + lost_history`; `matched = written + duplicates + lost_writer`; `lost_ring` and `lost_nic`
/// never reached captured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LossBalance {
    pub seen: u64,
    pub matched: u64,
    pub filtered: u64,
    pub written: u64,
    /// Matched, but dropped because the same frame had arrived just before. `None` when duplicates are kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duplicates: Option<u64>,
    /// Matched, but the output failed or the size bound had been reached.
    pub lost_writer: u64,
    /// Received in the window, but overwritten in the history before the capture read them: the window began at the end of
    /// the history, or the writer was too slow. Includes `lost`, `cut_off` and `encrypted` of a [`DiskPart`].
    #[serde(default)]
    pub lost_history: u64,
    pub lost_ring: Option<u64>,
    pub lost_nic: Option<u64>,
}

impl LossBalance {
    /// Whether the counters account for every packet.
    #[must_use]
    pub fn adds_up(&self) -> bool {
        // The numbers may come from a faulty peer: an overflow does not add up.
        let sum = |parts: &[u64]| parts.iter().try_fold(0u64, |all, part| all.checked_add(*part));
        sum(&[self.matched, self.filtered, self.lost_history]) == Some(self.seen)
            && sum(&[self.written, self.duplicates.unwrap_or(0), self.lost_writer]) == Some(self.matched)
    }
}

/// The balance as a sentence, which names what was not measured.
impl fmt::Display for LossBalance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let measured = |n: Option<u64>| n.map_or_else(|| "not measured".to_owned(), |n| n.to_string());
        let duplicates = self
            .duplicates
            .map(|n| format!(" + duplicates {n}"))
            .unwrap_or_default();
        write!(
            f,
            "seen {} = matched {} + filtered {} + lost in history {}; matched {} = written {}{duplicates} + lost by the writer {}; \
             before that lost in the ring: {}, in the NIC: {}",
            self.seen,
            self.matched,
            self.filtered,
            self.lost_history,
            self.matched,
            self.written,
            self.lost_writer,
            measured(self.lost_ring),
            measured(self.lost_nic)
        )
    }
}

/// The refusal of a request. The code is for programs, the message for people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ErrorReply {
    pub code: ErrorCode,
    /// The request field at fault, in dotted form.
    pub field: Option<String>,
    /// Names the limit and what to do; never contains filter text.
    pub message: String,
}

impl ErrorReply {
    /// A refusal that concerns no single field.
    #[must_use]
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            code,
            field: None,
            message: message.into(),
        }
    }

    /// A refusal of one field of the request.
    #[must_use]
    pub fn for_field(code: ErrorCode, field: &str, message: impl Into<String>) -> Self {
        Self {
            field: Some(field.into()),
            ..Self::new(code, message)
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ErrorCode {
    MalformedRequest,
    UnsupportedVersion,
    MessageTooLarge,
    NotAuthorized,
    InvalidBounds,
    InvalidFilter,
    FilterRejectsAll,
    InterfaceUnavailable,
    InterfaceConflict,
    TooManyCaptures,
    MissingDescriptor,
    OutputFailed,
    FeedFailed,
    NotArchived,
    Internal,
}

impl ErrorCode {
    /// The name on the wire.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::MalformedRequest => "MalformedRequest",
            Self::UnsupportedVersion => "UnsupportedVersion",
            Self::MessageTooLarge => "MessageTooLarge",
            Self::NotAuthorized => "NotAuthorized",
            Self::InvalidBounds => "InvalidBounds",
            Self::InvalidFilter => "InvalidFilter",
            Self::FilterRejectsAll => "FilterRejectsAll",
            Self::InterfaceUnavailable => "InterfaceUnavailable",
            Self::InterfaceConflict => "InterfaceConflict",
            Self::TooManyCaptures => "TooManyCaptures",
            Self::MissingDescriptor => "MissingDescriptor",
            Self::OutputFailed => "OutputFailed",
            Self::FeedFailed => "FeedFailed",
            Self::NotArchived => "NotArchived",
            Self::Internal => "Internal",
        }
    }
}

#[cfg(test)]
mod tests;
