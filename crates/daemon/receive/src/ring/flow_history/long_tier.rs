//! Decides which frames pass from the complete tier of the flow history into its long tier.
//!
//! The long tier takes open flows. While the complete tier is too short for a context and no disk continues it, the long
//! tier also takes the other flows. A [`Sieve`] keeps a flood from overwriting the tier.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use trawl_history::sieve::{Answers, Budget, Sieve, Standing};

use super::chunk::{Chunk, Record, whole_second};
use super::retained::RetainedFlows;

/// The budget is a quarter of the tier, so the tier reaches back for at least three times this time.
const REFILL_TIME: Duration = Duration::from_secs(240);

#[derive(Debug, Default)]
pub(super) struct LongTier {
    retained: RetainedFlows,
    sieve: Sieve,
    answers: Answers,
    /// For each queue, the last frame that `answers` has seen.
    observed_ns: Vec<u64>,
}

/// The state of the history when a chunk leaves the complete tier.
#[derive(Clone, Copy, Debug)]
pub(super) struct Terms {
    pub tier_bytes: u64,
    /// The long tier has no older frame.
    pub tier_from_ns: u64,
    pub takes_ended_flows: bool,
}

/// What becomes of the frames of one flow in a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Kept,
    /// Earlier frames of the flow are kept, so one mark of bulk in each second says that these are not.
    Marked {
        until_ns: u64,
    },
    Dropped,
}

impl LongTier {
    pub fn new(history_bytes: u64) -> Self {
        Self {
            retained: RetainedFlows::new(history_bytes),
            ..Self::default()
        }
    }

    /// The time up to which the answers of a queue are known.
    pub fn observed_ns(&self, queue: usize) -> u64 {
        self.observed_ns.get(queue).copied().unwrap_or(0)
    }

    /// Notes who has spoken in the next chunk of a queue, and in these later chunks of any queue.
    pub fn observe(&mut self, queue: usize, next: &Chunk, later: &[(usize, Arc<Chunk>)]) {
        self.answers.advance(next.first_ns);
        let later = later.iter().map(|(queue, chunk)| (*queue, chunk.as_ref()));
        for (queue, chunk) in [(queue, next)].into_iter().chain(later) {
            if chunk.last_ns > self.observed_ns(queue) {
                self.observed_ns.resize(self.observed_ns.len().max(queue + 1), 0);
                self.observed_ns[queue] = chunk.last_ns;
                for record in chunk.records() {
                    self.answers.observe(record.hash, record.frame.bytes);
                }
            }
        }
    }

    /// Returns what the tier keeps of a chunk, and whether a flow that the tier has kept before lacks frames without a mark.
    pub fn reduce(&mut self, whole: &Chunk, terms: Terms, is_open: impl Fn(u64) -> bool) -> (Chunk, bool) {
        self.retained.forget_before(terms.tier_from_ns);
        self.sieve.budget = Budget {
            bytes: terms.tier_bytes / 4,
            refill_time: REFILL_TIME,
        };
        self.sieve.advance(whole.first_ns);
        let is_wanted = |hash| terms.takes_ended_flows || self.retained.has(hash) || is_open(hash);
        let (mut flows, mut places) = (Vec::<(Record<'_>, u64)>::new(), HashMap::new());
        for record in whole.records().filter(|record| is_wanted(record.hash)) {
            let place = *places.entry(record.hash).or_insert(flows.len());
            flows.extend((place == flows.len()).then_some((record, 0)));
            flows[place].1 += record.size();
        }
        let standings = Vec::from_iter(
            flows
                .iter()
                .map(|(first, _)| self.standing(first.hash, terms, &is_open)),
        );
        let is_open_or_kept = |standing: Standing| matches!(standing, Standing::Open | Standing::Answered);
        let open = flows
            .iter()
            .zip(&standings)
            .filter(|(_, standing)| is_open_or_kept(**standing));
        let has_room_for_open = self.sieve.take_all(open.map(|((_, bytes), _)| bytes).sum());
        let (mut fates, mut has_broken_flow) = (Vec::new(), false);
        for ((first, bytes), standing) in flows.iter().zip(standings) {
            let fate = match has_room_for_open && is_open_or_kept(standing) {
                true => Fate::Kept,
                false => self.judge(first, *bytes, standing),
            };
            has_broken_flow |= fate == Fate::Dropped && standing == Standing::Answered;
            fates.push(fate);
        }
        for ((first, _), _) in flows
            .iter()
            .zip(&fates)
            .filter(|(_, fate)| **fate != Fate::Dropped)
        {
            self.retained.insert(first.hash, whole.last_ns);
        }
        let part = whole.reduced(|record| match &mut fates[*places.get(&record.hash)?] {
            Fate::Kept => Some(record),
            Fate::Marked { until_ns } if record.frame.stamp_ns >= *until_ns => {
                *until_ns = whole_second(record.frame.stamp_ns).end;
                Some(record.as_mark())
            }
            Fate::Marked { .. } | Fate::Dropped => None,
        });
        (part, has_broken_flow)
    }

    /// [`Standing::Answered`] stands for a flow of which the tier has earlier frames.
    fn standing(&self, hash: u64, terms: Terms, is_open: impl Fn(u64) -> bool) -> Standing {
        if self.retained.has(hash) {
            Standing::Answered
        } else if terms.takes_ended_flows && !self.answers.has(hash) {
            Standing::Unanswered
        } else if is_open(hash) {
            Standing::Open
        } else {
            Standing::Ended
        }
    }

    fn judge(&mut self, first: &Record<'_>, bytes: u64, standing: Standing) -> Fate {
        let mut takes = |bytes, standing| self.sieve.take(first.frame.bytes, bytes, standing).is_ok();
        if takes(bytes, standing) {
            Fate::Kept
        } else if standing == Standing::Answered && takes(first.as_mark().size(), Standing::Unanswered) {
            Fate::Marked { until_ns: 0 }
        } else {
            Fate::Dropped
        }
    }
}
