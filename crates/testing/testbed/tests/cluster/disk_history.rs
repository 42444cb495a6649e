//! Captures of what the memory of the node no longer has. Needs the component `disk-history`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use trawl_api::TriggerType::SuricataAlert;
use trawl_artifact::manifest::Manifest;
use trawl_testbed::capture_files;
use trawl_testbed::cluster::Cluster;
use trawl_testbed::command::{KUBECTL, shell};
use trawl_testbed::objects::{self, wait_until};
use trawl_testbed::policy::{QUIET_PORT, TestPolicy, begins_before, completed_file};
use trawl_testbed::tap::{TRUE_WITHIN, TestTap};
use trawl_testbed::traffic::Sender;

use crate::support::OTHER_PORT;

const TRAWLCTL: &str = "\"$TRAWLCTL\" -n trawl-system";

/// Sends more than the memory of a tap holds, whichever way it is received.
pub fn displace_memory(tap: &TestTap<'_>) -> Result<()> {
    Sender::open(&tap.peer())?.send_numbered(0..60_000, OTHER_PORT, 1400, Duration::from_micros(100))
}

#[tokio::test]
async fn person_gets_the_packets_of_before_and_sees_how_far_back_that_works() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "with-history").await?;
    let began = Timestamp::now();
    tap.send(0..50, QUIET_PORT).await?;
    tokio::time::sleep(Duration::from_millis(200)).await;
    let middle = Timestamp::now();
    tokio::time::sleep(Duration::from_millis(200)).await;
    tap.send(50..100, QUIET_PORT).await?;
    displace_memory(&tap)?;
    let create = format!(
        "capture create past --tap with-history --from -10m --duration 1s --filter 'udp port {QUIET_PORT}' --wait"
    );
    shell(&format!("{TRAWLCTL} {create}")).await?;
    let job = objects::jobs(&cluster.client).get("past").await?;
    let file = completed_file(&job)?;
    ensure!(capture_files::numbers(&file)?.numbers.into_iter().eq(0..100));
    let manifest = Manifest::from_json(&std::fs::read(file.with_file_name("manifest.json"))?)?;
    let disk = manifest.disk.context("nothing is from disk")?;
    ensure!(
        disk.packets == 100 && disk.gaps.is_empty() && manifest.covered_from < began,
        "{disk:?}"
    );
    let shown = shell(&format!(
        "{TRAWLCTL} capture describe past; {TRAWLCTL} capture view {} --manifest {}",
        file.display(),
        file.with_file_name("manifest.json").display()
    ))
    .await?;
    ensure!(
        shown.contains("the history did not reach back further") && shown.contains("100 packets until"),
        "{shown}"
    );

    let create = format!(
        "capture create period --tap with-history --from -21d --to {middle} --filter 'udp port {QUIET_PORT}' --wait"
    );
    shell(&format!("{TRAWLCTL} {create}")).await?;
    let period = objects::jobs(&cluster.client).get("period").await?;
    let numbers = capture_files::numbers(&completed_file(&period)?)?.numbers;
    ensure!(numbers.iter().copied().eq(0..50), "{numbers:?}");
    objects::delete_job(&cluster.client, &period).await?;

    ensure!(
        tap.metric("history_seconds").await? >= began.duration_until(Timestamp::now()).as_secs_f64() - 5.0
    );
    ensure!(
        tap.metric("disk_history_healthy").await? == 1.0
            && tap.metric("disk_history_packets_total").await? > 100.0
    );
    let describe = async || {
        shell(&format!(
            "{TRAWLCTL} tap describe with-history; {TRAWLCTL} doctor || true"
        ))
        .await
    };
    let is_reported = |text: &String| text.contains(" of 256") && text.contains("the shortest reaches");
    wait_until("the history is reported", TRUE_WITHIN, describe, is_reported).await?;
    objects::delete_job(&cluster.client, &job).await
}

#[tokio::test]
#[ignore = "takes seven minutes: dev/test slow"]
async fn alert_that_arrives_five_minutes_late_yields_the_attack() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "late-alert").await?;
    let policy = TestPolicy::sample(&tap, SuricataAlert, |spec| {
        spec["tapRef"]["name"] = "late-alert".into();
        spec["capture"]["duration"] = "1s".into();
    })
    .await?;
    let workers = format!("{KUBECTL} get pods -l app.kubernetes.io/name=trawl-worker -o name");
    let replicas = shell(&format!("{workers} | wc -l")).await?;
    let scale = async |to: &str| {
        shell(&format!(
            "{KUBECTL} scale deployment/trawl-worker --replicas={to}"
        ))
        .await
    };
    scale("0").await?;
    wait_until(
        "no worker",
        TRUE_WITHIN,
        async || shell(&workers).await,
        String::is_empty,
    )
    .await?;
    policy.trigger_after(1, 0..100).await?;
    tokio::time::sleep(Duration::from_secs(3)).await;
    displace_memory(&tap)?;
    tokio::time::sleep(Duration::from_secs(300)).await;
    scale(&replicas).await?;
    let file = completed_file(&policy.wait_jobs(1).await?[0])?;
    ensure!(begins_before(&file, 0..100).await?.len() == 101);
    let manifest = Manifest::from_json(&std::fs::read(file.with_file_name("manifest.json"))?)?;
    ensure!(manifest.lost() == Some(0) && manifest.disk.is_some_and(|disk| disk.packets == 101));
    Ok(())
}
