//! The loss balance of a capture, from the counts of its receive threads and of its part from disk.

use trawl_control::LossBalance;
use trawl_history::RingAndNic;

use super::destination::DiskTotals;
use super::flow_starts::FlowStarts;

/// What one part of a capture has counted.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    /// Frames of the window that it saw.
    pub frames: u64,
    /// Frames that the filter accepted.
    pub matched: u64,
    pub lost_history: u64,
    /// Matching frames that were dropped because they arrived a second time. `None` when duplicates are kept.
    pub duplicates: Option<u64>,
    /// `None`: not measured.
    pub lost_ring: Option<u64>,
    pub lost_nic: Option<u64>,
    /// The losses in ring and NIC that may be from before this part.
    pub lost_at_start: RingAndNic<u64>,
    /// Whether it has dropped packets beyond the size limit.
    pub is_full: bool,
}

impl Counts {
    /// Counts of an empty period: its losses are 0, not unmeasured.
    pub fn none() -> Self {
        Self {
            lost_ring: Some(0),
            lost_nic: Some(0),
            ..Self::default()
        }
    }

    pub fn lost_before_receiving(&self) -> RingAndNic<Option<u64>> {
        RingAndNic {
            ring: self.lost_ring,
            nic: self.lost_nic,
        }
    }

    /// Adds the earlier part of the window.
    pub fn with_disk(self, DiskTotals { totals, duplicates }: &DiskTotals) -> Self {
        let later = totals.not_on_disk(self.lost_before_receiving(), self.lost_at_start);
        let lost = totals.lost_before_receiving(later);
        Self {
            frames: self.frames + totals.frames,
            matched: self.matched + totals.matched,
            lost_history: self.lost_history + totals.part.missing(),
            duplicates: duplicates.map(|earlier| earlier + self.duplicates.unwrap_or(0)),
            lost_ring: lost.ring,
            lost_nic: lost.nic,
            lost_at_start: RingAndNic::default(),
            is_full: self.is_full,
        }
    }

    /// Adds the packets from the flow history. It does not know the other frames of their time.
    pub fn with_flow_starts(self, part: &FlowStarts) -> Self {
        let matched = part.packets.packets + part.duplicates;
        Self {
            frames: self.frames + matched,
            matched: self.matched + matched,
            duplicates: self
                .duplicates
                .map(|later| later + part.duplicates)
                .or(Some(part.duplicates).filter(|count| *count > 0)),
            ..self
        }
    }

    /// The balance of a file with so many packets. Of the packets beyond a size limit only the first belongs to the window.
    pub fn balance(self, written: u64) -> LossBalance {
        let kept = written + self.duplicates.unwrap_or(0);
        let beyond_limit = if self.is_full {
            self.matched.saturating_sub(kept + 1)
        } else {
            0
        };
        // The counts of a crashed receive thread are missing. At least the written packets were seen.
        let matched = (self.matched - beyond_limit).max(kept);
        let frames = self.frames.saturating_sub(beyond_limit).max(matched);
        LossBalance {
            seen: frames + self.lost_history,
            matched,
            filtered: frames - matched,
            written,
            duplicates: self.duplicates,
            lost_writer: matched - kept,
            lost_history: self.lost_history,
            lost_ring: self.lost_ring,
            lost_nic: self.lost_nic,
        }
    }
}
