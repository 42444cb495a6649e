//! `dev/bench trigger`: the time from an event to its job and to its download, and what a reservation saves under load.
//! Also the time from a packet to its observation, and from the request for a tap to `Active`.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::TryStreamExt;
use jiff::Timestamp;
use kube::ResourceExt;
use kube::runtime::{WatchStreamExt, watcher};
use serde_json::{Value, json};
use trawl_api::{CaptureJob, TriggerType};
use trawl_artifact::manifest::Manifest;
use trawl_testbed::cluster::Cluster;
use trawl_testbed::hubble::TestHubble;
use trawl_testbed::objects::{self, JobRequest};
use trawl_testbed::policy::{TestPolicy, begins_before, completed_file};
use trawl_testbed::tap::{ALERT_PORT, TRUE_WITHIN, TestTap};
use trawl_testbed::traffic::{Sender, frame};

const RUNS: u16 = 20;
/// Longer than a pod takes to start, as that of a real policy is.
const WINDOW: &str = "4s";

/// Causes an event. Returns its job, and when a watch saw it first and last. `beside` runs once the job exists.
async fn capture(
    policy: &TestPolicy<'_>,
    source_port: u16,
    beside: impl AsyncFnOnce() -> Result<()>,
) -> Result<(CaptureJob, Timestamp, Timestamp)> {
    let is_own = |job: &CaptureJob| json!(job.spec.trigger)["flow"]["sourcePort"] == source_port;
    let mut changes = Box::pin(watcher(
        objects::jobs(&policy.tap.cluster.client),
        watcher::Config::default().labels(&policy.selector()),
    ));
    while !matches!(changes.try_next().await?, Some(watcher::Event::InitDone)) {}
    let mut changes = changes
        .applied_objects()
        .try_filter(|job| std::future::ready(is_own(job)));
    let mut next = async || {
        tokio::time::timeout(TRUE_WITHIN, changes.try_next())
            .await??
            .context("the watch ended")
    };
    policy.trigger_after(source_port, 0..20).await?;
    let (mut job, created) = (next().await?, Timestamp::now());
    beside().await?;
    while !objects::is_terminal(&job) {
        job = next().await?;
    }
    Ok((job, created, Timestamp::now()))
}

fn event_time(job: &CaptureJob) -> Result<Timestamp> {
    Ok(job.spec.trigger.as_ref().context("no trigger")?.event_time.0)
}

fn percentile(values: &mut [f64], percent: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    values[(values.len() * percent).div_ceil(100) - 1]
}

async fn latency(policy: &TestPolicy<'_>, source: &str, first_port: u16) -> Result<Value> {
    let (mut to_job, mut to_download) = (Vec::new(), Vec::new());
    for source_port in first_port..first_port + RUNS {
        let (job, created, downloadable) = capture(policy, source_port, async || Ok(())).await?;
        begins_before(&completed_file(&job)?, 0..20).await?;
        to_job.push(created.duration_since(event_time(&job)?).as_secs_f64());
        to_download.push(
            downloadable
                .duration_since(event_time(&job)? + job.spec.duration.get())
                .as_secs_f64(),
        );
    }
    let [job, download] = [&mut to_job, &mut to_download]
        .map(|times| format!("{:.2} s, {:.2} s", percentile(times, 50), percentile(times, 95)));
    println!("| {source} | {job} | {download} |");
    Ok(json!({"source": source, "toJob": to_job, "toDownload": to_download}))
}

/// Prints one row of the table of taps.
fn tap_row(span: &str, mut seconds: Vec<f64>) -> Value {
    let [p50, p95] = [50, 95].map(|percent| percentile(&mut seconds, percent));
    println!("| {span} ({}) | {p50:.2} s | {p95:.2} s |", seconds.len());
    json!({"span": span, "seconds": seconds})
}

/// From the stamp of a packet to the time at which the container runtime read its alert.
async fn packet_to_observation(cluster: &Cluster) -> Result<Value> {
    const ALERTS: u16 = 2 * RUNS;
    let tap = TestTap::start(cluster, "alert").await?;
    for number in 0..u64::from(ALERTS) {
        tap.send(number..number + 1, ALERT_PORT).await?;
        // No multiple of an interval at which the sensor polls.
        tokio::time::sleep(Duration::from_millis(37)).await;
    }
    tap.wait_observations("signature", ALERT_PORT, ALERTS.into())
        .await?;
    let mut seconds = Vec::new();
    for (printed, alert) in tap.observations("signature")? {
        let stamp = alert["event_time"].as_str().context("no time")?.parse()?;
        seconds.push(printed.duration_since(stamp).as_secs_f64());
    }
    Ok(tap_row("a packet, its alert on standard output", seconds))
}

/// Two taps at a time on one node, each created and changed once.
async fn request_to_active(cluster: &Cluster) -> Result<Value> {
    let cycles = async |numbers: std::ops::Range<u16>| {
        let mut seconds = Vec::new();
        for number in numbers {
            let created = Instant::now();
            let tap = TestTap::start(cluster, &format!("c{number}")).await?;
            let updated = Instant::now();
            tap.update(json!({"zeek": {"enabled": false}})).await?;
            tap.wait_active().await?;
            seconds.extend([updated - created, updated.elapsed()].map(|time| time.as_secs_f64()));
        }
        anyhow::Ok(seconds)
    };
    let (first, second) = tokio::try_join!(cycles(0..RUNS / 2), cycles(RUNS / 2..RUNS))?;
    Ok(tap_row(
        "creating or changing a tap, `Active`",
        [first, second].concat(),
    ))
}

/// Sends frames that no filter matches until the result is dropped.
fn load(tap: &TestTap<'_>, per_second: u32) -> Result<impl Sized + use<>> {
    let (mut sender, mut other, guard) = (
        Sender::open(&tap.peer())?,
        frame(0, 0, 60),
        std::sync::Arc::new(()),
    );
    let (wanted, began) = (std::sync::Arc::downgrade(&guard), Instant::now());
    other[12] = 0x88;
    std::thread::spawn(move || {
        for burst in (0..).take_while(|_| wanted.strong_count() > 0) {
            std::thread::sleep(
                (Duration::from_secs(100) * burst / per_second).saturating_sub(began.elapsed()),
            );
            (0..100).for_each(|_| drop(sender.send(&other)));
        }
    });
    Ok(guard)
}

/// A manual job that is created together with that of the policy has no reservation.
async fn saved_by_reservation(policy: &TestPolicy<'_>, per_second: u16) -> Result<Value> {
    let (tap, _load) = (policy.tap, load(policy.tap, per_second.into())?);
    let request = JobRequest {
        tap: &tap.name,
        node: &tap.cluster.node,
        filter: Some("ip"),
        duration: "1s",
        max_size: "1Mi",
        snaplen: 0,
        pre_trigger: Some("10s"),
    };
    let mut before_alert = [Vec::new(), Vec::new()];
    tokio::time::sleep(Duration::from_secs(5)).await;
    for source_port in per_second..per_second + 5 {
        let mut manual = String::new();
        let create = async || {
            objects::create_job(&tap.cluster.client, &request)
                .await
                .map(|job| manual = job.name_any())
        };
        let (reserved, ..) = capture(policy, source_port, create).await?;
        let unreserved = objects::wait_for_job(
            &tap.cluster.client,
            &manual,
            "its end",
            TRUE_WITHIN,
            objects::is_terminal,
        )
        .await?;
        for (seconds, job) in before_alert.iter_mut().zip([&reserved, &unreserved]) {
            let manifest = Manifest::from_json(&std::fs::read(
                completed_file(job)?.with_file_name("manifest.json"),
            )?)?;
            seconds.push(
                event_time(&reserved)?
                    .duration_since(manifest.covered_from)
                    .as_secs_f64(),
            );
        }
    }
    let [with, without] = before_alert.map(|mut seconds| percentile(&mut seconds, 50));
    println!("| {per_second} | {with:.2} s | {without:.2} s |");
    Ok(json!({"packetsPerSecond": per_second, "withHold": with, "withoutHold": without}))
}

#[tokio::main]
async fn main() -> Result<()> {
    let (cluster, hubble) = (Cluster::from_env().await?, TestHubble::from_env()?);
    println!("| from, to | p50 | p95 |\n|---|---|---|");
    let taps = [
        packet_to_observation(&cluster).await?,
        request_to_active(&cluster).await?,
    ];
    let tap = TestTap::start(&cluster, "bench").await?;
    let on_alerts = TestPolicy::short(&tap, TriggerType::SuricataAlert, WINDOW).await?;
    let on_drops = TestPolicy::short(&tap, TriggerType::HubbleDrop, WINDOW).await?;
    println!(
        "\n| source | event to CaptureJob: p50, p95 | end of the window to Downloadable: p50, p95 |\n|---|---|---|"
    );
    let mut results = vec![
        latency(&on_alerts, "Suricata", 100).await?,
        latency(&on_drops, "Relay as Cilium ships it", 200).await?,
    ];
    hubble.run("kill relay").await?;
    on_drops.wait_condition("SourceDisconnected", "").await?;
    hubble.run("up --drain 100ms").await?;
    on_drops.wait_armed().await?;
    results.push(latency(&on_drops, "Relay with a drain timeout of 100ms", 300).await?);
    println!("\n| other packets/s | covered before the alert, with a reservation | without |\n|---|---|---|");
    for per_second in [5_000, 20_000, 50_000] {
        results.push(saved_by_reservation(&on_alerts, per_second).await?);
    }
    results.extend(taps);
    Ok(std::fs::write(
        std::env::args().nth(1).context("usage: trigger OUTPUT.json")?,
        json!(results).to_string(),
    )?)
}
