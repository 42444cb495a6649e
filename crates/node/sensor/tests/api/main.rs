//! The sensor against a real API server and a scripted captured; `TRAWL_TEST_KUBECONFIG` names the server.

mod archive;
mod large_taps;
mod support;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use jiff::Timestamp;
use support::{Captured, Script, TestCluster};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use trawl_config::pods::{SensorProblem, SensorProblemKind};
use trawl_config::volumes::Volumes;
use trawl_control::Counters;
use trawl_control::client::Client;
use trawl_fixtures::wait;
use trawl_sensor::Timing;
use trawl_sensor::sensor::Sensor;
use trawl_serve::health::Readiness;

/// Short pauses, but no periodic heartbeat: every report has a change as its cause.
fn short_timers() -> Timing {
    Timing {
        heartbeat_interval: Duration::MAX,
        report_check: Duration::from_millis(20),
        interface_poll: Duration::from_millis(20),
        ..Timing::default()
    }
}

/// A sensor as `cli` builds it, and the way to stop it.
fn start_sensor(
    cluster: &TestCluster,
    pod: &str,
    timing: Timing,
) -> (Readiness, CancellationToken, JoinHandle<()>) {
    let readiness = Readiness::waiting_for(&[trawl_sensor::sensor::READY]);
    let sensor = Sensor {
        search_spool_bytes: 16 << 20,
        spec: cluster.spec.clone(),
        volumes: Volumes(cluster.dir.path().into()),
        node: "node-1".into(),
        pod: pod.into(),
        client: cluster.client.clone(),
        captured: Client::new(cluster.socket()),
        readiness: readiness.clone(),
        metrics: Default::default(),
        timing,
    };
    let stop = CancellationToken::new();
    let stopped = stop.clone();
    let task = tokio::spawn(async move { sensor.run(stopped.cancelled()).await.expect("the sensor runs") });
    (readiness, stop, task)
}

fn script(attached_ns: u64, packets: u64, dropped_ring: Option<u64>) -> Arc<Mutex<Script>> {
    let counters = Counters {
        packets,
        bytes: packets * 60,
        dropped_ring,
        dropped_nic: dropped_ring.map(|_| 0),
        ..Counters::default()
    };
    Arc::new(Mutex::new(Script {
        started_ns: attached_ns,
        attached_ns,
        counters,
        ..Script::default()
    }))
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_totals_and_problems_and_detaches_only_a_deleted_tap() {
    let cluster = TestCluster::new().await;
    let first = Captured::start(&cluster.socket(), script(1, 10, None));
    let (readiness, stop, task) = start_sensor(&cluster, "pod-1", short_timers());

    let target = wait::until_some("the first report", async || cluster.target().await).await;
    assert_eq!((target.packets_observed, target.bytes_observed), (10, Some(600)));
    assert_eq!(target.kernel_drops, None, "not measured is absent");
    assert_eq!((target.analyzers.len(), target.analyzers[0].healthy), (1, false));
    assert!(
        target.analyzers[0]
            .reason
            .as_ref()
            .unwrap()
            .contains("set analyzers.zeek.image")
    );
    assert!(target.reporter_instance.starts_with("pod-1/") && target.last_packet_time.is_some());
    let note = wait::until_some("the mode", async || cluster.note().await).await;
    assert_eq!((note.pod.as_str(), note.mode.as_deref()), ("pod-1", Some("copy")));
    assert_eq!(note.refusals, ["zero-copy: not offered"]);
    assert!(readiness.problems().is_empty());

    // captured is killed and comes back without the interface.
    first.kill().await;
    let missing = script(2, 0, Some(0));
    missing.lock().unwrap().missing = true;
    let second = Captured::start(&cluster.socket(), missing.clone());
    let problem = wait::until_some("the problem", async || {
        cluster
            .note()
            .await?
            .problem
            .filter(|p| p.kind == SensorProblemKind::InterfaceMissing)
    })
    .await;
    assert!(
        problem.message.contains("mirror0 does not exist"),
        "{}",
        problem.message
    );
    assert!(readiness.problems()[0].contains("mirror0 does not exist"));

    // The interface comes back; its counters count from zero, the totals do not.
    {
        let mut script = missing.lock().unwrap();
        script.missing = false;
        script.attached_ns = 3;
        script.counters = Counters {
            packets: 4,
            bytes: 240,
            dropped_ring: Some(0),
            dropped_nic: Some(0),
            ..Counters::default()
        };
    }
    let target = wait::until_some("the report after the restart", async || {
        cluster.target().await.filter(|t| t.packets_observed > 10)
    })
    .await;
    assert_eq!((target.packets_observed, target.bytes_observed), (14, Some(840)));
    assert_eq!(target.kernel_drops, Some(0), "zero is zero");

    // captured itself opens an interface again that has a problem. The sensor only reports it.
    missing.lock().unwrap().problem = Some("mirror0 is down".into());
    let other = |p: &SensorProblem| p.kind == SensorProblemKind::Other;
    wait::until_some("the problem of the interface", async || {
        cluster.note().await?.problem.filter(other)
    })
    .await;
    let polls = async || missing.lock().unwrap().polls;
    let before = polls().await;
    wait::until("further polls", polls, |polls| *polls >= before + 20).await;
    {
        let mut script = missing.lock().unwrap();
        assert_eq!((script.attached, script.detached), (1, 0));
        script.problem = None;
        script.counters.packets = 9;
    }
    stop.cancel();
    task.await.expect("the sensor ends");
    assert_eq!(
        cluster.target().await.unwrap().packets_observed,
        19,
        "the last report is written"
    );
    assert_eq!(
        missing.lock().unwrap().detached,
        0,
        "the next pod takes over the history"
    );

    // Another pod goes on from there: its attachment is new, so it adds.
    let later = Timestamp::now().as_nanosecond() as u64 + 60_000_000_000;
    second.kill().await;
    let busy = script(later, 1, None);
    busy.lock().unwrap().active_captures = 1;
    let third = Captured::start(&cluster.socket(), busy.clone());
    let (_, stop, task) = start_sensor(&cluster, "pod-2", short_timers());
    let target = wait::until_some("the new pod's report", async || {
        cluster
            .target()
            .await
            .filter(|t| t.reporter_instance.starts_with("pod-2/"))
    })
    .await;
    assert_eq!(target.packets_observed, 20);
    stop.cancel();
    task.await.expect("the sensor ends");
    assert_eq!(
        busy.lock().unwrap().detached,
        0,
        "a running capture outlives the sensor"
    );
    third.kill().await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn heartbeat_reports_counters_while_nothing_else_changes() {
    let cluster = TestCluster::new().await;
    let script = script(1, 10, None);
    let captured = Captured::start(&cluster.socket(), script.clone());
    let timing = Timing {
        heartbeat_interval: Duration::from_millis(200),
        ..short_timers()
    };
    let (_, stop, task) = start_sensor(&cluster, "pod-1", timing);
    let reported = async || cluster.target().await.map(|target| target.packets_observed);
    for packets in [10, 11, 12] {
        script.lock().unwrap().counters.packets = packets;
        wait::until("a heartbeat", reported, |found| {
            *found == Some(packets.cast_signed())
        })
        .await;
    }
    stop.cancel();
    task.await.expect("the sensor ends");
    captured.kill().await;
    cluster.end().await;
}
