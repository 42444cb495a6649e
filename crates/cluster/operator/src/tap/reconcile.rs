//! Reconciles one NetworkTap.

use std::sync::Arc;

use kube::ResourceExt;
use kube::runtime::controller::Action;
use trawl_api::NetworkTap;
use trawl_lifecycle::tap::{WorkloadAction, decide, departed_nodes};

use super::applied::AppliedGenerations;
use super::apply::{apply_workload, remove_reports, remove_workload, write_status};
use super::gather::gather;
use crate::context::Context;
use crate::error::Error;

/// Gathers facts, decides and applies the decision.
///
/// # Errors
/// The step that failed; the next reconciliation continues there.
pub async fn reconcile(
    tap: Arc<NetworkTap>,
    ctx: Arc<Context>,
    applied: Arc<AppliedGenerations>,
) -> Result<Action, Error> {
    let (name, uid) = (tap.name_any(), tap.uid().unwrap_or_default());
    let Some(observed) = gather(&ctx, &name, &uid).await? else {
        applied.forget(&uid);
        return Ok(Action::await_change());
    };
    let facts = observed.facts(&ctx, (ctx.now)());
    let decision = decide(&facts);
    let result = match decision.workload {
        WorkloadAction::Apply => apply_workload(&ctx, &observed, &applied).await,
        WorkloadAction::Remove => remove_workload(&ctx, &observed, &applied).await,
        WorkloadAction::Leave => Ok(()),
    };
    // The status is written even if the workload could not be applied.
    if let Some(status) = &decision.status {
        write_status(&ctx, &observed, status).await?;
    }
    result?;
    remove_reports(&ctx, &observed, &departed_nodes(&facts)).await?;
    Ok(decision
        .requeue
        .map_or_else(Action::await_change, Action::requeue))
}
