//! All flows that a tap follows, within a bounded number.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::time::{Duration, Instant};

use trawl_control::{ArchiveEvent, ArchiveRule};
use trawl_history::archive::{Deposit, Gap, weight};

use super::follower::{EvictedRules, Follower, Now, OpenFlow, TapState, hash_of};
use super::messages::{FollowerId, QueuePast, ToSink, WantedPast};
use crate::archive::flow_search::{FlowQuery, FoundFlow};
use crate::flow_tag::{FlowTag, TagMap};
use crate::past::flows_in_memory::FlowsInMemory;
use crate::ring::flow_history::{Chunk, FlowHistory};

const MAX_FOLLOWERS: usize = 32_768;
/// Events with other limits or another retention have a follower, and a copy, of their own.
const MAX_PER_FLOW: usize = 32;
/// With more bytes in all followers, none waits with its deposit.
const MAX_WAITING_BYTES: usize = 8 << 20;
/// Idle followers are checked for their timeouts once a second, and less often if they are more than these.
const SWEPT_PER_SECOND: usize = 1000;
const MAX_SWEEP_SECONDS: usize = 5;

#[derive(Default)]
pub(super) struct Followers {
    queues: usize,
    newest: FollowerId,
    all: BTreeMap<FollowerId, Box<Follower>>,
    /// Those that are not idle. After a scan, nearly all are idle.
    busy: BTreeSet<FollowerId>,
    swept_at: Option<Instant>,
    /// The oldest first.
    by_tag: TagMap<Vec<FollowerId>>,
    /// When the last drops of live frames began, and the newest follower that they concern.
    dropped_ns: u64,
    dropped_for: FollowerId,
    pub evicted: EvictedRules,
    /// What all queues must be told next.
    pub orders: Vec<ToSink>,
    /// The frames in all followers, and the events since the last deposits.
    pub buffered_bytes: usize,
}

impl Followers {
    pub fn new(queues: usize) -> Self {
        Self {
            queues,
            ..Self::default()
        }
    }

    /// Lets each event join the follower of its flow, or begins one.
    pub fn add_events(&mut self, mut events: Vec<ArchiveEvent>, now: Now) {
        let mut wanted = Vec::new();
        // In a storm, the severity of the event that begins a follower decides how much it gets of the past.
        events.sort_by_key(|event| event.terms.rule.severity);
        for event in events {
            let ids = self.by_tag.entry(FlowTag::of(hash_of(&event.flow))).or_default();
            let own = ids.iter().rfind(|id| self.all[*id].is_for(&event));
            self.busy.extend(own);
            let follower = match own.and_then(|id| self.all.get_mut(id)) {
                None => Follower::new(event, self.queues, now),
                Some(earlier) => {
                    if own <= Some(&self.dropped_for) {
                        earlier.note_drop(self.dropped_ns);
                    }
                    let severity = earlier.terms.rule.severity;
                    let Some(event) = earlier.join(event, &self.evicted, now) else {
                        if earlier.terms.rule.severity < severity {
                            self.orders
                                .push(ToSink::Raise(earlier.tag, earlier.terms.rule.severity));
                        }
                        continue;
                    };
                    let mut follower = Follower::new(event, self.queues, now);
                    follower.succeed(earlier, &self.evicted, now);
                    follower
                }
            };
            let active = || ids.iter().filter(|id| !self.all[*id].is_ending());
            let least_severe = active().min_by_key(|id| Reverse(self.all[*id].terms.rule.severity));
            if let Some(surplus) = least_severe
                .filter(|_| active().count() >= MAX_PER_FLOW)
                .and_then(|id| self.all.get_mut(id))
            {
                surplus.end_at(now.wall_ns);
            }
            wanted.push(self.insert(follower));
        }
        if !wanted.is_empty() {
            self.orders.push(ToSink::Follow(wanted));
        }
    }

    fn insert(&mut self, follower: Follower) -> WantedPast {
        self.newest += 1;
        self.by_tag.entry(follower.tag).or_default().push(self.newest);
        self.busy.insert(self.newest);
        let wanted = follower.wanted_past(self.newest);
        self.all.insert(self.newest, Box::new(follower));
        wanted
    }

    /// Goes on with the flows of an earlier archiver.
    pub fn resume(&mut self, flows: Vec<OpenFlow>, now: Now) {
        let queues = self.queues;
        let followers = flows
            .into_iter()
            .filter_map(|open| Follower::resume(open, queues, now));
        let wanted = Vec::from_iter(followers.map(|follower| self.insert(follower)));
        if !wanted.is_empty() {
            self.orders.push(ToSink::Follow(wanted));
        }
    }

    pub fn open_flows(&self) -> Vec<OpenFlow> {
        self.all
            .values()
            .filter_map(|follower| follower.open_flow())
            .collect()
    }

    /// At most `count` open flows: the newest of each rule, and fewer of a rule the lower its severity is.
    pub fn urgent_flows(&self, count: usize) -> Vec<OpenFlow> {
        let (mut counts, mut urgent) = (HashMap::<ArchiveRule, u64>::new(), Vec::new());
        for follower in self.all.values().rev() {
            let rule = follower.terms.rule;
            let of_rule = counts.entry(rule).or_default();
            let rank = weight(rule, *of_rule + 1);
            if let Some(open) = (rank <= count as u64).then(|| follower.open_flow()).flatten() {
                *of_rule += 1;
                urgent.push((rank, open));
            }
        }
        urgent.sort_by_key(|(rank, _)| *rank);
        urgent.into_iter().take(count).map(|(_, open)| open).collect()
    }

    /// Lets the next event of each flow look back for the live frames that were dropped since this time.
    pub fn note_drop(&mut self, from_ns: u64) {
        (self.dropped_ns, self.dropped_for) = (from_ns, self.newest);
    }

    /// Tells the followers of these flows up to `newest` what they lack.
    pub fn add_gaps(&mut self, newest: FollowerId, tags: &[FlowTag], gaps: &[Gap]) {
        let ids = tags.iter().filter_map(|tag| self.by_tag.get(tag)).flatten();
        for id in ids.filter(|id| **id <= newest) {
            if let Some(follower) = self.all.get_mut(id) {
                follower.add_gaps(gaps);
                self.busy.insert(*id);
            }
        }
    }

    pub fn add_past(&mut self, id: FollowerId, past: QueuePast, now: Now) {
        let Some(follower) = self.all.get_mut(&id) else {
            return;
        };
        self.buffered_bytes += past.records.bytes();
        let (tag, deferred) = (follower.tag, follower.add_past(past));
        self.add_events(deferred, now);
        self.count_only_if_full(tag);
    }

    /// Passes live frames to the followers up to `newest`.
    pub fn add_live(&mut self, newest: FollowerId, chunk: &Chunk, now: Instant) {
        for record in chunk.records() {
            let (tag, mut has_filled) = (FlowTag::of(record.hash), false);
            for id in self
                .by_tag
                .get(&tag)
                .into_iter()
                .flatten()
                .take_while(|id| **id <= newest)
            {
                let Some(follower) = self.all.get_mut(id) else {
                    continue;
                };
                let (bytes, was_full) = (follower.buffered_bytes(), follower.is_full());
                if follower.is_idle() {
                    self.busy.insert(*id);
                }
                follower.add(&record.frame, now);
                self.buffered_bytes += follower.buffered_bytes() - bytes;
                has_filled |= follower.is_full() && !was_full;
            }
            if has_filled {
                self.count_only_if_full(tag);
            }
        }
    }

    fn count_only_if_full(&mut self, tag: FlowTag) {
        if self.by_tag[&tag].iter().all(|id| self.all[id].is_full()) {
            self.orders.push(ToSink::CountOnly(tag));
        }
    }

    /// Adds the flow history in memory to the pasts for which all queues have come far enough, if it `may_read` their
    /// periods. Finishes those for which `wanted_from_disk` finds nothing, and returns its results for the others, with the
    /// number of chunks that it has searched.
    pub fn read_flow_starts(
        &mut self,
        history: &FlowHistory,
        reached_ns: u64,
        may_read: impl Fn(&Range<u64>) -> bool,
        wanted_from_disk: impl Fn(&Follower) -> Option<FlowQuery>,
    ) -> (Vec<(FollowerId, FlowQuery)>, usize) {
        let due = Vec::from_iter(
            self.busy
                .iter()
                .filter_map(|id| Some((id, self.all[id].wanted_flow_start(reached_ns).filter(&may_read)?))),
        );
        let wanted = due.iter().filter(|(_, period)| !period.is_empty());
        let starts = FlowsInMemory::read(
            history,
            wanted.map(|(id, period)| (self.all[*id].tag, period.clone())),
        );
        let mut queries = Vec::new();
        for (id, _) in due {
            let Some(follower) = self.all.get_mut(id) else {
                continue;
            };
            follower.add_flow_start(&starts);
            match wanted_from_disk(follower) {
                Some(query) => queries.push((*id, query)),
                None => follower.finish_past(FoundFlow::default()),
            }
        }
        (queries, starts.history.chunks.len())
    }

    pub fn finish_past(&mut self, id: FollowerId, disk: FoundFlow) {
        if let Some(follower) = self.all.get_mut(&id) {
            follower.finish_past(disk);
        }
    }

    /// Returns the deposits that are due, and forgets the flows that have ended.
    pub fn take_deposits(&mut self, tap: &TapState, now: Instant) -> Vec<Deposit> {
        let mut due = Vec::from_iter(std::mem::take(&mut self.busy));
        if self.swept_at.is_none_or(|at| now - at >= self.sweep_interval()) {
            self.end_surplus(tap.reached_ns);
            (self.swept_at, due) = (Some(now), self.all.keys().copied().collect());
        }
        let hurries = std::mem::take(&mut self.buffered_bytes) > MAX_WAITING_BYTES;
        let (mut deposits, mut forgotten) = (Vec::new(), Vec::new());
        for id in due {
            let Some(follower) = self.all.get_mut(&id) else {
                continue;
            };
            if follower.deposit_due(tap, now, hurries, &mut deposits) {
                self.buffered_bytes += follower.buffered_bytes();
                self.busy.extend((!follower.is_idle()).then_some(id));
            } else if let Some(follower) = self.all.remove(&id)
                && let Some(ids) = self.by_tag.get_mut(&follower.tag)
            {
                ids.retain(|other| *other != id);
                if ids.is_empty() {
                    self.by_tag.remove(&follower.tag);
                    forgotten.push(follower.tag);
                }
            }
        }
        if !forgotten.is_empty() {
            self.orders.push(ToSink::Forget(forgotten));
        }
        deposits
    }

    /// The time between two checks of all followers. It is short while they are too many, since the check ends the surplus.
    fn sweep_interval(&self) -> Duration {
        let seconds = match self.all.len() {
            count if count > MAX_FOLLOWERS => 1,
            count => (count / SWEPT_PER_SECOND).clamp(1, MAX_SWEEP_SECONDS),
        };
        Duration::from_secs(seconds as u64)
    }

    /// Ends the flows of the noisiest rules that have been silent longest, if there are too many.
    fn end_surplus(&mut self, at_ns: u64) {
        if self.all.len() <= MAX_FOLLOWERS {
            return;
        }
        let mut followers = Vec::from_iter(self.all.values_mut());
        followers.sort_by_cached_key(|follower| Reverse(follower.last_frame.at));
        let mut counts = HashMap::<ArchiveRule, u64>::new();
        let mut weighted = Vec::from_iter(followers.into_iter().map(|follower| {
            let weights = follower.rules.all().iter().map(|rule| {
                let count = counts.entry(*rule).or_default();
                *count += 1;
                weight(*rule, *count)
            });
            (weights.min(), follower)
        }));
        // An eighth at once, so that a storm does not repeat this at every sweep.
        let (.., surplus) = weighted.select_nth_unstable_by_key(MAX_FOLLOWERS / 8 * 7, |(weight, _)| *weight);
        surplus
            .iter_mut()
            .for_each(|(_, follower)| follower.end_at(at_ns));
    }

    /// The last deposits, and the flows that a later archiver goes on with.
    pub fn close(self, tap: &TapState) -> (Vec<Deposit>, Vec<OpenFlow>) {
        let (deposits, open): (Vec<_>, Vec<_>) =
            self.all.into_values().map(|follower| follower.close(tap)).unzip();
        (
            deposits.into_iter().flatten().collect(),
            open.into_iter().flatten().collect(),
        )
    }
}
