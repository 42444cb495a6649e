//! The loss balance of a capture, from the counts of its receive threads and of its parts from the past.

use trawl_control::LossBalance;
use trawl_history::{RingAndNic, Totals};

/// What was counted of a part of a capture that lies before the history in memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct PastPart {
    pub from_ns: u64,
    /// The frames that the part is known to have had, and those that the filter accepted.
    pub frames: u64,
    pub matched: u64,
    pub written: u64,
    pub duplicates: Option<u64>,
    /// Present if the history on disk has some of the part.
    pub disk: Option<Totals>,
}

/// What one part of a capture has counted.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    /// Frames of the window that the part saw.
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
    /// Whether the part has dropped packets beyond the size limit.
    pub is_full: bool,
}

impl Counts {
    /// The counts of a part whose period has turned out to be empty. Its losses are 0, also unmeasured ones if `is_known`.
    pub fn emptied(self, is_known: bool) -> Self {
        Self {
            lost_ring: (is_known || self.lost_ring.is_some()).then_some(0),
            lost_nic: (is_known || self.lost_nic.is_some()).then_some(0),
            ..Self::default()
        }
    }

    /// Adds an earlier part of the window, and notes in that part whether the losses are only a lower bound.
    pub fn with_past(mut self, part: &mut PastPart) -> Self {
        self.frames += part.frames;
        self.matched += part.matched;
        self.duplicates = part
            .duplicates
            .map(|earlier| earlier + self.duplicates.unwrap_or(0));
        if let Some(totals) = &mut part.disk {
            let later = RingAndNic {
                ring: self.lost_ring,
                nic: self.lost_nic,
            };
            totals.part.has_uncounted_losses = totals.is_lower_bound(later);
            let lost = totals.lost_before_receiving(totals.not_on_disk(later, self.lost_at_start));
            (self.lost_ring, self.lost_nic) = (lost.ring, lost.nic);
            self.lost_history += totals.part.missing();
        }
        self
    }

    /// The balance of a file with `written` packets. Of the packets beyond a size limit only the first belongs to the window.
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
