//! A ledger that is away: transitions wait for it, and nothing else does.

use trawl_audit::{Action, Decision};

use crate::support::prelude::*;

fn waits(status: &trawl_api::CaptureJobStatus) -> bool {
    status
        .conditions
        .iter()
        .any(|c| c.type_ == "Accepted" && c.status == "Unknown" && c.reason == "AuditUnavailable")
}

#[tokio::test(flavor = "multi_thread")]
async fn transitions_wait_for_the_ledger_and_resume() {
    let mut cluster = TestCluster::new().await;
    cluster.timing.job_requeue = Duration::from_secs(1);
    cluster.timing.audit_retry = Duration::from_secs(1);
    cluster.restart_operator().await;
    cluster.live_tap("mirror").await;

    cluster.lose_ledger(true);
    let job = cluster.make_capture("blocked", "mirror").await;
    let uid = job.uid().unwrap();
    let blocked = cluster.until("blocked", "AuditUnavailable", waits).await;
    assert_eq!(blocked.phase, None);
    cluster.wait_for_new_round(Rounds::Capture).await;
    assert!(cluster.jobs_of(&uid).await.is_empty(), "no Job without a record");
    cluster.lose_ledger(false);
    cluster
        .until("blocked", "a Job", |s| s.runner_job_ref.is_some() && !waits(s))
        .await;

    cluster.kubelet.capture_pod(&uid).await;
    cluster.lose_ledger(true);
    cluster.report("blocked", started()).await;
    let blocked = cluster.until("blocked", "AuditUnavailable", waits).await;
    assert_eq!(blocked.phase, Some(JobPhase::Pending));
    assert!(blocked.started_at.is_some(), "the reporter tells all the same");
    assert_eq!(cluster.jobs_of(&uid).await.len(), 1, "what runs goes on");
    cluster.lose_ledger(false);
    cluster.until_phase("blocked", JobPhase::Capturing).await;

    cluster.lose_ledger(true);
    let file = pcapng(2);
    let claims = manifest(&job, &file, Outcome::Succeeded);
    cluster.upload(&job, &file, &claims).await;
    cluster.report("blocked", result(&claims)).await;
    let blocked = cluster.until("blocked", "AuditUnavailable", waits).await;
    assert_eq!(blocked.phase, Some(JobPhase::Capturing));
    cluster.lose_ledger(false);
    let done = cluster.until_phase("blocked", JobPhase::Completed).await;
    assert!(!waits(&done) && is_true(&done.conditions, ConditionType::Accepted, 1));
    let steps: Vec<_> = cluster.recorded(&uid).into_iter().map(|r| r.2).collect();
    assert!(
        steps[0].starts_with("nothing -> Pending: a Job may be made on node"),
        "{steps:?}"
    );
    assert!(
        steps.last().unwrap().contains("-> Completed: 2 packets"),
        "{steps:?}"
    );
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_capture_reports_an_unavailable_ledger_once() {
    let mut cluster = TestCluster::new().await;
    cluster.timing.job_requeue = Duration::from_secs(1);
    cluster.timing.audit_retry = Duration::from_secs(1);
    cluster.restart_operator().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("blocked", "mirror").await;
    cluster
        .until("blocked", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let file = pcapng(2);
    let claims = manifest(&job, &file, Outcome::Succeeded);
    cluster.upload(&job, &file, &claims).await;
    cluster.lose_store(true);
    cluster.report("blocked", result(&claims)).await;
    cluster.until_phase("blocked", JobPhase::Storing).await;
    cluster.lose_ledger(true);
    // A local ledger is known to be away when it did not keep a record.
    cluster.make_capture("other", "mirror").await;
    cluster.until("other", "AuditUnavailable", waits).await;
    cluster.until("blocked", "AuditUnavailable", waits).await;
    let version = async || {
        cluster
            .captures()
            .get("blocked")
            .await
            .unwrap()
            .resource_version()
    };
    let first = version().await;
    // Three for each of the two captures.
    cluster
        .wait_for_rounds(Rounds::Capture, cluster.rounds(Rounds::Capture) + 6)
        .await;
    assert_eq!(version().await, first, "nothing new is said");
    cluster.lose_store(false);
    cluster.lose_ledger(false);
    cluster.until_phase("blocked", JobPhase::Completed).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_captures_objects_stay_until_their_deletion_is_recorded() {
    let mut cluster = TestCluster::new().await;
    cluster.timing.job_requeue = Duration::from_secs(1);
    cluster.timing.audit_retry = Duration::from_secs(1);
    cluster.restart_operator().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("kept", "mirror").await;
    let uid = job.uid().unwrap();
    cluster
        .until("kept", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let file = pcapng(1);
    let claims = manifest(&job, &file, Outcome::Succeeded);
    cluster.upload(&job, &file, &claims).await;
    cluster.report("kept", result(&claims)).await;
    cluster.until_phase("kept", JobPhase::Completed).await;
    cluster.lose_ledger(true);
    let failed = cluster.rounds(Rounds::FailedCapture);
    cluster
        .captures()
        .delete("kept", &DeleteParams::default())
        .await
        .unwrap();
    cluster.wait_for_rounds(Rounds::FailedCapture, failed + 1).await;
    assert_eq!(cluster.objects(&uid).await, 2, "evidence goes on the record only");
    cluster.lose_ledger(false);
    wait::until_some("the capture to be gone", async || {
        cluster
            .captures()
            .get_opt("kept")
            .await
            .ok()?
            .is_none()
            .then_some(())
    })
    .await;
    assert_eq!(cluster.objects(&uid).await, 0);
    assert!(
        cluster
            .recorded(&uid)
            .iter()
            .any(|r| r.0 == Action::ArtifactExpire)
    );
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deletion_of_an_unreported_capture_is_recorded() {
    let cluster = TestCluster::new().await;
    let job = cluster.make_capture("early", "mirror").await;
    let uid = job.uid().unwrap();
    cluster.until("early", "a phase", |s| s.phase.is_some()).await;
    let file = pcapng(1);
    let claims = manifest(&job, &file, Outcome::Succeeded);
    cluster.upload(&job, &file, &claims).await;
    let captures = cluster.captures();
    captures.delete("early", &DeleteParams::default()).await.unwrap();
    wait::until_some("the capture to be gone", async || {
        captures.get_opt("early").await.ok()?.is_none().then_some(())
    })
    .await;
    assert_eq!(cluster.objects(&uid).await, 0);
    let steps: Vec<_> = cluster
        .recorded(&uid)
        .into_iter()
        .filter(|r| r.0 == Action::ArtifactExpire)
        .map(|r| r.1)
        .collect();
    assert_eq!(steps, [Decision::Allowed, Decision::Succeeded]);
    cluster.end().await;
}
