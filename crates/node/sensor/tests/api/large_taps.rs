//! The sensor of a tap on many nodes.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::http::StatusCode;
use axum::{Json, Router, routing};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::api::Patch;
use parking_lot::Mutex;
use serde_json::json;
use trawl_api::NetworkTap;
use trawl_config::pods::{SensorSource, tap_notes_name};
use trawl_fixtures::wait;
use trawl_lifecycle::tap::relay::{PATH, Report, Stored};
use trawl_sensor::Timing;
use trawl_serve::tls;

use crate::support::{Captured, TestCluster};
use crate::{script, short_timers, start_sensor};

/// A worker that stores nothing, but confirms reports until it is broken.
#[derive(Default)]
struct Worker {
    reports: Mutex<Vec<Report>>,
    is_broken: AtomicBool,
}

impl Worker {
    async fn start(cluster: &TestCluster) -> Arc<Self> {
        let directory = cluster.dir.path().join("worker");
        let issued = rcgen::generate_simple_self_signed(["trawl-worker".into()]).unwrap();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        fs::create_dir(&directory).unwrap();
        for (name, text) in [
            ("ca.crt", issued.cert.pem()),
            ("tls.crt", issued.cert.pem()),
            ("tls.key", issued.signing_key.serialize_pem()),
            ("address", listener.local_addr().unwrap().to_string()),
            ("token", "token".into()),
        ] {
            fs::write(directory.join(name), text).unwrap();
        }
        let worker = Arc::new(Self::default());
        let served = worker.clone();
        let receive = async move |body: String| {
            served.reports.lock().push(serde_json::from_str(&body).unwrap());
            match served.is_broken.load(Ordering::SeqCst) {
                true => Err(StatusCode::SERVICE_UNAVAILABLE),
                false => Ok(Json(Stored { at: None })),
            }
        };
        let router = Router::new().route(PATH, routing::post(receive));
        let certificate = tls::load(tls::Files::in_directory(&directory), tls::HTTP1)
            .await
            .unwrap();
        let server = tls::server(listener, certificate, Duration::ZERO, std::future::pending());
        tokio::spawn(server.serve(router.into_make_service()));
        worker
    }

    async fn wait_for_more_reports(&self) {
        let count = async || self.reports.lock().len();
        let before = count().await;
        wait::until("further reports", count, |now| *now >= before + 3).await;
    }
}

async fn large_tap() -> TestCluster {
    let mut cluster = TestCluster::new().await;
    cluster.spec.source = SensorSource::NodeInterface;
    let patch = Patch::Merge(json!({"status": {"matchedTargets": 100}}));
    Api::<NetworkTap>::namespaced(cluster.client.clone(), &cluster.namespace)
        .patch_status("mirror", &Default::default(), &patch)
        .await
        .unwrap();
    let notes = json!({"metadata": {"name": tap_notes_name(&cluster.spec.tap.uid)}});
    Api::<ConfigMap>::namespaced(cluster.client.clone(), &cluster.namespace)
        .create(&Default::default(), &serde_json::from_value(notes).unwrap())
        .await
        .unwrap();
    cluster
}

fn timers(relay_patience: Duration) -> Timing {
    Timing {
        heartbeat_interval: Duration::from_millis(50),
        worker_retry: Duration::from_millis(50),
        relay_patience,
        ..short_timers()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_neither_the_tap_nor_its_watched_config_map() {
    let cluster = large_tap().await;
    let config_maps = Api::<ConfigMap>::namespaced(cluster.client.clone(), &cluster.namespace);
    let name = tap_notes_name(&cluster.spec.tap.uid);
    let worker = Worker::start(&cluster).await;
    let captured = Captured::start(&cluster.socket(), script(1, 10, None));
    let (_, stop, task) = start_sensor(&cluster, "pod-1", timers(Duration::MAX));

    wait::until_some("the note", async || {
        config_maps.get(&name).await.ok()?.data?.remove("node-1")
    })
    .await;
    worker.wait_for_more_reports().await;
    let urgent = Vec::from_iter(worker.reports.lock().iter().map(|report| report.urgent));
    assert!(urgent[0] && urgent.contains(&false), "{urgent:?}");
    worker.is_broken.store(true, Ordering::SeqCst);
    worker.wait_for_more_reports().await;
    assert!(cluster.target().await.is_none() && cluster.note().await.is_none());

    stop.cancel();
    task.await.expect("the sensor ends");
    assert!(
        cluster.target().await.is_some(),
        "the last report waits for no worker"
    );
    captured.kill().await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_without_a_worker() {
    let cluster = large_tap().await;
    let captured = Captured::start(&cluster.socket(), script(1, 10, None));
    let (_, stop, task) = start_sensor(&cluster, "pod-1", timers(Duration::from_millis(200)));
    wait::until_some("the report", async || cluster.target().await).await;
    stop.cancel();
    task.await.expect("the sensor ends");
    captured.kill().await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn waits_longer_for_an_overloaded_worker_than_for_an_absent_one() {
    let (cluster, patience) = (large_tap().await, Duration::from_secs(2));
    let worker = Worker::start(&cluster).await;
    worker.is_broken.store(true, Ordering::SeqCst);
    let captured = Captured::start(&cluster.socket(), script(1, 10, None));
    let began = std::time::Instant::now();
    let (_, stop, task) = start_sensor(&cluster, "pod-1", timers(patience));
    wait::until_some("the report", async || cluster.target().await).await;
    assert!(began.elapsed() >= patience * 6);
    assert!(worker.reports.lock().len() < 30, "the pauses grow");
    stop.cancel();
    task.await.expect("the sensor ends");
    captured.kill().await;
    cluster.end().await;
}
