//! Relay in front of a node that is made of Cilium's server code.

use anyhow::ensure;
use serde_json::json;
use trawl_api::DropPoint::Ingress;
use trawl_testbed::command::shell;
use trawl_testbed::hubble::TestHubble;

use super::*;

pub async fn config_of(hubble: &TestHubble) -> Result<RelayConfig> {
    let settings = hubble.run("env").await?;
    let tls = settings
        .lines()
        .find_map(|line| line.strip_prefix("HUBBLE_TLS="))
        .context("no certificates")?;
    config(&format!("https://{}:4245", hubble.address), tls)
}

async fn connected(number: u8) -> Result<(TestHubble, Client)> {
    let hubble = TestHubble::start(number).await?;
    let mut client = Client::start(config_of(&hubble).await?);
    client.wait_connected().await?;
    Ok((hubble, client))
}

pub async fn expect_drop(client: &mut Client, source_port: u16) -> Result<Event> {
    let event = client.wait_drop().await?;
    let flow = event.flow.as_ref().context("no flow")?.to_string();
    ensure!(
        flow == format!("udp 10.9.0.1:{source_port} -> 10.9.0.2:7022") && event.node.as_str() == "node-1",
        "{event:?}"
    );
    Ok(event)
}

#[tokio::test]
async fn sparse_drops_arrive_once_and_do_not_wait_for_the_sort_buffer() -> Result<()> {
    let (hubble, mut client) = connected(1).await?;
    for source_port in 1..=15 {
        hubble.deny(source_port, 1, Ingress).await?;
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
    for source_port in 1..=15 {
        let event = expect_drop(&mut client, source_port).await?;
        ensure!(
            event.observed_at < event.time + Duration::from_secs(3),
            "{event:?}"
        );
    }
    hubble.report(json!({"lost": 1000})).await?;
    client
        .wait("Hubble lost 1000 events on node node-1")
        .await
        .map(drop)
}

#[tokio::test]
async fn resumes_at_the_cursor_after_outages_of_relay_and_client() -> Result<()> {
    let (hubble, mut client) = connected(2).await?;
    hubble.deny(1, 1, Ingress).await?;
    expect_drop(&mut client, 1).await?;
    hubble.run("kill relay").await?;
    client.wait("Interrupted").await?;
    hubble.deny(2, 1, Ingress).await?;
    hubble.run("up").await?;
    expect_drop(&mut client, 2).await?;

    let stored = json!(client.wait_cursor().await?);
    drop(client);
    hubble.deny(3, 1, Ingress).await?;
    let mut client = Client::resume(config_of(&hubble).await?, serde_json::from_value(stored)?);
    ensure!(
        matches!(client.wait("").await?, Update::Connection(Ok(_))),
        "there is no gap"
    );
    client.wait("Replayed").await?;
    expect_drop(&mut client, 3).await.map(drop)
}

#[tokio::test]
async fn overwritten_ring_is_a_gap_and_a_full_one_is_none() -> Result<()> {
    let (hubble, mut client) = connected(3).await?;
    let before = client.wait_cursor().await?;
    hubble.overwrite_ring().await?;
    client.wait_cursor().await?;
    let after = client.wait_cursor().await?;
    Client::resume(config_of(&hubble).await?, before)
        .wait("Hubble has overwritten them")
        .await?;
    let first = Client::resume(config_of(&hubble).await?, after).wait("").await?;
    ensure!(matches!(first, Update::Connection(Ok(_))), "{first:?}");
    Ok(())
}

#[tokio::test]
async fn stream_to_a_restarted_agent_does_not_stay_silent() -> Result<()> {
    let (hubble, mut client) = connected(4).await?;
    client.wait_cursor().await?;
    hubble.run("kill peer").await?;
    client.wait("Connection(Err").await?;
    hubble.run("up --quiet").await?;
    client.wait("its agent has restarted").await?;
    client.wait_cursor().await?;
    hubble.deny(1, 1, Ingress).await?;
    expect_drop(&mut client, 1).await.map(drop)
}

#[tokio::test]
async fn frozen_relay_is_not_connected() -> Result<()> {
    let (hubble, mut client) = connected(5).await?;
    hubble.run("stop relay").await?;
    client.wait("does not answer").await?;
    hubble.deny(1, 1, Ingress).await?;
    hubble.run("cont relay").await?;
    expect_drop(&mut client, 1).await.map(drop)
}

#[tokio::test]
async fn wrong_certificates_and_servers_are_named() -> Result<()> {
    let (hubble, other) = tokio::try_join!(TestHubble::start(6), TestHubble::start(7))?;
    let (good, foreign, mixed) = (
        config_of(&hubble).await?,
        config_of(&other).await?.tls_directory,
        tempfile::tempdir()?,
    );
    shell(&format!(
        "cp {}/ca.crt {}/tls.* {}",
        good.tls_directory.display(),
        foreign.display(),
        mixed.path().display()
    ))
    .await?;
    let with_files = |directory: &std::path::Path| RelayConfig {
        tls_directory: directory.into(),
        ..good.clone()
    };
    // A proxy in front of Relay, which has no permissions of its own.
    let denying = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let denying_url = format!("http://{}", denying.local_addr()?);
    let deny = async || [("content-type", "application/grpc"), ("grpc-status", "7")];
    tokio::spawn(axum::serve(denying, axum::Router::new().fallback(deny)).into_future());
    for (config, words) in [
        (with_files(&foreign), "invalid peer certificate"),
        (with_files(mixed.path()), "certificate"),
        (with_files("/nowhere".as_ref()), "cannot read /nowhere/ca.crt"),
        (
            RelayConfig {
                server_name: "localhost".into(),
                ..good.clone()
            },
            "not valid for name",
        ),
        (
            config(&format!("http://{}:4222", hubble.address), "")?,
            "check its port and its version",
        ),
        (config(&denying_url, "")?, "denied the request"),
    ] {
        let first = Client::start(config).wait("").await?;
        ensure!(
            matches!(&first, Update::Connection(Err(why)) if why.contains(words)),
            "{words}: {first:?}"
        );
    }
    Ok(())
}
