//! Remembers when a queue has shunted which flows, in bounded memory. In doubt a flow counts as shunted.

use std::ops::Range;

use trawl_control::OmissionCause;
use trawl_history::archive::Gap;

use crate::flow_tag::{FlowTag, TagMap};
use crate::gaps;

pub(super) const MAX_FLOWS: usize = 16_384;
const MAX_PERIODS: usize = 32;
/// A lasting overload is one period, although each second of it begins without a shunt.
const JOINED_NS: u64 = 1_000_000_000;

/// When flows were shunted. The latest periods are exact, and the earliest become one.
#[derive(Debug, Default)]
pub(crate) struct ShuntPeriods(Vec<Gap>);

impl ShuntPeriods {
    /// Returns whether they have changed.
    pub fn add(&mut self, period: Range<u64>) -> bool {
        let has_it = |last: &Gap| last.period.start <= period.start && period.end <= last.period.end;
        if self.0.last().is_some_and(has_it) {
            return false;
        }
        self.0.push(Gap::new(OmissionCause::Shunted, period));
        gaps::join(&mut self.0, JOINED_NS);
        if self.0.len() > MAX_PERIODS {
            self.0[0].period.end = self.0.remove(1).period.end;
        }
        true
    }

    pub fn all(&self) -> &[Gap] {
        &self.0
    }
}

#[derive(Debug, Default)]
pub(crate) struct ShuntLog {
    pub periods: ShuntPeriods,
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
        self.periods.add(period)
    }

    /// The periods in which a flow may lack frames.
    pub fn gaps_of(&self, tag: FlowTag) -> Vec<Gap> {
        let own = self.flows.get(&tag).cloned();
        let doubtful = std::iter::once(0..self.forgotten_until_ns).chain(own);
        doubtful
            .flat_map(|window| gaps::within(self.periods.all(), &window))
            .collect()
    }
}
