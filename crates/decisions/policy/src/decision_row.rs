//! What searches show of the decisions on an event.

use std::sync::Arc;

use k8s_openapi::jiff::Timestamp;
use trawl_search::answer::{Decision, PolicyOutcome};

use crate::{Outcome, Policy};

/// Keeps the row of a decision far below the limit of a store for a line.
const MAX_OUTCOMES: usize = 64;

/// `not_matched` counts the other policies that looked at the event.
pub fn stored_decision(outcomes: &[(Arc<Policy>, Outcome)], not_matched: usize, now: Timestamp) -> Decision {
    Decision {
        decided_at: now,
        outcomes: outcomes.iter().take(MAX_OUTCOMES).map(policy_outcome).collect(),
        not_matched: not_matched as u64,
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
