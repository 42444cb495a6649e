//! The start of a capture: create its Job when the target is ready, else wait, else fail.

use trawl_api::FailureReason;
use trawl_api::conditions::{ConditionStatus, ConditionType, Reason};

use super::decision::{Before, Decision};
use super::facts::CaptureFacts;
use super::readiness::{NotReady, readiness};
use super::status::StatusBuilder;
use crate::store_node;

/// What to do about a CaptureJob for which no Job was ever created.
pub(super) fn decide(f: &CaptureFacts<'_>) -> Decision {
    let Some(node) = f.spec.target_node.as_deref() else {
        return refuse(
            f,
            Reason::TargetUnavailable,
            "no node could be resolved for this capture",
        );
    };
    if let Some(store) = f.store_node.filter(|store| *store != node) {
        return refuse(f, Reason::StoreOnOtherNode, &store_node::refusal(store, node));
    }
    match readiness(f, node) {
        // It would capture other traffic than was asked for.
        Ok(_) if f.timed_out() => {
            let message = format!("timed out before its Job could be created: {}", obstacle(f));
            refuse(f, Reason::TargetUnavailable, &message)
        }
        Ok(tap) => {
            let mut status = StatusBuilder::new(f);
            status.set_target_ready(tap);
            Decision {
                before: Some(Before::Create {
                    finalizer: false,
                    job: true,
                }),
                ..Decision::wait(status.build(), f.timing.job_requeue)
            }
        }
        Err(not_ready) => wait_for_target(f, &not_ready),
    }
}

/// A Job of the derived name exists that belongs to something else.
pub(super) fn job_name_taken(f: &CaptureFacts<'_>) -> Decision {
    let mut status = StatusBuilder::new(f);
    let message = format!(
        "a Job named {} exists that this CaptureJob does not own; delete it and create a new CaptureJob",
        f.job_name
    );
    status.fail(FailureReason::InternalError, &message);
    Decision::end(status.build())
}

fn wait_for_target(f: &CaptureFacts<'_>, not_ready: &NotReady) -> Decision {
    let mut status = StatusBuilder::new(f);
    status.set_target_not_ready(not_ready);
    let (waited, longest) = (f.waited(), f.timing.target_wait);
    if waited >= longest {
        let message = format!("not ready after {} s: {}", longest.as_secs(), not_ready.message);
        status.fail(not_ready.failure, &message);
        return Decision::end(status.build());
    }
    // The creation of a tap triggers its captures, so the pauses can grow.
    let pause = match not_ready.reason {
        Reason::TapNotFound => f.timing.job_requeue.max(waited),
        _ => f.timing.job_requeue,
    };
    Decision::wait(status.build(), pause.min(longest - waited))
}

fn refuse(f: &CaptureFacts<'_>, reason: Reason, message: &str) -> Decision {
    let mut status = StatusBuilder::new(f);
    status.set_condition(
        ConditionType::TargetReady,
        ConditionStatus::False,
        reason,
        message,
    );
    status.fail(FailureReason::TargetUnavailable, message);
    Decision::end(status.build())
}

/// Why the Job could not be created earlier.
fn obstacle<'f>(f: &'f CaptureFacts<'_>) -> &'f str {
    let (type_, reason) = (ConditionType::TargetReady, Reason::DependencyUnavailable);
    let mut conditions = f.status.conditions.iter();
    conditions
        .find(|c| c.type_ == type_.as_str() && c.reason == reason.as_str())
        .map_or("the operator or the audit ledger was unavailable", |c| &c.message)
}
