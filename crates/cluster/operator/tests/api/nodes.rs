//! Nodes that fail during a capture.

use std::sync::atomic::Ordering;

use crate::support::prelude::*;

#[tokio::test(flavor = "multi_thread")]
async fn capture_on_a_dead_node_times_out() {
    let mut cluster = TestCluster::new().await;
    cluster.timing.job_requeue = Duration::from_millis(500);
    cluster.restart_operator().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("dead", "mirror").await;
    let uid = job.uid().unwrap();
    cluster.kubelet.capture_pod(&uid).await;
    cluster.report("dead", started()).await;
    cluster.until_phase("dead", JobPhase::Capturing).await;
    cluster.kubelet.die();
    let slack = i64::try_from(cluster.timing.capture_overhead.as_secs()).unwrap();
    cluster.clock.store(slack - 60, Ordering::SeqCst);
    cluster.wait_for_new_round(Rounds::Capture).await;
    let status = cluster.captures().get("dead").await.unwrap().status.unwrap();
    assert_eq!(status.phase, Some(JobPhase::Capturing), "there is time left");
    cluster.clock.store(slack + 10, Ordering::SeqCst);
    let status = cluster.until_phase("dead", JobPhase::Failed).await;
    let failure = status.failure.unwrap();
    assert_eq!(failure.reason, FailureReason::CaptureFailed);
    assert!(
        failure.message.contains("did not report how the capture ended"),
        "{}",
        failure.message
    );
    assert!(cluster.jobs_of(&uid).await.is_empty(), "its Job went first");
    cluster.kubelet.revive();
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_job_on_a_dead_node_does_not_wait_for_its_pod() {
    let mut cluster = TestCluster::new().await;
    cluster.timing.job_requeue = Duration::from_millis(500);
    cluster.restart_operator().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("evicted", "mirror").await;
    let uid = job.uid().unwrap();
    let pod = cluster.kubelet.capture_pod(&uid).await;
    cluster.report("evicted", started()).await;
    cluster.until_phase("evicted", JobPhase::Capturing).await;
    cluster.kubelet.die();
    // As an eviction does: the pod is terminating, but the dead node never confirms it.
    cluster
        .kubelet
        .pods()
        .delete(&pod.name_any(), &DeleteParams::default())
        .await
        .unwrap();
    wait::until_some("the Job to be failing", async || {
        let jobs = cluster.jobs_of(&uid).await;
        let conditions = jobs.first()?.status.as_ref()?.conditions.clone()?;
        let is = |type_: &str| conditions.iter().any(|c| c.type_ == type_ && c.status == "True");
        (is("FailureTarget") && !is("Failed")).then_some(())
    })
    .await;
    let status = cluster.captures().get("evicted").await.unwrap().status.unwrap();
    assert_eq!(
        status.phase,
        Some(JobPhase::Capturing),
        "the runner may still store something"
    );
    // The grace period of the runner, and `terminating_pod_grace` on top of it.
    cluster.clock.store(120 + 70, Ordering::SeqCst);
    let status = cluster.until_phase("evicted", JobPhase::Failed).await;
    assert_eq!(status.failure.unwrap().reason, FailureReason::CaptureFailed);
    // Deleting it does not wait for the dead node either.
    cluster
        .captures()
        .delete("evicted", &DeleteParams::default())
        .await
        .unwrap();
    wait::until_some("the capture to be gone", async || {
        cluster
            .captures()
            .get_opt("evicted")
            .await
            .ok()?
            .is_none()
            .then_some(())
    })
    .await;
    cluster.kubelet.revive();
    cluster.end().await;
}
