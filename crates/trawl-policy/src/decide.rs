//! The decision for one event and one policy.

use k8s_openapi::jiff::Timestamp;
use trawl_events::event::{Event, EventKind, REPLAY_BOUND};

use super::history::{DropCount, FlowKey};
use super::{DecisionHistory, Failure, Mismatch, Outcome, Policy, job};

/// What becomes of `event`. `None` when it is of another type or tap, or the policy is being deleted. `history` already
/// counts the event towards the threshold.
pub fn decide(event: &Event, policy: &Policy, history: &DecisionHistory, now: Timestamp) -> Option<Outcome> {
    policy
        .applies_to(event)
        .then(|| outcome(event, policy, history, now))
}

fn outcome(event: &Event, policy: &Policy, history: &DecisionHistory, now: Timestamp) -> Outcome {
    // A drill is subject to no threshold, cooldown or hourly limit.
    let is_real = event.drill.is_none();
    let limits = &policy.spec.rate_limit;

    if let Some(mismatch) = policy.mismatch(event) {
        return Outcome::NotMatched(mismatch);
    }
    if is_real
        && let Some(DropCount { count, needed }) = history.drop_count(policy, event)
        && count < needed
    {
        return Outcome::NotMatched(Mismatch::BelowThreshold { count, needed });
    }
    if !policy.spec.armed {
        return Outcome::Disarmed;
    }
    let tap = match &policy.tap {
        Ok(tap) => tap,
        Err(problem) => return Outcome::Failed(Failure::TapUnavailable(problem.message.clone())),
    };
    if matches!(&event.kind, EventKind::Alert { tap: origin, .. } if origin.uid.as_str() != tap.uid) {
        return Outcome::Failed(Failure::TapRecreated);
    }
    if let EventKind::Alert { signature, .. } = &event.kind
        && let Some(interface) = &signature.interface
        && tap.other_interfaces.contains(interface.as_str())
    {
        return Outcome::NotMatched(Mismatch::OtherInterface(interface.as_str().into()));
    }
    let Some(flow) = &event.flow else {
        return Outcome::Failed(Failure::NoAddresses);
    };
    if is_real
        && let Some(job) =
            history.job_within_cooldown(&tap.uid, FlowKey::of(flow), event.time, limits.cooldown.get())
    {
        return Outcome::Duplicate(job.into());
    }
    if event.observed_at < now - REPLAY_BOUND {
        return Outcome::Failed(Failure::TooOld);
    }
    if is_real && history.limited_until(policy, now).is_some() {
        return Outcome::RateLimited;
    }
    match job::build(event, flow, policy, tap) {
        Ok(job) => Outcome::Created(Box::new(job)),
        Err(failure) => Outcome::Failed(failure),
    }
}
