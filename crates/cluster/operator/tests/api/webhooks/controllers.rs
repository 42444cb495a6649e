//! The controllers work behind the webhooks as they do without them.

use trawl_audit::Action;

use crate::support::hooks::Hooks;
use crate::support::prelude::*;

#[tokio::test(flavor = "multi_thread")]
async fn webhooks_record_only_the_acts_of_people() {
    let cluster = TestCluster::new().await;
    let hooks = Hooks::around(&cluster).await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("hooked", "mirror").await;
    let uid = job.uid().unwrap();
    cluster
        .until("hooked", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let spec = cluster.runner_spec(&uid).await;
    assert_eq!(
        spec.recording.requester.as_deref(),
        Some("admin"),
        "who asked goes into the manifest"
    );
    let file = pcapng(5);
    let claims = manifest(&job, &file, Outcome::Succeeded);
    cluster.upload(&job, &file, &claims).await;
    cluster.report("hooked", result(&claims)).await;
    cluster.until_phase("hooked", JobPhase::Completed).await;
    cluster
        .captures()
        .delete("hooked", &DeleteParams::default())
        .await
        .unwrap();
    wait::until_some("the capture to be gone", async || {
        let left = cluster.captures().get_opt("hooked").await.ok()?;
        left.is_none().then_some(())
    })
    .await;
    let actions: Vec<_> = hooks.records().iter().map(|r| r.entry.action).collect();
    assert_eq!(
        actions,
        [
            Action::NetworkTapCreate,
            Action::CaptureJobManualCreate,
            Action::ArtifactExpire
        ],
        "finalizers and statuses are no acts of people"
    );
    cluster.end().await;
    hooks.end().await;
}
