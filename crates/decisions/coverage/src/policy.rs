//! The problems of a CapturePolicy, from the facts in its conditions.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use trawl_api::conditions::find;
use trawl_api::{CapturePolicy, ConditionType, PolicyPhase, Reason, drill};

use crate::{Kind, Problem, sort};

/// The present problems of an armed policy, the gravest first.
pub fn of_policy(policy: &CapturePolicy) -> Vec<Problem> {
    if !policy.spec.armed {
        return Vec::new();
    }
    let mut problems = Vec::from_iter(policy.conditions().iter().filter_map(of_policy_condition));
    let current = policy
        .status
        .as_ref()
        .filter(|status| status.observed_generation == policy.metadata.generation);
    let failing = |message: &str| Problem::new(Kind::PolicyFailing, message);
    problems.extend(
        match (
            current.and_then(|status| status.phase),
            find(policy.conditions(), ConditionType::Ready),
        ) {
            (Some(PolicyPhase::Armed | PolicyPhase::RateLimited), _) => None,
            (Some(_), Some(ready)) => Some(failing(&ready.message).since(ready.last_transition_time.0)),
            (Some(phase), None) => Some(failing(&format!("the policy is {phase}"))),
            (None, _) => Some(failing("the worker has not evaluated the present spec")),
        },
    );
    problems.extend(
        drill::last_result(policy).and_then(|result| {
            Some(Problem::new(Kind::DrillFailed, result.problem?).since(result.finished_at))
        }),
    );
    sort(&mut problems);
    let name = policy.metadata.name.as_deref().unwrap_or_default();
    problems.into_iter().map(|problem| problem.about(name)).collect()
}

/// The warning in one condition of an armed policy.
pub fn of_policy_condition(condition: &Condition) -> Option<Problem> {
    use ConditionType::{
        Accepted, CapturesComplete, FlowsArchived, HistorySufficient, SourceConnected, TapResolved,
        WithinRateLimit,
    };
    let is_false = condition.status == "False";
    let kind = match (
        ConditionType::from_wire(&condition.type_)?,
        Reason::from_wire(&condition.reason),
    ) {
        (Accepted | TapResolved, _) if !is_false && !condition.message.is_empty() => Kind::PolicySuspect,
        (SourceConnected, Some(Reason::SourceGap)) => Kind::EventsMissed,
        (WithinRateLimit, Some(Reason::RateLimited | Reason::ShareLimited)) => Kind::LimitReached,
        (HistorySufficient, _) if is_false => Kind::HistoryTooShort,
        (CapturesComplete, _) if is_false => Kind::CapturesIncomplete,
        (FlowsArchived, Some(Reason::FlowsLost)) => Kind::FlowsLost,
        (FlowsArchived, Some(Reason::ArchiveKeyMissing)) => Kind::ArchiveKeyMissing,
        (FlowsArchived, Some(Reason::ArchiveOff)) => return None,
        (FlowsArchived, _) if condition.status != "True" => Kind::ArchiveFailing,
        _ => return None,
    };
    // The transition of a condition that still holds is older than its warning.
    let since = (condition.status != "True").then_some(condition.last_transition_time.0);
    Some(Problem::new(kind, &condition.message).since(since))
}
