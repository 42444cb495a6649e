//! Feeds: copies of a tap's traffic for analyzers.

use serde::{Deserialize, Serialize};

use super::TapIdentity;

/// A copy of a tap's traffic for one analyzer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Feed {
    /// The attachment to read from.
    pub tap: TapIdentity,
    /// Name of the feed in the status, 1 to 15 bytes. A veth feed makes an interface of this name, which must be free.
    /// A name that begins with [`Self::SURICATA`] makes it a feed for Suricata.
    pub interface: String,
    #[serde(default, skip_serializing_if = "FeedSelection::is_everything")]
    pub selection: FeedSelection,
}

impl Feed {
    pub const SURICATA: &str = "suricata";
}

/// The part of the traffic that a feed delivers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FeedSelection {
    /// BPF text, as in a capture. Only frames that match are delivered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    /// Bytes of payload after which only the end of a TCP or UDP flow is delivered, 1 KiB to 1 GiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut_off_bytes: Option<u64>,
    /// Whether TLS, QUIC and SSH are cut soon after their handshake.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cut_encrypted: bool,
}

impl FeedSelection {
    /// Whether it keeps nothing from the analyzer.
    #[must_use]
    pub fn is_everything(&self) -> bool {
        *self == Self::default()
    }
}

/// A feed into rings in shared memory. Both directions of a conversation go to the same ring.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SharedFeed {
    pub feed: Feed,
    /// 1 to 64.
    pub rings: u32,
    /// Memory for the packets of each ring, 512 KiB to 512 MiB.
    pub ring_bytes: u64,
}

/// The feed of one analyzer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FeedStatus {
    /// As in the request.
    pub interface: String,
    /// Frames sent to it.
    pub packets: u64,
    pub bytes: u64,
    /// Frames dropped because the analyzer or the sending thread was too slow.
    pub dropped: u64,
    /// Why frames cannot be sent now.
    pub problem: Option<String>,
    /// Frames that its filter did not match. Absent without a filter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filtered: Option<u64>,
    /// Frames beyond the cut-off of their flow. Absent without a cut-off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut_off: Option<u64>,
    /// Frames that were left out as encrypted bulk. Absent if the feed does not cut it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encrypted: Option<u64>,
    /// Datagrams of TZSP and of unwrapped tunnels that gave no frame, because they were damaged or lacked a fragment.
    /// Absent while there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tzsp_errors: Option<u64>,
    /// TCP segments that were left out for a wrong checksum. Absent while there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wrong_checksums: Option<u64>,
    /// Absent for a veth feed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rings: Option<RingStatus>,
}

/// How far the readers of a feed through shared memory are, by their own account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RingStatus {
    pub count: u32,
    /// Frames that they have taken from all rings.
    pub read: u64,
    /// The part of `read` that a BPF filter of the program has discarded.
    #[serde(default)]
    pub discarded: u64,
    /// When the oldest frame that waits in a ring was received. Absent when all rings are empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oldest_unread_ns: Option<u64>,
}
