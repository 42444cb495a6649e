//! The context of an alert: the starts of the other flows of its hosts, from ten minutes before it to ten minutes after it.
//!
//! A context is stored for each host and period, and alerts share it. The flow history has the frames meanwhile, so nothing is
//! followed live. A [`plan`] says what to read next, and [`rounds`] when. The [`collector`] reads it, and the [`export`] joins
//! what is stored with what the flow history still has. The [`sample`] decides which flows have room.

mod collector;
pub(super) mod export;
pub(super) mod plan;
mod rounds;
mod sample;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use trawl_control::validation::TOP_PRIORITY;
use trawl_control::{ArchiveEvent, ArchiveTerms, context_time_ns};
use trawl_history::archive::{Deposit, FlowKey};

use super::follower::TapState;
use crate::overload::ShuntPeriods;
use crate::past::Past;
use crate::worker::Worker;
use collector::Excerpt;
use plan::{PlannedEvent, SubjectPlan};
use rounds::{Rounds, Safety};

/// Maximum number of hosts that wait for their context. Further hosts get no stored context. Half of the places
/// are only for severe alerts.
const MAX_SUBJECTS: usize = 8192;
const PASS_TIME: Duration = Duration::from_secs(120);
const PASS_INTERVAL: Duration = Duration::from_secs(1);

/// The flows of a host, or only those with one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Subject {
    host: IpAddr,
    peer: Option<IpAddr>,
}

impl Subject {
    fn of_host(host: IpAddr) -> Self {
        Self {
            host: host.to_canonical(),
            peer: None,
        }
    }

    fn between(one: IpAddr, other: IpAddr) -> Self {
        let (one, other) = (one.to_canonical(), other.to_canonical());
        Self {
            host: one.min(other),
            peer: Some(one.max(other)),
        }
    }

    fn key(self) -> FlowKey {
        FlowKey::of_hosts(self.host, self.peer)
    }
}

/// A subject with its retention, its snaplen, and whether its alerts are minor.
type PlanKey = (Subject, u32, u32, bool);
type Pass = (Vec<(PlanKey, Excerpt)>, u64);

/// The contexts that a tap has yet to store.
pub(super) struct Contexts {
    past: Arc<Past>,
    plans: BTreeMap<PlanKey, SubjectPlan>,
    worker: Worker<Pass>,
    rounds: Rounds,
    checked_at: Option<Instant>,
    shunts: ShuntPeriods,
}

impl Contexts {
    pub fn new(past: Arc<Past>, is_stepped: bool) -> Self {
        Self {
            past,
            plans: BTreeMap::new(),
            worker: Worker::new(is_stepped),
            rounds: Rounds::default(),
            checked_at: None,
            shunts: ShuntPeriods::default(),
        }
    }

    /// A shunt can also take the next answer of a dialogue, which a context would have.
    pub fn note_shunt(&mut self, period: Range<u64>) {
        self.shunts.add(period);
    }

    /// Plans the context of an event. Returns `false` if there is no room for a part of it.
    pub fn add(&mut self, event: &ArchiveEvent, now_ns: u64) -> bool {
        let (addresses, unknown) = (event.flow.addresses, event.hints.unknown_addresses);
        let hosts = (0..2).filter(|side| event.context.each_host && !unknown[*side]);
        let pair = (event.context.between_hosts && unknown == [false; 2])
            .then(|| Subject::between(addresses[0], addresses[1]));
        let time_ns = context_time_ns(event.time_ns.min(now_ns), event.is_late, event.flow.start_ns);
        let planned = PlannedEvent {
            time_ns,
            flow_from_ns: event.flow.start_ns.unwrap_or(time_ns),
        };
        let ArchiveTerms {
            retention_seconds,
            snaplen,
            ..
        } = event.terms;
        let subjects = hosts.map(|side| Subject::of_host(addresses[side])).chain(pair);
        let is_minor = event.terms.rule.severity != TOP_PRIORITY;
        let keys = subjects.map(|subject| (subject, retention_seconds, snaplen, is_minor));
        keys.filter(|key| !self.add_to_plan(*key, planned)).count() == 0
    }

    fn add_to_plan(&mut self, key: PlanKey, event: PlannedEvent) -> bool {
        let ((.., is_minor), new) = (key, || SubjectPlan::of_key(key));
        let most = if is_minor { MAX_SUBJECTS / 2 } else { MAX_SUBJECTS };
        (self.plans.len() < most || self.plans.contains_key(&key))
            && self.plans.entry(key).or_insert_with(new).add_event(event)
    }

    pub fn resume(&mut self, plans: Vec<SubjectPlan>) {
        for plan in plans {
            self.plans.entry(plan.key()).or_insert(plan);
        }
    }

    /// Those with work left.
    pub fn plans(&self) -> Vec<SubjectPlan> {
        self.plans
            .values()
            .filter(|plan| !plan.is_done())
            .cloned()
            .collect()
    }

    /// At most `count` plans with work left: those of severe alerts, the newest first.
    pub fn urgent_plans(&self, count: usize) -> Vec<SubjectPlan> {
        let mut severe = Vec::from_iter(self.plans.values().filter(|plan| plan.is_severe()));
        severe.sort_by_cached_key(|plan| Reverse(plan.newest_event_ns()));
        let unfinished = severe.into_iter().filter(|plan| !plan.is_done());
        unfinished.take(count).cloned().collect()
    }

    /// Returns the deposits of a finished pass, and starts the next one if `may_read`.
    pub fn advance(&mut self, tap: &TapState, now: Instant, may_read: bool) -> Vec<Deposit> {
        let mut deposits = self.take_pass(tap, now);
        let is_due = self.checked_at.is_none_or(|at| now - at >= PASS_INTERVAL);
        // The time is 0 until every queue has reported, and would pass for a clock that was set back.
        if may_read && is_due && tap.reached_ns > 0 && !self.worker.is_busy() {
            self.checked_at = Some(now);
            self.plans.retain(|_, plan| plan.forget_old(tap.reached_ns));
            let safety = Safety::of(&self.past, tap.reached_ns);
            let (keys, requests): (Vec<_>, Vec<_>) = self
                .rounds
                .next_pass(&self.plans, safety, now)
                .into_iter()
                .unzip();
            if !keys.is_empty() {
                let past = Arc::clone(&self.past);
                self.worker.start(move || {
                    let (excerpts, bytes) = collector::read(&past, requests, Instant::now() + PASS_TIME);
                    let read = keys
                        .into_iter()
                        .zip(excerpts)
                        .filter_map(|(key, excerpt)| Some((key, excerpt?)));
                    (read.collect(), bytes)
                });
                deposits.extend(self.take_pass(tap, now));
            }
        }
        deposits
    }

    fn take_pass(&mut self, tap: &TapState, now: Instant) -> Vec<Deposit> {
        let Some((excerpts, bytes)) = self.worker.take(Duration::ZERO) else {
            return Vec::new();
        };
        let excerpts = self.rounds.finish_pass(excerpts, bytes, now);
        let gaps = [&tap.outages, self.shunts.all()].concat();
        let deposit = |(key, excerpt): (PlanKey, Excerpt)| {
            let ((_, retention_seconds, snaplen, _), plan) = (key, self.plans.get_mut(&key)?);
            Some(Deposit {
                tap: tap.key,
                terms: ArchiveTerms {
                    rule: plan.rule(),
                    retention_seconds,
                    snaplen,
                    max_flow_bytes: 0,
                },
                parts: plan.add_excerpt(excerpt, &gaps),
                receipts: Vec::new(),
                has_failed: Arc::default(),
            })
        };
        excerpts.into_iter().filter_map(deposit).collect()
    }
}

#[cfg(test)]
mod tests {
    use trawl_control::{CaptureMode, TapIdentity};

    use super::*;
    use crate::capture::statistics::MeasuredLosses;

    #[test]
    fn event_beyond_either_limit_is_refused() {
        let mut contexts = Contexts::new(Arc::default(), true);
        let key = |host: usize, is_minor| {
            (
                Subject::of_host(std::net::Ipv4Addr::from(host as u32).into()),
                60,
                0,
                is_minor,
            )
        };
        let mut add = |host, is_minor, ns| contexts.add_to_plan(key(host, is_minor), PlannedEvent::at(ns));
        let half = MAX_SUBJECTS / 2;
        assert!((0..half).all(|host| add(host, true, 0)) && !add(half, true, 0));
        assert!((0..half).all(|host| add(host, false, 0)) && !add(half, false, 0));
        let hourly = (1..).take_while(|hour| add(0, false, hour * 3_600_000_000_000));
        assert_eq!(hourly.take(100).count(), 63);
    }

    #[test]
    fn context_waits_for_a_queue_that_has_not_reported_yet() {
        let (mut contexts, mut plan) = (
            Contexts::new(Arc::default(), true),
            SubjectPlan::new(Subject::of_host([10, 0, 0, 1].into()), 60, 0),
        );
        plan.add_event(PlannedEvent::at(1_800_000_000_000_000_000));
        contexts.resume(vec![plan]);
        let [namespace, name, uid] = ["n", "t", "u"].map(String::from);
        let tap = TapState {
            key: (&TapIdentity { namespace, name, uid }).into(),
            interface: String::new(),
            mode: CaptureMode::Copy,
            measured: MeasuredLosses {
                ring: true,
                nic: true,
            },
            samples: Vec::new(),
            outages: Vec::new(),
            drops: Vec::new(),
            reached_ns: 0,
        };
        contexts.advance(&tap, Instant::now(), true);
        assert_eq!(contexts.plans().len(), 1);
    }
}
