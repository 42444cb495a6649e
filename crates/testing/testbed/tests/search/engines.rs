//! Engines that users bring: a cluster, a shared one, and one with a password and TLS.

use std::fs;

use trawl_fixtures::observations::alert;
use trawl_fixtures::victoria_logs::VictoriaLogs;
use trawl_fixtures::wait;
use trawl_search_engine::EngineArgs;
use trawl_testbed::gateway::search::{client_of, gzip};
use trawl_testbed::gateway::{Certificates, TestEngine};

use crate::faults::Delivery;
use crate::*;

#[tokio::test(flavor = "multi_thread")]
async fn cluster_stores_counts_and_gives_no_partial_answer() {
    let directory = tempfile::tempdir().unwrap();
    let start = |name: &str, flags: &[&str]| VictoriaLogs::start(&directory.path().join(name), flags);
    let mut storage = ["a", "b"].map(|name| start(name, &["-inmemoryDataFlushInterval=1s"]));
    let nodes = format!("-storageNode={},{}", storage[0].address(), storage[1].address());
    let insert = start("insert", &[&nodes, "-select.disable"]);
    let select = start(
        "select",
        &[&nodes, "-insert.disable", "-search.allowPartialResponse"],
    );
    let args = EngineArgs {
        search_insert_url: EngineArgs::at(&insert.url()).unwrap().search_url,
        ..EngineArgs::at(&select.url()).unwrap()
    };
    let client = client_of(&select.url());
    let mut delivery = Delivery::to(Engine::new(&args).unwrap(), 16 << 20);
    delivery.add(3000);
    assert_eq!(delivery.settle().await.lost, 0);
    assert_eq!(found(&client, &Filter::default()).await.len(), 3000);
    let summary = search(&client).alerts(&Filter::default()).await.unwrap();
    assert_eq!(
        (summary.total, summary.rules[0].count, summary.hosts[0].count),
        (30, 30, 30)
    );

    storage[0].kill();
    assert!(all_records(&client, &Filter::default()).await.is_err());
}

#[tokio::test]
async fn other_logs_and_tenants_are_not_found() {
    let engine = TestEngine::start();
    let http = reqwest::Client::builder()
        .no_proxy()
        .tls_certs_only([])
        .build()
        .unwrap();
    let foreign = http.post(format!(
        "{}/insert/jsonline?_stream_fields=observation_type",
        engine.process.url()
    ));
    foreign
        .body(rows([alert(1, ago(600))]))
        .send()
        .await
        .unwrap()
        .error_for_status()
        .unwrap();
    let mut args = EngineArgs::at(&engine.process.url()).unwrap();
    args.search_tenant.account = 12;
    let tenant = Engine::new(&args).unwrap();
    tenant
        .insert(&Sender::Worker, gzip(&rows([alert(2, ago(5))])))
        .await
        .unwrap();
    engine.add([alert(3, ago(5))]).await;
    assert_eq!(found(&engine.client, &Filter::default()).await, [3]);
    assert_eq!(found(&tenant, &Filter::default()).await, [2]);
}

#[tokio::test]
async fn credentials_and_authority_are_read_for_each_request() {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let secret = tempfile::tempdir().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let (certificates, address) = (
        Certificates::create(directory.path()),
        trawl_fixtures::unique::address(),
    );
    let _secure = VictoriaLogs::start(
        &directory.path().join("data"),
        &[
            &format!("-httpListenAddr={address}"),
            "-tls=false,true",
            &format!("-tlsCertFile={}", certificates.cert.display()),
            &format!("-tlsKeyFile={}", certificates.key.display()),
            "-httpAuth.username=trawl",
            "-httpAuth.password=right",
        ],
    );
    let client = Engine::new(&EngineArgs {
        search_credentials_dir: secret.path().into(),
        ..EngineArgs::at(&format!("https://{address}")).unwrap()
    });
    let ask = async || {
        all_records(client.as_ref().unwrap(), &Filter::default())
            .await
            .map(drop)
    };
    fs::write(secret.path().join("ca.crt"), "no PEM").unwrap();
    assert!(matches!(
        ask().await,
        Err(EngineError::Setup { file: "ca.crt", .. })
    ));
    fs::copy(&certificates.ca, secret.path().join("ca.crt")).unwrap();
    fs::write(secret.path().join("password"), "wrong").unwrap();
    wait::until_true("the password is refused", async || {
        matches!(ask().await, Err(EngineError::Credentials(_)))
    })
    .await;
    fs::write(secret.path().join("password"), "right\n").unwrap();
    assert_eq!(ask().await, Ok(()));
}

#[tokio::test]
async fn server_that_answers_everything_is_no_empty_engine() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = client_of(&format!("http://{}", listener.local_addr().unwrap()));
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(async || "")).into_future());
    assert_eq!(
        all_records(&client, &Filter::default()).await,
        Err(EngineError::Malformed)
    );
}

#[tokio::test]
async fn engine_tells_how_far_it_reaches_and_what_it_leaves_free() {
    let mut engine = TestEngine::start();
    engine.process.restart(&[
        "-retentionPeriod=30d",
        "-retention.maxDiskSpaceUsageBytes=100MiB",
        "-storage.minFreeDiskSpaceBytes=2MiB",
    ]);
    assert_eq!(engine.client.usage(ago(0)).await.unwrap().stored_since, None);
    let oldest = ago(86_400);
    engine.add([alert(1, oldest), alert(2, ago(5))]).await;
    // The engine keeps its metrics for a second.
    let usage = wait::until_some("the metrics", async || {
        engine
            .client
            .usage(ago(0))
            .await
            .ok()
            .filter(|usage| usage.disk.is_some())
    })
    .await;
    assert_eq!(
        (usage.stored_since, usage.expected_reach_seconds),
        (Some(oldest), Some(30 * 86_400))
    );
    let disk = usage.disk.unwrap();
    assert!(
        disk.keep_free_bytes == 2 << 20 && (1..100 << 20).contains(&disk.growth_bytes),
        "{disk:?}"
    );
}
