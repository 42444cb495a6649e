//! An idle connection, a scan, a bulk transfer and a link that is down, with the shipped policy.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use trawl_api::TriggerType::SuricataAlert;
use trawl_api::conditions::find;
use trawl_api::{CaptureJob, ConditionType};
use trawl_fixtures::evidence;
use trawl_testbed::capture_files;
use trawl_testbed::cluster::Cluster;
use trawl_testbed::command::shell;
use trawl_testbed::policy::{TestPolicy, completed_file};
use trawl_testbed::tap::TestTap;
use trawl_testbed::traffic::Sender;

use crate::site::LocalContent;

fn occurrences(job: &CaptureJob, text: &str) -> Result<usize> {
    Ok(String::from_utf8_lossy(&std::fs::read(completed_file(job)?)?)
        .matches(text)
        .count())
}

/// The comments of a file have the alert's rule, and so its mark too.
fn packets_with(job: &CaptureJob, mark: &str) -> Result<usize> {
    let mut packets = capture_files::packets(&completed_file(job)?)?;
    packets.retain(|packet| String::from_utf8_lossy(packet).contains(mark));
    Ok(packets.len())
}

fn condition(job: &CaptureJob, type_: ConditionType) -> Result<String> {
    let found = job
        .status
        .as_ref()
        .and_then(|status| find(&status.conditions, type_))
        .context("no such condition")?;
    Ok(format!("{} {}: {}", found.status, found.reason, found.message))
}

#[tokio::test]
async fn idle_flow_scan_and_bulk_keep_the_bytes_that_matched() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let rules = std::fs::read_to_string(evidence::path("field.rules"))?;
    let _rules = LocalContent::create(&cluster, "evidence", json!({"field.rules": rules})).await?;
    let tap = TestTap::create(&cluster, "evidence", |spec| {
        spec["analyzers"]["suricata"]["configMap"] = json!({"name": "evidence"});
    })
    .await?;
    tap.wait_active().await?;
    let policy = TestPolicy::sample(&tap, SuricataAlert, |spec| {
        spec["tapRef"]["name"] = "evidence".into();
        (spec["capture"]["duration"], spec["capture"]["maxSize"]) = ("3s".into(), "1Mi".into());
    })
    .await?;
    let replay = |name| {
        let mut sender = Sender::open(&tap.peer())?;
        capture_files::replay(&evidence::path(name), |frame| sender.send(frame))
    };

    replay("scan.pcap")?;
    replay("idle-connection.pcap")?;
    let jobs = policy.wait_jobs(3).await?;
    ensure!(
        [
            packets_with(&jobs[0], "PROBE-MARK")?,
            occurrences(&jobs[0], "trawl joined rule 2 ")?
        ] == [12, 11]
    );
    ensure!(packets_with(&jobs[1], "IMPLANT-MARK")? == 1);
    ensure!(capture_files::packets(&completed_file(&jobs[2])?)? == evidence::frames("idle-connection.pcap"));

    let (mut sender, bulk) = (
        Sender::open(&tap.peer())?,
        evidence::frames("bulk.pcap").remove(0),
    );
    for _ in 0..1000 {
        sender.send(&bulk)?;
        std::thread::sleep(Duration::from_millis(1));
    }
    replay("one-alert.pcap")?;
    shell(&format!("ip link set {0} down; ip link set {0} up", tap.peer())).await?;
    let job = policy.wait_jobs(4).await?.remove(3);
    ensure!(packets_with(&job, "IMPLANT-MARK")? == 1);
    let verdict = condition(&job, ConditionType::EventCaptured)?;
    ensure!(
        verdict.starts_with("True") && verdict.contains("other flows were left out"),
        "{verdict}"
    );
    ensure!(condition(&job, ConditionType::WindowCovered)?.starts_with("False LinkDown"));
    policy
        .wait("its counts", |status| {
            status
                .decisions
                .is_some_and(|d| (d.matched, d.duplicate, d.rate_limited) == (4, 11, 0))
        })
        .await?;
    Ok(())
}
