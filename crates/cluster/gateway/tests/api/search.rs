//! Who may search, what the ledger records of it, and what a caller learns when the engine fails.

use k8s_openapi::api::rbac::v1::RoleBinding;
use k8s_openapi::jiff::Timestamp;
use kube::Api;
use serde_json::Value;
use trawl_audit::{Action, Decision};
use trawl_fixtures::observations::{CLIENT, alert};
use trawl_fixtures::wait;
use trawl_search::answer::Update;
use trawl_testbed::gateway::tickets::{create, new_ticket};
use trawl_testbed::gateway::{Site, TestEngine};

use crate::{GATEWAY, api_error};

async fn ask(site: &Site, search: &str, token: &str) -> reqwest::Response {
    let url = format!(
        "{}/api/v1/namespaces/{}/search/{search}",
        site.gateway.url(),
        site.namespace
    );
    site.http()
        .get(url)
        .bearer_auth(token)
        .send()
        .await
        .expect("answer")
}

async fn refusal(site: &Site, search: &str, token: &str) -> String {
    api_error(ask(site, search, token).await).await.1
}

/// With one alert, and the token of a user who may search and do nothing else.
async fn site_with(engine: &TestEngine) -> (Site, String) {
    engine.add([alert(1, Timestamp::now())]).await;
    let site = Site::searching(GATEWAY, Some(engine)).await;
    site.stranger("ana").await;
    site.may_search("ana").await;
    let token = site.token("ana").await;
    (site, token)
}

fn every_kind() -> [String; 5] {
    let by_host = |kind| format!("{kind}?address={CLIENT}");
    [
        by_host("records"),
        by_host("alerts"),
        by_host("host"),
        by_host("follow"),
        format!("context?id={:032x}", 1),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn every_search_needs_its_own_right_and_is_recorded() {
    let engine = TestEngine::start();
    let (site, ana) = site_with(&engine).await;
    site.analyst("downloader").await;
    let downloader = site.token("downloader").await;
    for search in every_kind() {
        let mut answer = ask(&site, &search, &ana).await;
        let id = answer.headers()["x-request-id"].to_str().expect("id").to_owned();
        let mut body = String::new();
        while !body.ends_with('\n') {
            body += &String::from_utf8_lossy(&answer.chunk().await.expect("body").expect("a whole line"));
        }
        assert!(body.contains("LOCAL suspicious outbound TLS"), "{search}: {body}");
        assert_eq!(refusal(&site, &search, &downloader).await, "Forbidden");
        assert_eq!(refusal(&site, &search, "no-token").await, "Unauthenticated");

        let records = site.gateway.sink.records();
        let [.., allowed, denied] = &records[..] else {
            panic!("{records:?}")
        };
        assert_eq!(
            (allowed.entry.decision, &allowed.entry.request_id),
            (Decision::Allowed, &id)
        );
        assert_eq!(
            (denied.entry.decision, denied.entry.action),
            (Decision::Denied, Action::ArtifactDownload)
        );
        assert_eq!(allowed.entry.resource.kind, "Observation");
        assert!(allowed.entry.actor.username.ends_with(":ana") && !allowed.entry.message.contains(CLIENT));
    }
    site.ready("good", b"bytes").await;
    assert_eq!(site.ask("good", &ana).await.status(), 403);
    assert!(!site.end().await.contains(CLIENT));
}

#[tokio::test(flavor = "multi_thread")]
async fn failures_have_their_own_codes_and_are_never_empty_results() {
    let mut engine = TestEngine::start();
    let (mut site, ana) = site_with(&engine).await;
    assert_eq!(refusal(&site, "records?query=*", &ana).await, "BadRequest");
    assert_eq!(
        refusal(&site, &format!("context?id={:032x}", 2), &ana).await,
        "NotFound"
    );
    engine.process.signal("STOP");
    assert_eq!(refusal(&site, "records", &ana).await, "SearchTimedOut");
    engine.process.kill();
    for search in every_kind() {
        assert_eq!(refusal(&site, &search, &ana).await, "Unavailable");
    }
    engine.process.restart(&[]);
    assert_eq!(ask(&site, "records", &ana).await.status(), 200);

    site.gateway.sink.stop();
    let answer = async || {
        ask(&site, "records", &ana)
            .await
            .json::<Value>()
            .await
            .expect("JSON")
    };
    let names_ledger = |body: &Value| {
        body["message"]
            .as_str()
            .is_some_and(|message| message.contains("audit ledger"))
    };
    wait::until("no search without a record", answer, names_ledger).await;
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn installation_without_an_engine_says_so() {
    let site = Site::new(GATEWAY).await;
    site.stranger("ana").await;
    site.may_search("ana").await;
    assert_eq!(
        refusal(&site, "alerts", &site.token("ana").await).await,
        "SearchDisabled"
    );
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_gets_new_alerts_until_its_right_is_taken_away() {
    let engine = TestEngine::start();
    let (site, ana) = site_with(&engine).await;
    let mut stream = ask(&site, "follow?type=alert", &ana).await;
    engine.add([alert(2, Timestamp::now())]).await;
    let bindings = Api::<RoleBinding>::namespaced(site.admin.clone(), &site.namespace);
    bindings
        .delete("ana-searches", &Default::default())
        .await
        .expect("delete");
    let mut body = Vec::new();
    let read = async {
        while let Some(chunk) = stream.chunk().await.expect("body") {
            body.extend(chunk);
        }
    };
    tokio::time::timeout(wait::TIMEOUT, read)
        .await
        .expect("the stream ends");
    let updates = serde_json::Deserializer::from_slice(&body).into_iter::<Update>();
    assert_eq!(
        updates
            .map(|update| update.expect("update").observations.len())
            .sum::<usize>(),
        2
    );
    assert_eq!(refusal(&site, "follow", &ana).await, "Forbidden");
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ticket_is_for_a_search_or_for_a_download() {
    let engine = TestEngine::start();
    let (site, _) = site_with(&engine).await;
    site.install_tickets().await;
    site.analyst("downloader").await;
    site.may_search("downloader").await;
    site.stranger("eve").await;
    site.ready("good", b"bytes").await;
    let ticket = async |account, job: &str, is_search| {
        let client = site.client_of(account).await;
        let (mut ticket, secret) = new_ticket(&client, job).await;
        ticket.spec.search = is_search;
        create(&client, &site.namespace, &ticket).await.map(|_| secret)
    };
    let search = async || {
        let secret = ticket("ana", "", true).await.expect("ticket");
        (ask(&site, "records", &secret).await.status(), secret)
    };
    let (_, used) = wait::until("a search with a ticket", search, |(status, _)| *status == 200).await;
    assert_eq!(refusal(&site, "records", &used).await, "Unauthenticated");
    let of_download = ticket("downloader", "good", false).await.expect("ticket");
    assert_eq!(refusal(&site, "records", &of_download).await, "Unauthenticated");
    let of_search = ticket("downloader", "", true).await.expect("ticket");
    assert_eq!(site.ask("good", &of_search).await.status(), 401);
    for (account, job, is_search) in [
        ("eve", "", true),
        ("ana", "good", false),
        ("ana", "good", true),
        ("ana", "", false),
    ] {
        assert!(
            ticket(account, job, is_search).await.is_err(),
            "{account} {job} {is_search}"
        );
    }
    site.end().await;
}
