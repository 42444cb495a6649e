//! How the analyzers of a tap get their packets.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use trawl_api::{FeedKind, NetworkTapStatus, TapPhase};
use trawl_testbed::cluster::Cluster;
use trawl_testbed::command::shell;
use trawl_testbed::privileges::privileges;
use trawl_testbed::tap::{ALERT_PORT, Program, TestTap};
use trawl_testbed::traffic::{Sender, frame};
use trawl_traffic::conversation::{Connection, Side, ethernet};

use crate::site::LocalContent;

#[tokio::test]
async fn workers_share_the_flows_and_get_only_what_is_selected() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::create(&cluster, "share", |spec| {
        for analyzer in ["suricata", "zeek"] {
            spec["analyzers"][analyzer]["resources"]["limits"]["cpu"] = json!(3);
        }
        spec["analyzers"]["suricata"]["cutOff"] = json!("1Ki");
        spec["analyzers"]["zeek"]["filter"] = json!(format!("not port {ALERT_PORT}"));
    })
    .await?;
    tap.wait_active().await?;
    let mut sender = Sender::open(&tap.peer())?;
    (8000..8060).try_for_each(|port| sender.send(&frame(0, port, 100)))?;
    // Each has 58 bytes of payload.
    tap.send(0..50, ALERT_PORT).await?;
    tap.wait_decided(18).await?;
    // Each worker writes its log when it is ready, so the last flow may come first.
    for port in 8000..8060 {
        tap.wait_observations("connection", port, 1).await?;
    }

    let counts = |status: &NetworkTapStatus| {
        let analyzers = status.targets[0].analyzers.iter();
        json!(
            analyzers
                .map(|a| (
                    a.feed,
                    a.threads,
                    a.packets,
                    a.packets_filtered,
                    a.packets_cut_off,
                    a.feed_drops
                ))
                .collect::<Vec<_>>()
        )
    };
    let expected = json!([
        ["SharedMemory", 3, 78, null, 32, 0],
        ["SharedMemory", 3, 60, 50, null, 0]
    ]);
    let status = tap
        .wait("all packets are counted", |status| counts(status) == expected)
        .await?;
    assert_eq!(status.phase, Some(TapPhase::Active));
    let connections = tap.observations("connection")?;
    let ports: BTreeSet<_> = connections
        .iter()
        .map(|(_, o)| o["flow"]["destination"]["port"].as_u64())
        .collect();
    assert_eq!((ports.len(), connections.len()), (60, 60));
    let workers: BTreeSet<_> = connections
        .iter()
        .map(|(_, o)| o["flow"]["zeek_uid"].to_string()[..8].to_owned())
        .collect();
    assert_eq!(workers.len(), 3, "{workers:?}");
    Ok(())
}

/// A request with a secret in its URL, and its response.
fn fetch_page(tap: &TestTap) -> Result<()> {
    let mut connection = Connection::new(1);
    let mut packets = connection.open().to_vec();
    packets.push(connection.send(Side::Client, b"GET /a;id=s3cr3t HTTP/1.1\r\nHost: a\r\n\r\n"));
    packets.push(connection.send(Side::Server, b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi"));
    packets.push(connection.acknowledge(Side::Client));
    packets.extend(connection.close());
    let mut sender = Sender::open(&tap.peer())?;
    for (_, packet) in &packets {
        sender.send(&ethernet(packet))?;
    }
    Ok(())
}

#[tokio::test]
async fn tap_without_zeek_has_protocol_records() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let without_zeek = |spec: &mut serde_json::Value| spec["analyzers"]["zeek"]["enabled"] = json!(false);
    let tap = TestTap::create(&cluster, "no-zeek", without_zeek).await?;
    tap.wait_active().await?;
    fetch_page(&tap)?;
    for type_ in ["http", "file"] {
        let search = format!("search --tap {} --type {type_}", tap.name);
        let found = crate::search::wait_found(&cluster, &search, 1).await?;
        let printed = Vec::from_iter(tap.observations(type_)?.into_iter().map(|(_, record)| record));
        ensure!(found.len() == 1 && printed == found, "{printed:?} {found:?}");
        ensure!(!found[0].to_string().contains("s3cr3t"), "{found:?}");
    }
    ensure!(tap.observations("log")?.is_empty());
    Ok(())
}

#[tokio::test]
async fn suricata_writes_all_eve_types_with_every_address_at_home() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::create(&cluster, "all-eve", |spec| {
        spec["analyzers"]["zeek"]["enabled"] = json!(false);
        spec["analyzers"]["homeNetworks"] = json!(["0.0.0.0/0"]);
        spec["analyzers"]["suricata"]["extraLogs"] = json!(["*", "netflow"]);
    })
    .await?;
    tap.wait_active().await?;
    fetch_page(&tap)?;
    tap.wait_observations("log", 80, 1).await?;
    let names = async || {
        let logs = tap.observations("log")?.into_iter();
        Ok(logs.map(|(_, o)| o["details"].to_string()).collect::<String>())
    };
    let details = trawl_testbed::objects::wait_until("both records", crate::support::SOON, names, |all| {
        all.contains(r#""name":"http""#) && all.contains(r#""name":"fileinfo""#)
    })
    .await?;
    ensure!(!details.contains("s3cr3t"), "{details}");
    ensure!(tap.observations("http")?.is_empty() && tap.observations("file")?.is_empty());
    Ok(())
}

#[tokio::test]
async fn content_that_configures_af_packet_gets_a_veth_until_it_stops() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let settings = "%YAML 1.1\n---\naf-packet.0.ring-size: 4096\n";
    let content = LocalContent::create(&cluster, "veth", json!({"site.yaml": settings})).await?;
    let tap = TestTap::create(&cluster, "veth", |spec| {
        spec["analyzers"]["suricata"]["configMap"] = json!({"name": "veth"});
    })
    .await?;
    for (round, (kind, capabilities)) in [(FeedKind::Veth, 1 << 13), (FeedKind::SharedMemory, 0)]
        .into_iter()
        .enumerate()
    {
        let is_settled = |status: &NetworkTapStatus| {
            status.phase == Some(TapPhase::Active)
                && status.targets[0].analyzers[0].feed == Some(kind)
                && tap
                    .pid(Program::Suricata)
                    .and_then(privileges)
                    .is_ok_and(|own| own.capabilities == capabilities)
        };
        let analyzers = tap
            .wait(kind.as_str(), is_settled)
            .await?
            .targets
            .remove(0)
            .analyzers;
        let reason = (kind == FeedKind::Veth).then_some("site.yaml of its content configures af-packet");
        assert_eq!(analyzers[0].feed_reason.as_deref(), reason);
        assert_eq!(privileges(tap.pid(Program::Zeek)?)?.capabilities, 0);
        tap.send(0..1, ALERT_PORT).await?;
        tap.wait_decided(round + 1).await?;
        content.set(json!({"site.yaml": null})).await?;
    }
    Ok(())
}

/// Opens 200,000 connections, of which every 2,000th makes a request that a rule matches.
async fn attack_among_open_connections(tap: &TestTap<'_>) -> Result<()> {
    let mut sender = Sender::open(&tap.peer())?;
    let mut sent = 0;
    for number in 0..200_000 {
        let mut connection = Connection::new(number);
        let mut packets = connection.open().to_vec();
        if number % 2000 == 1999 {
            packets.push(connection.send(Side::Client, b"GET /attack HTTP/1.1\r\nHost: a\r\n\r\n"));
            packets.push(connection.send(Side::Server, b"HTTP/1.1 404 No\r\nContent-Length: 0\r\n\r\n"));
            packets.push(connection.acknowledge(Side::Client));
        }
        for (_, packet) in &packets {
            sender.send(&ethernet(packet))?;
        }
        sent += packets.len();
        if number % 200 == 0 {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    }
    let read = async || tap.metric("analyzer_packets_total{analyzer=\"Suricata\"}").await;
    trawl_testbed::objects::wait_until("Suricata has read all", crate::support::SOON, read, |n| {
        *n == sent as f64
    })
    .await
    .map(drop)
}

#[tokio::test]
async fn open_connections_hide_no_attack_or_the_tap_names_the_cap() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let rule = "alert http any any -> any any (msg:\"attack\"; flow:established; http.uri; content:\"/attack\"; sid:9;)\n";
    let _content = LocalContent::create(&cluster, "attack", json!({"attack.rules": rule})).await?;
    let start = async |name, memory: Option<&str>| {
        let tap = TestTap::create(&cluster, name, |spec| {
            spec["analyzers"]["zeek"]["enabled"] = json!(false);
            spec["analyzers"]["suricata"]["configMap"] = json!({"name": "attack"});
            // The test reads the pod's whole log, which would have a record of each connection.
            spec["analyzers"]["suricata"]["extraLogs"] = json!([]);
            if let Some(memory) = memory {
                for list in ["requests", "limits"] {
                    spec["analyzers"]["suricata"]["resources"][list]["memory"] = json!(memory);
                }
            }
        });
        let tap = tap.await?;
        tap.wait_active().await?;
        attack_among_open_connections(&tap).await?;
        anyhow::Ok(tap)
    };
    let sample = start("ample", None).await?;
    sample.wait_observations("signature", 80, 100).await?;
    assert_eq!(
        sample
            .metric("analyzer_memcap_drops_total{analyzer=\"Suricata\",cap=\"stream.memcap\"}")
            .await?,
        0.0
    );
    sample.wait_active().await?;
    drop(sample);

    let small = start("small", Some("512Mi")).await?;
    let status = small
        .wait_condition(TapPhase::Degraded, "AnalyzerDegraded", "memory")
        .await?;
    let suricata = &status.targets[0].analyzers[0];
    ensure!(
        suricata
            .reason
            .as_ref()
            .context("reason")?
            .contains("raise the memory limit"),
        "{suricata:?}"
    );
    let described = shell("$TRAWLCTL -n trawl-system tap describe small").await?;
    ensure!(
        described.contains("Memcap drops:") && described.contains("SharedMemory"),
        "{described}"
    );
    Ok(())
}
