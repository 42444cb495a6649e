//! A pulled cable and a dead mirror show in every view, end with their repair, and are remembered.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use trawl_api::TriggerType::SuricataAlert;
use trawl_api::{PolicyPhase, TapPhase};
use trawl_testbed::capture_files::numbers;
use trawl_testbed::cluster::Cluster;
use trawl_testbed::command::shell;
use trawl_testbed::objects::{NAMESPACE, wait_until};
use trawl_testbed::policy::{QUIET_PORT, TestPolicy};
use trawl_testbed::tap::{TRUE_WITHIN, TestTap};

use crate::search::{trawlctl, wait_found};

/// Waits for `step` while the mirror works.
async fn with_traffic<T>(tap: &TestTap<'_>, step: impl Future<Output = Result<T>>) -> Result<T> {
    let mut step = std::pin::pin!(step);
    loop {
        tap.send(100..120, QUIET_PORT).await?;
        if let Ok(result) = tokio::time::timeout(Duration::from_millis(500), &mut step).await {
            return result;
        }
    }
}

async fn search(cluster: &Cluster) -> Result<String> {
    // Below the limit of two searches a second.
    tokio::time::sleep(Duration::from_secs(1)).await;
    trawlctl(cluster, "alerts --tap blinded --since 10m --port 9 2>&1").await
}

async fn wait_shown(cluster: &Cluster, tap: &TestTap<'_>, policy: &TestPolicy<'_>, kind: &str) -> Result<()> {
    let words = format!("{kind} since");
    tap.wait_condition(TapPhase::Degraded, "NoPacketsObserved", &words)
        .await?;
    ensure!(policy.wait_condition("SourceDisconnected", &words).await?.phase == Some(PolicyPhase::Degraded));
    let program = format!(
        "{} --kubeconfig {} -n {NAMESPACE}",
        cluster.trawlctl.display(),
        cluster.kubeconfig.display()
    );
    let views = [
        shell(&format!("{program} tap list | grep ^blinded")).await?,
        shell(&format!("{{ {program} doctor || true; }} | grep '^fail *taps'")).await?,
        search(cluster).await?,
    ];
    ensure!(views.iter().all(|view| view.contains(kind)), "{views:#?}");
    Ok(())
}

#[tokio::test]
async fn pulled_cable_and_dead_mirror_are_shown_and_remembered() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::create(&cluster, "blinded", |spec| {
        (spec["maxSilence"], spec["analyzers"]["zeek"]["enabled"]) = ("15s".into(), false.into());
    })
    .await?;
    let start = async {
        tap.wait_active().await?;
        // It ignores the alert, so that only the history has its packet.
        let policy = TestPolicy::sample(&tap, SuricataAlert, |spec| {
            spec["tapRef"]["name"] = "blinded".into();
            spec["trigger"]["suricataAlert"]["severities"] = [4].into();
        })
        .await?;
        policy.trigger(4201, 7).await?;
        Ok((policy, wait_found(&cluster, "alerts --tap blinded", 1).await?))
    };
    let (policy, alerts) = with_traffic(&tap, start).await?;
    let repaired = async || {
        tap.wait_active().await?;
        policy
            .wait("Armed", |status| status.phase == Some(PolicyPhase::Armed))
            .await
    };

    shell(&format!("ip link set {} down", tap.peer())).await?;
    wait_shown(&cluster, &tap, &policy, "LinkDown").await?;
    let directory = tempfile::tempdir()?;
    let (id, file) = (
        alerts[0]["id"].as_str().context("id")?,
        directory.path().join("past"),
    );
    trawlctl(
        &cluster,
        &format!(
            "capture create --for {id} --duration 1s --download {}",
            file.display()
        ),
    )
    .await?;
    ensure!(numbers(&file)?.numbers == [7]);
    shell(&format!("ip link set {} up", tap.peer())).await?;
    with_traffic(&tap, repaired()).await?;

    wait_shown(&cluster, &tap, &policy, "Silent").await?;
    with_traffic(&tap, repaired()).await?;
    let has_both = |text: &String| {
        text.contains("LinkDown") && text.contains("Silent") && !text.contains("Silent since")
    };
    with_traffic(
        &tap,
        wait_until(
            "both periods",
            TRUE_WITHIN,
            async || search(&cluster).await,
            has_both,
        ),
    )
    .await?;
    Ok(())
}
