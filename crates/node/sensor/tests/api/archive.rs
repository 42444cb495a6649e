//! The sensor's side of the archive of alert flows.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Api, Patch};
use serde_json::json;
use trawl_api::{CapturePolicy, TapType};
use trawl_config::analyzers::AnalyzerSettings;
use trawl_config::pods::{Analyzer, AnalyzerSpec, tap_objects_name};
use trawl_control::ArchiveStatus;
use trawl_policy::orders::{ArmedPolicies, POLICIES_KEY};

use super::*;

/// Publishes a policy with a retention of 30 days, under a ceiling of an hour.
async fn publish_policy(cluster: &TestCluster) {
    let mut policy: CapturePolicy =
        serde_json::from_value(trawl_fixtures::cases::sample("capturepolicy-suricata")).unwrap();
    (policy.spec.tap_ref.name, policy.spec.create_jobs) = ("mirror".into(), Some(false));
    let armed = ArmedPolicies::new(
        vec![&policy],
        TapType::MirrorInterface,
        Default::default(),
        Duration::from_hours(1),
    );
    let patch = Patch::Merge(json!({"data": {POLICIES_KEY: json!(armed).to_string()}}));
    Api::<ConfigMap>::namespaced(cluster.client.clone(), &cluster.namespace)
        .patch(
            &tap_objects_name(&cluster.spec.tap.uid),
            &Default::default(),
            &patch,
        )
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_the_archive_without_a_link() {
    let (cluster, script) = (TestCluster::new().await, script(1, 10, None));
    let captured = Captured::start(&cluster.socket(), script.clone());
    let timing = Timing {
        reason_interval: Duration::ZERO,
        ..short_timers()
    };
    let (_, stop, task) = start_sensor(&cluster, "pod-1", timing);
    assert_eq!(
        wait::until_some("a report", async || cluster.target().await)
            .await
            .archive,
        None
    );

    publish_policy(&cluster).await;
    let archive = async || cluster.target().await?.archive;
    assert_eq!(wait::until_some("the archive", archive).await.events, None);

    script.lock().unwrap().problem = Some("mirror0 is down".into());
    wait::until_some("the note", async || cluster.note().await?.problem).await;
    let heartbeat = cluster.target().await.unwrap().heartbeat_time;
    // The status has whole seconds.
    tokio::time::sleep(Duration::from_secs(1)).await;
    script.lock().unwrap().archive = Some(ArchiveStatus {
        is_open: true,
        events: 3,
        problem: Some("read-only".into()),
        ..ArchiveStatus::default()
    });
    let found = wait::until_some("its events", async || {
        archive().await.filter(|found| found.events == Some(3))
    })
    .await;
    assert_eq!(found.problem.unwrap(), "read-only");
    let report = cluster.target().await.unwrap();
    assert!(report.heartbeat_time > heartbeat);
    assert_eq!(
        report.problems.unwrap()[0].message.as_deref(),
        Some("mirror0 is down")
    );
    stop.cancel();
    task.await.unwrap();
    captured.kill().await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_sensor_archives_every_alert_without_a_control_plane() {
    let (mut cluster, script) = (TestCluster::new().await, script(1, 10, None));
    let captured = Captured::start(&cluster.socket(), script.clone());
    let volumes = Volumes(cluster.dir.path().into());
    publish_policy(&cluster).await;
    let (_, stop, task) = start_sensor(&cluster, "pod-1", short_timers());
    let stored = volumes
        .state()
        .join(tap_objects_name(&cluster.spec.tap.uid))
        .join("policies.json");
    wait::until("stored policies", async || stored.exists(), |yes| *yes).await;
    stop.cancel();
    task.await.unwrap();

    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let config = kube::Config::new(
        format!("http://{}", silent.local_addr().unwrap())
            .parse()
            .unwrap(),
    );
    let client = std::mem::replace(&mut cluster.client, config.try_into().unwrap());
    let settings = AnalyzerSettings {
        image: Some("unused".into()),
        ..AnalyzerSettings::new(Analyzer::Suricata)
    };
    cluster.spec.analyzers = vec![AnalyzerSpec::new(Analyzer::Suricata, settings)];
    let alert = |port: u16| {
        let line = json!({"timestamp": Timestamp::now(), "event_type": "alert", "proto": "TCP", "src_ip": "10.0.0.1",
            "src_port": port, "dest_ip": "10.0.0.2", "dest_port": 443, "alert": {"signature_id": 7, "severity": 1 + port % 2}});
        format!("{line}\n")
    };
    let logs = volumes.logs(Analyzer::Suricata);
    std::fs::create_dir_all(&logs).unwrap();
    std::fs::write(logs.join("eve.json"), String::from_iter((1..=40).map(alert))).unwrap();
    // It stops at once, so the alerts arrive only if it drains its queue.
    let (_, stop, task) = start_sensor(&cluster, "pod-2", short_timers());
    stop.cancel();
    task.await.unwrap();
    let archived = script.lock().unwrap().archived.clone();
    let terms = archived
        .iter()
        .map(|event| (event.terms.rule.severity, event.terms.retention_seconds));
    assert_eq!(Vec::from_iter(terms), [(1, 3600); 20]);
    captured.kill().await;
    cluster.client = client;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sensor_of_a_deleted_tap_detaches_its_interface() {
    let (cluster, script) = (TestCluster::new().await, script(1, 10, None));
    let _captured = Captured::start(&cluster.socket(), script.clone());
    let (_, stop, task) = start_sensor(&cluster, "pod-1", short_timers());
    wait::until_some("a report", async || cluster.target().await).await;
    let taps = Api::<trawl_api::NetworkTap>::namespaced(cluster.client.clone(), &cluster.namespace);
    taps.delete("mirror", &Default::default()).await.unwrap();
    stop.cancel();
    task.await.unwrap();
    assert_eq!(script.lock().unwrap().detached, 1);
}
