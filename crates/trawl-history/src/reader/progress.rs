//! The counts of a reader, and the balance of its window.

use std::ops::Range;

use trawl_control::{DiskPart, Period};

use crate::block::Contents;
use crate::loss::Stage;
use crate::snapshot::Snapshot;

/// What a reader has found so far.
#[derive(Clone, Debug)]
pub struct Progress {
    from_ns: u64,
    /// The time up to which it has read.
    pub until_ns: u64,
    pub(super) frames: u64,
    pub(super) matched: u64,
    pub(super) unreadable: u64,
    pub(super) read_bytes: u64,
    cut_off: u64,
    cut_off_bytes: Option<u64>,
    measures_ring: bool,
    measures_nic: bool,
    gaps: Vec<Period>,
}

/// The balance of a window on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Totals {
    pub from_ns: u64,
    /// Frames that the disk has, and those that matched.
    pub frames: u64,
    pub matched: u64,
    lost_ring: Option<u64>,
    lost_nic: Option<u64>,
    /// Whether those two were counted all the time.
    is_complete: bool,
    /// Its `packets` start as `matched`. The caller subtracts those that it does not write.
    pub part: DiskPart,
}

impl Totals {
    /// Losses of the receive ring and of the NIC, with those of a later part of the window. Where some time was not
    /// counted they are lower bounds, and `None` in place of 0.
    #[must_use]
    pub fn lost_before_receiving(&self, later: [Option<u64>; 2]) -> [Option<u64>; 2] {
        [(self.lost_ring, later[0]), (self.lost_nic, later[1])].map(|(earlier, later)| {
            let sum = earlier.unwrap_or(0) + later.unwrap_or(0);
            (sum > 0 || (self.is_complete && earlier.and(later).is_some())).then_some(sum)
        })
    }
}

impl Progress {
    pub(super) fn new(from_ns: u64) -> Self {
        Self {
            from_ns,
            until_ns: from_ns,
            frames: 0,
            matched: 0,
            unreadable: 0,
            read_bytes: 0,
            cut_off: 0,
            cut_off_bytes: None,
            measures_ring: true,
            measures_nic: true,
            gaps: Vec::new(),
        }
    }

    /// Moves on to the end of a period that a block or segment covers.
    pub(super) fn cover(&mut self, contents: &Contents, period: Range<u64>) {
        self.skip_to(period.start);
        self.until_ns = period.end;
        self.cut_off += contents.cut_off;
        self.cut_off_bytes = [self.cut_off_bytes, contents.cut_off_bytes]
            .into_iter()
            .flatten()
            .min();
        self.measures_ring &= contents.measures_ring;
        self.measures_nic &= contents.measures_nic;
    }

    fn skip_to(&mut self, until_ns: u64) {
        if until_ns <= self.until_ns {
            return;
        }
        let merged = (self.gaps.len() == DiskPart::MAX_GAPS)
            .then(|| self.gaps.pop())
            .flatten();
        self.gaps.push(Period {
            from_ns: merged.map_or(self.until_ns, |last| last.from_ns),
            until_ns,
        });
    }

    /// The balance of the window that ends at this time. What was not read until then is a gap.
    #[must_use]
    pub fn totals(mut self, snapshot: &Snapshot, until_ns: u64) -> Totals {
        self.skip_to(until_ns);
        let window = self.from_ns..until_ns;
        let lost = |stage| {
            let losses = snapshot
                .segments()
                .flat_map(|segment| segment.summary.contents.losses.within(&window));
            losses
                .filter(|loss| loss.stage == stage)
                .map(|loss| loss.packets)
                .sum::<Option<u64>>()
        };
        let is_complete = self.gaps.is_empty() && snapshot.has_losses_until(until_ns);
        Totals {
            from_ns: self.from_ns,
            frames: self.frames,
            matched: self.matched,
            lost_ring: lost(Stage::ReceiveRing).filter(|_| self.measures_ring),
            lost_nic: lost(Stage::Nic).filter(|_| self.measures_nic),
            is_complete,
            part: DiskPart {
                until_ns,
                packets: self.matched,
                lost: self.unreadable + lost(Stage::Disk).unwrap_or(0),
                cut_off: self.cut_off,
                cut_off_bytes: self.cut_off_bytes,
                gaps: self.gaps,
                read_bytes: self.read_bytes,
            },
        }
    }
}
