//! The order in which waiting events are decided: the most severe first, and none behind one that waits for an answer.

use std::collections::btree_map::OccupiedEntry;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use trawl_artifact::join::JoinRequest;
use trawl_events::event::{Event, EventKind};

use crate::{Engine, Outcome, Policy};

/// After so long, the events that wait for a capture are looked at again.
pub const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// More than a question takes that gets no answer.
const ANSWER_TIME: Duration = Duration::from_secs(5);
/// With so many undecided events, further ones wait in their source.
const MAX_UNDECIDED: usize = 20_000;
/// Where a dropped packet ranks among alerts.
const DROP_SEVERITY: u8 = 3;

/// The severity of an event, and the number of its arrival.
type Rank = (u8, u64);

/// An event on its way through its policies. `T` is the caller's.
pub struct Undecided<T> {
    pub event: Box<Event>,
    pub context: T,
    pub outcomes: Vec<(Arc<Policy>, Outcome)>,
    /// `None` until they are selected.
    policies: Option<VecDeque<Arc<Policy>>>,
    /// When it first had a question.
    waiting_since: Option<Timestamp>,
    rank: Rank,
}

/// What the caller does next with an event.
pub enum Step<T> {
    /// These policies match it. Pass it to [`Backlog::step`] again.
    Selected(Undecided<T>, Vec<Arc<Policy>>),
    /// Ask the capture daemon meanwhile, and pass the answer to the engine and to [`Backlog::answered`].
    Ask(Question<T>),
    /// Decide, add the outcome, and pass it to [`Backlog::step`] again.
    Decide(Undecided<T>, Arc<Policy>),
    /// It has all of its outcomes.
    Finished(Undecided<T>),
    /// It was decided before.
    Known(T),
    /// The backlog keeps it.
    Waiting,
}

pub struct Question<T> {
    pub undecided: Undecided<T>,
    pub policy: Arc<Policy>,
    pub request: JoinRequest,
}

/// The events that wait for one capture.
struct Waiting<T> {
    events: BTreeMap<Rank, Undecided<T>>,
    is_asked: bool,
    paused: Range<Timestamp>,
}

/// `M` marks a place among the events, such as a position in their log.
pub struct Backlog<T, M> {
    new: BTreeMap<Rank, Undecided<T>>,
    by_capture: HashMap<String, Waiting<T>>,
    /// The numbers of the events that are not finished, also of those that the caller holds.
    open: BTreeSet<u64>,
    /// Each with the number of the event that follows it.
    marks: VecDeque<(u64, M)>,
    next_number: u64,
}

impl<T, M> Default for Backlog<T, M> {
    fn default() -> Self {
        Self {
            new: BTreeMap::new(),
            by_capture: HashMap::new(),
            open: BTreeSet::new(),
            marks: VecDeque::new(),
            next_number: 0,
        }
    }
}

impl<T, M> Backlog<T, M> {
    pub fn undecided(&self) -> usize {
        self.open.len()
    }

    /// Whether it takes further events.
    pub fn has_room(&self) -> bool {
        self.open.len() < MAX_UNDECIDED
    }

    pub fn push(&mut self, event: Box<Event>, context: T) {
        let severity = match &event.kind {
            EventKind::Alert { signature, .. } => signature.severity.get(),
            EventKind::Drop(_) => DROP_SEVERITY,
        };
        let rank = (severity, self.next_number);
        self.open.insert(self.next_number);
        self.next_number += 1;
        self.new.insert(
            rank,
            Undecided {
                event,
                context,
                outcomes: Vec::new(),
                policies: None,
                waiting_since: None,
                rank,
            },
        );
    }

    pub fn push_mark(&mut self, mark: M) {
        self.marks.push_back((self.next_number, mark));
    }

    /// The next mark before which all events are finished.
    pub fn take_mark(&mut self) -> Option<M> {
        let oldest = self.open.first().copied().unwrap_or(u64::MAX);
        let is_passed = self.marks.front()?.0 <= oldest;
        is_passed
            .then(|| self.marks.pop_front())
            .flatten()
            .map(|(_, mark)| mark)
    }

    /// Takes the most severe event that does not wait.
    pub fn pop(&mut self, now: Timestamp) -> Option<Undecided<T>> {
        self.by_capture
            .retain(|_, waiting| waiting.is_asked || !waiting.events.is_empty());
        let free = self
            .by_capture
            .values_mut()
            .filter(|waiting| !waiting.is_asked && !waiting.paused.contains(&now));
        let queues = free.map(|waiting| &mut waiting.events).chain([&mut self.new]);
        let first = queues
            .filter_map(BTreeMap::first_entry)
            .min_by_key(|entry| *entry.key());
        first.map(OccupiedEntry::remove)
    }

    pub fn step(&mut self, mut undecided: Undecided<T>, engine: &mut Engine, now: Timestamp) -> Step<T> {
        let Some(policies) = &mut undecided.policies else {
            let Some(selected) = engine.select(&undecided.event) else {
                self.open.remove(&undecided.rank.1);
                return Step::Known(undecided.context);
            };
            undecided.policies = Some(selected.clone().into());
            return Step::Selected(undecided, selected);
        };
        // A copy of the event may have been finished while this one waited.
        if engine.has_decided(&undecided.event) {
            self.open.remove(&undecided.rank.1);
            return Step::Known(undecided.context);
        }
        if undecided.waiting_since.is_some() {
            // A policy may have been disarmed or deleted meanwhile.
            let current = |old: &Arc<Policy>| {
                engine
                    .policies()
                    .iter()
                    .find(|new| new.reference.uid == old.reference.uid)
                    .cloned()
            };
            *policies = policies.iter().filter_map(current).collect();
        }
        let Some(policy) = policies.front().cloned() else {
            self.open.remove(&undecided.rank.1);
            return Step::Finished(undecided);
        };
        // The capture that replaces an unconfirmed one gets its time too, but no third one does.
        let max_wait = 2 * engine.history.join_wait.0 + ANSWER_TIME;
        let may_wait = undecided.waiting_since.is_none_or(|since| now < since + max_wait);
        let waiting = if let Some(request) = engine
            .join_request(&undecided.event, &policy, now)
            .filter(|_| may_wait)
        {
            undecided.waiting_since.get_or_insert(now);
            let waiting = self.waiting_for(&request.capture, now);
            if !std::mem::replace(&mut waiting.is_asked, true) {
                return Step::Ask(Question {
                    undecided,
                    policy,
                    request,
                });
            }
            waiting
        } else if let Some(capture) = engine
            .awaited_capture(&undecided.event, &policy, now)
            .filter(|_| may_wait)
        {
            undecided.waiting_since.get_or_insert(now);
            let waiting = self.waiting_for(capture, now);
            waiting.paused = now..now + RETRY_INTERVAL;
            waiting
        } else {
            policies.pop_front();
            return Step::Decide(undecided, policy);
        };
        waiting.events.insert(undecided.rank, undecided);
        Step::Waiting
    }

    /// Frees the events that have waited for the answer. Returns the one that has asked, whose step is next.
    pub fn answered(&mut self, question: Question<T>, now: Timestamp) -> Undecided<T> {
        self.waiting_for(&question.request.capture, now).is_asked = false;
        question.undecided
    }

    fn waiting_for(&mut self, capture: &str, now: Timestamp) -> &mut Waiting<T> {
        let new = || Waiting {
            events: BTreeMap::new(),
            is_asked: false,
            paused: now..now,
        };
        self.by_capture.entry(capture.into()).or_insert_with(new)
    }
}
