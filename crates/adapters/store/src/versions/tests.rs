//! Deletion from servers without versioning or with wrong listings, over real connections.

use std::sync::{Arc, Mutex};

use super::*;
use crate::test_server::{KEY, Server};

fn list(inner: &str) -> (u16, String) {
    (200, format!("<ListVersionsResult>{inner}</ListVersionsResult>"))
}

fn entry(name: &str, id: &str) -> String {
    format!("<{name}><Key>{KEY}</Key><VersionId>{id}</VersionId></{name}>")
}

fn plain() -> Vec<String> {
    vec![format!("DELETE /bucket/{KEY}")]
}

fn by_id(ids: &[&str]) -> Vec<String> {
    ids.iter()
        .map(|id| format!("DELETE /bucket/{KEY}?versionId={id}"))
        .collect()
}

#[tokio::test]
async fn deletes_plainly_when_versions_cannot_be_listed() {
    let error = |code| format!("<Error><Code>{code}</Code></Error>");
    let objects = "<ListBucketResult></ListBucketResult>".to_owned();
    for (status, body) in [
        (501, error("NotImplemented")),
        (400, error("NotImplemented")),
        (200, objects),
    ] {
        let server = Server::start(move |line, _| match line.starts_with("GET") {
            true => (status, body.clone()),
            false => (204, String::new()),
        })
        .await;
        server.store.delete(KEY).await.unwrap();
        assert_eq!(server.requests("DELETE"), plain());
    }
}

#[tokio::test]
async fn deletes_plainly_when_the_listing_is_empty() {
    let held = Arc::new(Mutex::new(true));
    let server = Server::start(move |line, _| {
        let mut held = held.lock().unwrap();
        match line.split(' ').next() {
            Some("GET") => list(""),
            Some("HEAD") => (if *held { 200 } else { 404 }, String::new()),
            _ => {
                *held = false;
                (204, String::new())
            }
        }
    })
    .await;
    server.store.delete(KEY).await.unwrap();
    assert_eq!(server.requests("DELETE"), plain());
}

#[tokio::test]
async fn deletes_oldest_version_first_and_marker_last() {
    let server = Server::start(|line, _| {
        let next = |id: &str| {
            format!(
                "<IsTruncated>true</IsTruncated><NextKeyMarker>{KEY}</NextKeyMarker>\
                 <NextVersionIdMarker>{id}</NextVersionIdMarker>"
            )
        };
        match line.split(' ').next() {
            Some("GET") if line.contains("&version-id-marker=v%2B2") => {
                list(&[entry("Version", "v+2"), entry("Version", "v1")].concat())
            }
            Some("GET") if line.contains("marker") => (400, String::new()),
            Some("GET") => list(&(entry("DeleteMarker", "m") + &entry("Version", "v+2") + &next("v+2"))),
            Some("HEAD") => (404, String::new()),
            _ => (404, String::new()),
        }
    })
    .await;
    // The list never becomes empty, so the deletion fails.
    let error = server.store.delete(KEY).await.unwrap_err();
    assert!(error.is_retryable(), "{error}");
    assert_eq!(server.requests("DELETE")[..3], by_id(&["v1", "v%2B2", "m"]));
    let pages = server.requests("GET");
    assert_eq!(
        pages[1],
        "GET /bucket?versions=&prefix=captures%2Fns%2Fuid%2Fcapture.pcapng\
         &key-marker=captures%2Fns%2Fuid%2Fcapture.pcapng&version-id-marker=v%2B2"
    );
}

#[tokio::test]
async fn refuses_an_endless_list() {
    let same = format!("<IsTruncated>true</IsTruncated><NextKeyMarker>{KEY}</NextKeyMarker>");
    let other = |n: usize| same.clone() + &format!("<NextVersionIdMarker>{n}</NextVersionIdMarker>");
    let pages: Vec<_> = (0..200).map(other).collect();
    let servers = [
        Server::start(move |_, _| list(&same)).await,
        Server::start(move |_, n| list(&pages[n])).await,
    ];
    for server in servers {
        let error = server.store.delete(KEY).await.unwrap_err();
        assert!(matches!(error, StoreError::Invalid { .. }), "{error}");
        assert_eq!(server.requests("DELETE"), [""; 0]);
    }
}

#[tokio::test]
async fn names_versions_that_the_server_keeps() {
    let server = Server::start(|line, _| match line.split(' ').next() {
        Some("GET") => list(
            &[
                entry("DeleteMarker", "m"),
                entry("Version", "v2"),
                entry("Version", "v1"),
            ]
            .concat(),
        ),
        _ if line.ends_with("=v1") => (403, "<Error><Code>AccessDenied</Code></Error>".into()),
        _ => (204, String::new()),
    })
    .await;
    match server.store.delete(KEY).await {
        Err(StoreError::Remains { key, versions, .. }) => {
            assert_eq!((key.as_str(), versions), (KEY, vec!["v1".to_owned(), "m".into()]));
        }
        other => panic!("{other:?}"),
    }
    assert_eq!(server.requests("DELETE"), by_id(&["v1", "v2"]));
}

#[tokio::test]
async fn refuses_an_oversized_response() {
    let server = Server::start(|_, _| list(&" ".repeat(crate::s3::MAX_RESPONSE))).await;
    let error = server.store.delete(KEY).await.unwrap_err();
    assert!(matches!(error, StoreError::Invalid { .. }), "{error}");
}

#[tokio::test]
async fn errors_of_a_busy_server_are_retryable() {
    for status in [429, 500, 503] {
        let server = Server::start(move |line, _| match line.starts_with("GET") {
            true => list(&entry("Version", "v1")),
            false => (status, String::new()),
        })
        .await;
        let error = server.store.delete(KEY).await.unwrap_err();
        assert!(error.is_retryable(), "{error}");
    }
}
