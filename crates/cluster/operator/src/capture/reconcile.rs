//! Reconciles one CaptureJob. Every round reads everything anew, so that a restart at any time loses nothing.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use kube::ResourceExt;
use kube::runtime::controller::Action;
use trawl_lifecycle::capture::decide;

use super::apply::apply;
use super::facts::EarlierFacts;
use super::gather::gather;
use crate::artifact::VerificationQueue;
use crate::cached_job::CachedJob;
use crate::context::Context;
use crate::error::Error;

/// More rounds than any path through the phases needs.
const MAX_ROUNDS: usize = 8;

/// Gathers facts, decides and applies the decision, until nothing more can be done now.
///
/// # Errors
/// The step that failed; the next reconciliation continues there.
pub async fn reconcile(
    job: Arc<CachedJob>,
    ctx: Arc<Context>,
    verifications: Arc<VerificationQueue>,
) -> Result<Action, Error> {
    let (name, uid) = (job.name_any(), job.uid().unwrap_or_default());
    let mut earlier = EarlierFacts::default();
    for _ in 0..MAX_ROUNDS {
        let Some(capture) = gather(&ctx, &name, &uid).await? else {
            return Ok(Action::await_change());
        };
        let decision = decide(&capture.facts(&ctx, &earlier));
        match apply(&ctx, &verifications, &capture, &decision, &mut earlier).await {
            Ok(ControlFlow::Continue(())) => {}
            Ok(ControlFlow::Break(requeue)) => return Ok(requeue),
            // The object was changed since it was read: decides again, with the earlier facts.
            Err(error) if error.is_conflict() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(Action::requeue(Duration::from_secs(1)))
}
