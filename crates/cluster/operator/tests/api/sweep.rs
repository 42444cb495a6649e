//! The sweep of stored objects that no status mentions.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use trawl_artifact::keys::{capture_key, manifest_key};
use trawl_audit::{Action, Decision};

use crate::support::prelude::*;

#[tokio::test(flavor = "multi_thread")]
async fn late_upload_is_kept_until_its_retention_ends() {
    let mut cluster = TestCluster::new().await;
    cluster.timing.sweep_interval = Duration::from_millis(500);
    cluster.timing.sweep_grace = Duration::from_secs(1);
    cluster.timing.clock_check = Duration::from_millis(500);
    cluster.restart_operator().await;
    cluster.live_tap("mirror").await;

    let store = cluster.store();
    let without_manifest = "11111111-2222-3333-4444-555555555555";
    let foreign = "22222222-2222-3333-4444-555555555555";
    for key in [
        capture_key(&cluster.namespace, without_manifest),
        capture_key(&cluster.namespace, foreign),
        manifest_key(&cluster.namespace, foreign),
    ] {
        store.put_if_absent(&key, Bytes::from_static(b"x")).await.unwrap();
    }
    let job = cluster.make_capture("failed", "mirror").await;
    let failed = job.uid().unwrap();
    cluster
        .until("failed", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    cluster.kubelet.end_runner(&failed, 13).await;
    cluster.until_phase("failed", JobPhase::Failed).await;
    let file = pcapng(1);
    cluster
        .upload(&job, &file, &manifest(&job, &file, Outcome::Failed))
        .await;

    let kept = cluster.make_capture("kept", "mirror").await;
    cluster
        .until("kept", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let claims = manifest(&kept, &file, Outcome::Succeeded);
    cluster.upload(&kept, &file, &claims).await;
    cluster.report("kept", result(&claims)).await;
    cluster.until_phase("kept", JobPhase::Completed).await;
    let running = cluster.make_capture("running", "mirror").await;
    cluster
        .until("running", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    cluster.upload(&running, &file, &claims).await;

    cluster
        .until(
            "failed",
            "a deadline",
            trawl_api::CaptureJobStatus::has_unverified_file,
        )
        .await;
    cluster.wait_for_sweep().await;
    for uid in [&failed, &kept.uid().unwrap(), &running.uid().unwrap()] {
        assert_eq!(cluster.objects(uid).await, 2);
    }

    cluster.clock.store(3601, Ordering::SeqCst);
    let deletions = async || {
        let all = cluster.recorded(&failed).into_iter();
        Vec::from_iter(all.filter(|r| r.0 == Action::ArtifactExpire).map(|r| r.1))
    };
    wait::until("the records of its deletion", deletions, |steps| {
        *steps == [Decision::Allowed, Decision::Succeeded]
    })
    .await;
    assert_eq!(cluster.objects(&failed).await, 0);
    cluster
        .upload(&job, &file, &manifest(&job, &file, Outcome::Failed))
        .await;
    wait::until_true("an upload after the retention to be deleted", async || {
        cluster.objects(&failed).await == 0
    })
    .await;
    let unclaimed = (
        cluster.objects(without_manifest).await,
        cluster.objects(foreign).await,
    );
    assert_eq!(unclaimed, (1, 2), "their CaptureJobs may be lost");
    cluster.end().await;
}
