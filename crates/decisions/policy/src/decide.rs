//! The decision for one event and one policy.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use trawl_artifact::join::JoinRequest;
use trawl_events::event::{Event, EventKind, REPLAY_BOUND};

use super::history::DropCount;
use super::job_record::JobRecord;
use super::wanted::WantedCapture;
use super::{DecisionHistory, Failure, Limit, Mismatch, Outcome, Policy, ResolvedTap, job};

/// What becomes of `event`. `None` when it is of another type or tap, or the policy is being deleted. `history` already
/// counts the event towards the threshold.
pub fn decide(event: &Event, policy: &Policy, history: &DecisionHistory, now: Timestamp) -> Option<Outcome> {
    policy
        .applies_to(event)
        .then(|| outcome(event, policy, history, now))
}

fn outcome(event: &Event, policy: &Policy, history: &DecisionHistory, now: Timestamp) -> Outcome {
    let wanted = match wanted_capture(event, policy, history) {
        Ok(wanted) => wanted,
        Err(outcome) => return outcome,
    };
    // A drill joins nothing, and is subject to no threshold, cooldown or limit.
    let is_real = event.drill.is_none();
    if is_real && let Some(outcome) = by_earlier_job(&wanted, history) {
        return outcome;
    }
    if event.observed_at < now - REPLAY_BOUND {
        return Outcome::Failed(Failure::TooOld);
    }
    let limits = [
        Limit::PerHour,
        Limit::PerRule(wanted.key.rule.clone()),
        Limit::PerSource(wanted.flow.source.ip),
    ];
    if is_real
        && let Some(limit) = limits
            .into_iter()
            .find(|limit| limit.reached_until(policy, history, now).is_some())
    {
        return Outcome::RateLimited(limit);
    }
    match job::build(&wanted) {
        Ok(job) => Outcome::Created(Box::new(job)),
        Err(failure) => Outcome::Failed(failure),
    }
}

/// The error is the outcome of an event for which the policy wants no capture, or can have none.
pub(super) fn wanted_capture<'a>(
    event: &'a Event,
    policy: &'a Policy,
    history: &DecisionHistory,
) -> Result<WantedCapture<'a>, Outcome> {
    let tap = armed_tap(event, policy, history)?;
    let flow = event.flow.as_ref().ok_or(Outcome::Failed(Failure::NoAddresses))?;
    // A drill proves the way of an event and of a file, which an export from the archive needs too.
    // The packets of a hunt's hit are in the past, where a capture would find none of them.
    if (!policy.spec.creates_jobs() && event.drill.is_none()) || event.is_found_later() {
        return Err(Outcome::ArchiveOnly);
    }
    Ok(WantedCapture::new(event, flow, policy, tap))
}

/// The tap of a policy that is armed and matches the event. The error is the outcome otherwise.
pub(super) fn armed_tap<'a>(
    event: &Event,
    policy: &'a Policy,
    history: &DecisionHistory,
) -> Result<&'a ResolvedTap, Outcome> {
    if let Some(mismatch) = policy.mismatch(event) {
        return Err(Outcome::NotMatched(mismatch));
    }
    if event.drill.is_none()
        && let Some(DropCount { count, needed }) = history.drop_count(policy, event)
        && count < needed
    {
        return Err(Outcome::NotMatched(Mismatch::BelowThreshold { count, needed }));
    }
    if !policy.spec.armed {
        return Err(Outcome::Disarmed);
    }
    let tap = match &policy.tap {
        Ok(tap) => tap,
        Err(problem) => return Err(Outcome::Failed(Failure::TapUnavailable(problem.message.clone()))),
    };
    if matches!(&event.kind, EventKind::Alert { tap: origin, .. } if origin.uid.as_str() != tap.uid) {
        return Err(Outcome::Failed(Failure::TapRecreated));
    }
    if let EventKind::Alert { signature, .. } = &event.kind
        && let Some(interface) = &signature.interface
        && tap.other_interfaces.contains(interface.as_str())
    {
        return Err(Outcome::NotMatched(Mismatch::OtherInterface(
            interface.as_str().into(),
        )));
    }
    Ok(tap)
}

/// The outcome if an existing job makes a new one needless.
fn by_earlier_job(wanted: &WantedCapture<'_>, history: &DecisionHistory) -> Option<Outcome> {
    if let Some((name, job)) = job_of_event(wanted, history) {
        return Some(if job.is_sound() && wanted.is_selected_by(job) {
            Outcome::Duplicate {
                job: name.into(),
                may_lack_start: false,
            }
        } else {
            Outcome::Cooldown(name.into())
        });
    }
    let covering = history
        .joinable(wanted)
        .find(|(_, job, period)| job.joins.covers(job.key.flow == wanted.key.flow, period));
    if let Some((name, job, period)) = covering {
        let with_start = wanted.needed_from()..period.end;
        return Some(Outcome::Duplicate {
            job: name.into(),
            may_lack_start: wanted.has_unknown_start()
                || !job.joins.covers(job.key.flow == wanted.key.flow, &with_start),
        });
    }
    let mut repeats = history.repeats(wanted, wanted.policy.spec.rate_limit.cooldown.get());
    let (name, _) = repeats.find(|(_, job)| wanted.is_satisfied_by(job))?;
    Some(Outcome::Cooldown(name.into()))
}

/// The job that this very event has started, before a restart or through another policy.
fn job_of_event<'a>(
    wanted: &WantedCapture<'_>,
    history: &'a DecisionHistory,
) -> Option<(&'a str, &'a JobRecord)> {
    let mut jobs = history.repeats(wanted, Duration::from_secs(1));
    jobs.find(|(_, job)| {
        job.fingerprint == wanted.fingerprint && (wanted.is_own(job) || wanted.is_satisfied_by(job))
    })
}

/// The next question to the capture daemon whose answer the decision needs.
pub(super) fn join_request(
    event: &Event,
    policy: &Policy,
    history: &DecisionHistory,
    now: Timestamp,
) -> Option<JoinRequest> {
    let wanted = wanted_capture(event, policy, history).ok()?;
    if event.drill.is_some() || job_of_event(&wanted, history).is_some() {
        return None;
    }
    for (name, job, period) in history.joinable(&wanted) {
        let is_same_flow = job.key.flow == wanted.key.flow;
        let request = job
            .joins
            .request(name, &wanted, is_same_flow, period.clone(), now);
        if request.is_some() || job.joins.covers(is_same_flow, &period) {
            return request;
        }
    }
    None
}

/// The running capture that fits the event and has not confirmed it yet, if the outcome depends on that.
pub(super) fn awaited_capture<'a>(
    event: &Event,
    policy: &Policy,
    history: &'a DecisionHistory,
    now: Timestamp,
) -> Option<&'a str> {
    let wanted = wanted_capture(event, policy, history)
        .ok()
        .filter(|_| event.drill.is_none())?;
    let (name, ..) = history.joinable(&wanted).find(|(_, job, period)| {
        job.is_active && job.joins.is_awaited(job.key.flow == wanted.key.flow, period, now)
    })?;
    by_earlier_job(&wanted, history).is_none().then_some(name)
}
