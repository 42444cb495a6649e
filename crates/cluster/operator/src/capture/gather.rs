//! Reads one CaptureJob, and all objects that a decision about it depends on, from the API server.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt;
use kube::api::ListParams;
use trawl_api::names::{CAPTURE_JOB_UID_LABEL, PORT_MIRROR_ANNOTATION};
use trawl_api::{CaptureJob, CaptureJobStatus, JobPhase, NetworkTap, NetworkTapStatus, adopted_uid};
use trawl_config::pods::capture_objects_name;

use crate::audit::record::CaptureRef;
use crate::context::Context;
use crate::error::{Error, Step};
use crate::uninstall::is_uninstalling;

/// One CaptureJob and its surroundings, as they were read.
pub(super) struct ObservedCapture {
    pub job: CaptureJob,
    pub uid: String,
    pub name: String,
    /// Name of the Kubernetes Job, whether it exists or not.
    pub job_name: String,
    pub status: CaptureJobStatus,
    pub tap: Option<NetworkTap>,
    pub tap_status: NetworkTapStatus,
    pub node: Option<Node>,
    /// The Kubernetes Job.
    pub batch: Option<Job>,
    pub pods: Vec<Pod>,
    /// Whether it is deleted together with its namespace or its definition.
    pub is_uninstalling: bool,
}

/// Reads everything; `None` when the CaptureJob is deleted or replaced by another of the same name.
pub(super) async fn gather(ctx: &Context, name: &str, uid: &str) -> Result<Option<ObservedCapture>, Error> {
    let Some(job) = ctx
        .api::<CaptureJob>()
        .get_opt(name)
        .await
        .step("read the CaptureJob")?
    else {
        return Ok(None);
    };
    if job.uid().as_deref() != Some(uid) {
        return Ok(None);
    }
    let job_name = capture_objects_name(uid);
    let status = job.status.clone().unwrap_or_default();
    let ended = status.phase.is_some_and(JobPhase::is_terminal);
    let deleting = job.metadata.deletion_timestamp.is_some();
    let adopts = adopted_uid(&job.metadata).is_some();

    let (target, work) = futures::join!(
        target(ctx, &job, !adopts && !ended && !deleting),
        work(ctx, uid, &job_name, !adopts && (!ended || deleting)),
    );
    let ((tap, node), (batch, pods)) = (target?, work?);
    let tap_status = tap.as_ref().and_then(|t| t.status.clone()).unwrap_or_default();
    Ok(Some(ObservedCapture {
        uid: uid.into(),
        name: name.into(),
        job_name,
        status,
        tap,
        tap_status,
        node,
        batch,
        pods,
        is_uninstalling: deleting && is_uninstalling(ctx).await?,
        job,
    }))
}

/// Tap and node, if a decision can depend on them.
async fn target(
    ctx: &Context,
    job: &CaptureJob,
    wanted: bool,
) -> Result<(Option<NetworkTap>, Option<Node>), Error> {
    let Some(node) = job.spec.target_node.as_deref().filter(|_| wanted) else {
        return Ok((None, None));
    };
    let nodes = kube::Api::<Node>::all(ctx.client.clone());
    let taps = ctx.api::<NetworkTap>();
    futures::try_join!(taps.get_opt(&job.spec.tap_ref.name), nodes.get_opt(node))
        .step("read the tap and the node")
}

/// The Job and its pods, if a decision can depend on them.
async fn work(
    ctx: &Context,
    uid: &str,
    job_name: &str,
    wanted: bool,
) -> Result<(Option<Job>, Vec<Pod>), Error> {
    if !wanted {
        return Ok((None, Vec::new()));
    }
    let (jobs, pods) = (ctx.api::<Job>(), ctx.api::<Pod>());
    let selected = ListParams::default().labels(&format!("{CAPTURE_JOB_UID_LABEL}={uid}"));
    let (batch, pods) =
        futures::try_join!(jobs.get_opt(job_name), pods.list(&selected)).step("read the Job and its pods")?;
    Ok((batch, pods.items))
}

impl ObservedCapture {
    /// The CaptureJob in audit records.
    pub fn about(&self) -> CaptureRef<'_> {
        CaptureRef::of(&self.job)
    }

    /// The PortMirror that the tap of the capture names.
    pub fn port_mirror(&self) -> Option<&String> {
        self.tap.as_ref()?.annotations().get(PORT_MIRROR_ANNOTATION)
    }

    pub fn generation(&self) -> i64 {
        self.job.metadata.generation.unwrap_or(0)
    }
}
