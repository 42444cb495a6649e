//! The alert push against a worker that fails and lies, and rules that Suricata does not load.

#[path = "hostile/rules.rs"]
mod rules;

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use trawl_sensor::Timing;
use trawl_sensor::alerts::AlertQueue;
use trawl_serve::tls;

#[tokio::test]
async fn alerts_stay_in_the_spool_until_all_are_acknowledged() {
    trawl_kube::client::install_crypto();
    let (root, received) = (tempfile::tempdir().unwrap(), Arc::new(Mutex::new(Vec::new())));
    let issued = rcgen::generate_simple_self_signed(["trawl-worker".into()]).unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    for (name, text) in [
        ("ca.crt", issued.cert.pem()),
        ("tls.crt", issued.cert.pem()),
        ("tls.key", issued.signing_key.serialize_pem()),
        ("address", listener.local_addr().unwrap().to_string()),
        ("token", "token".into()),
    ] {
        fs::write(root.path().join(name), text).unwrap();
    }
    let responses = [
        (StatusCode::SERVICE_UNAVAILABLE, r#"{"stored": 2, "rejected": 0}"#),
        (StatusCode::OK, "<html>"),
        (StatusCode::OK, r#"{"stored": 1, "rejected": 0}"#),
        (StatusCode::OK, r#"{"stored": 1, "rejected": 1}"#),
    ];
    let batches = received.clone();
    let worker = axum::Router::new().fallback(async move |batch: String| {
        batches.lock().push(batch);
        responses[batches.lock().len() - 1]
    });
    let certificate = tls::load(tls::Files::in_directory(root.path()), tls::HTTP1)
        .await
        .unwrap();
    tokio::spawn(
        tls::server(listener, certificate, Duration::ZERO, std::future::pending())
            .serve(worker.into_make_service()),
    );

    let open = || AlertQueue::open(&root.path().join("spool"), 8192).unwrap();
    open().add(b"before a restart\n");
    let (queue, stop) = (open(), CancellationToken::new());
    queue.add(b"after it\n");
    queue.add(b"too\nmany\n");
    // A stopped queue tries once, and a busy machine must not cut that attempt short.
    let timing = Timing {
        drain_timeout: Duration::from_secs(60),
        ..Timing::default()
    };
    stop.cancel();
    for _ in 0..=responses.len() {
        queue.push_to_worker(root.path(), timing, &stop).await;
    }
    assert_eq!(*received.lock(), ["before a restart\nafter it\n"; 4]);
    let state = queue.subscribe().borrow().clone();
    assert_eq!((state.acknowledged, state.lost, state.spool_bytes), (1, 3, 0));
}
