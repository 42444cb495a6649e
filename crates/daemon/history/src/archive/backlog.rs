//! The parts of flows that wait for the disk. The rules take turns.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use trawl_control::{ArchiveTerms, Receipt};

use super::fairness::noisiest;
use super::group::TapRule;
use super::{FlowPart, TapKey};

const MAX_BYTES: usize = 64 << 20;
/// A turn ends with the deposit that reaches this size.
const TURN_BYTES: usize = 4 << 20;

/// The next parts of one flow.
#[derive(Debug)]
pub struct Deposit {
    pub tap: TapKey,
    pub terms: ArchiveTerms,
    pub parts: Vec<FlowPart>,
    /// Issued when the parts are on disk, or with a worse outcome when they are dropped.
    pub receipts: Vec<Receipt>,
    /// Shared by the deposits of a flow, and set when one was not stored.
    pub has_failed: Arc<AtomicBool>,
}

impl Deposit {
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.parts.iter().map(FlowPart::bytes).sum::<usize>()
    }
}

/// With the retention in seconds, so that a turn goes into one group.
type QueueKey = (TapRule, u32);

#[derive(Debug, Default)]
struct Queue {
    deposits: VecDeque<Deposit>,
    bytes: usize,
}

#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// None of them is empty.
    queues: BTreeMap<QueueKey, Queue>,
    bytes: usize,
    last_turn: Option<QueueKey>,
}

impl Backlog {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn push(&mut self, deposit: Deposit) {
        let key = ((deposit.tap, deposit.terms.rule), deposit.terms.retention_seconds);
        let (queue, bytes) = (self.queues.entry(key).or_default(), deposit.bytes());
        queue.deposits.push_back(deposit);
        queue.bytes += bytes;
        self.bytes += bytes;
    }

    /// Takes the newest deposit of the noisiest rule, if the backlog is too large.
    pub fn pop_excess(&mut self) -> Option<Deposit> {
        if self.bytes <= MAX_BYTES {
            return None;
        }
        let shares = self
            .queues
            .iter()
            .map(|(&key @ ((_, rule), _), queue)| (key, rule, queue.bytes as u64));
        self.pop(noisiest(shares)?, VecDeque::pop_back)
    }

    /// Takes the oldest deposits of the next rule.
    pub fn take_turn(&mut self) -> Vec<Deposit> {
        let later = self.queues.range((
            self.last_turn.map_or(Bound::Unbounded, Bound::Excluded),
            Bound::Unbounded,
        ));
        self.last_turn = later.chain(&self.queues).next().map(|(key, _)| *key);
        let before = self.bytes;
        let next = || {
            self.pop(
                self.last_turn.filter(|_| before - self.bytes < TURN_BYTES)?,
                VecDeque::pop_front,
            )
        };
        std::iter::from_fn(next).collect()
    }

    fn pop(&mut self, key: QueueKey, pop: fn(&mut VecDeque<Deposit>) -> Option<Deposit>) -> Option<Deposit> {
        let queue = self.queues.get_mut(&key)?;
        let deposit = pop(&mut queue.deposits)?;
        queue.bytes -= deposit.bytes();
        self.bytes -= deposit.bytes();
        if queue.deposits.is_empty() {
            self.queues.remove(&key);
        }
        Some(deposit)
    }
}
