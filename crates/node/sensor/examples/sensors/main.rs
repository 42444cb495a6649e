//! The driver of `dev/bench sensors`: simulates nodes and their sensors, and prints one measurement a line.

mod nodes;
mod objects;
mod usage;

use std::collections::HashMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use clap::Parser;
use futures::StreamExt;
use jiff::Timestamp;
use kube::runtime::reflector::Store;
use kube::runtime::watcher::Event;
use kube::{Api, Client, Config};
use tokio::time::{sleep, timeout};
use trawl_api::{CaptureJob, CapturePolicy, NetworkTap, PolicyPhase, TapPhase};
use trawl_fixtures::wait::Wait;
use trawl_kube::watch;

use nodes::Nodes;
use usage::{Processes, Usage};

const NAMESPACE: &str = "trawl-system";
const TAPS: usize = 10;
const POLICIES: usize = 200;
const ALERTS: usize = 20;
const ALERT_INTERVAL: Duration = Duration::from_secs(1);
const PATIENCE: Duration = Duration::from_secs(300);

#[derive(Parser)]
struct Flags {
    #[arg(long)]
    nodes: usize,
    /// How long to measure the idle installation
    #[arg(long)]
    seconds: u64,
    /// Directory for the volumes of the sensors
    #[arg(long)]
    directory: PathBuf,
    #[command(flatten)]
    processes: Processes,
}

fn row(name: &str, value: impl std::fmt::Display) {
    println!("{name}\t{value}");
}

#[tokio::main]
async fn main() -> Result<()> {
    let flags = Flags::parse();
    trawl_kube::client::install_crypto();
    let mut config = Config::infer().await?;
    config.default_namespace = NAMESPACE.into();
    let client = Client::try_from(config.clone())?;
    let nodes = Nodes::register(client.clone(), config, flags.nodes, flags.directory.clone()).await?;
    let (taps, changes) = watch::cache(Api::default_namespaced(client.clone()), watch::config());
    tokio::spawn(changes.count());
    tokio::select! {
        failed = nodes.run() => failed,
        measured = measure(&flags, &client, &nodes, &taps) => measured,
    }
}

async fn measure(flags: &Flags, client: &Client, nodes: &Nodes, taps: &Store<NetworkTap>) -> Result<()> {
    // One after the other: an API server that shares two cores cannot start a thousand pods at once.
    let mut seconds = Vec::new();
    for number in 0..TAPS {
        objects::create_taps(client, number..number + 1).await?;
        seconds.push(until_active(taps, number + 1).await?);
    }
    row(
        "the first and the tenth tap are `Active` after, s",
        format!("{:.1}, {:.1}", seconds[0], seconds[TAPS - 1]),
    );
    objects::create_policies(client).await?;
    until_armed(client).await?;

    let mut oldest = 0.0_f64;
    let mut degraded = 0;
    let sample = async {
        loop {
            let taps = taps.state();
            let statuses = || taps.iter().filter_map(|tap| tap.status.as_ref());
            for target in statuses().flat_map(|status| &status.targets) {
                oldest = oldest.max(
                    Timestamp::now()
                        .duration_since(target.heartbeat_time.0)
                        .as_secs_f64(),
                );
            }
            degraded = degraded.max(
                statuses()
                    .filter(|status| status.phase != Some(TapPhase::Active))
                    .count(),
            );
            sleep(Duration::from_secs(1)).await;
        }
    };
    let work = async {
        let before = Usage::read(client, &flags.processes).await?;
        sleep(Duration::from_secs(flags.seconds)).await;
        Usage::read(client, &flags.processes)
            .await?
            .print_rates_since(&before);
        alert_latencies(client, nodes, flags.nodes).await
    };
    let latencies = tokio::select! {
        () = sample => unreachable!("it never ends"),
        latencies = work => latencies?,
    };
    let percentile = |percent: usize| latencies[(latencies.len() * percent).div_ceil(100) - 1];
    row(
        "alert to CaptureJob: p50, p95, s (goal 1)",
        format!("{:.2}, {:.2}", percentile(50), percentile(95)),
    );
    row("oldest heartbeat, s (stale at 90)", format!("{oldest:.0}"));
    row("taps that were not `Active` meanwhile", degraded);
    Usage::read(client, &flags.processes).await?.print_totals();
    let tap: NetworkTap = Api::default_namespaced(client.clone())
        .get(&objects::tap_name(0))
        .await?;
    let kilobytes = |json: serde_json::Value| json.to_string().len() as f64 / 1e3;
    let managed = kilobytes(serde_json::json!(tap.metadata.managed_fields));
    row(
        "one tap, and its `managedFields`, kB",
        format!("{:.0}, {managed:.0}", kilobytes(serde_json::json!(tap))),
    );
    Ok(())
}

/// Returns the seconds that it has waited.
async fn until_active(taps: &Store<NetworkTap>, count: usize) -> Result<f64> {
    let began = Instant::now();
    let summaries = async || {
        let taps = taps.state();
        let statuses = taps.iter().filter_map(|tap| tap.status.as_ref());
        Vec::from_iter(statuses.map(|status| (status.phase, status.ready_targets)))
    };
    let are_active = |taps: &Vec<(Option<TapPhase>, _)>| {
        taps.len() == count && taps.iter().all(|(phase, _)| *phase == Some(TapPhase::Active))
    };
    Wait::new("the taps are Active")
        .within(PATIENCE)
        .until(summaries, are_active)
        .await?;
    Ok(began.elapsed().as_secs_f64())
}

async fn until_armed(client: &Client) -> Result<()> {
    let api = Api::<CapturePolicy>::default_namespaced(client.clone());
    let armed = async || {
        let policies = api.list(&Default::default()).await.ok()?;
        let phases = policies.into_iter().filter_map(|policy| policy.status?.phase);
        Some(phases.filter(|phase| *phase == PolicyPhase::Armed).count())
    };
    let wait = Wait::new("the policies are Armed")
        .within(PATIENCE)
        .every(Duration::from_secs(2));
    wait.until(armed, |armed| *armed == Some(POLICIES)).await?;
    Ok(())
}

/// Seconds from the stamp of an alert to a watch of its job, sorted. Each alert has its own policy and its own sensor.
async fn alert_latencies(client: &Client, nodes: &Nodes, node_count: usize) -> Result<Vec<f64>> {
    let mut jobs = watch::events(
        Api::<CaptureJob>::default_namespaced(client.clone()),
        watch::config(),
    );
    while !matches!(jobs.next().await, Some(Event::InitDone)) {}
    let raise = async {
        for n in 0..ALERTS {
            let node = n * node_count / ALERTS;
            nodes.raise_alert(&objects::tap_name(n % TAPS), node, objects::rule_id(n))?;
            sleep(ALERT_INTERVAL).await;
        }
        anyhow::Ok(())
    };
    let mut latencies = HashMap::new();
    let observe = async {
        while latencies.len() < ALERTS {
            let event = timeout(Duration::from_secs(60), jobs.next()).await;
            if let Some(Event::Apply(job) | Event::InitApply(job)) =
                event.context("an alert has made no job")?
            {
                let raised = nodes.raised_at(&job).context("a job without an alert")?;
                latencies
                    .entry(job.metadata.name)
                    .or_insert(raised.elapsed().as_secs_f64());
            }
        }
        Ok(())
    };
    tokio::try_join!(raise, observe)?;
    let mut sorted = Vec::from_iter(latencies.into_values());
    sorted.sort_by(f64::total_cmp);
    Ok(sorted)
}
