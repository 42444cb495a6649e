//! The parts of flows that wait for the disk. The rules take turns.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use trawl_control::validation::TOP_PRIORITY;
use trawl_control::{ArchiveRule, ArchiveTerms, Receipt};

use super::claims::POOL;
use super::fairness::noisiest;
use super::group::TapRule;
use super::{FlowPart, TapKey};
use crate::PAGE;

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
    fn key(&self) -> QueueKey {
        ((self.tap, self.terms.rule), self.terms.retention_seconds)
    }

    fn claimants(&self) -> Vec<ArchiveRule> {
        let claims = self.parts.first().into_iter().flat_map(|part| &part.claims);
        claims.map(|claim| claim.rule).collect()
    }

    /// The rule that follows its own among its claims.
    pub(super) fn next_rule(&self) -> Option<ArchiveRule> {
        let rules = self.claimants();
        let own = rules.iter().position(|rule| *rule == self.terms.rule);
        rules.get(own.map_or(0, |at| at + 1)).copied()
    }

    fn has_new_rule(&self) -> bool {
        self.parts.iter().any(|part| part.claimed_from_ns.is_some())
    }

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

    /// Adds deposits that fell due together. A block takes at least two pages, so rules that fill none share one.
    pub fn extend(&mut self, deposits: Vec<Deposit>) {
        let mut small = BTreeMap::<QueueKey, usize>::new();
        for deposit in &deposits {
            let is_poolable =
                deposit.receipts.is_empty() && !deposit.has_new_rule() && !deposit.terms.rule.is_context();
            let frames = deposit.parts.iter().map(|part| part.records.bytes()).sum();
            *small.entry(deposit.key()).or_default() += if is_poolable { frames } else { PAGE };
        }
        small.retain(|_, bytes| *bytes < PAGE);
        for mut deposit in deposits {
            let own @ ((tap, _), retention) = deposit.key();
            let may_share = |other: &QueueKey| *other != own && (other.0.0, other.1) == (tap, retention);
            if small.contains_key(&own) && small.keys().any(may_share) {
                let rule = std::mem::replace(&mut deposit.terms.rule, POOL);
                deposit.parts.iter_mut().for_each(|part| part.add_claims([rule]));
            }
            let others = if deposit.has_new_rule() {
                deposit.claimants()
            } else {
                Vec::new()
            };
            self.push(deposit, others);
        }
    }

    /// Queues a deposit for the next rule of its flow. Returns it if there is none.
    pub fn push_for_next_rule(&mut self, mut deposit: Deposit) -> Option<Deposit> {
        let Some(next) = deposit.next_rule() else {
            return Some(deposit);
        };
        let before = std::mem::replace(&mut deposit.terms.rule, next);
        // Its follower and it have two of the references, and the search of a full queue is slow.
        let has_earlier = Arc::strong_count(&deposit.has_failed) > 2;
        self.push(deposit, Vec::from_iter(has_earlier.then_some(before)));
        None
    }

    /// The deposits of its flow that wait for these rules or in the pool move ahead of it, and get its claims. No receipt is
    /// then issued before they are on disk.
    fn push(&mut self, deposit: Deposit, others: Vec<ArchiveRule>) {
        let (key, rules, mut earlier) = (deposit.key(), deposit.claimants(), Vec::new());
        let others = others
            .into_iter()
            .chain([POOL])
            .map(|rule| ((deposit.tap, rule), key.1));
        for other in others.filter(|other| *other != key && deposit.terms.rule != POOL) {
            let is_of_flow = |waiting: &Deposit| Arc::ptr_eq(&waiting.has_failed, &deposit.has_failed);
            earlier.extend(std::iter::from_fn(|| {
                self.pop(other, |all| all.remove(all.iter().position(is_of_flow)?))
            }));
        }
        for part in earlier.iter_mut().flat_map(|deposit| &mut deposit.parts) {
            part.add_claims(rules.iter().copied());
            part.claims
                .sort_by_key(|claim| rules.iter().position(|rule| *rule == claim.rule));
        }
        for mut deposit in earlier.into_iter().chain([deposit]) {
            deposit.terms.rule = key.0.1;
            let (queue, bytes) = (self.queues.entry(key).or_default(), deposit.bytes());
            queue.deposits.push_back(deposit);
            queue.bytes += bytes;
            self.bytes += bytes;
        }
    }

    /// Takes the newest deposit of the noisiest rule, if the backlog is too large.
    pub fn pop_excess(&mut self) -> Option<Deposit> {
        if self.bytes <= MAX_BYTES {
            return None;
        }
        // The contexts of severe alerts count less than the flows of those alerts, and more than noise.
        let counted = |rule| match rule {
            ArchiveRule::CONTEXT => ArchiveRule { severity: 2, ..rule },
            _ => rule,
        };
        let shares = self
            .queues
            .iter()
            .map(|(&key @ ((_, rule), _), queue)| (key, counted(rule), queue.bytes as u64));
        self.pop(noisiest(shares)?, VecDeque::pop_back)
    }

    /// Whether flows or contexts of severe alerts wait.
    pub fn has_severe(&self) -> bool {
        let mut rules = self.queues.keys().map(|((_, rule), _)| *rule);
        rules.any(|rule| rule.severity == TOP_PRIORITY || rule == ArchiveRule::CONTEXT)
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

    fn pop(
        &mut self,
        key: QueueKey,
        pop: impl FnOnce(&mut VecDeque<Deposit>) -> Option<Deposit>,
    ) -> Option<Deposit> {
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
