//! The problems of policies that have no status in a cluster, from the same conditions.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use trawl_api::conditions::merge;
use trawl_coverage::{Kind, Problem, of_policy_condition};

use crate::sources::SHOWN_FOR;
use crate::{Engine, Failure, Policy, completeness, reach, status};

/// The problems of the armed policies that create jobs. `history_reach` is `None` while the history still grows.
pub fn problems(engine: &Engine, history_reach: Option<Duration>, now: Timestamp) -> Vec<Problem> {
    let policies = engine.policies().iter();
    let mut problems = Vec::new();
    for policy in policies.filter(|policy| policy.spec.armed && policy.spec.creates_jobs()) {
        let node = policy.tap.as_ref().ok().and_then(|tap| tap.nodes.first());
        let conditions = [
            Some(status::within_rate_limit(Ok(policy), engine, now)),
            Some(completeness::condition(
                engine.history.checked_jobs(&policy.reference.uid),
                now,
            )),
            history_reach.and_then(|reach| reach::too_short(&policy.spec.capture, reach, node?)),
        ];
        let found = conditions
            .iter()
            .flatten()
            .filter_map(|condition| of_policy_condition(&merge(&[], condition, 0, now)));
        problems.extend(
            found
                .chain(failing(policy, engine, now))
                .map(|problem| problem.about(&policy.reference.name)),
        );
    }
    problems
}

/// A recent failure that no successful capture has followed.
fn failing(policy: &Policy, engine: &Engine, now: Timestamp) -> Option<Problem> {
    let uid = &policy.reference.uid;
    let last_ended = engine.history.jobs_of(uid).find(|(_, job)| !job.is_active);
    let decision = engine.counts(uid).last_failure.filter(|last| {
        // These two are faults of the event.
        !matches!(last.failure, Failure::NoAddresses | Failure::TooOld)
            && last.at > now - SHOWN_FOR
            && last_ended.is_none_or(|(_, job)| job.requested_at < last.at)
    });
    let message = match decision {
        Some(last) => format!("an event at {:.0} was not captured: {}", last.at, last.failure),
        None => {
            let (name, job) = last_ended
                .filter(|(_, job)| job.requested_at + policy.spec.capture.duration.get() > now - SHOWN_FOR)?;
            format!(
                "its last capture {name} failed: {}; the log has the details",
                job.failure?
            )
        }
    };
    Some(Problem::new(Kind::PolicyFailing, message))
}
