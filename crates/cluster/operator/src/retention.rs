//! Reconciles the retention of CaptureJobs that have ended: deletes each stored capture after its deadline.

mod backoff;
pub mod clock;
pub mod expired_jobs;

use std::sync::Arc;

use kube::ResourceExt;
use kube::runtime::controller::Action;
use trawl_api::conditions::Reason;
use trawl_api::{CaptureJob, CaptureJobStatus, LegalHold};
use trawl_clock::ExpiryClock;
use trawl_lifecycle::retention::{Deletion, RetentionFacts, decide, status_with_retention};

use crate::artifact::delete;
use crate::audit::record::{Act, CaptureRef};
use crate::cached_job::{CachedJob, RetentionStep};
use crate::capture_status::{self, announce};
use crate::context::Context;
use crate::error::{Error, Step};

pub use backoff::DeletionBackoff;

/// Enforces the retention of one CaptureJob that has ended. Before its deadline this needs no request.
///
/// # Errors
/// The step that failed; the next reconciliation starts again.
pub async fn reconcile(
    cached: Arc<CachedJob>,
    ctx: Arc<Context>,
    backoff: Arc<DeletionBackoff>,
) -> Result<Action, Error> {
    if !cached.is_settled() {
        return Ok(Action::await_change());
    }
    let uid = cached.uid().unwrap_or_default();
    match cached.retention((ctx.now)(), &ctx.timing) {
        RetentionStep::Done => {
            ctx.metrics.overdue(&uid, false);
            return Ok(Action::await_change());
        }
        RetentionStep::Wait(left) => return Ok(Action::requeue(left)),
        RetentionStep::Reconcile => {}
    }
    let mut deletion = Deletion::NotTried;
    loop {
        let Some(job) = read(&ctx, &cached).await? else {
            ctx.metrics.overdue(&uid, false);
            return Ok(Action::await_change());
        };
        let decision = decide_for(&ctx, &job, deletion.clone(), decide).await?;
        ctx.metrics.overdue(&uid, decision.overdue);
        if let Some(left) = backoff.remaining(&uid).filter(|_| decision.delete) {
            return Ok(Action::requeue(left));
        }
        if let Some(status) = &decision.status {
            write_status(&ctx, &job, status).await?;
        }
        if !decision.delete {
            if deletion == Deletion::Deleted {
                count_expired(&ctx, &job);
            }
            return Ok(decision
                .requeue
                .map_or_else(Action::await_change, Action::requeue));
        }
        let why = "its retention is over";
        deletion = delete(&ctx, CaptureRef::of(&job), job.stored_uid(), Reason::Expired, why).await?;
        if matches!(deletion, Deletion::Failed(_)) {
            ctx.metrics.expiry_failed();
            backoff.start(&uid, ctx.timing.retention_retry);
        }
    }
}

/// Has the retention of a failed CaptureJob cover the file that was found for it.
pub(crate) async fn start_retention_of_late_file(ctx: &Context, cached: &CachedJob) -> Result<(), Error> {
    if let Some(job) = read(ctx, cached).await?
        && let Some(status) = decide_for(ctx, &job, Deletion::NotTried, status_with_retention).await?
    {
        write_status(ctx, &job, &status).await?;
        tracing::warn!(
            capturejob = job.name_any(),
            "a file arrived after its capture had failed, and is kept as unverified"
        );
    }
    Ok(())
}

/// Reads the CaptureJob; `None` when it is deleted or replaced by another of the same name.
async fn read(ctx: &Context, cached: &CachedJob) -> Result<Option<CaptureJob>, Error> {
    let found = ctx.api::<CaptureJob>().get_opt(&cached.name_any()).await;
    let found = found.step("read the CaptureJob")?;
    Ok(found.filter(|job| job.uid() == cached.uid()))
}

/// The time, and the clock that knows its jumps.
async fn expiry_time(ctx: &Context) -> Result<(jiff::Timestamp, ExpiryClock), Error> {
    match &ctx.expiry_clock {
        Some(clock) => clock.advance(ctx).await,
        None => Ok(((ctx.now)(), ExpiryClock::default())),
    }
}

async fn decide_for<T>(
    ctx: &Context,
    job: &CaptureJob,
    deletion: Deletion,
    decide: fn(&RetentionFacts<'_>) -> T,
) -> Result<T, Error> {
    let (now, clock) = expiry_time(ctx).await?;
    let status = job.status.clone().unwrap_or_default();
    let completed = status.completed_at.as_ref().map_or(now, |time| time.0);
    Ok(decide(&RetentionFacts {
        generation: job.metadata.generation.unwrap_or(0),
        deleting: job.metadata.deletion_timestamp.is_some(),
        spec: &job.spec,
        legal_hold: LegalHold::of(&job.metadata),
        status: &status,
        deletion,
        now,
        skipped: clock.skipped_since(completed.into()),
        timing: ctx.timing,
    }))
}

/// Records a change of phase, then writes the status.
async fn write_status(ctx: &Context, job: &CaptureJob, status: &CaptureJobStatus) -> Result<(), Error> {
    let phase = job.status.as_ref().and_then(|s| s.phase);
    if status.phase != phase {
        ctx.record(CaptureRef::of(job), Act::transition(phase, status, None))
            .await?;
    }
    if capture_status::write(ctx, job, status).await? {
        announce(ctx, job, status).await;
    }
    Ok(())
}

fn count_expired(ctx: &Context, job: &CaptureJob) {
    if let Some(deadline) = job.status.as_ref().and_then(|s| s.retention_deadline.as_ref()) {
        let lag = (ctx.now)().duration_since(deadline.0);
        ctx.metrics.expired(lag.try_into().unwrap_or_default());
    }
}
