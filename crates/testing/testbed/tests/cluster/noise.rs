//! The frames that every switch port carries, on a Suricata that has its own event rules.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use trawl_api::{NetworkTapStatus, TapPhase};
use trawl_testbed::cluster::Cluster;
use trawl_testbed::command::{KUBECTL, shell};
use trawl_testbed::tap::{ALERT_PORT, Program, TestTap};

const DEV: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../dev");
/// Each round has two damaged frames whose alerts have no addresses, and five rejected records make an analyzer unhealthy.
const ROUNDS: usize = 6;

/// Lets suricata-update fetch `local.rules`, to which it adds Suricata's own event rules.
async fn use_suricata_update(tap: &TestTap<'_>) -> Result<NetworkTapStatus> {
    let pod = tap.pod().await?.spec;
    let mut args = pod
        .and_then(|mut pod| pod.containers.remove(0).args)
        .context("arguments")?;
    let mut spec: Value = serde_json::from_str(&args[2])?;
    spec["analyzers"][0]["settings"]["upstream"] =
        json!({"suricataUpdate": {"arguments": ["--url=file:///tmp/local.rules"]}});
    args[2] = spec.to_string();
    tap.patch_container(json!({"name": "sensor", "args": args}))
        .await?;
    tap.wait_condition(TapPhase::Degraded, "ContentStale", "suricata-update: ")
        .await?;
    fs::copy(
        format!("{DEV}/analyzers/local.rules"),
        format!("/proc/{}/root/tmp/local.rules", tap.pid(Program::Suricata)?),
    )?;
    tap.wait_active().await
}

#[tokio::test]
async fn switch_noise_leaves_a_tap_with_event_rules_active() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "noise").await?;
    let suricata = &use_suricata_update(&tap).await?.targets[0].analyzers[0];
    ensure!(
        suricata.version.as_ref().is_some_and(|v| v.starts_with("8.")) && suricata.rules_loaded > Some(300),
        "{suricata:?}"
    );

    let send = format!(
        ". {DEV}/lib/noise.sh; for _ in {{1..{ROUNDS}}}; do send_noise {}; done; echo ${{#NOISE[@]}}",
        tap.peer()
    );
    let frames = ROUNDS * shell(&send).await?.parse::<usize>()?;
    tap.send(0..1, ALERT_PORT).await?;
    tap.wait_observations("signature", ALERT_PORT, 1).await?;

    let eve = fs::read_to_string(tap.volume("suricata-logs/files/eve.json")?)?;
    let without_addresses = eve
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
        .filter(|record| record["event_type"] == "alert")
        .filter(|alert| alert["src_ip"].as_str().is_none_or(str::is_empty))
        .count();
    ensure!(
        without_addresses > 5,
        "{without_addresses} alerts without addresses"
    );

    // The sensor has read all alerts by now, so a later report has judged them.
    let read_at = jiff::Timestamp::now();
    let status = tap
        .wait("a report of all frames", |status| {
            let target = &status.targets[0];
            target.heartbeat_time.0 > read_at && target.analyzers[0].packets > Some(frames as i64)
        })
        .await?;
    let target = &status.targets[0];
    ensure!(
        status.phase == Some(TapPhase::Active) && target.analyzers[0].healthy && target.rejected_records == 0,
        "{}",
        json!(status)
    );

    let pod = tap.pod().await?.metadata.name.context("name")?;
    let output = shell(&format!("{KUBECTL} logs {pod} -c sensor")).await?;
    let log: String = output
        .lines()
        .filter(|line| !line.contains(r#""observation_type""#))
        .collect();
    let said = json!(status).to_string() + &log;
    // The port's name in LLDP, and the addresses of the switch and the printer.
    for text in ["ether1", "02:00:00:00:fe", "192.0.2.40", "fe80:"] {
        ensure!(!said.contains(text), "{text} in {said}");
    }
    Ok(())
}
