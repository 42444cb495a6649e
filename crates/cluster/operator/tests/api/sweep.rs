//! The sweep of stored objects that belong to no capture.

use bytes::Bytes;
use trawl_artifact::keys::{capture_key, manifest_key};
use trawl_audit::{Action, Decision};

use crate::support::prelude::*;

#[tokio::test(flavor = "multi_thread")]
async fn sweep_deletes_only_late_uploads() {
    let mut cluster = TestCluster::new().await;
    cluster.timing.sweep_interval = Duration::from_millis(500);
    cluster.timing.sweep_grace = Duration::from_secs(1);
    cluster.restart_operator().await;
    cluster.live_tap("mirror").await;

    let store = cluster.store();
    let late = "11111111-2222-3333-4444-555555555555";
    let foreign = "22222222-2222-3333-4444-555555555555";
    for key in [
        capture_key(&cluster.namespace, late),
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

    for uid in [late, &failed] {
        wait::until_some("the orphans to be gone", async || {
            (cluster.objects(uid).await == 0).then_some(())
        })
        .await;
        wait::until_some("the records of it", async || {
            let all = cluster.recorded(uid).into_iter();
            let steps: Vec<_> = all
                .filter(|r| r.0 == Action::ArtifactExpire)
                .map(|r| r.1)
                .collect();
            (steps == [Decision::Allowed, Decision::Succeeded]).then_some(())
        })
        .await;
    }
    cluster.wait_for_sweep().await;
    for uid in [kept.uid().unwrap(), running.uid().unwrap(), foreign.into()] {
        assert_eq!(
            cluster.objects(&uid).await,
            2,
            "it has an owner, or is complete evidence"
        );
    }
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sweep_deletes_nothing_when_too_many_captures_are_unknown() {
    let mut cluster = TestCluster::new().await;
    cluster.timing.sweep_interval = Duration::from_millis(300);
    cluster.timing.sweep_grace = Duration::ZERO;
    cluster.kill_operator().await;
    let store = cluster.store();
    let uid = |n: usize| format!("11111111-2222-3333-4444-{n:012}");
    for n in 0..51 {
        let key = capture_key(&cluster.namespace, &uid(n));
        store.put_if_absent(&key, Bytes::from_static(b"x")).await.unwrap();
    }
    cluster.start_operator();
    let unclaimed = async || cluster.metrics.unclaimed.get();
    wait::until("a sweep has left all alone", unclaimed, |count| *count == 51).await;
    assert_eq!(cluster.objects(&uid(0)).await, 1, "the CaptureJobs may be lost");
    store
        .delete(&capture_key(&cluster.namespace, &uid(50)))
        .await
        .unwrap();
    wait::until_some("the rest to be swept", async || {
        (cluster.objects(&uid(0)).await == 0).then_some(())
    })
    .await;
    cluster.end().await;
}
