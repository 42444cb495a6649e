//! Creates the Job of a capture, after all that it needs.

use k8s_openapi::api::batch::v1::Job;
use kube::api::PostParams;
use kube::{Resource, ResourceExt};
use trawl_api::TapType;
use trawl_api::names::OPERATOR_FIELD_MANAGER;
use trawl_config::pods::ObjectIdentity;
use trawl_kube::apply::is_conflict;

use super::finalizer::add_finalizer;
use super::gather::ObservedCapture;
use super::job::JobBuilder;
use crate::context::Context;
use crate::dependents::{create_identity, identity};
use crate::error::{Error, Step};

/// Adds the finalizer and creates the Job, as far as each is wanted.
///
/// The Job comes last: without the finalizer it could outlive the CaptureJob, and without its ServiceAccount the
/// reporter could not write the status. Both are created at the same time, because packets are missed until the Job
/// runs. An identity without finalizer is garbage-collected with its owner.
pub(super) async fn create(
    ctx: &Context,
    capture: &ObservedCapture,
    finalizer: bool,
    job: bool,
) -> Result<(), Error> {
    let builder = if job { builder(ctx, capture) } else { None };
    let protect = async {
        if finalizer {
            add_finalizer(ctx, capture).await?;
        }
        Ok::<_, Error>(())
    };
    let identify = async {
        if let Some(builder) = &builder {
            let reporter = identity(&builder.metadata(), builder.reporter_rules());
            create_identity(ctx, &capture.uid, &reporter).await?;
        }
        Ok(())
    };
    futures::try_join!(protect, identify)?;
    match &builder {
        Some(builder) => create_job(ctx, capture, builder).await,
        None => Ok(()),
    }
}

/// `None` without a tap or a node.
fn builder<'a>(ctx: &'a Context, capture: &'a ObservedCapture) -> Option<JobBuilder<'a>> {
    let (tap, node) = (capture.tap.as_ref()?, capture.node.as_ref()?);
    let node_name = node.metadata.name.as_deref()?;
    Some(JobBuilder {
        config: &ctx.config,
        job: &capture.job,
        owner: capture.job.controller_owner_ref(&())?,
        uid: &capture.uid,
        name: &capture.name,
        tap: ObjectIdentity {
            namespace: ctx.config.namespace.clone(),
            name: tap.name_any(),
            uid: tap.uid().unwrap_or_default(),
        },
        hostname: node
            .labels()
            .get("kubernetes.io/hostname")
            .map_or(node_name, String::as_str),
        names_pods: ctx.pod_names && tap.spec.type_ == TapType::NodeInterface,
        now: (ctx.now)(),
    })
}

/// Creates the Job. One that exists already is checked by the next decision.
async fn create_job(ctx: &Context, capture: &ObservedCapture, builder: &JobBuilder<'_>) -> Result<(), Error> {
    let job = builder.build().map_err(|source| Error::Encode {
        what: "the runner's instructions",
        source,
    })?;
    let params = PostParams {
        field_manager: Some(OPERATOR_FIELD_MANAGER.into()),
        ..PostParams::default()
    };
    match ctx.api::<Job>().create(&params, &job).await {
        Ok(_) => {
            let (capturejob, node) = (&capture.name, builder.job.spec.target_node.as_deref());
            tracing::info!(capturejob, node, "created the Job of a capture");
            Ok(())
        }
        Err(error) if is_conflict(&error) => Ok(()),
        Err(error) => Err(error).step("create the Job"),
    }
}
