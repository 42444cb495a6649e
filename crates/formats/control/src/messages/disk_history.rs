//! What captured reports of the history on disk. Times are nanoseconds since the epoch.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The ring of segments of one tap. Counters start when the daemon does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DiskHistoryStatus {
    /// Disk space of the segments, and its limit.
    pub bytes: u64,
    pub budget_bytes: u64,
    /// How far back it will reach at the present rate. Absent while that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_reach_seconds: Option<u64>,
    /// Memory of the index.
    pub index_bytes: u64,
    /// The time that the ring has recorded without a gap, up to its newest block. Absent while it is empty.
    pub recorded: Option<Period>,
    /// Whether that newest block is at most some seconds old.
    pub is_recording: bool,
    /// Frames that were stored.
    pub packets: u64,
    /// Frames that were received and not stored, because the disk or the CPU was too slow, or writing failed.
    pub lost: u64,
    /// Frames that were not stored because their flow had passed the cut-off.
    pub cut_off: u64,
    /// The bytes that are stored of each flow. Absent: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut_off_bytes: Option<u64>,
    /// Frames that were not stored because they were encrypted bulk. Absent if the ring does not cut it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encrypted: Option<u64>,
    /// What keeps it from recording, or from reaching its size.
    pub problem: Option<String>,
}

/// The part of a tap's flow history that is on disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FlowsOnDiskStatus {
    /// Disk space of the segments, and its limit.
    pub bytes: u64,
    pub budget_bytes: u64,
    /// How far back it will reach at the present rate. Absent while that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_reach_seconds: Option<u64>,
    /// The oldest time that it has. Restarts leave gaps after it. Absent while it is empty, or is not recording.
    pub from_ns: Option<u64>,
    pub is_encrypted: bool,
    /// Why it is not recording, has a recent gap, or reaches less far than an analyzer's timeout.
    pub problem: Option<String>,
    /// Which flows have lately given way to the limit on writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gave_way: Option<String>,
}

/// From the first time until before the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Period {
    pub from_ns: u64,
    pub until_ns: u64,
}

/// The part of a capture that was read from disk. Losses are those of all flows, whatever the filter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DiskPart {
    /// The seam: earlier packets are from disk, the others from memory.
    pub until_ns: u64,
    /// Packets that it contributed.
    pub packets: u64,
    /// Frames that were not stored, or cannot be read.
    pub lost: u64,
    /// Frames that were not stored because their flow had passed the cut-off.
    pub cut_off: u64,
    /// Bytes that were stored of each flow; absent without a cut-off.
    pub cut_off_bytes: Option<u64>,
    /// Frames that were not stored because they were encrypted bulk. Absent if the ring did not cut it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encrypted: Option<u64>,
    /// Periods of which nothing is known, not even how many frames arrived. At most [`DiskPart::MAX_GAPS`].
    pub gaps: Vec<Period>,
    pub read_bytes: u64,
    /// The window's losses in the receive ring or in the NIC are a lower bound, because they were not counted all the time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_uncounted_losses: bool,
}

impl DiskPart {
    /// The last of so many gaps includes all later ones.
    pub const MAX_GAPS: usize = 16;

    /// The frames that were received and are not in the part, for any reason.
    #[must_use]
    pub fn missing(&self) -> u64 {
        self.lost + self.cut_off + self.encrypted.unwrap_or(0)
    }
}

impl fmt::Display for DiskPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "from disk: {} packets, {} lost", self.packets, self.lost)?;
        if let Some(bytes) = self.cut_off_bytes {
            write!(f, ", {} cut off ({bytes} bytes per flow)", self.cut_off)?;
        }
        if let Some(packets) = self.encrypted {
            write!(f, ", {packets} cut as encrypted")?;
        }
        if self.has_uncounted_losses {
            f.write_str(", not all losses were counted")?;
        }
        let gap_ns = self
            .gaps
            .iter()
            .map(|gap| gap.until_ns.saturating_sub(gap.from_ns));
        match gap_ns.reduce(u64::saturating_add) {
            Some(ns) => write!(f, ", {:.3} s not recorded", ns as f64 / 1e9),
            None => Ok(()),
        }
    }
}
