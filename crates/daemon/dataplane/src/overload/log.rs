//! Remembers when a queue has shunted which flows, in bounded memory. In doubt a flow counts as shunted.

use std::ops::Range;

use trawl_control::OmissionCause;
use trawl_history::archive::Gap;

use crate::archive::frame_index::{FlowTag, TagMap};
use crate::archive::gaps;

pub(super) const MAX_FLOWS: usize = 16_384;
const MAX_PERIODS: usize = 32;
/// A lasting overload is one period, although each second of it begins without a shunt.
const JOINED_NS: u64 = 1_000_000_000;

#[derive(Debug, Default)]
pub(crate) struct ShuntLog {
    /// When any flow was shunted.
    pub periods: Vec<Gap>,
    /// From the beginning of a flow's first shunt to the end of its last.
    flows: TagMap<Range<u64>>,
    /// The flows whose shunts had ended by this time are forgotten.
    forgotten_until_ns: u64,
}

impl ShuntLog {
    /// Returns whether [`Self::periods`] has changed.
    pub fn add(&mut self, tag: FlowTag, period: Range<u64>) -> bool {
        if self.flows.len() >= MAX_FLOWS {
            let mut ends = Vec::from_iter(self.flows.values().map(|known| known.end));
            self.forgotten_until_ns = *ends.select_nth_unstable(MAX_FLOWS / 2).1;
            self.flows.retain(|_, known| known.end > self.forgotten_until_ns);
        }
        self.flows.entry(tag).or_insert(period.clone()).end = period.end;
        if self
            .periods
            .last()
            .is_some_and(|last| last.period.end >= period.end)
        {
            return false;
        }
        self.periods.push(Gap::new(OmissionCause::Shunted, period));
        gaps::join(&mut self.periods, JOINED_NS);
        self.periods = gaps::at_most(std::mem::take(&mut self.periods), MAX_PERIODS);
        true
    }

    /// The periods in which a flow may lack frames.
    pub fn gaps_of(&self, tag: FlowTag) -> Vec<Gap> {
        let own = self.flows.get(&tag).cloned();
        let doubtful = std::iter::once(0..self.forgotten_until_ns).chain(own);
        doubtful
            .flat_map(|window| gaps::within(&self.periods, &window))
            .collect()
    }
}
