//! CaptureJobs that cannot start.

use std::time::Instant;

use futures::{StreamExt, stream};
use k8s_openapi::api::core::v1::ResourceQuota;
use kube::api::Patch;

use crate::support::prelude::*;

const WAITING: usize = 400;

#[tokio::test(flavor = "multi_thread")]
async fn new_capture_overtakes_jobs_whose_tap_does_not_exist() {
    let mut cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    cluster.kill_operator().await;
    let create = async |n| drop(cluster.make_capture(&format!("waiting-{n}"), "absent").await);
    stream::iter(0..WAITING).for_each_concurrent(8, create).await;
    cluster.start_operator();
    let seen = async || {
        cluster
            .captures()
            .list_metadata(&ListParams::default().fields("status.phase=Pending"))
            .await
            .unwrap()
            .items
            .len()
    };
    wait::until_some("the first of them", async || (seen().await > 0).then_some(())).await;

    let begun = Instant::now();
    cluster.make_capture("urgent", "mirror").await;
    cluster
        .until("urgent", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let (took, seen) = (begun.elapsed(), seen().await);
    assert!(seen < WAITING / 4, "{seen} came before it, in {took:?}");

    cluster.kill_operator().await;
    let release = Patch::Merge(json!({"metadata": {"finalizers": null}}));
    for job in cluster
        .captures()
        .list_metadata(&ListParams::default())
        .await
        .unwrap()
    {
        if !job.finalizers().is_empty() {
            cluster
                .captures()
                .patch(&job.name_any(), &Default::default(), &release)
                .await
                .unwrap();
        }
    }
    cluster
        .captures()
        .delete_collection(&Default::default(), &Default::default())
        .await
        .unwrap();
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn job_that_the_api_server_refuses_is_reported_at_once() {
    let cluster = TestCluster::new().await;
    let quotas: Api<ResourceQuota> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    let quota = json!({"metadata": {"name": "no-jobs"}, "spec": {"hard": {"count/jobs.batch": "0"}}});
    quotas
        .create(&PostParams::default(), &serde_json::from_value(quota).unwrap())
        .await
        .unwrap();
    wait::until_some("the quota to count", async || {
        quotas.get("no-jobs").await.ok()?.status?.used
    })
    .await;
    cluster.live_tap("mirror").await;
    cluster.make_capture("refused", "mirror").await;
    cluster
        .until("refused", "the refusal", |s| {
            s.conditions
                .iter()
                .any(|c| c.message.contains("exceeded quota: no-jobs"))
        })
        .await;
    quotas.delete("no-jobs", &DeleteParams::default()).await.unwrap();
    cluster
        .until("refused", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    cluster.end().await;
}
