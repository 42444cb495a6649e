//! Retention: artifacts are deleted after their deadline.

use std::sync::atomic::Ordering;

use k8s_openapi::api::core::v1::ConfigMap;
use trawl_api::CaptureJobStatus;
use trawl_audit::{Action, Decision};

use crate::support::prelude::*;

const HOUR: i64 = 3600;

/// A cluster whose clock can be set, with one completed capture.
async fn completed(retention: &str) -> (TestCluster, String) {
    let mut cluster = TestCluster::new().await;
    cluster.timing.clock_check = Duration::from_millis(200);
    cluster.timing.retention_retry = Duration::from_secs(2);
    cluster.restart_operator().await;
    cluster.live_tap("mirror").await;
    let job = cluster
        .make_capture_with("kept", "mirror", json!({"retention": retention}))
        .await;
    let file = pcapng(3);
    let claims = manifest(&job, &file, Outcome::Succeeded);
    cluster
        .until("kept", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    cluster.upload(&job, &file, &claims).await;
    cluster.report("kept", result(&claims)).await;
    cluster.until_phase("kept", JobPhase::Completed).await;
    (cluster, job.uid().unwrap())
}

fn enforced(status: &CaptureJobStatus) -> (&str, &str) {
    let found = status.conditions.iter().find(|c| c.type_ == "RetentionEnforced");
    found.map_or(("", ""), |c| (&c.status, &c.reason))
}

async fn change(cluster: &TestCluster, retention: &str) {
    let patch = kube::api::Patch::Merge(json!({"spec": {"retention": retention}}));
    cluster
        .captures()
        .patch("kept", &Default::default(), &patch)
        .await
        .expect("the retention can be changed");
}

#[tokio::test(flavor = "multi_thread")]
async fn artifact_is_deleted_after_its_deadline_and_not_before() {
    let (cluster, uid) = completed("1h").await;
    cluster.clock.store(HOUR - 60, Ordering::SeqCst);
    cluster.wait_for_new_round(Rounds::Retention).await;
    assert_eq!(cluster.objects(&uid).await, 2, "its time is not over");
    cluster.clock.store(HOUR + 1, Ordering::SeqCst);
    let status = cluster.until_phase("kept", JobPhase::Expired).await;
    assert_eq!(cluster.objects(&uid).await, 0);
    assert_eq!(enforced(&status), ("True", "Expired"));
    assert!(
        is_true(&status.conditions, ConditionType::ArtifactVerified, 1),
        "it was verified"
    );
    let downloadable = status
        .conditions
        .iter()
        .find(|c| c.type_ == "Downloadable")
        .unwrap();
    assert_eq!(
        (downloadable.status.as_str(), downloadable.reason.as_str()),
        ("False", "Expired")
    );
    let steps: Vec<_> = cluster
        .recorded(&uid)
        .into_iter()
        .map(|(a, d, _)| (a, d))
        .collect();
    let end = [
        (Action::ArtifactExpire, Decision::Allowed),
        (Action::ArtifactExpire, Decision::Succeeded),
        (Action::CaptureJobTransition, Decision::Allowed),
    ];
    assert!(steps.ends_with(&end), "{steps:?}");
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_retention_is_enforced() {
    let (cluster, uid) = completed("2h").await;
    change(&cluster, "5h").await;
    cluster
        .until("kept", "the later deadline", |s| {
            s.observed_generation == Some(2)
                && s.retention_deadline
                    .as_ref()
                    .zip(s.completed_at.as_ref())
                    .is_some_and(|(d, c)| d.0.duration_since(c.0).as_hours() == 5)
        })
        .await;
    cluster.clock.store(3 * HOUR, Ordering::SeqCst);
    cluster.wait_for_new_round(Rounds::Retention).await;
    assert_eq!(cluster.objects(&uid).await, 2);
    change(&cluster, "1h").await;
    let status = cluster.until_phase("kept", JobPhase::Expired).await;
    assert_eq!(cluster.objects(&uid).await, 0);
    assert!(
        is_true(&status.conditions, ConditionType::ArtifactVerified, 3),
        "carried forward"
    );
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_deletion_is_retried_and_overdue_after_a_day() {
    let (cluster, uid) = completed("1h").await;
    cluster.lose_store(true);
    cluster.clock.store(2 * HOUR, Ordering::SeqCst);
    let status = cluster
        .until("kept", "RetentionFailed", |s| {
            enforced(s) == ("False", "RetentionFailed")
        })
        .await;
    assert_eq!(
        status.phase,
        Some(JobPhase::Completed),
        "Expired would claim that it is gone"
    );
    let downloadable = status
        .conditions
        .iter()
        .find(|c| c.type_ == "Downloadable")
        .unwrap();
    assert_eq!(downloadable.reason, "Expired", "but it is not downloadable");
    cluster.clock.store(26 * HOUR, Ordering::SeqCst);
    cluster
        .until("kept", "overdue", |s| {
            s.conditions
                .iter()
                .any(|c| c.type_ == "RetentionEnforced" && c.message.starts_with("overdue: "))
        })
        .await;
    cluster.lose_store(false);
    cluster.until_phase("kept", JobPhase::Expired).await;
    assert_eq!(cluster.objects(&uid).await, 0);
    let failed = cluster
        .recorded(&uid)
        .iter()
        .any(|r| (r.0, r.1) == (Action::ArtifactExpire, Decision::Failed));
    assert!(failed, "the refusal is on the record");
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_artifact_waits_for_the_ledger_without_being_downloadable() {
    let (cluster, uid) = completed("1h").await;
    cluster.lose_ledger(true);
    cluster.clock.store(2 * HOUR, Ordering::SeqCst);
    let status = cluster
        .until("kept", "AuditUnavailable", |s| {
            enforced(s) == ("False", "AuditUnavailable")
        })
        .await;
    assert!(!is_true(&status.conditions, ConditionType::Downloadable, 1));
    assert_eq!(cluster.objects(&uid).await, 2);
    cluster.lose_ledger(false);
    cluster.until_phase("kept", JobPhase::Expired).await;
    assert_eq!(cluster.objects(&uid).await, 0);
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn partial_artifact_of_a_failed_capture_expires() {
    let mut cluster = TestCluster::new().await;
    cluster.timing.clock_check = Duration::from_millis(200);
    cluster.restart_operator().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("partial", "mirror").await;
    let file = pcapng(3);
    let claims = manifest(&job, &file, Outcome::Failed);
    cluster
        .until("partial", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    cluster.upload(&job, &file, &claims).await;
    cluster.report("partial", result(&claims)).await;
    cluster.until_phase("partial", JobPhase::Failed).await;
    cluster.clock.store(2 * HOUR, Ordering::SeqCst);
    let status = cluster
        .until("partial", "Expired", |s| enforced(s) == ("True", "Expired"))
        .await;
    assert_eq!(status.phase, Some(JobPhase::Failed), "a terminal state stays");
    assert_eq!(cluster.objects(&job.uid().unwrap()).await, 0);
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_clock_deletes_no_capture_until_it_is_released() {
    let (mut cluster, uid) = completed("1h").await;
    cluster.clock_jumps = true;
    cluster.restart_operator().await;
    let maps = Api::<ConfigMap>::namespaced(cluster.captures().into_client(), &cluster.config.namespace);
    let saved = async || maps.get(trawl_clock::CONFIG_MAP).await.ok();
    wait::until_some("the saved time", saved).await;
    cluster.kill_operator().await;
    cluster.clock.store(9000 * HOUR, Ordering::SeqCst);
    cluster.start_operator();
    for hours in [9000, 0, 9000] {
        cluster.clock.store(hours * HOUR, Ordering::SeqCst);
        let follows =
            |s: &CaptureJobStatus| is_true(&s.conditions, ConditionType::Downloadable, 1) == (hours == 0);
        cluster
            .until("kept", "a download only by the right clock", follows)
            .await;
        cluster.wait_for_new_round(Rounds::Retention).await;
        assert_eq!(cluster.objects(&uid).await, 2);
    }
    assert!(cluster.metrics.postponement.get() > 700 * HOUR);
    maps.delete(trawl_clock::CONFIG_MAP, &Default::default())
        .await
        .unwrap();
    cluster.until_phase("kept", JobPhase::Expired).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_job_is_deleted_a_month_later_unless_configured_otherwise() {
    const MONTH: i64 = 30 * 24 * HOUR;
    let (mut cluster, _) = completed("1h").await;
    (cluster.timing.sweep_interval, cluster.timing.sweep_grace) =
        (Duration::from_millis(200), Duration::ZERO);
    cluster.clock.store(MONTH, Ordering::SeqCst);
    cluster.restart_operator().await;
    cluster.until_phase("kept", JobPhase::Expired).await;
    cluster.wait_for_sweep().await;

    cluster.kill_operator().await;
    let default = std::mem::replace(&mut cluster.config.retention.delete_expired_jobs, false);
    cluster.clock.store(MONTH + 2 * HOUR, Ordering::SeqCst);
    cluster.start_operator();
    cluster.wait_for_sweep().await;
    assert!(cluster.captures().get_opt("kept").await.unwrap().is_some());

    cluster.config.retention.delete_expired_jobs = default;
    cluster.restart_operator().await;
    let is_gone = async || {
        cluster
            .captures()
            .get_opt("kept")
            .await
            .unwrap()
            .is_none()
            .then_some(())
    };
    wait::until_some("the CaptureJob to be deleted", is_gone).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn temporary_job_is_deleted_even_where_expired_jobs_are_kept() {
    let (mut cluster, _) = completed("1h").await;
    cluster.config.retention.delete_expired_jobs = false;
    (cluster.timing.sweep_interval, cluster.timing.sweep_grace) =
        (Duration::from_millis(200), Duration::ZERO);
    cluster.clock.store(2 * HOUR, Ordering::SeqCst);
    cluster.restart_operator().await;
    cluster.until_phase("kept", JobPhase::Expired).await;
    cluster.wait_for_sweep().await;

    let mark = json!({"metadata": {"annotations": {trawl_api::names::TEMPORARY_ANNOTATION: "true"}}});
    let captures = cluster.captures();
    captures
        .patch("kept", &Default::default(), &kube::api::Patch::Merge(mark))
        .await
        .unwrap();
    wait::until_true("the CaptureJob to be deleted", async || {
        captures.get_opt("kept").await.unwrap().is_none()
    })
    .await;
    cluster.end().await;
}
