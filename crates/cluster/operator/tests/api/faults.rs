//! Deleted, restarted and foreign objects.

use crate::support::prelude::*;

#[tokio::test(flavor = "multi_thread")]
async fn capture_without_artifact_fails_with_the_exit_code_of_its_runner() {
    let cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("exit", "mirror").await;
    cluster
        .until("exit", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    cluster.kubelet.end_runner(&job.uid().unwrap(), 12).await;
    let status = cluster.until_phase("exit", JobPhase::Failed).await;
    assert_eq!(status.failure.unwrap().reason, FailureReason::InvalidFilter);
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_capture_leaves_nothing_behind() {
    let cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("gone", "mirror").await;
    let uid = job.uid().unwrap();
    cluster.kubelet.capture_pod(&uid).await;
    cluster.report("gone", started()).await;
    cluster.until_phase("gone", JobPhase::Capturing).await;
    let file = pcapng(1);
    cluster
        .upload(&job, &file, &manifest(&job, &file, Outcome::Failed))
        .await;
    cluster
        .captures()
        .delete("gone", &DeleteParams::default())
        .await
        .unwrap();
    wait::until_some("the capture to be gone", async || {
        cluster
            .captures()
            .get_opt("gone")
            .await
            .ok()?
            .is_none()
            .then_some(())
    })
    .await;
    assert!(cluster.jobs_of(&uid).await.is_empty(), "no Job");
    assert_eq!(cluster.objects(&uid).await, 0, "no object");
    let accounts: Api<ServiceAccount> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    let name = capture_objects_name(&uid);
    wait::until_some("its account to be collected", async || {
        accounts.get_opt(&name).await.ok()?.is_none().then_some(())
    })
    .await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restarts_in_every_phase_create_one_job() {
    let mut cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("often", "mirror").await;
    cluster.restart_operator().await;
    let uid = job.uid().unwrap();
    cluster
        .until("often", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let first = cluster.jobs_of(&uid).await[0].uid();
    cluster.restart_operator().await;
    cluster.kubelet.capture_pod(&uid).await;
    cluster.report("often", started()).await;
    cluster.restart_operator().await;
    cluster.until_phase("often", JobPhase::Capturing).await;
    cluster.kill_operator().await;
    let file = pcapng(4);
    let claims = manifest(&job, &file, Outcome::Succeeded);
    cluster.upload(&job, &file, &claims).await;
    cluster.report("often", result(&claims)).await;
    cluster.start_operator();
    tokio::time::sleep(Duration::from_millis(30)).await;
    cluster.restart_operator().await;
    let status = cluster.until_phase("often", JobPhase::Completed).await;
    cluster.kill_operator().await;
    let rounds = cluster.rounds(Rounds::Retention);
    cluster.start_operator();
    cluster.wait_for_rounds(Rounds::Retention, rounds + 1).await;
    let jobs = cluster.jobs_of(&uid).await;
    assert_eq!((jobs.len(), jobs[0].uid()), (1, first), "one Job, the first one");
    let later = cluster.captures().get("often").await.unwrap();
    assert_eq!(later.status.unwrap(), status, "a terminal state stays");
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_job_is_not_created_again() {
    let cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("lost", "mirror").await;
    let uid = job.uid().unwrap();
    cluster
        .until("lost", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let background = DeleteParams::background();
    cluster
        .jobs()
        .delete(&capture_objects_name(&uid), &background)
        .await
        .unwrap();
    let status = cluster.until_phase("lost", JobPhase::Failed).await;
    assert_eq!(status.failure.unwrap().reason, FailureReason::InternalError);
    // Retention begins when the capture controller has nothing left to do.
    cluster.wait_for_rounds(Rounds::Retention, 1).await;
    assert!(cluster.jobs_of(&uid).await.is_empty());
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn foreign_job_of_the_same_name_is_never_adopted() {
    let mut cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    cluster.kill_operator().await;
    let job = cluster.make_capture("foreign", "mirror").await;
    let uid = job.uid().unwrap();
    let stranger = serde_json::from_value(json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": capture_objects_name(&uid)},
        "spec": {"suspend": true, "template": {"spec": {"restartPolicy": "Never",
            "containers": [{"name": "x", "image": "x"}]}}}}))
    .unwrap();
    let stranger = cluster
        .jobs()
        .create(&PostParams::default(), &stranger)
        .await
        .unwrap();
    cluster.start_operator();
    let status = cluster.until_phase("foreign", JobPhase::Failed).await;
    assert_eq!(status.failure.unwrap().reason, FailureReason::InternalError);
    cluster
        .captures()
        .delete("foreign", &DeleteParams::default())
        .await
        .unwrap();
    wait::until_some("the capture to be gone", async || {
        cluster
            .captures()
            .get_opt("foreign")
            .await
            .ok()?
            .is_none()
            .then_some(())
    })
    .await;
    let still = cluster.jobs().get(&capture_objects_name(&uid)).await.unwrap();
    assert_eq!(
        still.uid(),
        stranger.uid(),
        "it is not touched, not even on deletion"
    );
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn status_of_a_deleted_job_never_reaches_its_namesake() {
    let mut cluster = TestCluster::new().await;
    cluster.kill_operator().await;
    let old = cluster.make_capture("namesake", "no-tap").await.uid().unwrap();
    cluster
        .captures()
        .delete("namesake", &DeleteParams::default())
        .await
        .unwrap();
    let new = wait::until_some("the namesake", async || {
        let gone = cluster.captures().get_opt("namesake").await.ok()?.is_none();
        if gone {
            Some(cluster.make_capture("namesake", "no-tap").await)
        } else {
            None
        }
    })
    .await;
    assert_ne!(new.uid().unwrap(), old);
    let status = json!({"phase": "Failed"});
    let write = async |uid: &str| {
        trawl_kube::apply::apply_status(
            &cluster.captures(),
            "trawl-operator",
            "namesake",
            Some(uid),
            &status,
        )
        .await
    };
    let refused = write(&old).await.unwrap_err();
    assert!(trawl_kube::apply::is_conflict(&refused), "{refused}");
    assert_eq!(cluster.captures().get("namesake").await.unwrap().status, None);
    write(&new.uid().unwrap()).await.unwrap();
    cluster.end().await;
}
