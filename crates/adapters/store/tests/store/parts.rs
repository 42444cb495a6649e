//! Multipart uploads: retries after faults, and the removal of unfinished uploads.

use std::sync::atomic::Ordering;

use super::proxy::{CuttingProxy, Unconditional, ignoring_conditions};
use super::versions::request;
use super::*;

/// Identifiers of unfinished uploads of the capture below the prefix. MinIO lists them only for a whole key.
async fn unfinished(prefix: &str) -> Vec<String> {
    let (bucket, prefix) = (
        env("S3_BUCKET"),
        format!("{prefix}/capture.pcapng").replace('/', "%2F"),
    );
    let (status, text) = request("admin", "GET", &format!("/{bucket}?prefix={prefix}&uploads="), "").await;
    assert_eq!(status, 200, "{text}");
    let ids = text.split("<UploadId>").skip(1);
    ids.map(|rest| rest.split('<').next().unwrap().to_owned())
        .collect()
}

/// An upload of five parts whose first attempt failed in the third, where `cuts` connections are cut. The attempt uses up
/// one or two cuts, because it repeats a request that was not sent completely.
async fn interrupted_upload(
    stores: &TestStore,
    cuts: u64,
) -> (
    trawl_store::Upload,
    CuttingProxy,
    Vec<u8>,
    tempfile::NamedTempFile,
) {
    let proxy = CuttingProxy::start(20 * MIB as u64, cuts).await;
    let config = S3Config {
        endpoint: proxy.endpoint.clone(),
        ..s3_config()
    };
    let store = s3_store(config, credentials_of("runner"));
    // Probes the store before the upload, with one retry: MinIO may close the connection after it has refused the probe,
    // so that the next request fails. The runner retries too.
    if store.multipart_obstacle().await != Ok(None) {
        assert_eq!(store.multipart_obstacle().await, Ok(None));
    }
    let (file, hash, bytes) = file(33 * MIB);
    let key = stores.key("capture.pcapng");
    let mut upload = store
        .upload(&key, file.path(), bytes.len() as u64, &hash)
        .unwrap();
    let first = upload.attempt().await;
    assert!(
        first.as_ref().is_err_and(StoreError::is_retryable) && proxy.cut.load(Ordering::Relaxed) > 0,
        "was not cut: {first:?}"
    );
    (upload, proxy, bytes, file)
}

/// Repeats the upload until it succeeds.
async fn finish(upload: &mut trawl_store::Upload) {
    for _ in 0..3 {
        match upload.attempt().await {
            Ok(_) => return,
            Err(error) => assert!(error.is_retryable(), "{error}"),
        }
    }
    panic!("only two connections are cut");
}

#[tokio::test(flavor = "multi_thread")]
async fn broken_connection_repeats_one_part_only() {
    let stores = s3();
    let (mut upload, proxy, bytes, _file) = interrupted_upload(&stores, 2).await;
    assert_eq!(unfinished(&stores.prefix).await.len(), 1);
    finish(&mut upload).await;
    assert_eq!(proxy.cut.load(Ordering::Relaxed), 2);
    let sent = proxy.sent.load(Ordering::Relaxed) as usize;
    assert!(sent < (33 + 2 * 8 + 1) * MIB, "{sent} bytes were sent");
    assert!(content(&stores.operator, &stores.key("capture.pcapng")).await == bytes);
    assert_eq!(unfinished(&stores.prefix).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn aborted_upload_leaves_no_parts() {
    let stores = s3();
    let (mut upload, proxy, _, _file) = interrupted_upload(&stores, 3).await;
    assert_eq!(unfinished(&stores.prefix).await.len(), 1);
    assert!(proxy.cut.load(Ordering::Relaxed) < 3, "nothing is left to break");
    upload.abort().await.unwrap();
    assert_eq!(proxy.cut.load(Ordering::Relaxed), 3);
    let absent = stores.operator.head(&stores.key("capture.pcapng")).await;
    assert!(matches!(absent, Err(StoreError::NotFound { .. })), "{absent:?}");
    assert_eq!(unfinished(&stores.prefix).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn operator_removes_unfinished_uploads_of_a_killed_runner() {
    let stores = s3();
    let key = stores.key("capture.pcapng");
    for with_the_object in [true, false] {
        for _ in 0..2 {
            drop(interrupted_upload(&stores, 2).await);
        }
        assert_eq!(unfinished(&stores.prefix).await.len(), 2);
        for store in [&stores.runner, &stores.gateway] {
            let refused = store.abort_uploads(&key, u64::MAX).await;
            assert!(matches!(refused, Err(StoreError::Denied { .. })), "{refused:?}");
        }
        let other = stores.key("capture.pcapng.other");
        stores.operator.abort_uploads(&other, u64::MAX).await.unwrap();
        assert_eq!(unfinished(&stores.prefix).await.len(), 2, "of another key");
        if with_the_object {
            stores.operator.delete(&key).await.unwrap();
        } else {
            stores.operator.abort_uploads(&key, u64::MAX).await.unwrap();
        }
        assert_eq!(unfinished(&stores.prefix).await, [""; 0]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restarts_an_upload_that_the_store_has_lost() {
    let stores = s3();
    let (mut upload, _proxy, bytes, _file) = interrupted_upload(&stores, 2).await;
    let key = stores.key("capture.pcapng");
    stores.operator.abort_uploads(&key, u64::MAX).await.unwrap();
    finish(&mut upload).await;
    assert!(content(&stores.operator, &key).await == bytes);
    assert_eq!(unfinished(&stores.prefix).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_runner_can_begin_an_upload() {
    let stores = s3();
    for store in [&stores.operator, &stores.gateway] {
        let (file, hash, _) = file(9 * MIB);
        let put = put_file(
            store,
            &stores.key("capture.pcapng"),
            file.path(),
            9 * MIB as u64,
            &hash,
        )
        .await;
        assert!(matches!(put, Err(StoreError::Denied { .. })), "{put:?}");
    }
    assert_eq!(unfinished(&stores.prefix).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn detects_a_server_that_ignores_conditions_before_the_upload() {
    let stores = s3();
    let store = ignoring_conditions(Unconditional::Everywhere).await;
    let found = store.check_conditional_writes().await;
    assert!(
        matches!(&found, Err(StoreError::Invalid { problem, .. }) if problem.contains("If-None-Match")),
        "{found:?}"
    );
    // The upload of a large file makes the check by itself.
    let (file, hash, _) = file(9 * MIB);
    let key = stores.key("capture.pcapng");
    let put = put_file(&store, &key, file.path(), 9 * MIB as u64, &hash).await;
    assert!(matches!(put, Err(StoreError::Invalid { .. })), "{put:?}");
    assert_eq!(stores.operator.list(&stores.prefix).await.unwrap(), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn sends_large_files_in_one_request_without_conditional_multipart() {
    let stores = s3();
    let store = ignoring_conditions(Unconditional::OnCompletion).await;
    store.check_conditional_writes().await.unwrap();
    let (file, hash, bytes) = file(9 * MIB);
    let key = stores.key("capture.pcapng");
    put_file(&store, &key, file.path(), 9 * MIB as u64, &hash)
        .await
        .unwrap();
    assert!(content(&stores.operator, &key).await == bytes);
    let tag = stores.operator.head(&key).await.unwrap().etag.unwrap();
    assert!(!tag.contains('-'), "{tag} is the tag of a multipart upload");
    // Other tests use the same probe object.
    let mut left = unfinished(trawl_store::PROBE_KEY).await;
    let still_left = async || {
        let now = unfinished(trawl_store::PROBE_KEY).await;
        left.retain(|id| now.contains(id));
        left.clone()
    };
    trawl_fixtures::wait::until("the probe's uploads are aborted", still_left, Vec::is_empty).await;
}
