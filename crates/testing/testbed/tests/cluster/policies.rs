//! From an alert of Suricata, or a drop at the real Relay, to a verified file that begins before it.

use std::io::Write;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use kube::api::Patch;
use serde_json::{Value, json};
use tokio::time::sleep;
use trawl_api::TriggerType::{HubbleDrop, SuricataAlert};
use trawl_api::{CaptureJob, Decisions, DropPoint, FailureReason};
use trawl_testbed::capture_files;
use trawl_testbed::cluster::Cluster;
use trawl_testbed::command::{KUBECTL, shell};
use trawl_testbed::hubble::{DENIED_PORT, TestHubble};
use trawl_testbed::objects::{self, wait_until};
use trawl_testbed::policy::{
    QUIET_PORT, TestPolicy, begins_before, completed_file, frame_from, trigger_packet,
};
use trawl_testbed::tap::{ALERT_PORT, TRUE_WITHIN, TestTap};
use trawl_testbed::traffic::{Sender, frame};

use crate::support::fetch;

/// The samples capture for minutes, so this ends their first job by its size.
async fn fill(policy: &TestPolicy<'_>) -> Result<CaptureJob> {
    let has_started = |jobs: &Vec<CaptureJob>| {
        jobs.iter()
            .any(|job| job.status.as_ref().is_some_and(|s| s.started_at.is_some()))
    };
    wait_until(
        "a capture",
        TRUE_WITHIN,
        async || policy.jobs().await,
        has_started,
    )
    .await?;
    let mut sender = Sender::open(&policy.tap.peer())?;
    let send = async || {
        // A full link refuses frames.
        (0..2000).for_each(|_| drop(sender.send(&frame(u64::MAX, QUIET_PORT, 1500))));
        policy.jobs().await
    };
    Ok(wait_until("a full file", TRUE_WITHIN, send, |jobs| {
        jobs.iter().all(objects::is_terminal)
    })
    .await?
    .remove(0))
}

async fn node_tap(cluster: &Cluster) -> Result<TestTap<'_>> {
    let on_nodes = |spec: &mut Value| {
        (spec["type"], spec["nodeInterface"]) = ("NodeInterface".into(), spec["mirrorInterface"].take());
    };
    TestTap::create(cluster, "cluster-nodes", on_nodes).await
}

#[tokio::test]
async fn sample_policy_captures_ten_seconds_before_an_alert() -> Result<()> {
    let (cluster, directory) = (Cluster::from_env().await?, tempfile::tempdir()?);
    let tap = TestTap::start(&cluster, "north-south-mirror").await?;
    let policy = TestPolicy::sample(&tap, SuricataAlert, |_| {}).await?;
    for (numbers, pause) in [(0..100, 4), (100..200, 7)] {
        tap.send(numbers, QUIET_PORT).await?;
        sleep(Duration::from_secs(pause)).await;
    }
    // In one burst, so that later packets of the flow are older than the first alert.
    Sender::open(&tap.peer())?.send_numbered(200..210, ALERT_PORT, 100, Duration::ZERO)?;
    let job = fill(&policy).await?;
    let file = fetch(&cluster, &job, directory.path()).await?;
    ensure!(begins_before(&file, 100..200).await?[0] == 100);
    ensure!(
        trigger_packet(&file)
            .await?
            .comment
            .contains("matched by the headers")
    );
    tap.wait_metric("holds_claimed_total", 1.0..=1.0).await?;
    let expected = Decisions {
        matched: 1,
        duplicate: 9,
        ..Decisions::default()
    };
    let status = policy
        .wait("its counts", |s| {
            (s.decisions, s.active_captures) == (Some(expected), Some(0))
        })
        .await?;
    ensure!(status.last_capture_ref.context("no reference")?.name == job.name_any());
    let events = shell(&format!("{KUBECTL} events --for capturepolicy/{}", policy.name)).await?;
    ensure!(events.contains(&job.name_any()), "{events}");
    let records = shell(&format!("grep -rlF {} \"$STATE_DIR/s3/data/$S3_LEDGER_BUCKET/audit/v1/records\" | xargs jq -r 'select(.action == \"capturejob.policy_create\").decision' | sort", job.name_any())).await?;
    ensure!(
        records.split_whitespace().eq(["allowed", "succeeded"]),
        "{records}"
    );
    Ok(())
}

#[tokio::test]
async fn pre_trigger_of_zero_still_holds_the_trigger_packet() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "north-south-mirror").await?;
    let policy = TestPolicy::sample(&tap, SuricataAlert, |spec| {
        spec["capture"]["preTrigger"] = "0s".into();
    })
    .await?;
    tap.send(0..100, QUIET_PORT).await?;
    // A window begins half a second before its event.
    sleep(Duration::from_secs(1)).await;
    policy.trigger(1, 100).await?;
    ensure!(begins_before(&completed_file(&fill(&policy).await?)?, 100..100).await?[0] == 100);
    Ok(())
}

#[tokio::test]
async fn sample_policy_captures_all_drops_of_its_threshold() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = node_tap(&cluster).await?;
    let policy = TestPolicy::sample(&tap, HubbleDrop, |_| {}).await?;
    tap.send(0..50, QUIET_PORT).await?;
    for number in 50..55 {
        policy.trigger(1, number).await?;
    }
    begins_before(&completed_file(&fill(&policy).await?)?, 0..54).await?;
    tap.wait_metric("holds_claimed_total", 1.0..=1.0).await?;
    Ok(())
}

#[tokio::test]
async fn denied_flow_is_captured_inside_an_overlay() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = node_tap(&cluster).await?;
    let policy = TestPolicy::short(&tap, HubbleDrop, "1s").await?;
    let tunnelled = |number| {
        let mut outer = frame(0x0800_0000_0000_0100, 8472, 150);
        outer[26..34].copy_from_slice(&[192, 0, 2, 1, 192, 0, 2, 2]);
        outer[50..].copy_from_slice(&frame_from(2, number, DENIED_PORT));
        outer
    };
    (0..3).try_for_each(|number| Sender::open(&tap.peer())?.send(&tunnelled(number)))?;
    TestHubble::from_env()?.deny(2, 1, DropPoint::Ingress).await?;
    let file = completed_file(&policy.wait_jobs(1).await?[0])?;
    ensure!(
        capture_files::packets(&file)? == [0, 1, 2].map(tunnelled)
            && trigger_packet(&file).await?.position == 2
    );
    Ok(())
}

async fn fails_as_not_on_interface(point: DropPoint, words: &str) -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = node_tap(&cluster).await?;
    let policy = TestPolicy::short(&tap, HubbleDrop, "1s").await?;
    TestHubble::from_env()?.deny(3, 1, point).await?;
    let failure = policy
        .wait_jobs(1)
        .await?
        .remove(0)
        .status
        .and_then(|status| status.failure)
        .context("an empty success")?;
    ensure!(
        failure.reason == FailureReason::FlowNotOnInterface && failure.message.contains(words),
        "{failure:?}"
    );
    Ok(())
}

#[tokio::test]
async fn flow_denied_at_egress_is_no_empty_success() -> Result<()> {
    fails_as_not_on_interface(DropPoint::Egress, "denied at egress").await
}

#[tokio::test]
async fn flow_within_one_node_is_no_empty_success() -> Result<()> {
    fails_as_not_on_interface(DropPoint::WithinNode, "both pods are on this node").await
}

#[tokio::test]
async fn policy_follows_its_hourly_limit_and_a_recreated_tap() -> Result<()> {
    let (cluster, hubble) = (Cluster::from_env().await?, TestHubble::from_env()?);
    let tap = node_tap(&cluster).await?;
    let policy = TestPolicy::short(&tap, HubbleDrop, "1s").await?;
    let limit = Patch::Merge(json!({"spec": {"rateLimit": {"maxCapturesPerHour": 1}}}));
    policy
        .api()
        .patch(&policy.name, &Default::default(), &limit)
        .await?;
    policy.wait_armed().await?;
    policy.trigger(1, 0).await?;
    policy.wait_jobs(1).await?;
    policy.trigger(2, 1).await?;
    policy
        .wait("a refusal", |s| s.decisions.is_some_and(|d| d.rate_limited == 1))
        .await?;
    policy.wait_condition("RateLimited", "is reached until").await?;

    let taps = objects::taps(&cluster.client);
    let again = trawl_api::NetworkTap::new(&tap.name, taps.get(&tap.name).await?.spec);
    taps.delete(&tap.name, &Default::default()).await?;
    policy.wait_condition("TapNotFound", "does not exist").await?;
    hubble.deny(3, 1, DropPoint::Ingress).await?;
    policy
        .wait("its counts", |s| {
            s.decisions
                .is_some_and(|d| (d.matched, d.rate_limited, d.failed) == (1, 1, 1))
        })
        .await?;
    let uid = taps.create(&Default::default(), &again).await?.uid();
    policy.wait("the new tap", |s| s.resolved_tap_uid == uid).await?;
    let log = shell(&format!("{KUBECTL} logs deployment/trawl-worker --tail=100")).await?;
    ensure!(log.contains("RateLimited (") && !log.contains("10.9.0."), "{log}");
    Ok(())
}

#[tokio::test]
async fn drills_prove_both_triggers_and_count_nowhere() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "drill").await?;
    let (on_alerts, on_drops) = (
        TestPolicy::short(&tap, SuricataAlert, "1h").await?,
        TestPolicy::short(&tap, HubbleDrop, "1h").await?,
    );
    let drill = format!(
        "\"$TRAWLCTL\" -n trawl-system policy drill {} 2>&1",
        on_alerts.name
    );
    let silent = shell(&format!("! {drill}")).await?;
    ensure!(
        silent.contains("no packet that the policy's filter would capture"),
        "{silent}"
    );

    let _traffic = tap.background_traffic()?;
    let annotate = format!("{KUBECTL} annotate --overwrite capturepolicy {}", on_drops.name);
    shell(&format!("{annotate} trawl.cloud/drill-every=1h")).await?;
    ensure!(shell(&drill).await?.contains("passed the drill"));
    for policy in [&on_alerts, &on_drops] {
        let status = policy
            .wait_condition("Accepted", "last proved by a drill at")
            .await?;
        ensure!(
            (status.decisions, status.total_captures) == (Some(Decisions::default()), Some(0)),
            "{status:?}"
        );
        let job = policy.wait_jobs(1).await?.remove(0);
        ensure!(job.spec.effective_retention() == Duration::from_secs(3600));
        trigger_packet(&completed_file(&job)?).await?;
    }
    ensure!(
        tap.observations("signature")?.is_empty(),
        "a drill is no detection"
    );
    let unschedule = format!(
        "\"$TRAWLCTL\" -n trawl-system policy drill {} --no-schedule",
        on_drops.name
    );
    shell(&unschedule).await?;
    ensure!(
        !on_drops
            .api()
            .get(&on_drops.name)
            .await?
            .annotations()
            .contains_key("trawl.cloud/drill-every")
    );
    shell(&format!("{KUBECTL} create rolebinding viewer --role trawl-viewer --user viewer --dry-run=client -o json | {KUBECTL} apply -f -")).await?;
    let kubeconfig = tempfile::NamedTempFile::new()?;
    let impersonate = "jq '.users[0].user.as = \"viewer\"'";
    let denied = shell(&format!(
        "{KUBECTL} config view --raw -o json | {impersonate} >{0}; ! KUBECONFIG={0} {drill}",
        kubeconfig.path().display()
    ))
    .await?;
    ensure!(denied.contains("cannot update"), "{denied}");
    let worker = trawl_testbed::node::processes_of_pods("trawl-worker", "", &cluster.node_netns)[0].pid;
    let metrics = shell(&format!(
        "nsenter -t {worker} -n curl -sS --noproxy '*' 127.0.0.1:8081/metrics"
    ))
    .await?;
    ensure!(
        metrics
            .matches("\ntrawl_policy_oldest_proof_timestamp_seconds{")
            .count()
            == 2,
        "{metrics}"
    );
    for (command, words) in [
        (format!("{annotate} trawl.cloud/drill-result=x"), "reserved"),
        (format!("{annotate} trawl.cloud/drill-every=1s"), "10m"),
    ] {
        ensure!(
            shell(&format!("! {command} 2>&1")).await?.contains(words),
            "{command}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn storm_of_equal_alerts_makes_one_capture_and_no_backlog() -> Result<()> {
    const ALERTS: i64 = 100_000;
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "storm").await?;
    let policy = TestPolicy::short(&tap, SuricataAlert, "1s").await?;
    let mut line = json!({
        "event_type": "alert", "timestamp": jiff::Timestamp::now(), "src_ip": "10.9.0.1", "dest_ip": "10.9.0.2",
        "alert": {"signature_id": 1, "severity": 1, "category": "A Network Trojan was detected"},
    });
    let lines = (0..ALERTS).map(|number| {
        line["pcap_cnt"] = number.into();
        line.to_string() + "\n"
    });
    let lines: String = lines.collect();
    let began = Instant::now();
    std::fs::File::options()
        .append(true)
        .open(tap.volume("suricata-logs/files/eve.json")?)?
        .write_all(lines.as_bytes())?;
    // The timeout is for a stall. The whole storm can take minutes in a debug build.
    for count in (1..ALERTS).step_by(20_000).chain([ALERTS]) {
        tap.wait_metric("alerts_acknowledged_total", count as f64..=ALERTS as f64)
            .await?;
    }
    println!("{ALERTS} alerts were decided after {:.1?}", began.elapsed());
    ensure!(tap.metric("spool_bytes").await? == 0.0);
    policy
        .wait("its counts", |s| {
            s.decisions
                .is_some_and(|d| (d.matched, d.duplicate + d.cooldown) == (1, ALERTS - 1))
        })
        .await?;
    policy.wait_jobs(1).await.map(drop)
}
