//! Relay in front of two nodes.

use anyhow::ensure;
use trawl_api::DropPoint::Ingress;
use trawl_testbed::hubble::TestHubble;

use super::*;
use crate::relay::{config_of, expect_drop};

const BOTH_CONNECTED: &str = r#"Connection(Ok({"node-1", "node-2"}))"#;
const UNKNOWN: &str = "unknown which nodes are connected";

/// The Relay of the first has both nodes.
async fn two_nodes(number: u8, [first, second]: [&str; 2]) -> Result<(TestHubble, TestHubble)> {
    let other = TestHubble::start_with(number + 1, &format!("--node {second}")).await?;
    let options = format!("--node {first} --other {second}={}", other.address);
    Ok((TestHubble::start_with(number, &options).await?, other))
}

#[tokio::test]
async fn dead_node_does_not_interrupt_the_stream_of_the_others() -> Result<()> {
    let (hubble, other) = two_nodes(10, ["node-1", "node-2"]).await?;
    let mut client = Client::start(config_of(&hubble).await?);
    client.wait(BOTH_CONNECTED).await?;
    other.run("stop peer").await?;
    client.wait("Connection(Err").await?;
    // Four attempts to list the nodes take longer than a Relay may be silent.
    let mut updates = Vec::new();
    for _ in 0..4 {
        updates.push(format!("{:?}", client.wait("").await?));
    }
    ensure!(
        updates.iter().all(|update| update.contains(UNKNOWN)),
        "{updates:#?}"
    );
    hubble.deny(1, 1, Ingress).await?;
    expect_drop(&mut client, 1).await?;
    // A worker that restarts now must know of that drop.
    client.wait("Cursor").await?;

    other.run("cont peer").await?;
    let next = loop {
        let update = format!("{:?}", client.wait("").await?);
        if !update.contains(UNKNOWN) {
            break update;
        }
    };
    ensure!(next == BOTH_CONNECTED, "{next}");
    Ok(())
}

#[tokio::test]
async fn stream_begins_beside_a_dead_node_and_notices_a_dead_relay() -> Result<()> {
    let (hubble, other) = two_nodes(12, ["node-1", "node-2"]).await?;
    let config = config_of(&hubble).await?;
    Client::start(config.clone()).wait(BOTH_CONNECTED).await?;
    other.run("stop peer").await?;
    let mut client = Client::start(config);
    let first = format!("{:?}", client.wait("").await?);
    ensure!(first.contains(UNKNOWN), "{first}");
    hubble.deny(1, 1, Ingress).await?;
    expect_drop(&mut client, 1).await?;

    hubble.run("stop relay").await?;
    client.wait("Hubble Relay does not answer").await?;
    client.wait("Interrupted").await.map(drop)
}

#[tokio::test]
async fn nodes_of_other_clusters_are_ignored() -> Result<()> {
    let (hubble, foreign) = two_nodes(14, ["east/node-1", "west/node-1"]).await?;
    let config = config_of(&hubble).await?;
    let of_cluster = |name: &str| {
        Client::start(RelayConfig {
            cluster: Some(name.into()),
            ..config.clone()
        })
    };
    let (mut east, mut west) = (of_cluster("east"), of_cluster("west"));
    east.wait_connected().await?;
    west.wait_connected().await?;
    foreign.deny(1, 1, Ingress).await?;
    expect_drop(&mut west, 1).await?;
    hubble.deny(2, 1, Ingress).await?;
    expect_drop(&mut east, 2).await?;

    of_cluster("north")
        .wait("no node of the cluster north, only of east, west")
        .await?;
    Client::start(config)
        .wait("several clusters have a node node-1")
        .await
        .map(drop)
}
