//! A tap with two interfaces, as behind a network TAP.

use anyhow::{Result, ensure};
use serde_json::json;
use trawl_api::TapPhase;
use trawl_testbed::capture_files;
use trawl_testbed::cluster::Cluster;
use trawl_testbed::command::shell;
use trawl_testbed::objects::{self, JobRequest};
use trawl_testbed::policy::completed_file;
use trawl_testbed::tap::{ALERT_PORT, TestTap};
use trawl_testbed::traffic::{Sender, frame};

use crate::support::{complete, request};

#[tokio::test]
async fn both_directions_reach_analyzer_and_capture_and_a_lost_one_is_named() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let add_second = |spec: &mut serde_json::Value| {
        spec["mirrorInterface"]["additionalInterfaces"] = json!(["south"]);
        spec["analyzers"]["zeek"]["enabled"] = json!(false);
    };
    let tap = TestTap::create(&cluster, "north-and-south", add_second).await?;
    // The next tap brings the second link, and must be the younger one: creation times have whole seconds.
    tokio::time::sleep(std::time::Duration::from_millis(1100)).await;
    let second = TestTap::create(&cluster, "south-alone", |_| {}).await?;
    second
        .wait_condition(TapPhase::Error, "InterfaceConflict", "already uses south")
        .await?;
    tap.wait_active().await?;

    let mut senders = [Sender::open(&tap.peer())?, Sender::open(&second.peer())?];
    for number in 0..8 {
        senders[number as usize % 2].send(&frame(number, ALERT_PORT, 100))?;
    }
    tap.wait_decided(8).await?;
    let filter = format!("udp dst port {ALERT_PORT}");
    let past = JobRequest {
        tap: &tap.name,
        pre_trigger: Some("5m"),
        ..request(&cluster, Some(&filter), "1s", "1Mi")
    };
    let job = complete(&cluster, &objects::create_job(&cluster.client, &past).await?).await?;
    let numbers = capture_files::numbers(&completed_file(&job)?)?.numbers;
    ensure!(numbers == Vec::from_iter(0..8), "{numbers:?}");

    shell(&format!("ip link set dev {} down", second.peer())).await?;
    let status = tap
        .wait_condition(TapPhase::Degraded, "NoPacketsObserved", "link of south is down")
        .await?;
    let interfaces = &status.targets[0].interfaces;
    ensure!(
        interfaces.len() == 2 && interfaces[0].problem.is_none(),
        "{interfaces:?}"
    );
    shell(&format!("ip link set dev {} up", second.peer())).await?;
    tap.wait_active().await?;
    objects::delete_job(&cluster.client, &job).await
}
