//! The same tests for the local directory and for a real S3 server (environment of `dev/s3 env`).

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use trawl_config::store::{DirectoryConfig, S3Config, StoreBackend, StoreConfig};
use trawl_store::{ObjectInfo, Store, StoreError};

mod http_proxy;
mod parts;
mod permissions;
mod proxy;
mod slow;
mod temporary_credentials;
mod versions;

const MIB: usize = 1024 * 1024;

/// Uploads a file in one attempt, and aborts the upload if that fails.
async fn put_file(
    store: &Store,
    key: &str,
    path: &Path,
    size: u64,
    sha256: &str,
) -> Result<ObjectInfo, StoreError> {
    let mut upload = store.upload(key, path, size, sha256)?;
    let outcome = upload.attempt().await;
    if outcome.is_err() {
        upload.abort().await?;
    }
    outcome
}

/// A store, opened with the credential of each program, and a prefix that no other test uses.
struct TestStore {
    runner: Store,
    operator: Store,
    gateway: Store,
    prefix: String,
    _directory: Option<tempfile::TempDir>,
}

impl TestStore {
    fn key(&self, name: &str) -> String {
        format!("{}/{name}", self.prefix)
    }
}

fn env(name: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set: run dev/test store"))
}

fn s3_config() -> S3Config {
    let ca = std::fs::read_to_string(env("S3_CA"))
        .expect("S3_CA must name a readable PEM file: run dev/test store");
    S3Config {
        endpoint: env("S3_ENDPOINT"),
        bucket: env("S3_BUCKET"),
        region: env("S3_REGION"),
        path_style: true,
        allow_http: false,
        ca_pem: Some(ca),
        proxy: None,
    }
}

fn s3_store(config: S3Config, credentials: PathBuf) -> Store {
    let config = StoreConfig {
        profile: "test".into(),
        backend: StoreBackend::S3(config),
    };
    Store::open(&config, &credentials).expect("a client needs no server")
}

fn credentials_of(program: &str) -> PathBuf {
    PathBuf::from(env("S3_CREDENTIALS")).join(program)
}

fn prefix() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let time = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap()
        .as_nanos();
    format!(
        "captures/test/{}-{time}-{}",
        std::process::id(),
        NEXT.fetch_add(1, Ordering::Relaxed)
    )
}

fn s3() -> TestStore {
    let open = |program| s3_store(s3_config(), credentials_of(program));
    TestStore {
        runner: open("runner"),
        operator: open("operator"),
        gateway: open("gateway"),
        prefix: prefix(),
        _directory: None,
    }
}

fn directory() -> TestStore {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().to_str().unwrap().to_owned();
    let config = StoreConfig {
        profile: "test".into(),
        backend: StoreBackend::Directory(DirectoryConfig { path }),
    };
    let store = Store::open(&config, Path::new("/nonexistent")).unwrap();
    TestStore {
        runner: store.clone(),
        operator: store.clone(),
        gateway: store,
        prefix: prefix(),
        _directory: Some(directory),
    }
}

fn sha256(bytes: &[u8]) -> String {
    use sha2::Digest;
    hex::encode(sha2::Sha256::digest(bytes))
}

async fn content(store: &Store, key: &str) -> Vec<u8> {
    store.get(key).await.unwrap().into_bytes(u64::MAX).await.unwrap()
}

/// Bytes without repetition, so that a misplaced chunk changes them.
fn pattern(length: usize) -> Vec<u8> {
    (0..length).map(|i| (i ^ (i >> 8) ^ (i >> 16)) as u8).collect()
}

async fn reads_back_a_stored_file(stores: TestStore) {
    let bytes = pattern(3 * 1024 * 1024 + 17);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), &bytes).unwrap();
    let key = stores.key("capture.pcapng");
    let size = bytes.len() as u64;
    let put = put_file(&stores.runner, &key, file.path(), size, &sha256(&bytes))
        .await
        .unwrap();
    assert_eq!((put.key.as_str(), put.size), (key.as_str(), size));
    assert!(content(&stores.operator, &key).await == bytes, "content differs");
    assert_eq!(stores.gateway.head(&key).await.unwrap().size, size);
}

/// A file of `length` bytes, its SHA-256 and its content.
fn file(length: usize) -> (tempfile::NamedTempFile, String, Vec<u8>) {
    let bytes = pattern(length);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), &bytes).unwrap();
    (file, sha256(&bytes), bytes)
}

async fn reads_back_files_around_the_multipart_threshold(stores: TestStore) {
    for length in [8 * MIB - 1, 8 * MIB, 8 * MIB + 1, 16 * MIB, 16 * MIB + 1] {
        let (file, hash, bytes) = file(length);
        let key = stores.key(&format!("{length}.pcapng"));
        let put = put_file(&stores.runner, &key, file.path(), length as u64, &hash)
            .await
            .unwrap();
        assert_eq!(put.size, length as u64);
        assert!(content(&stores.operator, &key).await == bytes, "{length}");
    }
}

/// How many write one key at once. SeaweedFS answers the losers one at a time, with pauses of up to 9 s between them.
fn creators() -> u8 {
    if env("S3_SERVER") == "seaweedfs" { 4 } else { 16 }
}

async fn one_of_many_creators_of_a_large_object_succeeds(stores: TestStore) {
    let key = stores.key("capture.pcapng");
    let attempts = (0..creators()).map(|i| {
        let (store, key) = (stores.runner.clone(), key.clone());
        tokio::spawn(async move {
            let bytes = vec![i; 8 * MIB + 1 + usize::from(i)];
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), &bytes).unwrap();
            let (size, hash) = (bytes.len() as u64, sha256(&bytes));
            (i, put_file(&store, &key, file.path(), size, &hash).await)
        })
    });
    let mut winners = vec![];
    for attempt in attempts.collect::<Vec<_>>() {
        match attempt.await.unwrap() {
            (i, Ok(_)) => winners.push(i),
            (_, Err(StoreError::AlreadyExists { .. })) => {}
            (i, Err(other)) => panic!("creator {i}: {other}"),
        }
    }
    assert_eq!(winners.len(), 1, "winners: {winners:?}");
    let stored = content(&stores.operator, &key).await;
    assert!(stored == vec![winners[0]; 8 * MIB + 1 + usize::from(winners[0])]);
}

async fn check_of_conditional_writes_passes_repeatedly(stores: TestStore) {
    for _ in 0..3 {
        stores.runner.check_conditional_writes().await.unwrap();
        assert_eq!(stores.runner.multipart_obstacle().await, Ok(None));
    }
}

async fn page_of_a_listing_includes_its_first_key(stores: TestStore) {
    let mut keys = vec![];
    let mut names = vec!["a/0", "a/1", "a0/0", "b/0", "b/00", "b/a"];
    // SeaweedFS lists the directory `a` before these, against the order of keys. The directories that Trawl lists are UIDs,
    // none of which begins with another.
    if env("S3_SERVER") != "seaweedfs" {
        names.extend(["a-b/0", "a.b/0"]);
    }
    for name in names {
        keys.push(stores.key(name));
        let key = keys.last().unwrap();
        stores
            .runner
            .put_if_absent(key, Bytes::from_static(b"x"))
            .await
            .unwrap();
    }
    keys.sort();
    for (at, from) in keys.iter().enumerate() {
        for limit in [1, 3, 100] {
            let page = stores
                .operator
                .list_from(&stores.prefix, from, limit)
                .await
                .unwrap();
            let found: Vec<_> = page.into_iter().map(|o| o.key).collect();
            assert_eq!(
                found,
                keys[at..(at + limit).min(keys.len())],
                "{limit} from {from}"
            );
        }
    }
    let whole = stores
        .operator
        .list_from(&stores.prefix, &stores.prefix, 100)
        .await
        .unwrap();
    assert_eq!(Vec::from_iter(whole.into_iter().map(|o| o.key)), keys);
    let after_all = stores.key("c");
    let page = stores
        .operator
        .list_from(&stores.prefix, &after_all, 3)
        .await
        .unwrap();
    assert_eq!(page, []);
    // The first key need not exist.
    let between = stores.key("b/0-");
    let page = stores
        .operator
        .list_from(&stores.prefix, &between, 1)
        .await
        .unwrap();
    assert_eq!(page[0].key, stores.key("b/00"));
}

async fn stores_only_the_given_size_of_a_file(stores: TestStore) {
    let bytes = pattern(10_000);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), &bytes).unwrap();
    let key = stores.key("capture.pcapng");
    put_file(&stores.runner, &key, file.path(), 9_000, &sha256(&bytes[..9_000]))
        .await
        .unwrap();
    assert!(content(&stores.operator, &key).await == bytes[..9_000]);
}

async fn refuses_a_file_with_another_hash(stores: TestStore) {
    let key = stores.key("capture.pcapng");
    for length in [22, 9 * MIB] {
        let (file, _, _) = file(length);
        let put = put_file(
            &stores.runner,
            &key,
            file.path(),
            length as u64,
            &sha256(b"something else"),
        )
        .await;
        assert!(
            matches!(
                put,
                Err(StoreError::Invalid { .. } | StoreError::Unreachable { .. })
            ),
            "{put:?}"
        );
        let absent = StoreError::NotFound { key: key.clone() };
        assert_eq!(stores.operator.head(&key).await, Err(absent));
    }
    assert_eq!(stores.operator.list(&stores.prefix).await.unwrap(), []);
}

async fn one_of_many_concurrent_creators_succeeds(stores: TestStore) {
    let key = stores.key("capture.pcapng");
    let attempts = (0..creators()).map(|i| {
        let (store, key) = (stores.runner.clone(), key.clone());
        tokio::spawn(async move { (i, store.put_if_absent(&key, Bytes::from(vec![i; 300_000])).await) })
    });
    let mut winners = vec![];
    for attempt in attempts.collect::<Vec<_>>() {
        match attempt.await.unwrap() {
            (i, Ok(_)) => winners.push(i),
            (_, Err(StoreError::AlreadyExists { .. })) => {}
            (i, Err(other)) => panic!("creator {i}: {other}"),
        }
    }
    assert_eq!(winners.len(), 1, "winners: {winners:?}");
    assert!(content(&stores.operator, &key).await == vec![winners[0]; 300_000]);
}

async fn refuses_to_replace_an_object(stores: TestStore) {
    let key = stores.key("capture.pcapng");
    stores
        .runner
        .put_if_absent(&key, Bytes::from_static(b"first"))
        .await
        .unwrap();
    let big = tempfile::NamedTempFile::new().unwrap();
    let bytes = pattern(24 * 1024 * 1024);
    std::fs::write(big.path(), &bytes).unwrap();
    for again in [
        stores
            .runner
            .put_if_absent(&key, Bytes::from_static(b"second"))
            .await,
        put_file(
            &stores.runner,
            &key,
            big.path(),
            bytes.len() as u64,
            &sha256(&bytes),
        )
        .await,
    ] {
        assert_eq!(again, Err(StoreError::AlreadyExists { key: key.clone() }));
    }
    assert_eq!(content(&stores.operator, &key).await, b"first");
}

async fn reads_exact_ranges_and_refuses_those_beyond_the_end(stores: TestStore) {
    let bytes = pattern(100_000);
    let key = stores.key("capture.pcapng");
    stores
        .runner
        .put_if_absent(&key, Bytes::from(bytes.clone()))
        .await
        .unwrap();
    for (range, expected) in [
        (0..1, 0..1),
        (4_096..65_537, 4_096..65_537),
        (99_990..200_000, 99_990..100_000),
    ] {
        let part = stores.gateway.get_range(&key, range).await.unwrap();
        assert_eq!(
            (part.range.clone(), part.info.size),
            (expected.start as u64..expected.end as u64, 100_000)
        );
        assert!(part.into_bytes(u64::MAX).await.unwrap() == bytes[expected]);
    }
    let beyond = stores
        .gateway
        .get_range(&key, 100_000..100_001)
        .await
        .map(|part| part.range);
    assert!(matches!(beyond, Err(StoreError::Invalid { .. })), "{beyond:?}");
}

async fn missing_object_is_not_found_and_its_deletion_succeeds(stores: TestStore) {
    let key = stores.key("capture.pcapng");
    let absent = StoreError::NotFound { key: key.clone() };
    assert_eq!(stores.operator.head(&key).await, Err(absent.clone()));
    assert_eq!(
        stores.operator.get(&key).await.map(|o| o.range).unwrap_err(),
        absent
    );
    stores.operator.delete(&key).await.unwrap();
    stores
        .runner
        .put_if_absent(&key, Bytes::from_static(b"x"))
        .await
        .unwrap();
    stores.operator.delete(&key).await.unwrap();
    stores.operator.delete(&key).await.unwrap();
    assert_eq!(stores.operator.head(&key).await, Err(absent));
}

async fn lists_exactly_the_objects_below_the_prefix(stores: TestStore) {
    for name in [
        "one/capture.pcapng",
        "one/manifest.json",
        "two/capture.pcapng",
        "one-more/capture.pcapng",
    ] {
        stores
            .runner
            .put_if_absent(&stores.key(name), Bytes::from_static(b"12345"))
            .await
            .unwrap();
    }
    let mut listed = stores.operator.list(&stores.key("one")).await.unwrap();
    listed.sort_by(|a, b| a.key.cmp(&b.key));
    let found: Vec<_> = listed.iter().map(|o| (o.key.clone(), o.size)).collect();
    let expected = ["one/capture.pcapng", "one/manifest.json"].map(|name| (stores.key(name), 5));
    assert_eq!(found, expected);
    assert_eq!(stores.operator.list(&stores.key("three")).await.unwrap(), []);
}

async fn stores_and_reads_an_empty_object(stores: TestStore) {
    let key = stores.key("manifest.json");
    stores.runner.put_if_absent(&key, Bytes::new()).await.unwrap();
    assert_eq!(content(&stores.operator, &key).await, b"");
}

async fn refuses_keys_that_escape_or_hide(stores: TestStore) {
    for key in [
        "", "/a", "a//b", "../a", "a/../b", "a/.b", "a b", "a\nb", "a#1", "a%2Fb", "ä",
    ] {
        let refused = stores.runner.put_if_absent(key, Bytes::new()).await;
        assert!(
            matches!(refused, Err(StoreError::Invalid { .. })),
            "{key:?}: {refused:?}"
        );
    }
}

macro_rules! conformance {
    ($backend:ident: $($test:ident)*) => {
        mod $backend {
            $(#[tokio::test(flavor = "multi_thread")]
            async fn $test() {
                super::$test(super::$backend()).await;
            })*
        }
    };
    ($($test:ident)*) => {
        mod on_a_directory { conformance!(directory: $($test)*); use super::*; }
        mod on_s3 { conformance!(s3: $($test)*); use super::*; }
    };
}

conformance! {
    reads_back_a_stored_file
    reads_back_files_around_the_multipart_threshold
    one_of_many_creators_of_a_large_object_succeeds
    check_of_conditional_writes_passes_repeatedly
    page_of_a_listing_includes_its_first_key
    stores_only_the_given_size_of_a_file
    refuses_a_file_with_another_hash
    one_of_many_concurrent_creators_succeeds
    refuses_to_replace_an_object
    reads_exact_ranges_and_refuses_those_beyond_the_end
    missing_object_is_not_found_and_its_deletion_succeeds
    lists_exactly_the_objects_below_the_prefix
    stores_and_reads_an_empty_object
    refuses_keys_that_escape_or_hide
}

fn web() -> reqwest::Client {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let ca = std::fs::read(env("S3_CA")).unwrap();
    let roots = reqwest::Certificate::from_pem_bundle(&ca).unwrap();
    reqwest::Client::builder().tls_certs_only(roots).build().unwrap()
}

#[tokio::test]
async fn presigned_url_reads_one_object_until_it_expires() {
    let stores = s3();
    let (key, other) = (stores.key("capture.pcapng"), stores.key("manifest.json"));
    stores
        .runner
        .put_if_absent(&key, Bytes::from_static(b"evidence"))
        .await
        .unwrap();
    stores
        .runner
        .put_if_absent(&other, Bytes::from_static(b"other"))
        .await
        .unwrap();
    let link = stores
        .gateway
        .presign_get(&key, None, Duration::from_secs(2))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(format!("{link:?}"), "PresignedUrl(..)");
    let answer = web().get(link.expose()).send().await.unwrap();
    assert_eq!(
        (answer.status().as_u16(), answer.bytes().await.unwrap().as_ref()),
        (200, &b"evidence"[..])
    );
    let moved = link.expose().replace("capture.pcapng", "manifest.json");
    assert_eq!(web().get(moved).send().await.unwrap().status().as_u16(), 403);
    tokio::time::sleep(Duration::from_millis(3_200)).await;
    assert_eq!(
        web().get(link.expose()).send().await.unwrap().status().as_u16(),
        403
    );
}

#[tokio::test]
async fn directory_has_no_presigned_urls() {
    let stores = directory();
    let link = stores
        .gateway
        .presign_get(&stores.key("capture.pcapng"), None, Duration::from_secs(60))
        .await;
    assert_eq!(link, Ok(None));
}

#[tokio::test]
async fn directory_does_not_list_a_file_that_is_being_copied() {
    let stores = directory();
    let root = stores._directory.as_ref().unwrap().path().to_owned();
    let file = tempfile::NamedTempFile::new().unwrap();
    let bytes = pattern(64 * 1024 * 1024);
    std::fs::write(file.path(), &bytes).unwrap();
    let (key, hash) = (stores.key("capture.pcapng"), sha256(&bytes));
    let put = {
        let (store, key, path) = (stores.runner.clone(), key.clone(), file.path().to_owned());
        tokio::spawn(async move { put_file(&store, &key, &path, 64 * 1024 * 1024, &hash).await })
    };
    let mut listings = 0;
    while !put.is_finished() {
        let listed = stores.operator.list(&stores.prefix).await.unwrap();
        assert!(
            listed.iter().all(|o| o.key == key && o.size == 64 * 1024 * 1024),
            "{listed:?}"
        );
        listings += 1;
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    put.await.unwrap().unwrap();
    assert!(listings > 3, "only {listings} listings while the file was copied");
    let left: Vec<_> = std::fs::read_dir(root.join(&stores.prefix))
        .unwrap()
        .map(|e| e.unwrap().file_name())
        .collect();
    assert_eq!(left, ["capture.pcapng"]);
}
