//! What the counters of an interface can tell.

use std::time::Duration;

use trawl_control::NicLossKinds;

use super::drivers::Oversize;
use super::tally::{Statistics, Tally};

/// What is measured on an interface.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Coverage {
    /// Those that are counted separately are `Some`. A full ring is always counted, alone or with other causes.
    pub kinds: NicLossKinds,
    /// Whether one count has both a full ring and oversize frames.
    pub has_oversize_in_full_ring: bool,
    /// What the counters for oversize frames alone have counted since the driver was loaded.
    pub oversize_so_far: u64,
    pub is_hardware: bool,
    /// The longest time until a loss shows.
    pub lag: Duration,
}

impl Coverage {
    /// `statistics` are the last ones that the tally got.
    pub(super) fn new(tally: &Tally, statistics: &Statistics) -> Self {
        Self {
            kinds: tally.reading().kinds,
            has_oversize_in_full_ring: tally.row.oversize_count == Oversize::WithFullRing,
            oversize_so_far: tally.oversize_so_far(statistics),
            is_hardware: tally.row.poll.is_some(),
            lag: tally.row.lag(),
        }
    }

    /// Whether the NIC may drop frames above the MTU without counting them.
    pub fn hides_oversize(&self) -> bool {
        self.is_hardware && self.kinds.oversize.is_none() && !self.has_oversize_in_full_ring
    }
}
