//! Alerts whose time or addresses are not those of their packets, and what the policy says of its captures.

use std::io::Write;
use std::time::Duration;

use anyhow::{Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::Timestamp;
use serde_json::{Value, json};
use trawl_api::TriggerType::SuricataAlert;
use trawl_testbed::capture_files::numbers;
use trawl_testbed::cluster::Cluster;
use trawl_testbed::policy::{QUIET_PORT, TestPolicy, completed_file, frame_from};
use trawl_testbed::tap::TestTap;
use trawl_testbed::traffic::Sender;

/// Sends frames 0 to 7 of the flow with this source port, which no rule minds.
fn send_flow(tap: &TestTap<'_>, source_port: u16) -> Result<()> {
    let mut sender = Sender::open(&tap.peer())?;
    (0..8).try_for_each(|number| sender.send(&frame_from(source_port, number, QUIET_PORT)))
}

/// Logs an alert about that flow. The tap's Suricata overwrites no address, and takes minutes to time a flow out.
fn log_alert(tap: &TestTap<'_>, source_port: u16, changes: &[(&str, Value)]) -> Result<()> {
    let mut line = json!({
        "event_type": "alert", "timestamp": Timestamp::now(), "proto": "UDP", "in_iface": "trawl0",
        "src_ip": "10.9.0.1", "src_port": source_port, "dest_ip": "10.9.0.2", "dest_port": QUIET_PORT,
        "alert": {"signature_id": 1, "severity": 1, "category": "A Network Trojan was detected"},
    });
    for (field, value) in changes {
        line[*field] = value.clone();
    }
    let path = tap.volume("suricata-logs/files/eve.json")?;
    let mut log = std::fs::File::options().append(true).open(path)?;
    Ok(log.write_all(format!("{line}\n").as_bytes())?)
}

#[tokio::test]
async fn late_and_overwritten_alerts_capture_their_flows() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "late-alerts").await?;
    let policy = TestPolicy::short(&tap, SuricataAlert, "1s").await?;

    let start = Timestamp::now();
    send_flow(&tap, 1)?;
    // Longer than the policy's preTrigger.
    tokio::time::sleep(Duration::from_secs(12)).await;
    log_alert(
        &tap,
        1,
        &[
            ("pkt_src", json!("stream (flow timeout)")),
            ("flow", json!({"start": start})),
        ],
    )?;
    policy.wait_jobs(1).await?;

    send_flow(&tap, 2)?;
    let packet = BASE64_STANDARD.encode(frame_from(2, 7, QUIET_PORT));
    log_alert(
        &tap,
        2,
        &[("src_ip", json!("203.0.113.9")), ("packet", json!(packet))],
    )?;
    for job in policy.wait_jobs(2).await? {
        let found = numbers(&completed_file(&job)?)?.numbers;
        ensure!(found == Vec::from_iter(0..8), "{found:?}");
    }
    policy.wait_condition("CapturesComplete", "").await?;
    policy.wait_condition("HistorySufficient", "").await?;

    log_alert(&tap, 3, &[("src_ip", json!("203.0.113.9"))])?;
    policy
        .wait_condition("CapturesIncomplete", "1 of 3")
        .await
        .map(drop)
}
