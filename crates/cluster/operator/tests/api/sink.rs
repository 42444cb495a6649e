//! The audit sink with the certificates that the operator makes, under the rights that it has.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::PostParams;
use serde_json::json;
use tokio::sync::oneshot;
use trawl_audit::{Action, Actor, Decision, Entry, Ledger as _, LocalLedger, Resource, SinkClient};
use trawl_fixtures::wait;
use trawl_operator::audit::sink::{Sink, serve};
use trawl_operator::certificates::audit_sink::Settings;
use trawl_operator::certificates::rotation::RotationTiming;
use trawl_serve::health::Readiness;

use crate::support::test_cluster::TestCluster;

fn download(key: &str) -> Entry {
    Entry {
        recorded_at: jiff::Timestamp::now(),
        action: Action::ArtifactDownload,
        decision: Decision::Allowed,
        reason: "Downloadable".into(),
        message: String::new(),
        actor: Actor::default(),
        resource: Resource::default(),
        request_id: key.into(),
        stable_key: key.into(),
        initiated_by: "trawl-gateway".into(),
        admission: None,
    }
}

/// Brings the caller's Secret into its directory, as the kubelet does.
async fn mount(secrets: &Api<Secret>, directory: &std::path::Path) -> Option<String> {
    let data = secrets
        .get("trawl-audit-client-gateway")
        .await
        .expect("the Secret")
        .data?;
    for key in ["ca.crt", "tls.crt", "tls.key"] {
        std::fs::write(directory.join(key), &data.get(key)?.0).expect("a file");
    }
    Some(String::from_utf8_lossy(&data["tls.crt"].0).into_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_commit_through_every_replica_while_certificates_rotate() {
    let cluster = TestCluster::new().await;
    let secrets: Api<Secret> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    for name in [
        "trawl-audit-tls",
        "trawl-audit-client-gateway",
        "trawl-audit-client-mirror",
    ] {
        let secret = serde_json::from_value(json!({"metadata": {"name": name}})).expect("a Secret");
        // The installation made it already where the roles of the operator come with it.
        let _ = secrets.create(&PostParams::default(), &secret).await;
    }
    let directory = tempfile::tempdir().expect("a directory");
    let (ledger, opened) = LocalLedger::open(directory.path()).expect("a ledger");
    let hour = Duration::from_secs(3600);
    let mut urls = Vec::new();
    for _ in 0..2 {
        let settings = Settings {
            names: vec!["localhost".into()],
            // The certificates begin an hour early, so two thirds are over 8 s from now.
            timing: RotationTiming {
                lifetime: hour / 2 + Duration::from_secs(12),
                propagation: Duration::from_secs(3),
            },
            check_interval: Duration::from_millis(500),
            ..Settings::new(&cluster.namespace)
        };
        let sink = Sink {
            client: cluster.operator_client.clone(),
            ledger: Arc::new(ledger.clone()),
            settings,
            listen: "127.0.0.1:0".parse().expect("an address"),
            readiness: Readiness::default(),
        };
        let (tell, told) = oneshot::channel::<std::net::SocketAddr>();
        let up = move |address| tell.send(address).expect("told");
        tokio::spawn(serve(sink, up, std::future::pending()));
        let address = tokio::time::timeout(wait::TIMEOUT, told).await;
        urls.push(format!(
            "https://localhost:{}",
            address.expect("in time").expect("an address").port()
        ));
    }
    let files = tempfile::tempdir().expect("a directory");
    let first = wait::until_some("the gateway's certificate", async || {
        mount(&secrets, files.path()).await
    })
    .await;
    let clients: Vec<_> = urls
        .iter()
        .map(|url| SinkClient::new(url, files.path()).expect("a client"))
        .collect();
    let (mut commits, mut seen) = (0_u64, vec![first]);
    let begun = std::time::Instant::now();
    while seen.len() < 2 || begun.elapsed() < Duration::from_secs(20) {
        assert!(
            begun.elapsed() < Duration::from_secs(60),
            "no rotation: {} certificates",
            seen.len()
        );
        let now = mount(&secrets, files.path()).await.expect("it stays there");
        if seen.last() != Some(&now) {
            seen.push(now);
        }
        for client in &clients {
            client.commit(download(&commits.to_string())).await.expect("kept");
        }
        commits += 1;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(trawl_audit::verify(&opened.path).expect("whole").records, commits);
    cluster.end().await;
}
