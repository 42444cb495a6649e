//! The hourly limit of a policy, and the shares of it that one rule and one source may take.

use std::fmt;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;

use super::job_record::JobRecord;
use super::{Address, DecisionHistory, Policy};
use crate::clock::MAX_CLOCK_SKEW;

const HOUR: Duration = Duration::from_secs(3600);

/// What has raised an event.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Rule {
    Signature(u32),
    DropReason(String),
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Signature(id) => write!(f, "rule {id}"),
            Self::DropReason(reason) => write!(f, "drop reason {reason}"),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Limit {
    PerHour,
    PerRule(Rule),
    PerSource(Address),
}

/// Names no address, because statuses and logs contain none.
impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PerHour => f.write_str("maxCapturesPerHour is reached"),
            Self::PerRule(rule) => write!(f, "maxCapturesPerRule is reached for {rule}"),
            Self::PerSource(_) => f.write_str("maxCapturesPerSource is reached for one source"),
        }
    }
}

impl Limit {
    /// When the policy is below this limit again; `None` when it is now.
    pub(super) fn reached_until(
        &self,
        policy: &Policy,
        history: &DecisionHistory,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let limits = &policy.spec.rate_limit;
        let most = match self {
            Self::PerHour => limits.max_captures_per_hour,
            Self::PerRule(_) => limits.max_captures_per_rule?,
            Self::PerSource(_) => limits.max_captures_per_source?,
        };
        let mut counted = last_hour(policy, history, now).filter(|job| match self {
            Self::PerHour => true,
            Self::PerRule(rule) => job.key.rule == *rule,
            Self::PerSource(source) => job.source == *source,
        });
        counted
            .nth(most as usize - 1)?
            .requested_at
            .checked_add(HOUR)
            .ok()
    }
}

/// The newest first. Jobs from a clock that was ahead do not count.
fn last_hour<'a>(
    policy: &'a Policy,
    history: &'a DecisionHistory,
    now: Timestamp,
) -> impl Iterator<Item = &'a JobRecord> {
    let (from, until) = (now - HOUR, now + MAX_CLOCK_SKEW);
    let jobs = history.jobs_of(&policy.reference.uid).map(|(_, job)| job);
    jobs.skip_while(move |job| job.requested_at >= until)
        .take_while(move |job| job.requested_at > from)
}

/// The shares that are used up, each with the time until which it is.
pub(super) fn spent_shares(
    policy: &Policy,
    history: &DecisionHistory,
    now: Timestamp,
) -> Vec<(Limit, Timestamp)> {
    let mut spent = Vec::new();
    for job in last_hour(policy, history, now) {
        for share in [Limit::PerRule(job.key.rule.clone()), Limit::PerSource(job.source)] {
            if spent.iter().all(|(listed, _)| *listed != share)
                && let Some(until) = share.reached_until(policy, history, now)
            {
                spent.push((share, until));
            }
        }
    }
    spent
}
