//! CaptureJobs that are lost, and created again from a backup.

use kube::api::Patch;
use trawl_api::CaptureJob;

use crate::support::hooks::Hooks;
use crate::support::prelude::*;

/// Removes a job behind the back of the operator.
async fn lose(cluster: &mut TestCluster, name: &str) {
    cluster.kill_operator().await;
    let patch = Patch::Merge(json!({"metadata": {"finalizers": null}}));
    cluster
        .captures()
        .patch(name, &Default::default(), &patch)
        .await
        .unwrap();
    cluster.delete_capture(name).await;
    cluster.start_operator();
}

/// What Velero creates: the object without UID and status.
fn restored(saved: &CaptureJob, name: &str) -> serde_json::Value {
    let metadata =
        json!({"name": name, "annotations": saved.annotations(), "finalizers": saved.finalizers()});
    json!({"apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob", "metadata": metadata, "spec": saved.spec})
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_job_adopts_its_capture_and_does_not_run() {
    let mut cluster = TestCluster::new().await;
    let hooks = Hooks::around(&cluster).await;
    cluster.live_tap("mirror").await;
    let saved = cluster.complete_capture("kept").await;
    let (first, before) = (saved.uid().unwrap(), saved.status.clone().unwrap());
    lose(&mut cluster, "kept").await;

    let job = hooks
        .user("velero", &[])
        .create(&restored(&saved, "kept"))
        .await
        .unwrap();
    assert_eq!(job["metadata"]["annotations"]["trawl.cloud/requester"], "admin");
    let after = cluster.until_phase("kept", JobPhase::Completed).await;
    let [window_after, window_before] = [&after, &before].map(|status| {
        let condition = trawl_api::conditions::find(&status.conditions, ConditionType::WindowCovered);
        condition.map(|condition| (condition.reason.clone(), condition.message.clone()))
    });
    assert_eq!(window_after, Some(window_before.unwrap()));
    assert_eq!(
        (&after.sha256, after.artifact.unwrap().key),
        (&before.sha256, before.artifact.unwrap().key)
    );
    assert!(
        after.retention_deadline <= before.retention_deadline,
        "a restore extends nothing"
    );
    assert!(
        cluster
            .jobs_of(job["metadata"]["uid"].as_str().unwrap())
            .await
            .is_empty()
    );
    let record = hooks.records_of("kept").pop().unwrap().entry;
    assert!(
        record.actor.username == "velero" && record.message.contains(&first),
        "{record:?}"
    );

    cluster.delete_capture("kept").await;
    assert_eq!(cluster.objects(&first).await, 0, "the capture is its own now");
    cluster.end().await;
    hooks.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn job_that_cannot_adopt_fails_and_deletes_nothing() {
    let mut cluster = TestCluster::new().await;
    let hooks = Hooks::around(&cluster).await;
    cluster.timing.job_requeue = Duration::from_millis(500);
    cluster.timing.sweep_interval = Duration::from_millis(200);
    cluster.timing.sweep_grace = Duration::ZERO;
    cluster.live_tap("mirror").await;
    let saved = cluster.complete_capture("kept").await;
    lose(&mut cluster, "kept").await;
    let mut absent = restored(&saved, "absent");
    absent["metadata"]["annotations"]["trawl.cloud/capture-uid"] = "no-such-uid".into();

    for (name, job, words) in [
        ("thief", restored(&saved, "thief"), "job.name"),
        ("absent", absent, "contains no capture"),
    ] {
        hooks.admin().create(&job).await.unwrap();
        let status = cluster.until_phase(name, JobPhase::Failed).await;
        let message = status.failure.unwrap().message;
        assert!(
            message.contains("not run a second time") && message.contains(words),
            "{message}"
        );
        assert_eq!(status.runner_job_ref, None);
        cluster.wait_for_sweep().await;
        cluster.delete_capture(name).await;
    }
    assert_eq!(cluster.objects(&saved.uid().unwrap()).await, 2);
    cluster.end().await;
    hooks.end().await;
}
