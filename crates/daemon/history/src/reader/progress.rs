//! The counts of a walk, and the balance of its window.

use std::ops::Range;

use trawl_control::{DiskPart, Period};

use crate::block::{Contents, optional_sum};
use crate::loss::Stage;
use crate::snapshot::Snapshot;

/// Time after the end of a window by which the slowest NIC has reported the window's losses.
const LATEST_LOSS_NS: u64 = 6 * crate::SECOND_NS;

/// What a walk has found so far.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// The time up to which the walk has come.
    pub until_ns: u64,
    pub read_bytes: u64,
    /// Whether a file that still exists could not be read.
    pub has_met_damage: bool,
    pub(super) frames: u64,
    pub(super) unreadable: u64,
    cut_off: u64,
    encrypted: Option<u64>,
    cut_off_bytes: Option<u64>,
    /// Whether the losses of each stage were not measured at some time.
    unmeasured: RingAndNic<bool>,
    gaps: Vec<Period>,
}

/// A value for each stage that loses packets before they are received.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RingAndNic<T> {
    pub ring: T,
    pub nic: T,
}

impl RingAndNic<Option<u64>> {
    /// Both stages were measured, and lost nothing.
    pub const ZERO: Self = Self {
        ring: Some(0),
        nic: Some(0),
    };
}

/// The balance of a window on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Totals {
    pub from_ns: u64,
    /// Frames that the disk has.
    pub frames: u64,
    losses: RingAndNic<CountedLosses>,
    pub part: DiskPart,
}

/// The losses of one stage in a window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct CountedLosses {
    packets: u64,
    /// Those of them that were counted after the end of the window.
    after_end: u64,
    /// Whether they were counted all the time.
    is_complete: bool,
}

impl CountedLosses {
    fn new(snapshot: &Snapshot, window: &Range<u64>, stage: Stage, is_measured: bool) -> Self {
        let mut counted = Self {
            packets: 0,
            after_end: 0,
            is_complete: is_measured,
        };
        let has_late_losses = snapshot.until_ns() >= Some(window.end.saturating_add(LATEST_LOSS_NS));
        for segment in snapshot.segments() {
            let list = &segment.summary.contents.losses;
            // The earlier part of a merged loss must not stand in for later losses that are not on disk yet.
            let may_be_shared = has_late_losses || !list.is_full();
            for loss in list.within(window).filter(|loss| loss.stage == stage) {
                let packets = loss.packets.unwrap_or(0);
                counted.is_complete &= loss.packets.is_some();
                counted.packets = counted.packets.saturating_add(packets);
                if may_be_shared && loss.until_ns >= window.end {
                    counted.after_end = counted.after_end.saturating_add(packets);
                }
            }
        }
        counted
    }

    fn is_exact_with(self, later: Option<u64>) -> bool {
        self.is_complete && later.is_some()
    }

    fn with(self, later: Option<u64>) -> Option<u64> {
        let sum = self.packets.saturating_add(later.unwrap_or(0));
        (sum > 0 || self.is_exact_with(later)).then_some(sum)
    }

    fn is_lower_bound_with(self, later: Option<u64>) -> bool {
        self.with(later).is_some() && !self.is_exact_with(later)
    }

    fn subtract_shared(self, later: Option<u64>, at_seam: u64) -> Option<u64> {
        later.map(|lost| lost.saturating_sub(self.after_end.min(at_seam)))
    }
}

impl Totals {
    /// Losses of the receive ring and of the NIC, with those of a later part of the window. Where some time was not
    /// counted they are lower bounds, and `None` in place of 0.
    #[must_use]
    pub fn lost_before_receiving(&self, later: RingAndNic<Option<u64>>) -> RingAndNic<Option<u64>> {
        RingAndNic {
            ring: self.losses.ring.with(later.ring),
            nic: self.losses.nic.with(later.nic),
        }
    }

    /// Whether [`Self::lost_before_receiving`] gives a figure that is only a lower bound.
    #[must_use]
    pub fn is_lower_bound(&self, later: RingAndNic<Option<u64>>) -> bool {
        self.losses.ring.is_lower_bound_with(later.ring) || self.losses.nic.is_lower_bound_with(later.nic)
    }

    /// The losses of a later part without those that this part has too. Both parts round outwards, so both count those
    /// that may be from either side of the seam. `at_seam` says how many of them the later part has.
    #[must_use]
    pub fn not_on_disk(
        &self,
        later: RingAndNic<Option<u64>>,
        at_seam: RingAndNic<u64>,
    ) -> RingAndNic<Option<u64>> {
        RingAndNic {
            ring: self.losses.ring.subtract_shared(later.ring, at_seam.ring),
            nic: self.losses.nic.subtract_shared(later.nic, at_seam.nic),
        }
    }
}

impl Progress {
    /// Moves on to the end of a period that a block or segment covers.
    pub(super) fn cover(&mut self, contents: &Contents, period: Range<u64>) {
        self.skip_to(period.start);
        self.until_ns = period.end;
        self.cut_off += contents.cut_off;
        self.encrypted = optional_sum(self.encrypted, contents.extension.encrypted);
        self.cut_off_bytes = [self.cut_off_bytes, contents.cut_off_bytes]
            .into_iter()
            .flatten()
            .min();
        self.unmeasured.ring |= !contents.measures_ring;
        self.unmeasured.nic |= !contents.measures_nic;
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

    /// The balance of a window from which `packets` were taken. What the walk has not covered of the window is a gap.
    #[must_use]
    pub fn totals(mut self, snapshot: &Snapshot, window: Range<u64>, packets: u64) -> Totals {
        let (from_ns, until_ns) = (window.start, window.end);
        self.skip_to(until_ns);
        self.gaps.retain_mut(|gap| {
            (gap.from_ns, gap.until_ns) = (gap.from_ns.max(from_ns), gap.until_ns.min(until_ns));
            gap.from_ns < gap.until_ns
        });
        let is_complete = self.gaps.is_empty() && snapshot.has_losses_until(until_ns);
        let lost =
            |stage, is_measured| CountedLosses::new(snapshot, &window, stage, is_measured && is_complete);
        let mut totals = Totals {
            from_ns,
            frames: self.frames,
            losses: RingAndNic {
                ring: lost(Stage::ReceiveRing, !self.unmeasured.ring),
                nic: lost(Stage::Nic, !self.unmeasured.nic),
            },
            part: DiskPart {
                until_ns,
                packets,
                lost: self.unreadable + lost(Stage::Disk, true).packets,
                cut_off: self.cut_off,
                cut_off_bytes: self.cut_off_bytes,
                encrypted: self.encrypted,
                gaps: self.gaps,
                read_bytes: self.read_bytes,
                has_uncounted_losses: false,
            },
        };
        totals.part.has_uncounted_losses = totals.is_lower_bound(RingAndNic::ZERO);
        totals
    }
}
