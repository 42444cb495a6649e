//! Deletes CaptureJobs a month after their retention has ended, and temporary ones at once. The ledger remains as their
//! record.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use kube::ResourceExt;
use kube::api::{DeleteParams, Preconditions};

use crate::cached_job::CachedJob;
use crate::context::Context;
use crate::error::{Error, Step};
use crate::job_list;

const KEPT_FOR: Duration = Duration::from_secs(30 * 86_400);
/// So many names are held at a time.
const MAX_DUE: usize = 10_000;

/// Deletes at the interval of the sweep until `stop` resolves.
pub async fn run(ctx: Arc<Context>, stop: impl Future<Output = ()>) {
    let work = async {
        let deletes_all = ctx.config.retention.delete_expired_jobs;
        if !deletes_all {
            tracing::info!("expired CaptureJobs are kept, because retention.deleteExpiredJobs is false");
        }
        loop {
            if let Err(error) = delete_due(&ctx, deletes_all).await {
                tracing::warn!(%error, "cannot delete expired CaptureJobs");
            }
            tokio::time::sleep(ctx.timing.sweep_interval).await;
        }
    };
    tokio::select! {
        () = work => {}
        () = stop => {}
    }
}

/// One after the other, because each deletion is written to the ledger. A refusal spares only its own CaptureJob.
async fn delete_due(ctx: &Context, deletes_all: bool) -> Result<(), Error> {
    loop {
        let (due, mut result, mut has_deleted) = (list_due(ctx, deletes_all).await?, Ok(()), false);
        let is_all = due.len() < MAX_DUE;
        for (name, preconditions) in due {
            let params = DeleteParams::default().preconditions(preconditions);
            let deleted = ctx.api::<CachedJob>().delete(&name, &params).await;
            has_deleted |= deleted.is_ok();
            result = result.and(deleted.map(drop).step("delete a CaptureJob"));
        }
        if is_all || !has_deleted {
            return result;
        }
    }
}

async fn list_due(ctx: &Context, deletes_all: bool) -> Result<Vec<(String, Preconditions)>, Error> {
    let ((now, clock), mut due) = (super::expiry_time(ctx).await?, Vec::new());
    job_list::for_each(ctx, |job| {
        let has_expired_for = |time: Duration| {
            let due_at = |expiry: jiff::Timestamp| {
                expiry
                    .checked_add(time.saturating_add(clock.skipped_since(expiry.into())))
                    .ok()
            };
            job.expiry().and_then(due_at).is_some_and(|at| at <= now)
        };
        let is_due = match job.is_temporary() {
            true => job.is_settled() && has_expired_for(Duration::ZERO),
            false => deletes_all && job.is_dormant(now, &ctx.timing) && has_expired_for(KEPT_FOR),
        };
        if is_due {
            let preconditions = Preconditions {
                uid: job.uid(),
                resource_version: job.resource_version(),
            };
            due.push((job.name_any(), preconditions));
        }
        if due.len() < MAX_DUE {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    })
    .await?;
    Ok(due)
}
