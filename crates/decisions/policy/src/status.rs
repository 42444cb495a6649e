//! The status of a policy, as the worker writes it.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use trawl_api::conditions::ConditionStatus::{False, True, Unknown};
use trawl_api::conditions::{ObservedCondition, merge};
use trawl_api::{
    CapturePolicy, CapturePolicyStatus, ConditionType, LocalRef, NetworkTap, PolicyPhase, Reason, TapType,
    TriggerType,
};
use trawl_events::category::known_category;

use super::sources::{SHOWN_FOR, Source, Sources};
use super::{
    Counts, Engine, FailedDecision, Limit, Policy, Problem, ResolvedTap, archive_condition, completeness,
    drill, limits, reach,
};

pub struct PolicyFacts<'a> {
    pub policy: &'a CapturePolicy,
    pub tap: Option<&'a NetworkTap>,
    /// With its counts updated.
    pub engine: &'a Engine,
    pub sources: &'a Sources,
    /// Why no job can be created now.
    pub dependency: Option<&'a Problem>,
    pub now: Timestamp,
}

/// The whole status.
pub fn derive(f: &PolicyFacts<'_>) -> CapturePolicyStatus {
    let (spec, uid) = (
        &f.policy.spec,
        f.policy.metadata.uid.as_deref().unwrap_or_default(),
    );
    let counts = f.engine.counts(uid);
    let tap = ResolvedTap::resolve(&spec.tap_ref.name, f.tap);
    let policy = Policy::new(f.policy, tap.clone());
    let conditions = [
        accepted(&policy),
        tap_resolved(f, &tap),
        source_connected(f),
        within_rate_limit(policy.as_ref(), f.engine, f.now),
    ];

    let archived = archive_condition::condition(f);
    let failing = conditions
        .iter()
        .filter(|condition| condition.status == False)
        .chain(
            archived
                .iter()
                .filter(|condition| archive_condition::degrades(f, condition)),
        )
        // A reached limit must not hide a fault.
        .min_by_key(|condition| condition.reason == Reason::RateLimited);
    let dependency = f.dependency.filter(|_| spec.creates_jobs());
    let problem = failing
        // A fault of the archive must not hide that no capture can start.
        .filter(|condition| condition.type_ != ConditionType::FlowsArchived || dependency.is_none())
        .map(|condition| Problem::new(condition.reason, &condition.message))
        .or_else(|| dependency.cloned());
    let ready =
        |status, reason, message| ObservedCondition::new(ConditionType::Ready, status, reason, message);
    let (phase, ready) = match problem {
        _ if !spec.armed => (
            PolicyPhase::Disarmed,
            ready(False, Reason::Disarmed, "the policy is not armed".into()),
        ),
        Some(Problem {
            reason: reason @ Reason::RateLimited,
            message,
        }) => (PolicyPhase::RateLimited, ready(False, reason, message)),
        Some(Problem { reason, message }) => (PolicyPhase::Degraded, ready(False, reason, message)),
        None => (
            PolicyPhase::Armed,
            ready(True, Reason::Accepted, ready_message(f, &counts)),
        ),
    };

    // These change no phase: the policy still starts captures.
    let warnings = [
        reach::condition(&spec.capture, f.tap.filter(|_| tap.is_ok()), |node| {
            tap.as_ref().is_ok_and(|tap| f.sources.is_polling(&tap.uid, node))
        }),
        completeness::condition(f.engine.history.checked_jobs(uid), f.now),
    ];

    let generation = f.policy.metadata.generation.unwrap_or(0);
    let stored = f.policy.conditions();
    CapturePolicyStatus {
        observed_generation: Some(generation),
        phase: Some(phase),
        resolved_tap_uid: f.tap.and_then(|tap| tap.metadata.uid.clone()),
        total_captures: Some(counts.decisions.matched),
        active_captures: f.engine.history.active_jobs(uid).try_into().ok(),
        last_trigger_time: counts
            .last_trigger
            .and_then(|time| Timestamp::from_second(time.as_second()).ok())
            .map(Time),
        last_capture_ref: counts.last_capture.map(LocalRef::new),
        decisions: Some(counts.decisions),
        conditions: conditions
            .iter()
            .chain(warnings.iter().filter(|_| spec.creates_jobs()))
            .chain(&archived)
            .chain([&ready])
            .map(|condition| merge(stored, condition, generation, f.now))
            .collect(),
    }
}

/// Whether a change is written at once. Counters of decisions and messages wait for the next flush.
pub fn is_urgent(stored: &CapturePolicyStatus, next: &CapturePolicyStatus) -> bool {
    let fields = |s: &CapturePolicyStatus| {
        (
            s.observed_generation,
            s.phase,
            s.total_captures,
            s.active_captures,
            s.resolved_tap_uid.clone(),
        )
    };
    fields(stored) != fields(next) || new_reasons(&stored.conditions, next).next().is_some()
}

/// The conditions of `next` whose reason differs from the stored one.
pub fn new_reasons<'a>(
    stored: &'a [Condition],
    next: &'a CapturePolicyStatus,
) -> impl Iterator<Item = &'a Condition> {
    next.conditions.iter().filter(|new| {
        !stored
            .iter()
            .any(|old| old.type_ == new.type_ && old.reason == new.reason)
    })
}

fn accepted(policy: &Result<Policy, Problem>) -> ObservedCondition {
    let (trigger, wants_whole_flow) = match policy {
        Ok(policy) => (&policy.spec.trigger, policy.spec.capture.whole_flow == Some(true)),
        Err(problem) => {
            return ObservedCondition::new(ConditionType::Accepted, False, problem.reason, &problem.message);
        }
    };
    let categories = trigger
        .suricata_alert
        .iter()
        .flat_map(|alerts| &alerts.categories);
    let lists = |reason: &str| {
        trigger
            .hubble_drop
            .iter()
            .flat_map(|drops| &drops.reasons)
            .any(|listed| listed == reason)
    };
    let unknown: Vec<_> = categories
        .map(String::as_str)
        .filter(|name| known_category(name).is_none())
        .collect();
    let message = if !unknown.is_empty() {
        format!(
            "unknown categories, which match only a classtype of your own with that description: {}",
            unknown.join(", ")
        )
    } else if lists("POLICY_DENIED") && !lists("POLICY_DENY") {
        "drops by an explicit deny rule do not match: their reason is POLICY_DENY".into()
    } else if wants_whole_flow && trigger.type_ == TriggerType::HubbleDrop {
        "wholeFlow has no effect: a drop does not state when its flow began".into()
    } else {
        String::new()
    };
    ObservedCondition::new(ConditionType::Accepted, True, Reason::Accepted, message)
}

fn tap_resolved(f: &PolicyFacts<'_>, tap: &Result<ResolvedTap, Problem>) -> ObservedCondition {
    let is_mirror = f
        .tap
        .is_some_and(|tap| tap.spec.type_ == TapType::MirrorInterface);
    let (status, reason, message) = match tap {
        Err(problem) => (False, problem.reason, problem.message.as_str()),
        Ok(_) if is_mirror && f.policy.spec.trigger.type_ == TriggerType::HubbleDrop => (
            True,
            Reason::TapResolved,
            "the tap is a MirrorInterface: captures fail for drops on any node but the tap's own; use a NodeInterface tap",
        ),
        Ok(_) => (True, Reason::TapResolved, ""),
    };
    ObservedCondition::new(ConditionType::TapResolved, status, reason, message)
}

fn source_connected(f: &PolicyFacts<'_>) -> ObservedCondition {
    let trigger = f.policy.spec.trigger.type_;
    let gaps = f.sources.gaps(&match trigger {
        TriggerType::SuricataAlert => {
            Source::Sensors(f.tap.and_then(|tap| tap.metadata.uid.clone()).unwrap_or_default())
        }
        TriggerType::HubbleDrop => Source::Hubble,
    });
    let (status, reason, message) = match f.sources.problem(trigger, f.tap) {
        Some(problem) => (False, Reason::SourceDisconnected, problem),
        None if gaps.is_empty() => (True, Reason::SourceConnected, String::new()),
        None => (True, Reason::SourceGap, gaps.join("; ")),
    };
    ObservedCondition::new(ConditionType::SourceConnected, status, reason, message)
}

pub(super) fn within_rate_limit(
    policy: Result<&Policy, &Problem>,
    engine: &Engine,
    now: Timestamp,
) -> ObservedCondition {
    let condition = |status, reason, message: String| {
        ObservedCondition::new(ConditionType::WithinRateLimit, status, reason, message)
    };
    let policy = match policy {
        Ok(policy) => policy,
        Err(problem) => return condition(Unknown, problem.reason, String::new()),
    };
    if !policy.spec.creates_jobs() {
        return condition(
            True,
            Reason::WithinRateLimit,
            "no limit applies to archived flows".into(),
        );
    }
    if let Some(until) = Limit::PerHour.reached_until(policy, &engine.history, now) {
        let limit = policy.spec.rate_limit.max_captures_per_hour;
        return condition(
            False,
            Reason::RateLimited,
            format!("maxCapturesPerHour ({limit}) is reached until {until:.0}"),
        );
    }
    let spent = limits::spent_shares(policy, &engine.history, now);
    let reason = if spent.is_empty() {
        Reason::WithinRateLimit
    } else {
        Reason::ShareLimited
    };
    let parts = Vec::from_iter(
        spent
            .iter()
            .map(|(share, until)| format!("{share} until {until:.0}")),
    );
    condition(True, reason, parts.join("; "))
}

/// Describes the threshold, the last failure and the last drill of an armed policy.
fn ready_message(f: &PolicyFacts<'_>, counts: &Counts) -> String {
    let mut parts = Vec::new();
    if !f.policy.spec.creates_jobs() {
        parts.push(crate::Outcome::ArchiveOnly.to_string());
    }
    let threshold = f
        .policy
        .spec
        .trigger
        .hubble_drop
        .as_ref()
        .and_then(|drops| drops.threshold.as_ref());
    let drops = f
        .policy
        .metadata
        .uid
        .as_ref()
        .and_then(|uid| f.engine.history.thresholds.get(uid));
    if let Some((threshold, drops)) = threshold.zip(drops) {
        let highest = drops.highest(f.now, threshold);
        if highest > 0 {
            parts.push(format!(
                "{highest} of {} drops between two hosts within {}",
                threshold.count, threshold.window
            ));
        }
        if drops.overflowed_at > Some(f.now - SHOWN_FOR) {
            parts.push("too many hosts for the threshold: the lowest drop counts were reset".into());
        }
    }
    if let Some(FailedDecision { at, failure }) = counts
        .last_failure
        .as_ref()
        .filter(|last| last.at > f.now - SHOWN_FOR)
    {
        parts.push(format!("an event at {at:.0} was not captured: {failure}"));
    }
    if let Some(job) = &counts.last_capture
        && let Some(reason) = f.engine.history.failure_of(job)
    {
        parts.push(format!("its last capture {job} failed: {reason}"));
    }
    parts.push(drill::describe(f.policy));
    parts.join("; ")
}
