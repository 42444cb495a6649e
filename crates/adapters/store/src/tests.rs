//! What every kind of request makes of errors and of wrong listings, over real connections.

use futures::TryStreamExt;

use super::*;
use crate::test_server::{KEY, Server, error};

/// The error of each kind of request, from a server that always gives this response.
async fn errors(status: u16, code: &'static str) -> Vec<StoreError> {
    let server = Server::start(move |_, _| (status, error(code))).await;
    let (store, key) = (&server.store, Key::parse(KEY).unwrap());
    let s3 = store.s3().unwrap();
    let versions = store.list_versions("captures").unwrap();
    let errors = tokio::join!(
        async { store.put_if_absent(KEY, "x".into()).await.map(drop) },
        async { store.get(KEY).await.map(drop) },
        async { store.head(KEY).await.map(drop) },
        async { store.list("captures").await.map(drop) },
        async { versions.try_collect::<Vec<_>>().await.map(drop) },
        async { s3.begin(&key).await.map(drop) },
        s3.abort(&key, "upload"),
        store.delete(KEY),
    );
    <[_; 8]>::from(errors).map(Result::unwrap_err).into()
}

#[tokio::test]
async fn passing_errors_are_retryable_whatever_their_status() {
    for (status, code) in [
        (400, "RequestTimeout"),
        (307, "TemporaryRedirect"),
        (400, "Throttling"),
    ] {
        for error in errors(status, code).await {
            assert!(error.is_retryable(), "{code}: {error}");
            assert!(error.to_string().contains(&format!("HTTP {status}")), "{error}");
        }
    }
}

#[tokio::test]
async fn expired_token_is_a_refused_credential() {
    for error in errors(400, "ExpiredToken").await {
        assert!(matches!(error, StoreError::Denied { .. }), "{error}");
        let shown = error.to_string();
        assert!(
            shown.contains("ExpiredToken") && !shown.contains("words"),
            "{shown}"
        );
        assert_eq!(trawl_text::sanitize(&shown), shown);
    }
}

#[tokio::test]
async fn check_of_the_credential_forgives_only_a_missing_permission() {
    for (status, code, passes) in [
        (404, "NoSuchKey", true),
        (403, "AccessDenied", true),
        (400, "ExpiredToken", false),
        (403, "InvalidAccessKeyId", false),
        (403, "SignatureDoesNotMatch", false),
        (404, "NoSuchBucket", false),
        (400, "RequestTimeout", false),
    ] {
        let server = Server::start(move |_, _| (status, error(code))).await;
        let checked = server.store.check_credential().await;
        assert_eq!(checked.is_ok(), passes, "{code}: {checked:?}");
    }
}

#[tokio::test]
async fn wrong_region_names_the_region_of_the_bucket() {
    for (status, code) in [(301, "PermanentRedirect"), (400, "AuthorizationHeaderMalformed")] {
        for error in errors(status, code).await {
            let shown = error.to_string();
            assert!(!error.is_retryable(), "{shown}");
            assert!(
                shown.contains(code) && shown.contains("region eu-west-1"),
                "{shown}"
            );
        }
    }
}

#[tokio::test]
async fn only_an_error_about_locks_hints_at_object_lock() {
    for (code, hints) in [("InvalidRequest", true), ("AuthorizationHeaderMalformed", false)] {
        let server = Server::start(move |_, _| (400, error(code))).await;
        let put = server
            .store
            .put_locked_if_absent(KEY, "x".into(), jiff::Timestamp::now());
        let shown = put.await.unwrap_err().to_string();
        assert_eq!(shown.contains("object lock"), hints, "{shown}");
    }
}

#[tokio::test]
async fn locked_version_refused_with_400_hints_at_object_lock() {
    let server = Server::start(|line, _| match line.starts_with("GET") {
        true => {
            let version = format!("<Version><Key>{KEY}</Key><VersionId>1</VersionId></Version>");
            (200, format!("<ListVersionsResult>{version}</ListVersionsResult>"))
        }
        false => (400, error("InvalidRequest")),
    })
    .await;
    let shown = server.store.delete(KEY).await.unwrap_err().to_string();
    assert!(shown.contains("object lock"), "{shown}");
}

#[tokio::test]
async fn new_multipart_upload_has_a_content_length() {
    let begun = "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>";
    let server = Server::start(|_, _| (200, begun.into())).await;
    let key = Key::parse(KEY).unwrap();
    assert_eq!(server.store.s3().unwrap().begin(&key).await.unwrap(), "u");
}

fn page(keys: &[&str], rest: &str) -> (u16, String) {
    let time = "<LastModified>2026-01-01T00:00:00.000Z</LastModified>";
    let entry = |key| format!("<Contents><Key>{key}</Key><Size>1</Size>{time}</Contents>");
    let entries: String = keys.iter().map(entry).collect();
    (
        200,
        format!("<ListBucketResult>{entries}{rest}</ListBucketResult>"),
    )
}

/// The keys below `a/b` from the beginning, by each kind of listing.
async fn listings(store: &Store) -> [Result<Vec<String>, StoreError>; 3] {
    let keys = |objects: Vec<ObjectInfo>| objects.into_iter().map(|object| object.key).collect();
    let after = store.list_after("a/b", "a/b").unwrap();
    [
        store.list("a/b").await.map(keys),
        store.list_from("a/b", "a/b", 10).await.map(keys),
        after.map_ok(|object| object.key).try_collect().await,
    ]
}

#[tokio::test]
async fn listing_from_the_beginning_sends_no_marker() {
    let server = Server::start(|line, _| match line {
        _ if line.contains("start-after") => page(&[], ""),
        _ if line.contains("continuation-token=next") => page(&["a/b/2"], ""),
        _ => page(
            &["a/b/1"],
            "<IsTruncated>true</IsTruncated><NextContinuationToken>next</NextContinuationToken>",
        ),
    })
    .await;
    for listed in listings(&server.store).await {
        assert_eq!(listed.unwrap(), ["a/b/1", "a/b/2"]);
    }
}

#[tokio::test]
async fn wrong_listing_is_an_error_and_never_empty() {
    for response in [
        (200, "<html><body>Please log in</body></html>".to_owned()),
        (200, error("InternalError")),
        page(&[], "<IsTruncated>true</IsTruncated>"),
        page(&["a/c/1"], ""),
        page(
            &[],
            "<IsTruncated>true</IsTruncated><NextContinuationToken>same</NextContinuationToken>",
        ),
    ] {
        let given = response.clone();
        let server = Server::start(move |_, _| given.clone()).await;
        let listed = tokio::time::timeout(Duration::from_secs(120), listings(&server.store));
        for listed in listed.await.expect("the listing ends") {
            assert!(listed.is_err(), "{response:?}: {listed:?}");
        }
    }
}

#[tokio::test]
async fn directory_that_has_vanished_is_not_empty() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().to_str().unwrap().into();
    let config = StoreConfig {
        profile: "test".into(),
        backend: StoreBackend::Directory(trawl_config::store::DirectoryConfig { path }),
    };
    let store = Store::open(&config, directory.path()).unwrap();
    assert_eq!(store.list("a/b").await.unwrap(), []);
    drop(directory);
    for listed in listings(&store).await {
        assert!(listed.is_err(), "{listed:?}");
    }
}

#[tokio::test]
async fn directory_of_a_capture_goes_with_its_last_object() {
    let root = tempfile::tempdir().unwrap();
    let store = Store {
        backend: Arc::new(Backend::Directory(
            directory::Directory::open(root.path()).unwrap(),
        )),
    };
    let keys = ["captures/ns/uid/capture.pcapng", "captures/ns/uid/manifest.json"];
    for key in keys {
        store.put_if_absent(key, "x".into()).await.unwrap();
    }
    for (key, left) in keys.into_iter().zip([1, 0]) {
        store.delete(key).await.unwrap();
        assert_eq!(root.path().join("captures/ns").read_dir().unwrap().count(), left);
    }
}
