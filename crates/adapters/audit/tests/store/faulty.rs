//! Commits to a server that the test plays.

use std::collections::HashMap;
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use jiff::Timestamp;
use parking_lot::Mutex;
use trawl_audit::{CheckedLedger, Ledger as _, ObjectLedger};
use trawl_fixtures::wait;

use crate::test_bucket::{TestBucket, entry};

/// Accepts the second PUT of each key after a `RequestTimeout`, replaces objects, and has no object lock.
#[derive(Clone, Default)]
struct Server(Arc<Mutex<HashMap<String, Option<Bytes>>>>);

async fn respond(State(server): State<Server>, method: Method, uri: Uri, body: Bytes) -> Response {
    let mut objects = server.0.lock();
    let modified = [
        ("last-modified", "Thu, 01 Jan 2026 00:00:00 GMT"),
        ("etag", "\"1\""),
    ];
    match (method, uri.query(), objects.get(uri.path()).cloned()) {
        (Method::PUT, _, None) => {
            objects.insert(uri.path().into(), None);
            (
                StatusCode::BAD_REQUEST,
                "<Error><Code>RequestTimeout</Code></Error>",
            )
                .into_response()
        }
        (Method::PUT, ..) => {
            objects.insert(uri.path().into(), Some(body));
            StatusCode::OK.into_response()
        }
        (_, Some("retention="), _) => StatusCode::NOT_IMPLEMENTED.into_response(),
        (_, Some(_), _) => "<ListBucketResult/>".into_response(),
        (_, _, Some(Some(bytes))) => (modified, bytes).into_response(),
        _ => StatusCode::NOT_FOUND.into_response(),
    }
}

async fn ledger(server: &Server) -> ObjectLedger {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let store = TestBucket::shared().store_at(&format!("http://{}", listener.local_addr().unwrap()));
    let routes = axum::Router::new().fallback(respond).with_state(server.clone());
    tokio::spawn(axum::serve(listener, routes).into_future());
    ObjectLedger::new(store, "a", 1, Timestamp::now)
}

#[tokio::test(flavor = "multi_thread")]
async fn one_request_timeout_does_not_fail_a_commit() {
    ledger(&Server::default()).await.commit(entry("1")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn store_that_protects_nothing_gets_no_record() {
    let server = Server::default();
    let ledger = CheckedLedger::new(ledger(&server).await, || panic!("the check has passed"));
    let commit = async || ledger.commit(entry("1")).await.unwrap_err().to_string();
    wait::until("the reason is known", commit, |why| {
        why.contains("replaces existing objects") && why.contains("has no object lock")
    })
    .await;
    ledger.health().await.unwrap_err();
    assert!(
        server
            .0
            .lock()
            .keys()
            .all(|key| key.ends_with(trawl_store::LOCK_PROBE_KEY))
    );
}
