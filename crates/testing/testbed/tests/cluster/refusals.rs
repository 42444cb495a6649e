use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};
use kube::api::ListParams;
use trawl_api::{CaptureJob, FailureReason, JobPhase};
use trawl_testbed::objects::{self, JobRequest};

use crate::support::*;

fn failure(job: &CaptureJob) -> Option<FailureReason> {
    Some(job.status.as_ref()?.failure.as_ref()?.reason)
}

#[tokio::test]
async fn invalid_filter_is_denied_without_repeating_it() -> Result<()> {
    let cluster = cluster().await?;
    let of_tap = ListParams::default().fields(&format!("spec.tapRef.name={TAP}"));
    let count = async || anyhow::Ok(objects::jobs(&cluster.client).list(&of_tap).await?.items.len());
    let before = count().await?;
    for filter in [
        "host 10.0.0.1 and and",
        "host www.example.com",
        "ip6 host ::1 and host 10.1.1.1",
    ] {
        let answer =
            objects::create_job(&cluster.client, &request(&cluster, Some(filter), "3s", "1Mi")).await;
        let refusal = format!("{:#}", answer.err().context("it was accepted")?);
        assert!(refusal.contains("spec.filter: "), "{refusal}");
        assert!(!refusal.contains(filter), "the refusal echoes the filter");
    }
    assert_eq!(count().await?, before, "nothing was created");
    Ok(())
}

#[tokio::test]
#[ignore = "takes minutes: dev/test slow"]
async fn capture_on_a_missing_interface_fails_without_an_artifact() -> Result<()> {
    let cluster = cluster().await?;
    let name = "no-such-interface";
    let tap = objects::create_mirror_tap(&cluster.client, name, &cluster.node, "nosuch9").await?;
    let api = objects::taps(&cluster.client);
    objects::wait_until(
        "the tap says what is missing",
        SOON,
        async || Ok(api.get(name).await?),
        |t| {
            t.status.as_ref().is_some_and(|s| {
                s.phase != Some(trawl_api::TapPhase::Active)
                    && s.conditions
                        .iter()
                        .any(|c| c.status != "True" && c.message.contains("nosuch9"))
            })
        },
    )
    .await?;
    let job = objects::create_job(
        &cluster.client,
        &JobRequest {
            tap: name,
            node: &cluster.node,
            filter: None,
            duration: "2s",
            max_size: "1Mi",
            snaplen: 0,
            pre_trigger: None,
        },
    )
    .await?;
    let job = objects::wait_for_job(
        &cluster.client,
        &job.metadata.name.clone().context("name")?,
        "failed",
        Duration::from_secs(240),
        objects::is_terminal,
    )
    .await?;
    assert_eq!(objects::phase(&job), Some(JobPhase::Failed));
    assert!(
        matches!(
            failure(&job),
            Some(
                FailureReason::TapInactive
                    | FailureReason::InterfaceUnavailable
                    | FailureReason::TargetUnavailable
            )
        ),
        "{:?}",
        job.status
    );
    store_holds_nothing_of(&job)?;
    objects::delete_job(&cluster.client, &job).await?;
    api.delete(name, &Default::default()).await?;
    objects::nothing_left_of(
        &cluster.client,
        "trawl.cloud/tap-uid",
        &tap.metadata.uid.context("uid")?,
    )
    .await
}

#[tokio::test]
async fn a_file_damaged_after_completion_is_refused_by_the_download() -> Result<()> {
    let cluster = cluster().await?;
    let job = start(&cluster, &request(&cluster, Some(FILTER), WINDOW, "1Mi")).await?;
    send_pairs(&cluster, 30, 100)?;
    let job = complete(&cluster, &job).await?;
    let file = stored_file(&job)?;
    let mut bytes = fs::read(&file)?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0xff;
    fs::write(&file, bytes)?;
    let dir = tempfile::tempdir()?;
    let result = download(&cluster, &job, &dir.path().join("x.pcapng")).await?;
    assert!(!result.status.success());
    let left = fs::read_dir(dir.path())?.count();
    assert_eq!(left, 0, "a damaged download left a file");
    objects::delete_job(&cluster.client, &job).await
}
