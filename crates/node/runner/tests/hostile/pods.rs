//! The names of pods, from a stand-in for the worker into the signed file, as tshark reads it.

use std::fs;
use std::process::Command;
use std::time::Duration;

use axum::{Json, Router, routing};
use jiff::Timestamp;
use trawl_artifact::keys;
use trawl_pods::sync::PATH;
use trawl_pods::{Assignment, PodTable};
use trawl_serve::tls;

use crate::fake_captured::{FIRST_NS, Scenario};
use crate::job::TestJob;

/// The IPv4 server changes its pod between the packets 0 and 2.
fn table() -> PodTable {
    let at = |packet: u64| Timestamp::from_nanosecond((FIRST_NS + packet).into()).unwrap();
    let mut table = PodTable::default();
    let others = (0..1500).map(|host| (format!("fd00::{host}"), "other/pod", 0, None));
    for (address, pod, from, until) in others.chain([
        ("192.0.2.1".into(), "shop/web", 0, None),
        ("2001:db8:2::1".into(), "shop/db", 0, None),
        ("198.51.100.1".into(), "shop/old", 0, Some(1)),
        ("198.51.100.1".into(), "shop/new", 1, None),
    ]) {
        table.insert(Assignment {
            address: address.parse().unwrap(),
            pod: pod.parse().unwrap(),
            from: at(from),
            until: until.map(at),
        });
    }
    table.confirm(at(0)..=at(9));
    table
}

async fn capture_with(worker: Router) -> TestJob {
    let job = TestJob::new();
    let (directory, listener) = (
        job.path("worker"),
        tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap(),
    );
    let issued = rcgen::generate_simple_self_signed(["trawl-worker".into()]).unwrap();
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
    let certificate = tls::load(tls::Files::in_directory(&directory), tls::HTTP1)
        .await
        .unwrap();
    let server = tls::server(listener, certificate, Duration::ZERO, std::future::pending());
    tokio::spawn(server.serve(worker.into_make_service()));
    job.serve(Scenario::Succeeds { packets: 3 });
    assert_eq!(job.run().await, 0);
    assert_eq!(job.records().1.sha256, Some(job.artifact().1.sha256));
    job
}

#[tokio::test]
async fn tshark_shows_the_pods_of_the_signed_file() {
    let changes = async |body: String| Json(table().changes(1, serde_json::from_str(&body).unwrap(), None));
    let job = capture_with(Router::new().route(PATH, routing::post(changes))).await;
    let output = Command::new("tshark")
        .args("-N n -T fields -e ip.host -e ipv6.host -r".split(' '))
        .arg(
            job.path("store")
                .join(keys::capture_key("trawl-system", "job-uid")),
        )
        .output()
        .unwrap();
    assert_eq!(
        Vec::from_iter(String::from_utf8_lossy(&output.stdout).split_whitespace()),
        [
            "shop/web,198.51.100.1",
            "2001:db8:1::1,shop/db",
            "shop/web,198.51.100.1"
        ],
        "{output:?}"
    );
}

#[tokio::test]
async fn capture_is_stored_without_names_when_the_worker_fails() {
    let comments = capture_with(Router::new()).await.artifact().1.file.comments;
    assert!(comments[0].starts_with("trawl pods not named: "), "{comments:?}");
}
