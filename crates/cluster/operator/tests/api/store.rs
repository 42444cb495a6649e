//! Stored captures: verified, refused, or waited for while the store is unreachable.

use std::sync::atomic::Ordering;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::support::prelude::*;

#[tokio::test(flavor = "multi_thread")]
async fn capture_of_zero_packets_completes() {
    let cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("empty", "mirror").await;
    cluster
        .until("empty", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let file = pcapng(0);
    let claims = manifest(&job, &file, Outcome::Succeeded);
    cluster.upload(&job, &file, &claims).await;
    cluster.report("empty", result(&claims)).await;
    let status = cluster.until_phase("empty", JobPhase::Completed).await;
    assert_eq!(status.packet_count, Some(0));
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mismatching_artifact_is_kept_until_its_retention_ends() {
    let mut cluster = TestCluster::new().await;
    cluster.timing.clock_check = Duration::from_millis(500);
    (cluster.timing.sweep_interval, cluster.timing.sweep_grace) =
        (Duration::from_millis(200), Duration::ZERO);
    cluster.restart_operator().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("wrong", "mirror").await;
    cluster
        .until("wrong", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let claims = manifest(&job, &pcapng(5), Outcome::Succeeded);
    let mut bytes = pcapng(5);
    let last = bytes.len() - 20;
    bytes[last] ^= 1;
    cluster.upload(&job, &bytes, &claims).await;
    cluster.report("wrong", result(&claims)).await;
    let status = cluster.until_phase("wrong", JobPhase::Failed).await;
    assert_eq!(status.failure.unwrap().reason, FailureReason::ArtifactMismatch);
    assert!(!is_true(&status.conditions, ConditionType::Downloadable, 1));
    let uid = job.uid().unwrap();
    cluster.wait_for_sweep().await;
    assert_eq!(cluster.objects(&uid).await, 2);
    cluster.clock.store(3601, Ordering::SeqCst);
    let is_deleted = |c: &Condition| c.type_ == "RetentionEnforced" && c.reason == "Expired";
    cluster
        .until("wrong", "its deletion", |s| s.conditions.iter().any(is_deleted))
        .await;
    assert_eq!(cluster.objects(&uid).await, 0);
    let (action, decision, _) = cluster.recorded(&uid).pop().unwrap();
    assert_eq!(
        (action, decision),
        (
            trawl_audit::Action::ArtifactExpire,
            trawl_audit::Decision::Succeeded
        )
    );
    cluster.end().await;
}

/// The first pod stored its capture while the API server was down, so only the second has reported.
#[tokio::test(flavor = "multi_thread")]
async fn failure_of_a_repeated_pod_keeps_the_stored_capture() {
    let cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    let cases = [
        ("whole", Outcome::Succeeded, "UploadFailed", JobPhase::Completed),
        (
            "beside-partial",
            Outcome::Succeeded,
            "CaptureFailed",
            JobPhase::Completed,
        ),
        ("partial", Outcome::Failed, "UploadFailed", JobPhase::Failed),
        (
            "no-start",
            Outcome::Failed,
            "InterfaceUnavailable",
            JobPhase::Failed,
        ),
    ];
    for (name, stored, reason, phase) in cases {
        let job = cluster.make_capture(name, "mirror").await;
        cluster.until(name, "a Job", |s| s.runner_job_ref.is_some()).await;
        let first = manifest(&job, &pcapng(5), stored);
        cluster.upload(&job, &pcapng(5), &first).await;
        let mut second = result(&manifest(&job, &pcapng(2), Outcome::Failed));
        second["runnerResult"]["reason"] = reason.into();
        if reason == "InterfaceUnavailable" {
            second = json!({"runnerResult": {"outcome": "Failed", "reason": reason, "exitCode": 11}});
        }
        cluster.report(name, second).await;
        let status = cluster.until(name, "its end", |s| s.completed_at.is_some()).await;
        assert_eq!(
            (status.phase, status.sha256),
            (Some(phase), Some(first.sha256)),
            "{name}"
        );
        let says_so = |c: &Condition| {
            c.message
                .contains("runnerResult and the start and end are from a repeated pod")
        };
        assert!(status.conditions.iter().any(says_so), "{:?}", status.conditions);
        assert!(
            status
                .failure
                .is_none_or(|f| f.reason == FailureReason::CaptureFailed)
        );
        assert_eq!(cluster.objects(&job.uid().unwrap()).await, 2);
    }
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unsigned_changed_or_foreign_manifest_is_refused() {
    type Change = fn(&mut Manifest);
    type Case<'a> = (&'a str, &'a dyn Fn(&mut Manifest), &'a str);
    let unsigned: Change = |m| m.signature = None;
    let changed: Change = |m| m.node.push('x');
    // Signed with the right key after the change.
    let resigned = |change: Change| {
        move |m: &mut Manifest| {
            change(m);
            *m = sign(m.clone());
        }
    };
    let longer = resigned(|m| m.bounds.duration_ms += 1);
    let wider = resigned(|m| m.filter = Some("tcp".into()));
    let early = resigned(|m| m.covered_from = m.ended_at);
    let cases: [Case<'_>; 5] = [
        ("unsigned", &unsigned, "not signed"),
        ("changed", &changed, "changed after it was signed"),
        ("longer", &longer, "bounds.durationMs"),
        ("wider", &wider, "filter"),
        ("early", &early, "coveredFrom"),
    ];
    let cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    // Concurrently, because each is read twice with an interval between.
    let judged = cases.map(async |(name, change, expected)| {
        let job = cluster.make_capture(name, "mirror").await;
        cluster.until(name, "a Job", |s| s.runner_job_ref.is_some()).await;
        let file = pcapng(3);
        let truth = manifest(&job, &file, Outcome::Succeeded);
        let mut claims = sign(truth.clone());
        change(&mut claims);
        cluster.upload_as_it_is(&job, &file, &claims).await;
        cluster.report(name, result(&truth)).await;
        let failure = cluster.until_phase(name, JobPhase::Failed).await.failure.unwrap();
        assert_eq!(failure.reason, FailureReason::ArtifactMismatch, "{name}");
        assert!(failure.message.contains(expected), "{name}: {}", failure.message);
        let uid = job.uid().unwrap();
        assert_eq!(cluster.objects(&uid).await, 2, "{name}");
        cluster.delete_capture(name).await;
        assert_eq!(cluster.objects(&uid).await, 0, "{name}");
    });
    futures::future::join_all(judged).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn partial_artifact_is_kept_but_not_downloadable() {
    let cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("partial", "mirror").await;
    cluster
        .until("partial", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let file = pcapng(3);
    let claims = manifest(&job, &file, Outcome::Failed);
    cluster.upload(&job, &file, &claims).await;
    cluster.report("partial", result(&claims)).await;
    let status = cluster.until_phase("partial", JobPhase::Failed).await;
    assert_eq!(status.failure.unwrap().reason, FailureReason::CaptureFailed);
    assert_eq!(status.packet_count, Some(3));
    assert!(status.artifact.is_some() && status.retention_deadline.is_some());
    assert!(!is_true(&status.conditions, ConditionType::Downloadable, 1));
    cluster.wait_for_rounds(Rounds::Retention, 1).await;
    assert_eq!(
        cluster.objects(&job.uid().unwrap()).await,
        2,
        "what was captured is kept"
    );
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn capture_waits_for_an_unreachable_store() {
    let mut cluster = TestCluster::new().await;
    cluster.timing.job_requeue = Duration::from_secs(1);
    cluster.restart_operator().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("unverified", "mirror").await;
    cluster
        .until("unverified", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let file = pcapng(2);
    let claims = manifest(&job, &file, Outcome::Succeeded);
    cluster.upload(&job, &file, &claims).await;
    cluster.lose_store(true);
    cluster.report("unverified", result(&claims)).await;
    let blocked = cluster
        .until("unverified", "StorageFailure", |s| {
            s.conditions
                .iter()
                .any(|c| c.type_ == "ArtifactVerified" && c.reason == "StorageFailure")
        })
        .await;
    assert_eq!(
        blocked.phase,
        Some(JobPhase::Storing),
        "could not look is not nothing there"
    );
    cluster.lose_store(false);
    cluster.until_phase("unverified", JobPhase::Completed).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn finalizer_stays_while_the_store_is_unreachable() {
    let mut cluster = TestCluster::new().await;
    cluster.timing.job_requeue = Duration::from_secs(1);
    cluster.restart_operator().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("kept", "mirror").await;
    cluster
        .until("kept", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let file = pcapng(1);
    cluster
        .upload(&job, &file, &manifest(&job, &file, Outcome::Succeeded))
        .await;
    cluster.lose_store(true);
    let failed = cluster.rounds(Rounds::FailedCapture);
    cluster
        .captures()
        .delete("kept", &DeleteParams::default())
        .await
        .unwrap();
    let uid = job.uid().unwrap();
    wait::until_some("its Job to be gone", async || {
        cluster.jobs_of(&uid).await.is_empty().then_some(())
    })
    .await;
    cluster.wait_for_rounds(Rounds::FailedCapture, failed + 1).await;
    assert!(
        cluster.captures().get_opt("kept").await.unwrap().is_some(),
        "its objects may still be there"
    );
    cluster.lose_store(false);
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
    cluster.end().await;
}
