//! Applies the decision to all policies, and counts its outcomes.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use k8s_openapi::jiff::Timestamp;
use trawl_api::names::{CAPTURE_NUMBER_ANNOTATION, EVENT_ID_ANNOTATION};
use trawl_api::{CaptureJob, CapturePolicyStatus, Decisions};
use trawl_artifact::join::{Coverage, JoinRequest};
use trawl_events::event::Event;
use trawl_search::answer::Decision;

use super::decide::{awaited_capture, join_request, wanted_capture};
use super::index::Index;
use super::known_events::KnownEvents;
use super::{DecisionHistory, Failure, Outcome, Policy, decide, decision_row};
use crate::clock::is_from_the_future;

/// What one policy has decided since it was created.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Counts {
    /// `matched` is the number on its newest job, so that no restart can lose or double one.
    pub decisions: Decisions,
    pub last_trigger: Option<Timestamp>,
    pub last_capture: Option<String>,
    pub last_failure: Option<FailedDecision>,
    /// Events since [`Engine::update_counts`] with another outcome than NotMatched.
    matching: i64,
}

/// When and why a matching event gave no capture.
#[derive(Clone, Debug, PartialEq)]
pub struct FailedDecision {
    pub at: Timestamp,
    pub failure: Failure,
}

impl Counts {
    fn add_trigger(&mut self, time: Option<Timestamp>, now: Timestamp) {
        let times = self.last_trigger.into_iter().chain(time);
        self.last_trigger = times.filter(|time| !is_from_the_future(*time, now)).max();
    }

    fn add_capture(&mut self, number: i64, name: Option<&String>) {
        if number > self.decisions.matched {
            self.decisions.matched = number;
            self.last_capture = name.cloned();
        }
    }
}

/// An event passes [`Self::select`], then [`Self::join_request`] and [`Self::decide`] for each selected policy, then
/// [`Self::finish`]. A job that is created must be [added](Self::add_job) before the next decision.
#[derive(Debug, Default)]
pub struct Engine {
    /// In the order of their names.
    policies: Vec<Arc<Policy>>,
    index: Index,
    pub history: DecisionHistory,
    /// By UID. `not_matched` excludes the events that [`Self::update_counts`] adds.
    counts: HashMap<String, Counts>,
    known: KnownEvents,
}

impl Engine {
    pub fn set_policies(&mut self, policies: impl IntoIterator<Item = Policy>) {
        self.update_counts();
        let old = std::mem::replace(
            &mut self.policies,
            policies
                .into_iter()
                .filter(|policy| !policy.is_deleting)
                .map(Arc::new)
                .collect(),
        );
        self.policies
            .sort_by(|a, b| a.reference.name.cmp(&b.reference.name));
        self.index = Index::default();
        let mut triggers = HashMap::new();
        for (position, policy) in self.policies.iter().enumerate() {
            self.index.add(position, policy);
            self.counts.entry(policy.reference.uid.clone()).or_default();
            triggers.insert(&policy.reference.uid, &policy.spec.trigger);
        }
        for changed in old
            .iter()
            .filter(|old| triggers.get(&old.reference.uid) != Some(&&old.spec.trigger))
        {
            self.history.thresholds.remove(&changed.reference.uid);
        }
        self.counts
            .retain(|uid, _| triggers.contains_key(uid) || self.history.has_jobs(uid));
    }

    /// Names the interfaces that are known to carry other traffic than the tap of the present policies.
    pub fn set_other_interfaces(&mut self, names: BTreeSet<String>) {
        let names = Arc::new(names);
        for policy in &mut self.policies {
            if let Ok(tap) = &mut Arc::make_mut(policy).tap {
                tap.other_interfaces = names.clone();
            }
        }
    }

    pub fn policies(&self) -> &[Arc<Policy>] {
        &self.policies
    }

    /// Raises the counts of a policy to those of its stored status. They are written as totals, so that a write whose
    /// result is unknown can be repeated.
    pub fn restore(&mut self, uid: &str, stored: &CapturePolicyStatus, now: Timestamp) {
        let counts = self.counts.entry(uid.into()).or_default();
        let (own, decisions) = (&mut counts.decisions, stored.decisions.unwrap_or_default());
        own.not_matched = own.not_matched.max(decisions.not_matched);
        own.duplicate = own.duplicate.max(decisions.duplicate);
        own.cooldown = own.cooldown.max(decisions.cooldown);
        own.rate_limited = own.rate_limited.max(decisions.rate_limited);
        own.archive_only = own.archive_only.max(decisions.archive_only);
        own.failed = own.failed.max(decisions.failed);
        counts.add_capture(
            decisions.matched,
            stored.last_capture_ref.as_ref().map(|job| &job.name),
        );
        counts.add_trigger(stored.last_trigger_time.as_ref().map(|time| time.0), now);
    }

    /// Adds or updates a job that exists.
    pub fn add_job(&mut self, job: &CaptureJob, now: Timestamp) {
        self.history.add_job(job, now);
        let annotations = job.metadata.annotations.as_ref();
        let number = annotations.and_then(|all| all.get(CAPTURE_NUMBER_ANNOTATION)?.parse::<u32>().ok());
        if let (Some(number), Some(policy), Some(trigger)) = (number, &job.spec.policy_ref, &job.spec.trigger)
        {
            let counts = self.counts.entry(policy.uid.clone()).or_default();
            counts.add_capture(number.into(), job.metadata.name.as_ref());
            counts.add_trigger(Some(trigger.event_time.0.min(trigger.observed_at.0)), now);
        }
    }

    /// The policies whose triggers list the values of the event, which is counted towards their thresholds. `None` for
    /// an event that was decided before.
    pub fn select(&mut self, event: &Event) -> Option<Vec<Arc<Policy>>> {
        if self.has_decided(event) {
            return None;
        }
        let candidates = self
            .index
            .candidates(event)
            .into_iter()
            .map(|position| &self.policies[position]);
        let selected: Vec<_> = candidates
            .filter(|policy| policy.applies_to(event) && policy.mismatch(event).is_none())
            .cloned()
            .collect();
        for policy in &selected {
            if let Some(threshold) = policy.threshold().filter(|_| event.drill.is_none()) {
                self.history
                    .thresholds
                    .entry(policy.reference.uid.clone())
                    .or_default()
                    .add(event, threshold);
            }
        }
        Some(selected)
    }

    /// Counts an event that was decided before a restart towards the thresholds.
    pub fn refill_thresholds(&mut self, event: &Event) {
        self.select(event);
    }

    /// The next question to the capture daemon of the event's node. Call it, and [`Self::add_answer`], until it has none.
    pub fn join_request(&self, event: &Event, policy: &Policy, now: Timestamp) -> Option<JoinRequest> {
        join_request(event, policy, &self.history, now)
    }

    /// The capture for whose answer the decision should wait, when there is no question at this time.
    pub fn awaited_capture(&self, event: &Event, policy: &Policy, now: Timestamp) -> Option<&str> {
        awaited_capture(event, policy, &self.history, now)
    }

    pub fn has_decided(&self, event: &Event) -> bool {
        self.known.contains(event.id)
    }

    /// `answer` is `None` when the daemon does not know the capture, or cannot be asked.
    pub fn add_answer(
        &mut self,
        event: &Event,
        policy: &Policy,
        request: &JoinRequest,
        answer: Option<Coverage>,
        now: Timestamp,
    ) {
        if let Ok(wanted) = wanted_capture(event, policy, &self.history) {
            self.history.add_answer(&wanted, request, answer, now);
        }
    }

    /// [`decide`], with the number of a new job and the ID of its event.
    pub fn decide(&self, event: &Event, policy: &Policy, now: Timestamp) -> Option<Outcome> {
        let mut outcome = decide(event, policy, &self.history, now)?;
        if let (Outcome::Created(job), None) = (&mut outcome, &event.drill) {
            let number = self.counts(&policy.reference.uid).decisions.matched + 1;
            let annotations = job.metadata.annotations.get_or_insert_default();
            annotations.insert(CAPTURE_NUMBER_ANNOTATION.into(), number.to_string());
            annotations.insert(EVENT_ID_ANNOTATION.into(), format!("{:032x}", event.id));
        }
        Some(outcome)
    }

    /// Counts the outcomes of an event. Returns the number of further policies that it did not match.
    pub fn finish(&mut self, event: &Event, outcomes: &[(Arc<Policy>, Outcome)], now: Timestamp) -> usize {
        if event.drill.is_some() {
            return 0;
        }
        self.known.insert(event.id);
        let Some(source) = self.index.of_event(event) else {
            return 0;
        };
        source.events += 1;
        for (policy, outcome) in outcomes {
            let Some(counts) = self.counts.get_mut(&policy.reference.uid) else {
                continue;
            };
            match outcome {
                Outcome::NotMatched(_) => continue,
                Outcome::Disarmed | Outcome::Created(_) => {}
                Outcome::Duplicate { .. } => counts.decisions.duplicate += 1,
                Outcome::ArchiveOnly => counts.decisions.archive_only += 1,
                Outcome::Cooldown(_) => counts.decisions.cooldown += 1,
                Outcome::RateLimited(_) => counts.decisions.rate_limited += 1,
                Outcome::Failed(failure) => {
                    counts.decisions.failed += 1;
                    counts.last_failure = Some(FailedDecision {
                        at: now,
                        failure: failure.clone(),
                    });
                }
            }
            counts.matching += 1;
            counts.add_trigger(Some(event.time.min(now)), now);
        }
        source.policies.len().saturating_sub(outcomes.len())
    }

    /// What searches show of an event: its `outcomes`, and why the other policies of its source did not select it. The
    /// time and the size do not grow with the number of policies.
    pub fn stored_decision(
        &mut self,
        event: &Event,
        outcomes: &[(Arc<Policy>, Outcome)],
        now: Timestamp,
    ) -> Decision {
        let positions = self
            .index
            .of_event(event)
            .map_or(&[][..], |source| &source.policies);
        let mismatches = positions.iter().filter_map(|position| {
            let policy = &self.policies[*position];
            let mismatch = policy.mismatch(event)?;
            // A policy can change between its decision and this call.
            let has_outcome = outcomes
                .iter()
                .any(|(other, _)| other.reference.uid == policy.reference.uid);
            (!has_outcome).then(|| (policy.clone(), Outcome::NotMatched(mismatch)))
        });
        decision_row::of(outcomes, mismatches, positions.len(), now)
    }

    /// All steps at once, where every job counts as created and never fills its file.
    /// `None` for an event that was decided before.
    pub fn evaluate(&mut self, event: &Event, now: Timestamp) -> Option<Vec<(Arc<Policy>, Outcome)>> {
        let mut outcomes = Vec::new();
        for policy in self.select(event)? {
            while let Some(request) = self.join_request(event, &policy, now) {
                let whole = Coverage {
                    from: Timestamp::MIN,
                    until: Timestamp::MAX,
                    is_final: false,
                };
                self.add_answer(event, &policy, &request, Some(whole), now);
            }
            let outcome = self.decide(event, &policy, now);
            if let Some(Outcome::Created(job)) = &outcome {
                self.add_job(job, now);
            }
            outcomes.extend(outcome.map(|outcome| (policy, outcome)));
        }
        self.finish(event, &outcomes, now);
        Some(outcomes)
    }

    /// As [`Self::evaluate`], with the reasons of the policies that do not match. Takes a time in proportion to them.
    pub fn evaluate_all(&mut self, event: &Event, now: Timestamp) -> Option<Vec<(Arc<Policy>, Outcome)>> {
        let selected = self.evaluate(event, now)?;
        Some(self.with_mismatches(event, selected, now))
    }

    /// Adds the reasons of the other policies to the outcomes of the selected ones.
    pub fn with_mismatches(
        &self,
        event: &Event,
        selected: Vec<(Arc<Policy>, Outcome)>,
        now: Timestamp,
    ) -> Vec<(Arc<Policy>, Outcome)> {
        let mut selected = selected.into_iter().peekable();
        let outcomes = self.policies.iter().filter_map(|policy| {
            selected
                .next_if(|(other, _)| other.reference.uid == policy.reference.uid)
                .or_else(|| Some((policy.clone(), self.decide(event, policy, now)?)))
        });
        outcomes.collect()
    }

    /// Adds the events of each source to `not_matched` of its policies. To do that for each event would take a time in
    /// proportion to the policies.
    pub fn update_counts(&mut self) {
        for policy in &self.policies {
            if let Some(counts) = self.counts.get_mut(&policy.reference.uid) {
                // Negative only when the policy changed its source while a job was being created.
                counts.decisions.not_matched +=
                    (self.index.of_policy(policy).events - std::mem::take(&mut counts.matching)).max(0);
            }
        }
        self.index.reset_events();
    }

    /// Complete after [`Self::update_counts`].
    pub fn counts(&self, uid: &str) -> Counts {
        self.counts.get(uid).cloned().unwrap_or_default()
    }
}
