//! Real Suricata, and the stand-in for Zeek, on mirrored traffic.

use std::os::unix::fs::MetadataExt;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use serde_json::json;
use trawl_api::NetworkTapStatus;
use trawl_testbed::cluster::Cluster;
use trawl_testbed::command::shell;
use trawl_testbed::objects::wait_until;
use trawl_testbed::tap::{ALERT_PORT, TestTap};

use crate::support::*;

#[tokio::test]
async fn alerts_are_described_and_none_is_lost_in_a_flood() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "alert").await?;
    tap.send(0..40, ALERT_PORT).await?;
    tap.send(0..960, PORT).await?;
    tap.wait_observations("connection", PORT, 1).await?;
    tap.wait_decided(40).await?;
    let alerts = tap.observations("signature")?;
    assert_eq!(alerts.len(), 40);
    for (printed, alert) in alerts {
        assert_eq!(
            alert["details"]["signature"]["category"],
            "Attempted Administrator Privilege Gain"
        );
        assert_eq!(
            alert["target"],
            json!({"node": cluster.node, "interface": "alert"})
        );
        ensure!(
            alert["flow"]["community_id"].is_string() && alert["source"]["version"].is_string(),
            "{alert}"
        );
        ensure!(
            alert["event_time"]
                .as_str()
                .context("time")?
                .parse::<Timestamp>()?
                <= printed
        );
    }

    // Enough for three rotations.
    tap.send(0..50_000, ALERT_PORT).await?;
    let is_balanced = |status: &NetworkTapStatus| {
        let mut analyzers = status.targets[0].analyzers.iter();
        analyzers.all(|a| {
            [a.packets, a.kernel_drops, a.feed_drops, a.packets_missed]
                .into_iter()
                .sum::<Option<i64>>()
                == Some(51_000)
        })
    };
    let target = tap
        .wait("every packet is accounted for", is_balanced)
        .await?
        .targets
        .remove(0);
    assert_eq!(
        (
            target.packets_observed,
            target.kernel_drops,
            target.rejected_records
        ),
        (51_000, Some(0), 0)
    );
    let alerts = target.analyzers[0].packets.context("packets")? as f64 - 960.0;
    wait_until(
        "acknowledged",
        SOON,
        async || tap.metric("alerts_acknowledged_total").await,
        |n| *n == alerts,
    )
    .await?;
    let eve = tap.volume("suricata-logs/files/eve.json")?.metadata()?;
    ensure!(
        alerts > 40_000.0 && eve.len() < 9 << 20 && eve.blocks() * 512 < 2 << 20,
        "{alerts} {eve:?}"
    );

    let described = shell("$TRAWLCTL -n trawl-system tap describe alert | tr -s ' '").await?;
    for words in ["Healthy: yes", "Version: 8.", "Rules loaded: 3", "Feed drops: 0"] {
        ensure!(described.contains(words), "{described}");
    }
    let events = shell(&format!(
        "$TRAWL_KUBECTL get events -A --field-selector involvedObject.uid={}",
        tap.uid
    ))
    .await?;
    ensure!(
        events.contains(" Pending ") && events.contains(" Active "),
        "{events}"
    );
    Ok(())
}

#[tokio::test]
async fn terminating_pod_prints_the_last_records() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "last").await?;
    let pod = tap.pod().await?.metadata.name.context("name")?;
    // Zeek logs this flow after 5 s, or when it is terminated.
    tap.send(0..1, PORT).await?;
    let kubectl = "$TRAWL_KUBECTL -n trawl-system";
    // The first line of the log shows that kubectl follows it.
    let log = shell(&format!(
        "{kubectl} logs -f {pod} | {{ read -r first; {kubectl} delete pod {pod} --wait=false; cat; }}"
    ))
    .await?;
    ensure!(log.contains(r#""observation_type":"connection""#), "{log}");
    Ok(())
}

#[tokio::test]
#[ignore = "takes minutes: dev/test slow"]
async fn twenty_creations_and_updates_converge() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    // Two taps at a time on one node, each created and updated once.
    let cycles = async |numbers: std::ops::Range<u32>| {
        for n in numbers {
            let tap = TestTap::start(&cluster, &format!("c{n}")).await?;
            tap.update(json!({"zeek": {"enabled": false}})).await?;
            ensure!(
                tap.wait_active().await?.targets[0].analyzers.len() == 1,
                "Active by the report of the old pod"
            );
        }
        anyhow::Ok(())
    };
    tokio::try_join!(cycles(0..10), cycles(10..20))?;
    Ok(())
}
