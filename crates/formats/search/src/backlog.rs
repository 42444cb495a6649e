//! Decides which batch of a spool is sent, checked, sent again or given up.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::delivery::{Check, Checked, MAX_RECEIPTS, Receipt, Span};

/// Inserts of a batch of which the engine keeps nothing, before it is given up.
const MAX_ATTEMPTS: u32 = 5;

/// What a batch in the spool has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    pub rows: u64,
    /// The rows that are neither gaps nor blind periods. Losing a gap must not cause another.
    pub observations: u64,
    pub span: Span,
    pub spooled_at: Timestamp,
}

#[derive(Debug)]
struct Batch {
    summary: Summary,
    attempts: u32,
    /// Rows that the engine kept of the last insert, and of the best.
    kept_last: u64,
    kept_most: u64,
}

#[derive(Debug)]
struct Sent {
    batch: Batch,
    receipt: Receipt,
    at: Instant,
}

/// A batch that can leave the spool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Finished {
    pub sequence: u64,
    pub summary: Summary,
    /// Observations that the engine does not keep.
    pub lost: u64,
}

/// The batches of a spool, by their sequence numbers.
#[derive(Debug, Default)]
pub struct Backlog {
    unsent: BTreeMap<u64, Batch>,
    sent: BTreeMap<u64, Sent>,
    /// The batches of the check that has no final answer yet. Adding newer ones would keep some in memory for ever.
    checking: Vec<u64>,
    unsent_observations: u64,
}

/// A batch that waits for an insert.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnsentBatch {
    /// Its number in the spool.
    pub sequence: u64,
    pub summary: Summary,
}

impl Backlog {
    pub fn add(&mut self, sequence: u64, summary: Summary) {
        let batch = Batch {
            summary,
            attempts: 0,
            kept_last: 0,
            kept_most: 0,
        };
        self.queue(sequence, batch);
    }

    fn queue(&mut self, sequence: u64, batch: Batch) {
        self.unsent_observations += batch.summary.observations;
        self.unsent.insert(sequence, batch);
    }

    fn dequeue(&mut self, sequence: u64) -> Option<Batch> {
        let batch = self.unsent.remove(&sequence)?;
        self.unsent_observations -= batch.summary.observations;
        Some(batch)
    }

    /// The oldest batch that waits for an insert.
    pub fn next_unsent(&self) -> Option<UnsentBatch> {
        let (sequence, batch) = self.unsent.first_key_value()?;
        Some(UnsentBatch {
            sequence: *sequence,
            summary: batch.summary,
        })
    }

    /// When the oldest unsent batch with observations was made.
    pub fn waiting_since(&self) -> Option<Timestamp> {
        let oldest = self
            .unsent
            .values()
            .find(|batch| batch.summary.observations > 0)?;
        Some(oldest.summary.spooled_at)
    }

    pub fn unsent_observations(&self) -> u64 {
        self.unsent_observations
    }

    pub fn mark_sent(&mut self, sequence: u64, receipt: Receipt, at: Instant) {
        if let Some(batch) = self.dequeue(sequence) {
            self.sent.insert(sequence, Sent { batch, receipt, at });
        }
    }

    /// Forgets an unsent batch that cannot be read.
    pub fn discard(&mut self, sequence: u64) {
        self.dequeue(sequence);
    }

    fn settled(&self, now: Instant, settle: Duration) -> impl Iterator<Item = u64> {
        let sent = self.sent.iter();
        let settled = sent.filter(move |(_, sent)| now.duration_since(sent.at) >= settle);
        settled.map(|(sequence, _)| *sequence).take(MAX_RECEIPTS)
    }

    /// Whether so many batches were sent `settle` ago that a check should not wait for its interval.
    pub fn has_many_settled(&self, now: Instant, settle: Duration) -> bool {
        self.checking.is_empty() && self.settled(now, settle).count() >= MAX_RECEIPTS / 4
    }

    /// The check of the oldest batches that were sent at least `settle` ago.
    pub fn next_check(&mut self, now: Instant, settle: Duration) -> Option<Check> {
        if self.checking.is_empty() {
            self.checking = self.settled(now, settle).collect();
        }
        let sent = || {
            self.checking
                .iter()
                .filter_map(|sequence| self.sent.get(sequence))
        };
        Some(Check {
            span: sent().map(|sent| sent.batch.summary.span).reduce(Span::union)?,
            receipts: sent().map(|sent| sent.receipt).collect(),
        })
    }

    /// Takes the answer to [`Self::next_check`]. An incomplete batch is sent again, unless the engine refuses its rows: it
    /// has then kept the same part twice, or nothing several times.
    pub fn finish_check(&mut self, checked: &Checked) -> Vec<Finished> {
        if checked.in_memory {
            return Vec::new();
        }
        let mut finished = Vec::new();
        for sequence in std::mem::take(&mut self.checking) {
            let Some(Sent {
                mut batch, receipt, ..
            }) = self.sent.remove(&sequence)
            else {
                continue;
            };
            let (summary, kept) = (batch.summary, checked.rows.get(&receipt).copied().unwrap_or(0));
            let is_repeated = kept > 0 && kept == batch.kept_last;
            batch.attempts += 1;
            (batch.kept_last, batch.kept_most) = (kept, batch.kept_most.max(kept));
            if kept >= summary.rows || is_repeated || batch.attempts >= MAX_ATTEMPTS {
                let lost = summary
                    .rows
                    .saturating_sub(batch.kept_most)
                    .min(summary.observations);
                finished.push(Finished {
                    sequence,
                    summary,
                    lost,
                });
            } else {
                self.queue(sequence, batch);
            }
        }
        finished
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETTLE: Duration = Duration::from_secs(7);

    fn backlog_of(batches: u64) -> Backlog {
        let summary = Summary {
            rows: 10,
            observations: 10,
            span: Span::at(Timestamp::UNIX_EPOCH),
            spooled_at: Timestamp::UNIX_EPOCH,
        };
        let mut backlog = Backlog::default();
        (0..batches).for_each(|sequence| backlog.add(sequence, summary));
        backlog
    }

    /// The attempt that ends a batch of ten rows when the engine keeps these numbers of them, and the loss.
    fn end_of(kept: &[u64]) -> Option<(usize, u64)> {
        let (mut backlog, now) = (backlog_of(1), Instant::now());
        kept.iter().enumerate().find_map(|(attempt, kept)| {
            assert_eq!(backlog.unsent_observations(), 10);
            backlog.mark_sent(backlog.next_unsent().unwrap().sequence, 77, now);
            backlog.next_check(now + SETTLE, SETTLE).unwrap();
            let checked = Checked {
                rows: [(77, *kept)].into(),
                ..Checked::default()
            };
            Some((attempt + 1, backlog.finish_check(&checked).pop()?.lost))
        })
    }

    #[test]
    fn batch_is_sent_again_until_the_engine_has_it() {
        assert_eq!(end_of(&[10]), Some((1, 0)));
        assert_eq!(end_of(&[0, 0, 4, 10]), Some((4, 0)));
        assert_eq!(end_of(&[0, 4]), None);
    }

    #[test]
    fn rows_that_the_engine_refuses_are_lost() {
        assert_eq!(end_of(&[9, 9]), Some((2, 1)));
        assert_eq!(end_of(&[0; 9]), Some((5, 10)));
        assert_eq!(end_of(&[7, 0, 0, 0, 0]), Some((5, 3)));
    }

    #[test]
    fn check_waits_for_the_same_batches_to_leave_memory() {
        let (mut backlog, now) = (backlog_of(2), Instant::now());
        backlog.mark_sent(0, 100, now);
        backlog.mark_sent(1, 101, now + SETTLE);
        assert_eq!(backlog.next_check(now, SETTLE), None);
        assert_eq!(backlog.next_check(now + SETTLE, SETTLE).unwrap().receipts, [100]);
        let in_memory = Checked {
            in_memory: true,
            ..Checked::default()
        };
        assert_eq!(backlog.finish_check(&in_memory), []);
        assert_eq!(
            backlog.next_check(now + SETTLE * 9, SETTLE).unwrap().receipts,
            [100]
        );
        assert_eq!(backlog.next_unsent(), None);
    }
}
