//! From packets and drops to what `trawlctl` finds, also when the search engine fails meanwhile.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use serde_json::{Value, json};
use trawl_api::TriggerType::SuricataAlert;
use trawl_api::{DropPoint, NetworkTapStatus, SearchDelivery, TapPhase};
use trawl_testbed::capture_files::numbers;
use trawl_testbed::cluster::Cluster;
use trawl_testbed::command::{KUBECTL, shell};
use trawl_testbed::hubble::{DENIED_PORT, TestHubble};
use trawl_testbed::node;
use trawl_testbed::objects::{NAMESPACE, wait_until};
use trawl_testbed::policy::{TestPolicy, completed_file, frame_from};
use trawl_testbed::tap::{ALERT_PORT, TRUE_WITHIN, TestTap};
use trawl_testbed::traffic::Sender;

pub async fn trawlctl(cluster: &Cluster, arguments: &str) -> Result<String> {
    shell(&format!(
        "{} --kubeconfig {} -n {NAMESPACE} {arguments} --gateway {} --gateway-ca {}",
        cluster.trawlctl.display(),
        cluster.kubeconfig.display(),
        cluster.gateway_url,
        cluster.gateway_ca.display(),
    ))
    .await
}

pub async fn wait_found(cluster: &Cluster, search: &str, count: usize) -> Result<Vec<Value>> {
    let read = async || -> Result<Vec<Value>> {
        // Below the limit of two searches a second.
        tokio::time::sleep(Duration::from_millis(500)).await;
        let lines = trawlctl(cluster, &format!("{search} -o json")).await?;
        lines
            .lines()
            .map(|line| Ok(serde_json::from_str(line)?))
            .collect()
    };
    wait_until(search, TRUE_WITHIN, read, |found| found.len() >= count).await
}

fn delivery(status: &NetworkTapStatus) -> Option<&SearchDelivery> {
    status.targets.first()?.search.as_ref()
}

#[tokio::test]
async fn alert_leads_to_its_decision_and_the_packets_of_its_flow() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "search-path").await?;
    let policy = TestPolicy::short(&tap, SuricataAlert, "1s").await?;
    let mut sender = Sender::open(&tap.peer())?;
    for number in 0..3 {
        sender.send(&frame_from(4001, number, ALERT_PORT))?;
        sender.send(&frame_from(4001, 100 + number, ALERT_PORT + 1))?;
    }
    let alert = wait_found(&cluster, &format!("alerts --tap {}", tap.name), 1)
        .await?
        .remove(0);
    ensure!(
        tap.observations("signature")?
            .iter()
            .any(|(_, printed)| *printed == alert),
        "{alert}"
    );
    let (id, job) = (
        alert["id"].as_str().context("id")?,
        policy.wait_jobs(1).await?[0].name_any(),
    );
    let describe = async || trawlctl(&cluster, &format!("search --id {id}")).await;
    wait_until("the decision", TRUE_WITHIN, describe, |text| text.contains(&job)).await?;

    let directory = tempfile::tempdir()?;
    let file = directory.path().join("flow.pcapng");
    trawlctl(
        &cluster,
        &format!("capture create --for {id} --download {}", file.display()),
    )
    .await?;
    ensure!(numbers(&file)?.numbers == [0, 1, 2], "{:?}", numbers(&file)?);
    Ok(())
}

#[tokio::test]
async fn drop_of_hubble_is_found() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    TestHubble::from_env()?.deny(4002, 1, DropPoint::Ingress).await?;
    let drop = wait_found(&cluster, "search --type cluster_flow --port 4002", 1)
        .await?
        .remove(0);
    ensure!(drop["flow"]["destination"]["port"] == DENIED_PORT, "{drop}");
    ensure!(
        drop["details"]["cluster_flow"]["drop_reason"] == "POLICY_DENIED",
        "{drop}"
    );
    Ok(())
}

/// Runs the engine again when it is dropped.
struct Outage;

impl Drop for Outage {
    fn drop(&mut self) {
        let scale = format!("{KUBECTL} scale deployment trawl-search --replicas=1");
        let _ = std::process::Command::new("sh").args(["-c", &scale]).output();
    }
}

/// The engine is killed with rows in its memory, then stopped, then gone for `away`. Alerts go on all the time.
async fn survive_outages(name: &str, away: Duration) -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, name).await?;
    let once_for_each_flow = |spec: &mut Value| {
        (spec["tapRef"]["name"], spec["capture"]["duration"]) = (name.into(), "1s".into());
        spec["rateLimit"] = json!({"maxCapturesPerHour": 100, "cooldown": "15m"});
        spec["capture"]["filterTemplate"] = "port {{source.port}}".into();
    };
    let policy = TestPolicy::sample(&tap, SuricataAlert, once_for_each_flow).await?;
    let search = format!("alerts --tap {name} --limit 5000");
    let signal = |signal| {
        let engines = node::processes_of_pods("victoria-logs", "", &cluster.node_netns);
        node::signal(engines.first().context("the engine does not run")?.pid, signal)
    };

    policy.trigger(1, 0).await?;
    wait_found(&cluster, &search, 1).await?;
    signal("KILL")?;
    policy.trigger(2, 0).await?;
    wait_found(&cluster, &search, 2).await?;

    signal("STOP")?;
    policy.trigger(3, 0).await?;
    let captured = policy.wait_jobs(3).await;
    signal("CONT")?;
    captured?;

    let outage = Outage;
    shell(&format!("{KUBECTL} scale deployment trawl-search --replicas=0")).await?;
    let is_failing =
        |status: &NetworkTapStatus| delivery(status).is_some_and(|search| search.problem.is_some());
    policy.trigger(4, 0).await?;
    ensure!(tap.wait("delivery fails", is_failing).await?.phase == Some(TapPhase::Active));
    let error = trawlctl(&cluster, &search)
        .await
        .err()
        .context("a search without an engine succeeds")?;
    ensure!(error.to_string().contains("search engine"), "{error}");
    let until = Instant::now() + away;
    for number in (1..).take_while(|_| Instant::now() < until) {
        policy.trigger(4, number).await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    policy.trigger(5, 0).await?;
    policy
        .wait_jobs(5)
        .await?
        .iter()
        .try_for_each(|job| completed_file(job).map(drop))?;
    drop(outage);

    let ids =
        |all: Vec<Value>| Vec::from_iter(BTreeSet::from_iter(all.iter().map(|one| one["id"].to_string())));
    let printed = ids(tap
        .observations("signature")?
        .into_iter()
        .map(|(_, alert)| alert)
        .collect());
    let found = wait_found(&cluster, &search, printed.len()).await?;
    ensure!(found.len() == printed.len() && ids(found) == printed);
    let is_confirmed = async || Ok(tap.metric("search_stored_total").await? >= printed.len() as f64);
    wait_until("all are on disk", TRUE_WITHIN, is_confirmed, |yes| *yes).await?;
    ensure!(tap.metric("search_lost_total").await? == 0.0);
    Ok(())
}

#[tokio::test]
async fn outages_of_the_engine_cost_no_capture_and_no_observation() -> Result<()> {
    survive_outages("search-outages", Duration::from_secs(2)).await
}

#[tokio::test]
#[ignore = "takes twelve minutes: dev/test slow"]
async fn outage_of_ten_minutes_costs_no_capture_and_no_observation() -> Result<()> {
    survive_outages("search-away", Duration::from_secs(600)).await
}
