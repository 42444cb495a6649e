//! The status of the daemon and of its attachments.

use serde::{Deserialize, Serialize, Serializer};

use super::{
    ArchiveStatus, CaptureMode, DiskHistoryStatus, FeedStatus, FlowsOnDiskStatus, Source, TapIdentity,
};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DaemonStatus {
    pub daemon_version: String,
    /// Nanoseconds since the epoch. A change means that all counters restarted.
    pub started_at_ns: u64,
    pub attachments: Vec<AttachmentStatus>,
    /// Sent as a constant list, and never read.
    #[serde(skip_deserializing, serialize_with = "serialize_features")]
    pub features: (),
}

/// During a rolling upgrade, a client of 0.4.0 uses only what this list names. Without it, its sensor falls back to veth
/// feeds, reports no archive, and refuses `neverRecord`.
fn serialize_features<S: Serializer>((): &(), serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq([
        "crc32",
        "dropDuplicates",
        "hold",
        "longPreTrigger",
        "sharedFeed",
        "sampleAddresses",
        "additionalInterfaces",
        "historySizing",
        "eventFlow",
        "priority",
        "flowHistory",
        "cutEncrypted",
        "archive",
        "maxSilence",
        "flowHints",
        "flowsOnDisk",
        "neverRecord",
        "archiveSearch",
        "shareDisk",
    ])
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AttachmentStatus {
    pub tap: TapIdentity,
    pub source: Source,
    pub ifindex: u32,
    pub mode: CaptureMode,
    /// Whether a frame has arrived in this mode.
    pub mode_proved: bool,
    /// Why each better mode was refused.
    pub mode_refusals: Vec<String>,
    /// Whether the links of all interfaces are up.
    pub link_up: bool,
    /// When the interface was attached; `counters` start then, and go on when it is reopened.
    pub attached_at_ns: u64,
    pub last_packet_ns: Option<u64>,
    /// As in the last request that attached it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_silence_ms: Option<u64>,
    /// The filter for the frames that only feeds get. `counters` include them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub never_record: Option<String>,
    /// What that filter has left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exclusion: Option<ExclusionStatus>,
    pub counters: Counters,
    pub active_captures: u32,
    /// Why frames cannot arrive now (interface deleted, socket error), on one interface or on all; `None` when they can.
    pub problem: Option<String>,
    /// Whether captured has closed the interface until the problem is over. Absent when false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub closed: bool,
    /// One entry per receive queue.
    #[serde(default)]
    pub queues: Vec<QueueStatus>,
    /// Packets held in memory; absent while the receive threads do not answer.
    #[serde(default)]
    pub history: Option<HistoryStatus>,
    /// Absent when the daemon keeps no history on disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_history: Option<DiskHistoryStatus>,
    /// Absent unless the flow history is to continue on disk, or still has files there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flows_on_disk: Option<FlowsOnDiskStatus>,
    /// Its `problem` matters only to a tap that archives flows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveStatus>,
    /// What was found in samples of the traffic; absent before the first one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traffic: Option<TrafficSample>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror: Option<MirrorStatus>,
    /// Settings of the NIC; empty until they were checked.
    #[serde(default)]
    pub nic: Vec<NicVerdict>,
    /// The feeds of analyzers.
    #[serde(default)]
    pub feeds: Vec<FeedStatus>,
    // The wire protocol keeps the name that 0.4.0 uses.
    #[serde(rename = "holds", default, skip_serializing_if = "Option::is_none")]
    pub reservations: Option<ReservationStatus>,
    /// Each interface of a tap that has several; empty with one. The other fields are about all of them together.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub interfaces: Vec<InterfaceStatus>,
}

/// The effect of `neverRecord`. The counters restart when the filter changes, or the interface is reopened.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ExclusionStatus {
    pub tested_packets: u64,
    pub excluded_packets: u64,
    /// The part of `excluded_packets` that could not be decoded.
    pub undecoded_packets: u64,
    /// Why the daemon applies a wider filter than it was given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// One of several interfaces of an attachment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InterfaceStatus {
    pub name: String,
    pub ifindex: u32,
    pub mode: CaptureMode,
    pub link_up: bool,
    pub counters: Counters,
    /// Why its frames are missing: its link is down, or it is silent while the others receive.
    pub problem: Option<String>,
}

/// The reservations of an attachment. The counters restart when the interface is reopened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReservationStatus {
    /// Memory of the packets that wait for their captures.
    pub bytes: u64,
    pub claimed: u64,
    pub expired: u64,
    pub refused: u64,
}

impl AttachmentStatus {
    /// The counters of each interface. Their sum in `counters` lacks a loss that one of them does not measure.
    #[must_use]
    pub fn counters_by_interface(&self) -> Vec<Counters> {
        match self.interfaces.as_slice() {
            [] => vec![self.counters],
            several => several.iter().map(|one| one.counters).collect(),
        }
    }

    /// The earliest time at which a capture can begin without a gap, from memory and disk. `None` when that is not known.
    #[must_use]
    pub fn history_from_ns(&self) -> Option<u64> {
        let memory_ns = self.history?.complete_from_ns;
        let disk = self.disk_history.as_ref().filter(|disk| disk.is_recording);
        let recorded = disk.and_then(|disk| disk.recorded);
        Some(recorded.map_or(memory_ns, |period| period.from_ns.min(memory_ns)))
    }

    /// How far back memory and disk reach, in nanoseconds. `None` while that is not known, or still grows.
    #[must_use]
    pub fn history_reach_ns(&self, now_ns: u64) -> Option<u64> {
        let has_room = |disk: &DiskHistoryStatus| {
            // A ring deletes whole segments, so a full one stays a little below its size.
            disk.is_recording && disk.problem.is_none() && disk.bytes < disk.budget_bytes / 4 * 3
        };
        let from_ns = self.history_from_ns()?;
        let is_final = self.history?.is_full && !self.disk_history.as_ref().is_some_and(has_room);
        is_final.then(|| now_ns.saturating_sub(from_ns))
    }

    /// The flow history, with the reach of memory and disk together. `None` when it is off, or not known.
    #[must_use]
    pub fn flow_history(&self) -> Option<FlowHistoryStatus> {
        let memory = self.history?.flows?;
        let disk_ns = self.flows_on_disk.as_ref().and_then(|disk| disk.from_ns);
        let earliest = |ns: u64| disk_ns.map_or(ns, |disk_ns| disk_ns.min(ns));
        Some(FlowHistoryStatus {
            from_ns: earliest(memory.from_ns),
            open_flows_from_ns: earliest(memory.open_flows_from_ns),
            ..memory
        })
    }

    /// The problem of the history on disk, or else that of the flow history on disk.
    #[must_use]
    pub fn disk_problem(&self) -> Option<&str> {
        let of_history = self
            .disk_history
            .as_ref()
            .and_then(|disk| disk.problem.as_deref());
        of_history.or_else(|| self.flows_on_disk.as_ref()?.problem.as_deref())
    }

    /// Which flows have lately given way in the flow history on disk.
    #[must_use]
    pub fn gave_way(&self) -> Option<&str> {
        self.flows_on_disk.as_ref()?.gave_way.as_deref()
    }

    /// Name and index of each interface, beginning with that of `source`.
    pub fn links(&self) -> impl Iterator<Item = (&str, u32)> {
        let first = (self.source.spec().interface.as_str(), self.ifindex);
        let others = self.interfaces.iter().skip(1);
        std::iter::once(first).chain(others.map(|one| (one.name.as_str(), one.ifindex)))
    }

    /// Whether some interfaces have a problem while another one receives.
    #[must_use]
    pub fn is_partial(&self) -> bool {
        let failed = self.interfaces.iter().filter(|one| one.problem.is_some());
        !self.closed && (1..self.interfaces.len()).contains(&failed.count())
    }

    /// How often the interface was reopened.
    #[must_use]
    pub fn rebinds(&self) -> u32 {
        self.queues.first().map_or(0, |queue| queue.rebinds)
    }
}

/// One receive queue of an attachment. Its counters restart when the interface is reopened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueueStatus {
    /// Queue number of the NIC, or thread number for AF_PACKET.
    pub queue: u32,
    pub mode: CaptureMode,
    /// Whether a frame has arrived in this mode.
    pub mode_proved: bool,
    pub counters: Counters,
    /// Frames offered to the ring, counted by the XDP program of this queue, or by the kernel for AF_PACKET. Absent when
    /// the count cannot be read.
    pub offered: Option<u64>,
    /// How often the interface was reopened because it had changed, was stalled or kept losing packets.
    pub rebinds: u32,
}

/// The packets that an attachment holds in memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HistoryStatus {
    pub packets: u64,
    /// Memory available for them.
    pub budget_bytes: u64,
    /// Since this time everything that was received is held.
    pub complete_from_ns: u64,
    /// Whether packets have left it, for room or for their age. Until then it reaches further with every second.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_full: bool,
    /// The part of `budget_bytes` that packets take.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used_bytes: Option<u64>,
    /// How long packets stay at most. Absent: as long as there is room.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_age_ms: Option<u64>,
    /// Memory that the kernel receives into. It is not part of `budget_bytes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receive_buffer_bytes: Option<u64>,
    /// Memory of the rings of feeds. It is not part of `budget_bytes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub feed_ring_bytes: Option<u64>,
    /// Absent when the flow history is turned off. Its memory is not part of `budget_bytes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flows: Option<FlowHistoryStatus>,
}

/// The starts of flows and the slow flows that an attachment holds in memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FlowHistoryStatus {
    /// Since this time it holds them for all flows.
    pub from_ns: u64,
    /// Since this time it holds them for the flows that were still open at `from_ns`.
    pub open_flows_from_ns: u64,
    pub used_bytes: u64,
    /// Its size, or less while the daemon is short of memory.
    pub budget_bytes: u64,
}

/// Counts in samples of the received frames, some hundred a second. Older ones weigh less.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TrafficSample {
    pub frames: u64,
    /// Those that equal a frame at most 5 ms before them.
    pub duplicates: u64,
    /// Those that carry a mirrored frame in ERSPAN.
    pub erspan: u64,
}

/// What shows the faults of a mirror. The counts are of the last minute. On a busy link those of frames are estimates, and
/// those of connections are of a sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MirrorStatus {
    /// When unicast frames last arrived, apart from the few that every port of a switch gets.
    pub last_unicast_ns: Option<u64>,
    pub unicast_frames: u64,
    /// Those that are the second or third copy of a frame.
    pub doubled_frames: u64,
    /// Those that end before their IP packet does.
    pub cut_frames: u64,
    /// The length of the longest of those, without the carrier of a remote mirror.
    pub longest_cut_bytes: Option<u32>,
    /// The same for the frames that are not cut.
    pub longest_whole_bytes: Option<u32>,
    /// TCP connections in which both hosts have sent packets.
    pub connections: u64,
    /// Those of which only the packets of one host arrive.
    pub one_way_connections: u64,
    /// Unicast frames that may carry IP behind a header that Trawl does not decode. Absent while there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undecoded: Option<UndecodedFrames>,
    /// The same for a Suricata that reads the link itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undecoded_by_suricata: Option<UndecodedFrames>,
}

/// Frames whose IP packet a decoder does not find.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UndecodedFrames {
    pub frames: u64,
    /// The commonest one. 0 stands for LLC.
    pub ether_type: u16,
}

/// The result of checking one setting of a NIC.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NicVerdict {
    /// The setting: driver, queues, sockets, rss, gro, lro, rxVlan, vlanFilter, segmentation, mtu, promiscuity, link, speed, ring,
    /// pause, clock, xdp, losses.
    pub item: String,
    /// Its value; absent when it could not be read.
    pub found: Option<String>,
    /// The right value for capture; absent when any value is right.
    pub wanted: Option<String>,
    pub state: NicState,
    /// What the value does to captures, or why it was not repaired, in one sentence.
    pub consequence: String,
}

impl NicVerdict {
    /// The item that says whether the losses of the NIC are measured.
    pub const LOSSES: &str = "losses";

    /// Whether users must be told without asking: a wrong setting, or losses that are not measured.
    #[must_use]
    pub fn needs_attention(&self) -> bool {
        self.state == NicState::Wrong || (self.state == NicState::Unknown && self.item == Self::LOSSES)
    }
}

/// The state of a checked setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum NicState {
    /// The right value.
    Good,
    /// Changed to the right value; reverted at detach.
    Repaired,
    /// Not the right value.
    Wrong,
    /// Could not be read; neither good nor wrong.
    Unknown,
}

/// Totals of an attachment since it was opened. `None` means not measured, never zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Counters {
    /// Frames that reached captured, and those of `cut_in_kernel`.
    pub packets: u64,
    pub bytes: u64,
    /// Bulk that nothing wanted, and that the kernel has only counted. Absent while there was none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut_in_kernel: Option<u64>,
    /// Lost before user space because the ring was full, had no free buffer, or was not open. Includes `shunted`.
    pub dropped_ring: Option<u64>,
    /// Bulk that the kernel has dropped so that the ring would not overflow. Absent where the kernel cannot do that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shunted: Option<u64>,
    /// Lost in the NIC or driver, for any cause that it counts. Not measured unless it counts a full ring.
    pub dropped_nic: Option<u64>,
    /// The parts of `dropped_nic` whose cause is known.
    #[serde(default)]
    pub nic_losses: NicLossKinds,
}

impl Counters {
    /// The frames that went through the receive ring.
    #[must_use]
    pub fn received(&self) -> u64 {
        self.packets.saturating_sub(self.cut_in_kernel.unwrap_or(0))
    }
}

/// Frames lost in a NIC, by cause. `None` means that the driver has no counter for that cause alone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NicLossKinds {
    /// The NIC's ring, or the buffer of its port, had no room.
    pub full_ring: Option<u64>,
    /// They were too long. Some drivers include those that were too short.
    pub oversize: Option<u64>,
    /// Their checksum was wrong.
    pub crc: Option<u64>,
}

impl NicLossKinds {
    /// The sum. A kind that one of the two does not measure is not measured.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        let sum = |a: Option<u64>, b: Option<u64>| Some(a?.saturating_add(b?));
        Self {
            full_ring: sum(self.full_ring, other.full_ring),
            oversize: sum(self.oversize, other.oversize),
            crc: sum(self.crc, other.crc),
        }
    }

    /// Each kind with its name for people.
    #[must_use]
    pub fn named(self) -> [(&'static str, Option<u64>); 3] {
        [
            ("full ring", self.full_ring),
            ("oversize", self.oversize),
            ("CRC", self.crc),
        ]
    }
}
