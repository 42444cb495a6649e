//! The gateway in front of a real API server: real TokenReviews, real SubjectAccessReviews, real tokens.

mod audit;
mod burst;
mod search;
mod tickets;

use std::path::Path;

use serde_json::{Value, json};
use trawl_fixtures::{unique, wait};
use trawl_testbed::gateway::jobs::sha256;
use trawl_testbed::gateway::{self, Run, Site};

/// These tests run the program itself.
const GATEWAY: Run = Run::Program(env!("CARGO_BIN_EXE_trawl-gateway"));

/// Status, code and `Retry-After` of an error, whose common headers are checked.
async fn api_error(response: reqwest::Response) -> (u16, String, Option<String>) {
    let status = response.status().as_u16();
    let headers = response.headers().clone();
    let header = |name: &str| {
        headers
            .get(name)
            .map(|value| value.to_str().expect("text").to_owned())
    };
    let body: Value = response.json().await.expect("JSON body");
    assert_eq!(header("cache-control").as_deref(), Some("no-store"));
    let id = header("x-request-id").expect("request id");
    assert_eq!(body["request_id"], id.as_str());
    assert!(
        body["message"]
            .as_str()
            .is_some_and(|message| !message.is_empty())
    );
    assert_eq!(body.as_object().expect("object").len(), 3, "{body}");
    assert!(header("location").is_none());
    (
        status,
        body["code"].as_str().expect("code").to_owned(),
        header("retry-after"),
    )
}

/// The answer of a health endpoint, after the first readiness check.
async fn health(site: &Site, leaf: &str) -> (u16, String) {
    let url = format!("http://{}/{leaf}", site.gateway.health.expect("health endpoints"));
    wait::until_some(&format!("{url} has checked its readiness"), async || {
        let answer = reqwest::get(&url).await.ok()?;
        let (status, text) = (answer.status().as_u16(), answer.text().await.expect("text"));
        (!text.contains("not ready yet")).then_some((status, text))
    })
    .await
}

fn plain(status: u16, code: &str) -> (u16, String, Option<String>) {
    (status, code.to_owned(), None)
}

#[tokio::test(flavor = "multi_thread")]
async fn each_error_code_is_returned_for_real_tokens() {
    let site = Site::new(GATEWAY).await;
    // Several users, so that none reaches its rate limit.
    site.analyst("ana").await;
    site.analyst("ben").await;
    site.stranger("eve").await;
    let (ana, ben, eve) = (
        site.token("ana").await,
        site.token("ben").await,
        site.token("eve").await,
    );
    let wrong = site.token_for("ana", None).await;
    let other = site.token_for("ana", Some("somebody-else")).await;
    site.ready("good", b"bytes").await;
    site.job("fresh").await;

    let anonymous = site
        .http()
        .get(site.url("good", "download"))
        .send()
        .await
        .expect("answer");
    assert_eq!(anonymous.headers()["www-authenticate"], "Bearer");
    assert_eq!(api_error(anonymous).await, plain(401, "Unauthenticated"));
    for token in ["garbage", "a.b.c", &wrong, &other, &format!("{ana}x")] {
        assert_eq!(
            api_error(site.ask("good", token).await).await,
            plain(401, "Unauthenticated"),
            "{token}"
        );
    }
    assert_eq!(
        api_error(site.ask("good", &eve).await).await,
        plain(403, "Forbidden")
    );
    assert_eq!(
        api_error(site.ask("absent", &ana).await).await,
        plain(404, "NotFound")
    );
    assert_eq!(
        api_error(site.ask("fresh", &ana).await).await,
        plain(409, "NotDownloadable")
    );
    for phase in ["Pending", "Capturing", "Storing", "Failed"] {
        site.status("fresh", json!({"phase": phase})).await;
        assert_eq!(
            api_error(site.ask("fresh", &ana).await).await,
            plain(409, "NotDownloadable"),
            "{phase}"
        );
    }

    let uid = site.job("lost").await;
    site.status("lost", site.completed(&uid, b"bytes")).await;
    assert_eq!(
        api_error(site.ask("lost", &ben).await).await,
        plain(404, "NotFound"),
        "no object"
    );

    let uid = site.ready("old", b"bytes").await;
    let mut over = site.completed(&uid, b"bytes");
    over["retentionDeadline"] = json!("2020-01-01T00:00:00Z");
    site.status("old", over).await;
    assert_eq!(
        api_error(site.ask("old", &ben).await).await,
        plain(410, "Expired"),
        "deadline"
    );
    site.status("old", json!({"phase": "Expired"})).await;
    assert_eq!(
        api_error(site.ask("old", &ben).await).await,
        plain(410, "Expired"),
        "phase"
    );

    for name in ["UPPER", "a_b", "..%2F..%2Fsecrets", "%ff"] {
        assert_eq!(
            api_error(site.ask(name, &ben).await).await,
            plain(400, "BadRequest"),
            "{name}"
        );
    }
    let elsewhere = site
        .url("good", "download")
        .replace(&site.namespace, "kube-system");
    let elsewhere = site
        .http()
        .get(elsewhere)
        .bearer_auth(&ben)
        .send()
        .await
        .expect("answer");
    assert_eq!(api_error(elsewhere).await, plain(400, "BadRequest"));
    assert_eq!(
        site.ask("good", &ben).await.status(),
        200,
        "a valid request is granted"
    );

    let (_, measured) = health(&site, "metrics").await;
    for (part, code, count) in [
        ("download", "Allowed", 1),
        ("download", "Forbidden", 1),
        ("download", "Unauthenticated", 6),
        ("download", "RateLimited", 0),
        ("manifest", "Allowed", 0),
    ] {
        let line = format!("trawl_gateway_attempts_total{{part=\"{part}\",code=\"{code}\"}} {count}");
        assert!(measured.contains(&line), "{line}: {measured}");
    }
    for secret in ["ana", "good", "127.0.0.1", site.namespace.as_str()] {
        assert!(
            !measured.contains(secret),
            "{secret} is in the metrics: {measured}"
        );
    }
    let log = site.end().await;
    let decisions: Vec<Value> = log
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).expect("every line of the log is JSON"))
        .filter(|line| line["target"] == "trawl_gateway::decision")
        .collect();
    let count = |decision: &str| {
        decisions
            .iter()
            .filter(|line| line["decision"] == decision)
            .count()
    };
    assert_eq!(
        (count("allowed"), count("denied"), count("failed")),
        (1, 21, 0),
        "{log}"
    );
    let forbidden = decisions
        .iter()
        .find(|line| line["code"] == "Forbidden")
        .expect("the error of eve");
    assert!(
        forbidden["username"]
            .as_str()
            .is_some_and(|name| name.ends_with(":eve")),
        "{forbidden}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forbidden_caller_cannot_find_out_which_jobs_exist() {
    let site = Site::new(GATEWAY).await;
    site.stranger("eve").await;
    site.may_ask_for_captures("eve").await;
    let eve = site.token("eve").await;
    site.ready("good", b"bytes").await;
    for leaf in ["download", "manifest"] {
        let mut answers = Vec::new();
        for name in ["good", "absent"] {
            let response = site
                .http()
                .get(site.url(name, leaf))
                .bearer_auth(&eve)
                .send()
                .await
                .expect("answer");
            let status = response.status();
            let mut body: Value = response.json().await.expect("JSON");
            body["request_id"].take();
            answers.push((status, body));
        }
        assert_eq!(answers[0].0, 403, "listing jobs is not downloading them");
        assert_eq!(answers[0], answers[1], "{leaf}");
    }
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_user_is_rate_limited_without_affecting_others() {
    let site = Site::new(GATEWAY).await;
    site.analyst("ana").await;
    site.analyst("ben").await;
    let (ana, again, ben) = (
        site.token("ana").await,
        site.token("ana").await,
        site.token("ben").await,
    );
    let mut limited = None;
    for attempt in 0..40 {
        // Two tokens of one account share a rate limit.
        let token = if attempt % 2 == 0 { &ana } else { &again };
        let response = site.ask("absent", token).await;
        if response.status() == 429 {
            limited = Some((attempt, api_error(response).await));
            break;
        }
        assert_eq!(response.status(), 404);
    }
    let (attempt, (_, code, wait)) = limited.expect("a limit");
    assert!(attempt >= 10, "the burst is ten: {attempt}");
    assert_eq!(code, "RateLimited");
    assert!(matches!(wait.expect("Retry-After").as_str(), "1" | "2"));
    assert_eq!(site.ask("absent", &ben).await.status(), 404);
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn floods_without_a_valid_token_lock_out_no_analyst() {
    use futures::StreamExt;
    let site = Site::new(GATEWAY).await;
    site.analyst("ana").await;
    let ana = site.token("ana").await;
    site.ready("good", b"bytes").await;
    let flood = async |http: reqwest::Client, token: Option<&str>| {
        let requests = (0..1000).map(|_| {
            let request = http.get(site.url("good", "download"));
            let request = token
                .into_iter()
                .fold(request, reqwest::RequestBuilder::bearer_auth);
            async move { request.send().await.expect("answer").status() }
        });
        let answers: Vec<_> = futures::stream::iter(requests)
            .buffer_unordered(32)
            .collect()
            .await;
        answers.into_iter().filter(|status| *status == 429).count()
    };
    assert_eq!(
        flood(site.http(), None).await,
        0,
        "without a token no limit is used up"
    );
    let elsewhere = site
        .certificates
        .builder()
        .local_address(std::net::IpAddr::from([127, 0, 0, 2]));
    let elsewhere = elsewhere.build().expect("client");
    let limited = flood(elsewhere.clone(), Some("invalid")).await;
    assert!(limited > 0, "invalid tokens are not reviewed without a limit");
    // During a flood, for the limit refills as soon as it ends.
    let downloads = async {
        for _ in 0..10 {
            assert_eq!(site.ask("good", &ana).await.status(), 200);
        }
    };
    let (meanwhile, ()) = tokio::join!(flood(elsewhere, Some("invalid")), downloads);
    let limited = limited + meanwhile;
    let (_, measured) = health(&site, "metrics").await;
    let line = format!("limited_total{{limit=\"everybody\"}} {limited}");
    assert!(measured.contains(&line), "{line}: {measured}");
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unavailable_api_server_is_reported_as_an_outage() {
    use trawl_config::store::{DirectoryConfig, StoreBackend, StoreConfig};
    let gone = unique::address();
    let dir = tempfile::tempdir().expect("directory");
    let backend = StoreBackend::Directory(DirectoryConfig {
        path: dir.path().display().to_string(),
    });
    let store = StoreConfig {
        profile: gateway::PROFILE.into(),
        backend,
    };
    let server = format!("https://{gone}");
    let site = Site::on(GATEWAY, dir, store, Path::new("/nonexistent"), Some(&server)).await;
    site.analyst("ana").await;
    let ana = site.token("ana").await;
    let (status, code, wait) = api_error(site.ask("good", &ana).await).await;
    assert_eq!((status, code.as_str()), (503, "Unavailable"));
    assert!(wait.is_some(), "Retry-After");
    let (code, problems) = health(&site, "readyz").await;
    assert_eq!(code, 503);
    assert!(problems.contains("API server"), "{problems}");
    assert_eq!(
        health(&site, "healthz").await.0,
        200,
        "the gateway must not be restarted for an outage of others"
    );
    let log = site.end().await;
    assert!(log.contains(r#""decision":"failed""#), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_directory_store_is_streamed_whole_and_in_ranges() {
    let site = Site::new(GATEWAY).await;
    site.analyst("ana").await;
    site.analyst("ben").await;
    let (ana, ben) = (site.token("ana").await, site.token("ben").await);
    let content: Vec<u8> = (0..3_000_000_u32).map(|n| (n % 251) as u8).collect();
    let uid = site.ready("good", &content).await;
    let manifest = site.object_path(&uid).with_file_name("manifest.json");
    let signed = std::fs::read_to_string(manifest).expect("manifest");

    let whole = site.ask("good", &ana).await;
    assert_eq!(whole.status(), 200);
    let headers = whole.headers().clone();
    assert_eq!(headers["x-trawl-sha256"], sha256(&content).as_str());
    assert_eq!(headers["etag"], format!("\"{}\"", sha256(&content)).as_str());
    assert_eq!(headers["cache-control"], "no-store");
    assert_eq!(headers["accept-ranges"], "bytes");
    assert_eq!(headers["content-length"], "3000000");
    assert!(headers.contains_key("x-request-id"));
    assert!(whole.bytes().await.expect("body") == content);

    let ranged = async |range: &str, condition: Option<&str>| {
        let mut request = site
            .http()
            .get(site.url("good", "download"))
            .bearer_auth(&ana)
            .header("range", range);
        if let Some(etag) = condition {
            request = request.header("if-range", etag);
        }
        request.send().await.expect("answer")
    };
    let tail = ranged("bytes=2999990-", None).await;
    assert_eq!(tail.status(), 206);
    assert_eq!(tail.headers()["content-range"], "bytes 2999990-2999999/3000000");
    assert_eq!(tail.headers()["x-trawl-sha256"], sha256(&content).as_str());
    assert_eq!(tail.bytes().await.expect("body"), content[2_999_990..]);
    let middle = ranged("bytes=1000-1999", Some(&format!("\"{}\"", sha256(&content)))).await;
    assert_eq!(
        (
            middle.status().as_u16(),
            middle.bytes().await.expect("body").to_vec()
        ),
        (206, content[1000..2000].to_vec())
    );
    assert_eq!(ranged("bytes=10-", Some("\"another\"")).await.status(), 200);
    let beyond = ranged("bytes=3000000-", None).await;
    assert_eq!(beyond.status(), 416);
    assert_eq!(beyond.headers()["content-range"], "bytes */3000000");
    assert_eq!(beyond.headers()["x-trawl-sha256"], sha256(&content).as_str());

    let head = site
        .http()
        .head(site.url("good", "download"))
        .bearer_auth(&ben)
        .send()
        .await
        .expect("answer");
    assert_eq!(head.status(), 200);
    assert_eq!(head.headers()["content-length"], "3000000");
    let manifest = site
        .http()
        .get(site.url("good", "manifest"))
        .bearer_auth(&ben)
        .send()
        .await
        .expect("answer");
    assert_eq!(manifest.headers()["content-type"], "application/json");
    assert_eq!(manifest.text().await.expect("body"), signed);

    let (_, measured) = health(&site, "metrics").await;
    let sent: u64 = measured
        .lines()
        .find_map(|line| line.strip_prefix("trawl_gateway_streamed_bytes_total "))
        .expect("streamed bytes")
        .parse()
        .expect("a number");
    // One of the bodies was not read to its end.
    let captures = sent - signed.len() as u64;
    assert!((3_000_000 + 10 + 1000..=6_001_010).contains(&captures), "{sent}");

    let post = site
        .http()
        .post(site.url("good", "download"))
        .bearer_auth(&ben)
        .send()
        .await
        .expect("answer");
    assert_eq!(post.status(), 405);
    let path = site
        .http()
        .get(format!("{}/metrics", site.gateway.url()))
        .send()
        .await
        .expect("answer");
    assert_eq!(api_error(path).await, plain(404, "NotFound"));
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_status_cannot_name_the_artifact_of_another_job() {
    let site = Site::new(GATEWAY).await;
    site.analyst("ana").await;
    let ana = site.token("ana").await;
    let secret = site.ready("secret", b"secret bytes").await;
    let uid = site.ready("mine", b"my bytes").await;
    let mut forged = site.completed(&uid, b"secret bytes");
    forged["artifact"]["key"] = json!(trawl_artifact::keys::capture_key(&site.namespace, &secret));
    site.status("mine", forged).await;
    assert_eq!(
        api_error(site.ask("mine", &ana).await).await,
        plain(409, "NotDownloadable")
    );
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn forged_status_is_not_served_and_partial_evidence_is_on_request() {
    use trawl_fixtures::capture;
    let site = Site::new(GATEWAY).await;
    site.analyst("ana").await;
    let ana = site.token("ana").await;
    let uid = site.ready("broken", b"half").await;
    let mut manifest = capture::manifest(&site.namespace, "broken", &uid, b"half");
    manifest.outcome = trawl_api::Outcome::Failed;
    let path = site.object_path(&uid).with_file_name("manifest.json");
    std::fs::write(path, capture::signed_json(manifest)).expect("manifest");
    let refused = plain(409, "NotDownloadable");
    assert_eq!(
        api_error(site.ask("broken", &ana).await).await,
        refused,
        "Completed is forged"
    );

    let mut status = site.completed(&uid, b"half");
    (status["phase"], status["conditions"][0]["type"]) = ("Failed".into(), "ArtifactVerified".into());
    site.status("broken", status).await;
    assert_eq!(api_error(site.ask("broken", &ana).await).await, refused);
    let partial = || {
        site.http()
            .get(site.url("broken", "download?partial=true"))
            .bearer_auth(&ana)
            .send()
    };
    let answer = partial().await.expect("answer");
    assert_eq!(answer.headers()["x-trawl-partial"], "true");
    assert_eq!(answer.bytes().await.expect("body"), &b"half"[..]);
    assert!(
        site.gateway.sink.records()[0]
            .entry
            .message
            .contains("partial capture")
    );

    site.status("broken", json!({"sha256": "0".repeat(64)})).await;
    assert_eq!(
        api_error(partial().await.expect("answer")).await,
        refused,
        "the hash is invented"
    );
    site.end().await;
}
