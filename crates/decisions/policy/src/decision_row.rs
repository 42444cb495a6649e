//! What searches show of the decisions on an event.

use std::sync::Arc;

use k8s_openapi::jiff::Timestamp;
use trawl_search::answer::{Decision, PolicyOutcome};

use crate::{Outcome, Policy};

/// Keeps the row of a decision far below the limit of a store for a line.
const MAX_OUTCOMES: usize = 64;
/// Every alert has a decision, so these bound the cost of a flood of alerts that no policy selects.
const MAX_MISMATCHES: usize = 16;

/// `policies` counts all that looked at the event.
pub(super) fn of(
    outcomes: &[(Arc<Policy>, Outcome)],
    mismatches: impl Iterator<Item = (Arc<Policy>, Outcome)>,
    policies: usize,
    now: Timestamp,
) -> Decision {
    let mismatches = Vec::from_iter(mismatches.take(MAX_MISMATCHES));
    let listed = outcomes.iter().take(MAX_OUTCOMES).chain(&mismatches);
    Decision {
        decided_at: now,
        outcomes: listed.map(policy_outcome).collect(),
        not_matched: policies.saturating_sub(outcomes.len() + mismatches.len()) as u64,
    }
}

fn policy_outcome((policy, outcome): &(Arc<Policy>, Outcome)) -> PolicyOutcome {
    PolicyOutcome {
        policy: policy.reference.name.as_str().into(),
        outcome: outcome.name().into(),
        message: trawl_api::sanitize(&outcome.to_string()).into(),
        capture: match outcome {
            Outcome::Created(job) => job.metadata.name.as_deref().map(Into::into),
            Outcome::Duplicate { job, .. } => Some(job.as_str().into()),
            _ => None,
        },
    }
}
