//! Overlays, refreshes, and bad input.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};
use trawl_api::TapPhase::{Active, Degraded};
use trawl_fixtures::oci;
use trawl_testbed::capture_files;
use trawl_testbed::cluster::{Cluster, var};
use trawl_testbed::objects::{JobRequest, delete_job, wait_until};
use trawl_testbed::tap::{ALERT_PORT, Program, TestTap};

use crate::support::*;

const RULE: &str = "alert udp $HOME_NET any -> any 7777 (msg:\"site\"; dsize:>0; sid:7;)\n";
const INVALID_RULE: &str = "alert udp any any -> any any (msg:\"secret\" sid:8;)\n";

fn on_node(path: &str) -> Result<PathBuf> {
    Ok(PathBuf::from(var("DATA_DIR")?).join(path))
}

fn overlay(digest: &str) -> Value {
    json!({"reference": format!("127.0.0.1:1/site@{digest}")})
}

#[tokio::test]
async fn overlay_adds_rules_and_changes_the_configuration() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let site = "%YAML 1.1\n---\nvars.address-groups.PRINTERS: \"[10.9.0.1]\"\n";
    let files = [
        ("local.rules", &*RULE.replace("HOME_NET", "PRINTERS")),
        ("site.yaml", site),
    ];
    let digest = oci::add_files(&on_node("overlays")?, &files);
    let tap = TestTap::create(&cluster, "site", |spec| {
        spec["analyzers"]["suricata"]["customContent"] = overlay(&digest);
    })
    .await?;
    let suricata = &tap.wait_active().await?.targets[0].analyzers[0];
    assert_eq!(
        (suricata.rules_loaded, suricata.custom_content_digest.as_ref()),
        (Some(1), Some(&digest))
    );
    tap.send(0..1, 7777).await?;
    tap.wait_observations("signature", 7777, 1).await
}

#[tokio::test]
async fn skipped_rules_of_an_overlay_are_named_and_the_others_alert() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let indented = " pass udp any any -> any 7777 (msg:\"secret\"; sid:9;)\n";
    let rules = format!("{INVALID_RULE}{indented}{RULE}");
    let digest = oci::add_files(&on_node("overlays")?, &[("site.rules", &rules)]);
    let tap = TestTap::create(&cluster, "skip", |spec| {
        spec["analyzers"]["suricata"]["customContent"] = overlay(&digest);
    })
    .await?;
    let words =
        "skipped 2 rules: sid 8 in site.rules line 1 (invalid), sid 9 in site.rules line 2 (indented)";
    let status = json!(tap.wait_condition(Active, "AnalyzersHealthy", words).await?).to_string();
    ensure!(status.contains(&digest) && !status.contains("secret"), "{status}");
    tap.send(0..1, 7777).await?;
    tap.wait_observations("signature", 7777, 1).await
}

#[tokio::test]
async fn bad_overlay_is_named_and_upstream_keeps_alerting() -> Result<()> {
    let (cluster, layout) = (Cluster::from_env().await?, on_node("overlays")?);
    let mut huge = oci::add_blob(&layout, b"");
    huge["size"] = json!(10_000_000_000u64);
    let rules = format!("# comment\n{RULE}{}", INVALID_RULE.repeat(20));
    let no_alerts =
        "%YAML 1.1\n---\noutputs: [{eve-log: {enabled: yes, filename: eve.json, types: [stats]}}]";
    let cases = [
        (
            "suricata",
            oci::add_files(&layout, &[("site.yaml", no_alerts)]),
            "outputs must keep",
        ),
        (
            "suricata",
            format!("sha256:{}", "0".repeat(64)),
            "overlay sha256:000000000000: not in content.layout, and cannot download it",
        ),
        (
            "suricata",
            oci::add_manifest(&layout, vec![huge]),
            "larger than 256 MiB; make it smaller",
        ),
        (
            "suricata",
            oci::add_files(&layout, &[("site.rules", &rules)]),
            "invalid rule in site.rules, line 3; correct",
        ),
        (
            "zeek",
            oci::add_files(&layout, &[("site.zeek", "\n\nevnt\n")]),
            "error in site.zeek, line 3",
        ),
    ];
    let cluster = &cluster;
    let runs = cases
        .iter()
        .enumerate()
        .map(async |(n, (analyzer, digest, words))| {
            let tap = TestTap::create(cluster, &format!("bad{n}"), |spec| {
                spec["analyzers"][analyzer]["customContent"] = overlay(digest);
            })
            .await?;
            let status = json!(tap.wait_condition(Degraded, "ContentStale", words).await?).to_string();
            ensure!(
                !status.contains("customContentDigest") && !status.contains("secret"),
                "{status}"
            );
            tap.send(0..1, ALERT_PORT).await?;
            tap.wait_decided(1).await
        });
    stream::iter(runs).buffer_unordered(3).try_collect().await
}

#[tokio::test]
async fn refresh_reloads_suricata_restarts_zeek_and_costs_no_packet() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "fresh").await?;
    let (suricata, zeek) = (tap.pid(Program::Suricata)?, tap.pid(Program::Zeek)?);
    let job = start(
        &cluster,
        &JobRequest {
            tap: &tap.name,
            ..request(&cluster, None, "10m", "12Mi")
        },
    )
    .await?;
    let files = [on_node("rules/new.rules")?, on_node("scripts/new.zeek")?];
    fs::write(&files[0], RULE)?;
    fs::write(&files[1], "# new\n")?;
    let mut sent = 0;
    let send_and_look = async || {
        sent += 200;
        tap.send(sent - 200..sent, PORT).await?;
        Ok((
            tap.metric("analyzer_rules{analyzer=\"Suricata\"}").await?,
            tap.pid(Program::Zeek)?,
        ))
    };
    let refreshed = wait_until("refreshed", SOON, send_and_look, |(rules, pid)| {
        *rules == 4.0 && *pid != zeek
    })
    .await;
    files.iter().try_for_each(fs::remove_file)?;
    refreshed?;
    assert_eq!(tap.pid(Program::Suricata)?, suricata);

    // Ends the capture by its size.
    let gap = std::time::Duration::from_micros(100);
    trawl_testbed::traffic::Sender::open(&tap.peer())?.send_numbered(sent..sent + 9000, PORT, 1500, gap)?;
    let job = complete(&cluster, &job).await?;
    let numbers = capture_files::numbers(&stored_file(&job)?)?.numbers;
    ensure!(
        numbers.into_iter().take(sent as usize).eq(0..sent),
        "the capture has a gap"
    );
    delete_job(&cluster.client, &job).await
}

#[tokio::test]
async fn suricata_update_counts_as_fetched_only_when_its_source_answers() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "upd").await?;
    let mut args = tap
        .pod()
        .await?
        .spec
        .and_then(|mut pod| pod.containers.remove(0).args)
        .context("arguments")?;
    let mut spec: Value = serde_json::from_str(&args[2])?;
    // The image can have Suricata's own event rules, which would be counted.
    let arguments = ["--url=file:///tmp/vendor.rules", "--ignore=*-events.rules"];
    spec["analyzers"][0]["settings"]["upstream"] = json!({"suricataUpdate": {"arguments": arguments}});
    args[2] = spec.to_string();
    tap.patch_container(json!({"name": "sensor", "args": args}))
        .await?;
    let status = tap
        .wait_condition(Degraded, "ContentStale", "suricata-update: ")
        .await?;
    assert_eq!(status.targets[0].analyzers[0].upstream_fetched_at, None);
    fs::write(
        format!("/proc/{}/root/tmp/vendor.rules", tap.pid(Program::Suricata)?),
        RULE,
    )?;
    let suricata = &tap.wait_active().await?.targets[0].analyzers[0];
    ensure!(
        suricata.rules_loaded == Some(1) && suricata.upstream_fetched_at.is_some(),
        "{suricata:?}"
    );
    Ok(())
}
