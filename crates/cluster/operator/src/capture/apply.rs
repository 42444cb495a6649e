//! Applies a decision about one CaptureJob, in its order.

use std::ops::ControlFlow;
use std::time::Duration;

use k8s_openapi::api::batch::v1::Job;
use kube::api::DeleteParams;
use kube::runtime::controller::Action;
use trawl_api::conditions::Reason;
use trawl_api::{JobPhase, adopted_uid};
use trawl_kube::apply::is_not_found;
use trawl_lifecycle::capture::{
    After, ArtifactFact, Before, Decision, ObjectsFact, audit_unavailable, job_not_created,
};

use super::create::create;
use super::facts::EarlierFacts;
use super::finalizer::remove_finalizer;
use super::gather::ObservedCapture;
use crate::artifact::{
    ExpectedArtifact, VerificationQueue, delete_or_fail, is_empty, read_annex, write_annex,
};
use crate::audit::record::Act;
use crate::capture_status::{announce, write};
use crate::context::Context;
use crate::dependents::delete_identity;
use crate::error::{Error, Step};

/// Interval between two attempts to verify an artifact while others are verified.
const VERIFICATION_RETRY: Duration = Duration::from_secs(1);

/// Applies the decision. Continues when the facts have changed, so that a new decision is needed at once.
pub(super) async fn apply(
    ctx: &Context,
    verifications: &VerificationQueue,
    capture: &ObservedCapture,
    decision: &Decision,
    earlier: &mut EarlierFacts,
) -> Result<ControlFlow<Action>, Error> {
    ctx.fence.check()?;
    if let Err(error) = record(ctx, capture, decision, earlier).await {
        return Err(show_audit_error(ctx, capture, error).await);
    }
    match decision.before {
        Some(Before::Create { finalizer, job }) => {
            if let Err(error) = create(ctx, capture, finalizer, job).await {
                if job {
                    show_create_error(ctx, capture, decision, &error).await;
                }
                return Err(error);
            }
            return Ok(ControlFlow::Continue(()));
        }
        Some(Before::DeleteJob) => delete_job(ctx, capture).await?,
        None => {}
    }
    // Before the last status, after which this job is not reconciled again.
    if let Some(status) = &decision.status
        && matches!(status.phase, Some(JobPhase::Completed | JobPhase::Failed))
        && status.phase != capture.status.phase
        && status.runner_job_ref.is_some()
    {
        delete_identity(ctx, &capture.job_name).await?;
    }
    let new_phase = match &decision.status {
        Some(status) if write(ctx, &capture.job, status).await? => Some(status),
        _ => None,
    };
    // What follows does not wait for the Event.
    let announced = async {
        if let Some(status) = new_phase {
            announce(ctx, &capture.job, status).await;
        }
    };
    let after = apply_after(ctx, verifications, capture, decision, earlier);
    futures::join!(after, announced).0
}

/// Records the transition in the audit ledger.
async fn record(
    ctx: &Context,
    capture: &ObservedCapture,
    decision: &Decision,
    earlier: &mut EarlierFacts,
) -> Result<(), Error> {
    if let (Some(transition), Some(status)) = (decision.record, &decision.status) {
        let creates_job = matches!(decision.before, Some(Before::Create { job: true, .. }));
        let node = capture.job.spec.target_node.as_deref().filter(|_| creates_job);
        if let (None, Some(policy)) = (transition.from, &capture.job.spec.policy_ref)
            && adopted_uid(&capture.job.metadata).is_none()
        {
            ctx.record(capture.about(), Act::created_by(policy)).await?;
        }
        let act = Act::transition(transition.from, status, node);
        ctx.record(capture.about(), act).await?;
        earlier.recorded = Some(transition);
    }
    // Without the ledger the result of a verification could not be recorded. Checked before the status is written: two
    // alternating statuses would trigger reconciliations without end.
    if decision.after == Some(After::VerifyArtifact) {
        ctx.ledger.health().await?;
    }
    Ok(())
}

/// Shows in the status that the capture waits for the audit ledger. Returns the error to report.
async fn show_audit_error(ctx: &Context, capture: &ObservedCapture, error: Error) -> Error {
    if !matches!(error, Error::Audit(_)) {
        return error;
    }
    ctx.metrics.blocked.inc();
    let status = audit_unavailable(&capture.status, capture.generation(), (ctx.now)());
    match write(ctx, &capture.job, &status).await {
        Ok(_) => error,
        Err(write_error) => write_error,
    }
}

/// Shows in the status why the Job could not be created.
async fn show_create_error(ctx: &Context, capture: &ObservedCapture, decision: &Decision, error: &Error) {
    let Some(decided) = decision.status.as_ref().filter(|_| !error.is_conflict()) else {
        return;
    };
    let (stored, generation, now) = (&capture.status, capture.generation(), (ctx.now)());
    let status = job_not_created(stored, decided, &error.to_string(), generation, now);
    if matches!(write(ctx, &capture.job, &status).await, Ok(true)) {
        announce(ctx, &capture.job, &status).await;
    }
}

/// Deletes the Job; the garbage collector deletes its pods.
async fn delete_job(ctx: &Context, capture: &ObservedCapture) -> Result<(), Error> {
    let (api, params) = (ctx.api::<Job>(), DeleteParams::background());
    match api.delete(&capture.job_name, &params).await {
        Err(error) if !is_not_found(&error) => Err(error).step("delete the Job"),
        _ => Ok(()),
    }
}

async fn apply_after(
    ctx: &Context,
    verifications: &VerificationQueue,
    capture: &ObservedCapture,
    decision: &Decision,
    earlier: &mut EarlierFacts,
) -> Result<ControlFlow<Action>, Error> {
    match decision.after {
        None => {}
        Some(After::VerifyArtifact) => {
            let adopted = adopted_uid(&capture.job.metadata);
            let expected = ExpectedArtifact {
                namespace: &ctx.config.namespace,
                uid: adopted.unwrap_or(&capture.uid),
                job: &capture.job,
                status: &capture.status,
            };
            let upload_expected = capture.upload_expected(ctx);
            let Some(mut found) = verifications.verify(ctx, &expected, upload_expected).await else {
                return Ok(ControlFlow::Break(Action::requeue(VERIFICATION_RETRY)));
            };
            if let ArtifactFact::Verified(artifact) = &mut found {
                artifact.mirror_condition = match (adopted, capture.port_mirror()) {
                    (Some(uid), _) => read_annex(ctx, uid, artifact).await,
                    (None, Some(mirror)) => Some(write_annex(ctx, &capture.uid, mirror, artifact).await),
                    (None, None) => None,
                };
            }
            earlier.artifact = found;
            earlier.compared_with.clone_from(&capture.status.runner_result);
            return Ok(ControlFlow::Continue(()));
        }
        Some(After::DeleteObjects) => {
            delete_objects(ctx, capture).await?;
            verifications.forget(&capture.uid);
            earlier.objects = ObjectsFact::Deleted;
            return Ok(ControlFlow::Continue(()));
        }
        Some(After::RemoveFinalizer) => {
            ctx.metrics.overdue(&capture.uid, false);
            remove_finalizer(ctx, capture).await?;
        }
    }
    let requeue = decision
        .requeue
        .map_or_else(Action::await_change, Action::requeue);
    Ok(ControlFlow::Break(requeue))
}

/// Deletes everything that is stored of a deleted CaptureJob.
async fn delete_objects(ctx: &Context, capture: &ObservedCapture) -> Result<(), Error> {
    let uid = capture.job.stored_uid();
    if capture.is_uninstalling {
        let capturejob = &capture.name;
        tracing::warn!(
            capturejob,
            uid,
            "the namespace or the definition is deleted; the stored capture is kept"
        );
        return Ok(());
    }
    // The status may not mention a Job that was created and has stored something: then the store decides.
    if capture.status.runner_job_ref.is_none()
        && is_empty(&ctx.store, &ctx.config.namespace, uid)
            .await
            .step("list the stored objects of a deleted CaptureJob")?
    {
        return Ok(());
    }
    let why = "the CaptureJob was deleted";
    delete_or_fail(ctx, capture.about(), uid, Reason::Accepted, why).await
}
