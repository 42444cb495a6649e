//! The gateway between a real API server and a real S3 server.

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use trawl_fixtures::wait;
use trawl_gateway::http::MAX_STREAMS;
use trawl_testbed::gateway::jobs::sha256;
use trawl_testbed::gateway::s3::S3;
use trawl_testbed::gateway::{Run, Site};

/// These tests run the program itself.
const GATEWAY: Run = Run::Program(env!("CARGO_BIN_EXE_trawl-gateway"));

fn location(response: &reqwest::Response) -> reqwest::Url {
    let text = response.headers()["location"].to_str().expect("text");
    reqwest::Url::parse(text).expect("URL")
}

fn expires(url: &reqwest::Url) -> u64 {
    let pair = url
        .query_pairs()
        .find(|(name, _)| name == "X-Amz-Expires")
        .expect("X-Amz-Expires");
    pair.1.parse().expect("seconds")
}

/// Completes the capture `good` with the bytes `verified`, and then stores a newer version of its object.
async fn store_and_replace(s3: &S3, site: &Site) {
    let uid = s3.ready(site, "good", b"verified").await;
    let key = trawl_artifact::keys::capture_key(&site.namespace, &uid);
    let store = trawl_store::Store::open(&s3.config, &s3.credentials("operator")).expect("store");
    let version = store.head(&key).await.expect("object").version_id;
    let mut status = site.completed(&uid, b"verified");
    status["artifact"]["versionID"] = json!(version.expect("a bucket with versioning"));
    site.status("good", status).await;
    // A credential that may create an object can also overwrite it, which adds a newer version.
    s3.replace(&key, "forged, and longer");
    assert_eq!(store.head(&key).await.expect("object").size, 18);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_download_is_a_short_lived_link_without_the_token() {
    let s3 = S3::from_env(None);
    let site = s3.site(GATEWAY).await;
    site.analyst("ana").await;
    let ana = site.token("ana").await;
    let content = vec![7_u8; 100_000];
    s3.ready(&site, "good", &content).await;

    let granted = site.ask("good", &ana).await;
    assert_eq!(granted.status(), 303);
    assert_eq!(granted.headers()["x-trawl-sha256"], sha256(&content).as_str());
    assert_eq!(granted.headers()["cache-control"], "no-store");
    assert!(granted.headers().contains_key("x-request-id"));
    let url = location(&granted);
    assert_eq!(url.scheme(), "https");
    assert!(!url.as_str().contains(&ana));
    assert_eq!(expires(&url), 300);
    let fetched = site.http().get(url.clone()).send().await.expect("answer");
    assert_eq!(fetched.status(), 200);
    assert!(fetched.bytes().await.expect("body") == content);
    let part = site
        .http()
        .get(url.clone())
        .header("range", "bytes=99990-")
        .send()
        .await
        .expect("answer");
    assert_eq!(
        (part.status().as_u16(), part.bytes().await.expect("body").len()),
        (206, 10)
    );
    let mut forged = url.clone();
    forged.set_path(&url.path().replace("capture.pcapng", "manifest.json"));
    assert_eq!(
        site.http().get(forged).send().await.expect("answer").status(),
        403,
        "the link is for one object"
    );

    let mut soon = site.completed(
        &site
            .jobs()
            .get("good")
            .await
            .expect("job")
            .metadata
            .uid
            .expect("uid"),
        &content,
    );
    soon["retentionDeadline"] = json!((Timestamp::now() + SignedDuration::from_secs(60)).to_string());
    site.status("good", soon).await;
    let last = expires(&location(&site.ask("good", &ana).await));
    assert!((50..=60).contains(&last), "never past the deadline: {last}");

    let signature = url
        .query_pairs()
        .find(|(name, _)| name == "X-Amz-Signature")
        .expect("signature")
        .1
        .into_owned();
    let log = site.end().await;
    assert!(log.contains(r#""delivery":"redirect""#), "{log}");
    assert!(
        !log.contains(&signature) && !log.contains("X-Amz-"),
        "the link is in the log"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_link_expires_and_allows_nothing_else() {
    let s3 = S3::from_env(None);
    let site = s3.site(GATEWAY).await;
    site.analyst("ana").await;
    let ana = site.token("ana").await;
    let content = vec![7_u8; 1000];
    let uid = s3.ready(&site, "good", &content).await;
    // The object outlives its deadline here, since nobody deletes it: what ends is the link alone.
    let mut soon = site.completed(&uid, &content);
    soon["retentionDeadline"] = json!((Timestamp::now() + SignedDuration::from_secs(5)).to_string());
    site.status("good", soon).await;
    let link = location(&site.ask("good", &ana).await);
    let seconds = expires(&link);
    assert!((2..=5).contains(&seconds), "{seconds}");

    // The thief has the link and nothing else.
    let thief = site.http();
    let get = async |url: &reqwest::Url| thief.get(url.clone()).send().await.expect("answer").status();
    assert_eq!(get(&link).await, 200);
    let mut longer = link.clone();
    let query = link.query().expect("query");
    longer.set_query(Some(
        &query.replace(&format!("X-Amz-Expires={seconds}"), "X-Amz-Expires=600"),
    ));
    assert_ne!(longer, link);
    assert_eq!(get(&longer).await, 403, "its time is signed");
    let put = thief
        .put(link.clone())
        .body("forged")
        .send()
        .await
        .expect("answer");
    assert_eq!(put.status(), 403);
    let delete = thief.delete(link.clone()).send().await.expect("answer");
    assert_eq!(delete.status(), 403);

    tokio::time::sleep(std::time::Duration::from_secs(seconds + 1)).await;
    assert_eq!(get(&link).await, 403, "dead");
    let store = trawl_store::Store::open(&s3.config, &s3.credentials("operator")).expect("store");
    let key = trawl_artifact::keys::capture_key(&site.namespace, &uid);
    assert_eq!(
        store.head(&key).await.expect("object").size,
        1000,
        "but the object is there"
    );
    assert_eq!(
        site.ask("good", &ana).await.status(),
        410,
        "and no new link is given"
    );
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_link_names_the_verified_version() {
    let s3 = S3::from_env(None);
    let site = s3.site(GATEWAY).await;
    site.analyst("ana").await;
    let ana = site.token("ana").await;
    store_and_replace(&s3, &site).await;

    let link = location(&site.ask("good", &ana).await);
    let fetched = site.http().get(link.clone()).send().await.expect("answer");
    assert_eq!(fetched.bytes().await.expect("body"), &b"verified"[..]);
    let mut newest = link.clone();
    let pairs = link.query_pairs().filter(|(name, _)| name != "versionId");
    newest.query_pairs_mut().clear().extend_pairs(pairs);
    let answer = site.http().get(newest).send().await.expect("answer");
    assert_eq!(answer.status(), 403, "the version is signed");
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_the_verified_version_on_request() {
    let s3 = S3::from_env(None);
    let site = s3.site(GATEWAY).await;
    site.analyst("ana").await;
    site.stranger("eve").await;
    let (ana, eve) = (site.token("ana").await, site.token("eve").await);
    store_and_replace(&s3, &site).await;

    let ask = |token| {
        site.http()
            .get(site.url("good", "download?stream=true"))
            .bearer_auth(token)
    };
    let whole = ask(&ana).send().await.expect("answer");
    assert_eq!(whole.status(), 200);
    assert_eq!(whole.headers()["x-trawl-sha256"], sha256(b"verified").as_str());
    assert_eq!(whole.bytes().await.expect("body"), &b"verified"[..]);
    let rest = ask(&ana)
        .header("range", "bytes=4-")
        .send()
        .await
        .expect("answer");
    assert_eq!(rest.status(), 206);
    assert_eq!(rest.headers()["content-range"], "bytes 4-7/8");
    assert_eq!(rest.bytes().await.expect("body"), &b"fied"[..]);
    assert_eq!(ask(&eve).send().await.expect("answer").status(), 403);
    assert_eq!(site.gateway.sink.records().len(), 3);
    let log = site.end().await;
    assert!(
        log.contains(r#""delivery":"stream""#) && !log.contains("redirect"),
        "{log}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_beyond_the_limit_wait_for_a_free_place() {
    let s3 = S3::from_env(None);
    let site = s3.site(GATEWAY).await;
    // More than the buffers of the kernel take, so that a response that is not read stays open.
    s3.ready(&site, "good", &vec![7_u8; 16 << 20]).await;
    let http = site.http();
    let ask = async |token: &str| {
        let request = http.get(site.url("good", "download?stream=true"));
        request.bearer_auth(token).send().await.expect("answer")
    };
    let (mut open, mut token) = (Vec::new(), String::new());
    for number in 0..MAX_STREAMS {
        // One user may make ten requests at once.
        if number % 8 == 0 {
            site.analyst(&format!("user{number}")).await;
            token = site.token(&format!("user{number}")).await;
        }
        open.push(ask(&token).await);
        assert_eq!(open[number].status(), 200);
    }
    let refused = ask(&token).await;
    assert_eq!(refused.status(), 429);
    assert!(refused.text().await.expect("body").contains("too many files"));
    assert_eq!(
        site.ask("good", &token).await.status(),
        303,
        "links have no limit"
    );
    drop(open);
    wait::until_true("a place is free", async || ask(&token).await.status() == 200).await;
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn head_requests_are_authorised_like_downloads() {
    let s3 = S3::from_env(None);
    let site = s3.site(GATEWAY).await;
    site.analyst("ana").await;
    site.stranger("eve").await;
    let (ana, eve) = (site.token("ana").await, site.token("eve").await);
    s3.ready(&site, "good", b"bytes").await;
    for (token, status) in [(&ana, 303), (&eve, 403)] {
        let request = site.http().head(site.url("good", "download")).bearer_auth(token);
        let answer = request.send().await.expect("answer");
        assert_eq!(answer.status(), status);
        assert!(answer.headers().contains_key("x-request-id"));
        assert_eq!(answer.headers().contains_key("location"), status == 303);
        assert!(answer.bytes().await.expect("body").is_empty());
    }
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_object_is_not_found() {
    let s3 = S3::from_env(None);
    let site = s3.site(GATEWAY).await;
    site.analyst("ana").await;
    let ana = site.token("ana").await;
    let uid = site.job("lost").await;
    site.status("lost", site.completed(&uid, b"bytes")).await;
    let response = site.ask("lost", &ana).await;
    assert_eq!(response.status(), 404);
    let body: Value = response.json().await.expect("JSON");
    assert_eq!(body["code"], "NotFound");
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unavailable_store_is_an_outage_with_retry_after() {
    let gone = trawl_fixtures::unique::address();
    for (endpoint, duty) in [(Some(format!("https://{gone}")), "gateway"), (None, "runner")] {
        let s3 = S3::from_env(endpoint.clone());
        let dir = tempfile::tempdir().expect("directory");
        let site = Site::on(GATEWAY, dir, s3.config.clone(), &s3.credentials(duty), None).await;
        site.analyst("ana").await;
        let ana = site.token("ana").await;
        let uid = site.job("good").await;
        site.status("good", site.completed(&uid, b"bytes")).await;
        let response = site.ask("good", &ana).await;
        assert_eq!(response.status(), 503, "{endpoint:?} {duty}");
        assert!(response.headers().contains_key("retry-after"));
        let body: Value = response.json().await.expect("JSON");
        assert_eq!(body["code"], "Unavailable");
        assert!(
            !body.to_string().contains(&gone.to_string()),
            "no internal address for the caller: {body}"
        );
        site.end().await;
    }
}
