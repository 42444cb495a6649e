use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use kube::ResourceExt;
use trawl_api::{CaptureJob, JobPhase, NetworkTap};
pub use trawl_testbed::analyst::download;
use trawl_testbed::cluster::{Cluster, var};
use trawl_testbed::objects::{self, JobRequest, NAMESPACE, wait_until};
use trawl_testbed::traffic::Sender;

pub const TAP: &str = "cluster-test-mirror";
pub const PORT: u16 = 7001;
pub const OTHER_PORT: u16 = 7002;
pub const FILTER: &str = "udp dst port 7001";
/// The duration of a capture that must still run when the test has seen it start, also on a loaded machine.
pub const WINDOW: &str = "8s";
/// Generous: a loaded machine is slow, a wrong state machine never arrives.
pub const SOON: Duration = Duration::from_secs(120);

/// The installation, with the shared tap attached and reporting.
pub async fn cluster() -> Result<Cluster> {
    let cluster = Cluster::from_env().await?;
    let api = objects::taps(&cluster.client);
    if api.get_opt(TAP).await?.is_none() {
        objects::create_mirror_tap(&cluster.client, TAP, &cluster.node, &cluster.mirror_iface).await?;
    }
    wait_until("tap reports", SOON, async || Ok(api.get(TAP).await?), reports).await?;
    Ok(cluster)
}

/// Whether a tap has a target whose sensor has reported.
pub fn reports(tap: &NetworkTap) -> bool {
    tap.status
        .as_ref()
        .is_some_and(|s| !s.targets.is_empty() && s.ready_targets.is_some_and(|n| n > 0))
}

pub fn request<'a>(
    cluster: &'a Cluster,
    filter: Option<&'a str>,
    duration: &'a str,
    max_size: &'a str,
) -> JobRequest<'a> {
    JobRequest {
        tap: TAP,
        node: &cluster.node,
        filter,
        duration,
        max_size,
        snaplen: 0,
        pre_trigger: None,
    }
}

/// Creates a job and waits until packets are being captured.
pub async fn start(cluster: &Cluster, request: &JobRequest<'_>) -> Result<CaptureJob> {
    let job = objects::create_job(&cluster.client, request).await?;
    objects::wait_for_job(&cluster.client, &job.name_any(), "capture started", SOON, |j| {
        j.status.as_ref().is_some_and(|s| s.started_at.is_some()) || objects::is_terminal(j)
    })
    .await
}

pub async fn finish(cluster: &Cluster, job: &CaptureJob) -> Result<CaptureJob> {
    objects::wait_for_job(
        &cluster.client,
        &job.name_any(),
        "terminal phase",
        Duration::from_secs(120),
        objects::is_terminal,
    )
    .await
}

/// Waits for the end of a job, which must be a good one.
pub async fn complete(cluster: &Cluster, job: &CaptureJob) -> Result<CaptureJob> {
    let job = finish(cluster, job).await?;
    assert_eq!(
        objects::phase(&job),
        Some(JobPhase::Completed),
        "{:?}",
        job.status
    );
    Ok(job)
}

/// Sends `count` numbered frames to [`PORT`], each followed by one that the filter must leave out.
pub fn send_pairs(cluster: &Cluster, count: u64, size: usize) -> Result<()> {
    let mut sender = Sender::open(&cluster.mirror_peer)?;
    for n in 0..count {
        sender.send_numbered(n..n + 1, PORT, size, Duration::from_micros(200))?;
        sender.send_numbered(1_000_000 + n..1_000_001 + n, OTHER_PORT, size, Duration::ZERO)?;
    }
    Ok(())
}

/// Downloads a Completed job's file and fails with what trawlctl said otherwise.
pub async fn fetch(cluster: &Cluster, job: &CaptureJob, dir: &Path) -> Result<PathBuf> {
    let out = dir.join(format!("{}.pcapng", job.name_any()));
    let result = download(cluster, job, &out).await?;
    if !result.status.success() {
        bail!("trawlctl: {}", String::from_utf8_lossy(&result.stderr));
    }
    Ok(out)
}

/// Where the store keeps a job's capture file on this machine's disk.
pub fn stored_file(job: &CaptureJob) -> Result<PathBuf> {
    let uid = job.uid().context("job without UID")?;
    Ok(PathBuf::from(var("TRAWL_STORE_ROOT")?).join(format!("captures/{NAMESPACE}/{uid}/capture.pcapng")))
}

/// Fails when the store still holds anything of a job.
pub fn store_holds_nothing_of(job: &CaptureJob) -> Result<()> {
    let file = stored_file(job)?;
    for f in ["capture.pcapng", "manifest.json", "annex.json"].map(|name| file.with_file_name(name)) {
        if f.exists() {
            bail!("{} is still there", f.display());
        }
    }
    Ok(())
}
