use std::net::UdpSocket;
use std::time::Duration;

use anyhow::{Context, Result};
use kube::ResourceExt;
use trawl_testbed::cluster::var;
use trawl_testbed::traffic::Sender;
use trawl_testbed::{capture_files, objects};

use crate::support::*;

#[tokio::test]
async fn downloaded_capture_holds_exactly_the_filtered_packets() -> Result<()> {
    let cluster = cluster().await?;
    let job = start(&cluster, &request(&cluster, Some(FILTER), WINDOW, "50Mi")).await?;
    send_pairs(&cluster, 500, 300)?;
    let job = complete(&cluster, &job).await?;
    assert!(
        job.annotations()
            .contains_key(trawl_api::names::REQUESTER_ANNOTATION),
        "no requester annotation"
    );
    let status = job.status.clone().context("status")?;
    assert_eq!(status.packet_count, Some(500));
    assert_eq!(
        status.runner_result.context("runnerResult")?.packet_count,
        Some(500)
    );
    for type_ in [
        "Accepted",
        "TargetReady",
        "FilterValid",
        "CaptureStarted",
        "ArtifactVerified",
        "Downloadable",
        "RetentionEnforced",
    ] {
        assert_eq!(
            objects::condition(&job, type_).map(|c| c.status.as_str()),
            Some("True"),
            "{type_}"
        );
    }

    let dir = tempfile::tempdir()?;
    let file = fetch(&cluster, &job, dir.path()).await?;
    capture_files::wireshark_accepts(&file)?;
    let capture_files::Numbered { numbers, others } = capture_files::numbers(&file)?;
    assert_eq!(numbers, (0..500).collect::<Vec<_>>());
    assert_eq!(others, 0);
    assert_eq!(
        std::fs::metadata(&file)?.len() as i64,
        status.size_bytes.context("sizeBytes")?
    );

    objects::delete_job(&cluster.client, &job).await?;
    store_holds_nothing_of(&job)
}

#[tokio::test]
async fn pre_trigger_capture_holds_packets_sent_before_the_request() -> Result<()> {
    let cluster = cluster().await?;
    send_pairs(&cluster, 300, 200)?;
    let mut request = request(&cluster, Some(FILTER), WINDOW, "50Mi");
    request.pre_trigger = Some("1m");
    let job = start(&cluster, &request).await?;
    Sender::open(&cluster.mirror_peer)?.send_numbered(300..400, PORT, 200, Duration::ZERO)?;
    let job = complete(&cluster, &job).await?;
    let dir = tempfile::tempdir()?;
    let file = fetch(&cluster, &job, dir.path()).await?;
    capture_files::wireshark_accepts(&file)?;
    let capture_files::Numbered { numbers, others } = capture_files::numbers(&file)?;
    let first = numbers.iter().rposition(|n| *n == 0).context("number 0")?;
    assert_eq!(
        numbers[first..],
        (0..400).collect::<Vec<_>>(),
        "a gap or a duplicate at the seam"
    );
    assert_eq!(others, 0);
    objects::delete_job(&cluster.client, &job).await
}

#[tokio::test]
async fn capture_without_packets_is_a_valid_file() -> Result<()> {
    let cluster = cluster().await?;
    let job = start(&cluster, &request(&cluster, Some("udp dst port 9"), "2s", "1Mi")).await?;
    let job = complete(&cluster, &job).await?;
    assert_eq!(job.status.as_ref().and_then(|s| s.packet_count), Some(0));
    let dir = tempfile::tempdir()?;
    let file = fetch(&cluster, &job, dir.path()).await?;
    capture_files::wireshark_accepts(&file)?;
    assert_eq!(capture_files::packets(&file)?.len(), 0);
    objects::delete_job(&cluster.client, &job).await
}

#[tokio::test]
async fn tap_with_a_running_analyzer_is_active() -> Result<()> {
    let cluster = cluster().await?;
    let api = objects::taps(&cluster.client);
    let tap = objects::wait_until(
        "tap active",
        SOON,
        async || Ok(api.get(TAP).await?),
        |t| t.status.as_ref().and_then(|s| s.phase) == Some(trawl_api::TapPhase::Active),
    )
    .await?;
    let status = tap.status.context("status")?;
    let healthy = status
        .conditions
        .iter()
        .find(|c| c.type_ == "AnalyzersHealthy")
        .context("AnalyzersHealthy")?;
    assert_eq!(healthy.status, "True");
    assert_eq!(status.matched_targets, Some(1));
    assert_eq!(status.targets[0].node_name, cluster.node);
    assert_eq!(status.targets[0].interface, cluster.mirror_iface);
    Ok(())
}

#[tokio::test]
async fn node_interface_is_captured_without_cutting_off_the_node() -> Result<()> {
    let cluster = cluster().await?;
    let name = "node-interface";
    let tap = objects::create_node_tap(&cluster.client, name, &cluster.node, "eth0").await?;
    let api = objects::taps(&cluster.client);
    objects::wait_until(
        "node tap reports",
        SOON,
        async || Ok(api.get(name).await?),
        reports,
    )
    .await?;
    let mut request = request(&cluster, Some("udp dst port 7003"), WINDOW, "1Mi");
    request.tap = name;
    let job = start(&cluster, &request).await?;
    let socket = UdpSocket::bind((var("HOST_IP")?, 0))?;
    let node = (var("NODE_IP")?, 7003);
    for n in 0..25u64 {
        socket.send_to(&n.to_be_bytes(), (node.0.as_str(), node.1))?;
    }
    let job = complete(&cluster, &job).await?;
    assert_eq!(job.status.as_ref().and_then(|s| s.packet_count), Some(25));
    assert_eq!(
        job.status.as_ref().and_then(|s| s.resolved_interface.as_deref()),
        Some("eth0")
    );
    let dir = tempfile::tempdir()?;
    let file = fetch(&cluster, &job, dir.path()).await?;
    capture_files::wireshark_accepts(&file)?;
    let numbers: Vec<_> = capture_files::packets(&file)?
        .iter()
        .map(|p| p[42..50].to_vec())
        .collect();
    assert_eq!(
        numbers,
        (0..25u64).map(|n| n.to_be_bytes().to_vec()).collect::<Vec<_>>()
    );
    objects::delete_job(&cluster.client, &job).await?;
    api.delete(name, &Default::default()).await?;
    objects::nothing_left_of(
        &cluster.client,
        "trawl.cloud/tap-uid",
        &tap.metadata.uid.context("uid")?,
    )
    .await
}
