//! The pages that search, against a real API server, gateway and search engine.

mod incident;

use std::time::Duration;

use anyhow::{Context, Result};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::rbac::v1::Role;
use kube::api::Patch;
use kube::{Api, ResourceExt};
use reqwest::Method;
use serde_json::{Value, json};
use trawl_api::names::OBSERVATION_ANNOTATION;
use trawl_api::{CaptureJob, NetworkTap};
use trawl_fixtures::capture::{FIRST_PACKET_NS, PUBLIC_KEY};
use trawl_fixtures::encapsulations::{Conversation, MARK};
use trawl_fixtures::observations::{CLIENT, COMMUNITY_ID, SERVER, alert, observation};
use trawl_pcapng::write;
use trawl_search::delivery::Span;
use trawl_search::filter::Id;
use trawl_search::row;
use trawl_search_engine::Sender;
use trawl_testbed::gateway::{Run, Site, TestEngine};
use trawl_testbed::ui::TestUi;

use super::{HTML, start};
use crate::objects::{create, status, tap};
use crate::token_file;

fn ago(seconds: i64) -> Timestamp {
    Timestamp::now() - SignedDuration::from_secs(seconds)
}

fn record(id: u128) -> String {
    format!("record?id={id:032x}")
}

/// A gateway with this engine, a tap with ten minutes of history, and the pages of `ana`, who may search and capture.
struct Scene {
    site: Site,
    ui: TestUi,
    tap_uid: Option<String>,
}

impl Scene {
    async fn new(engine: Option<&TestEngine>) -> Result<Self> {
        let site = Site::searching(Run::Library, engine).await;
        create::<NetworkTap>(&site, tap()).await;
        set_history(&site, ago(600)).await;
        site.stranger("ana").await;
        site.may_search("ana").await;
        site.may_ask_for_captures("ana").await;
        let (exec, _) = token_file(&site, "ana").await;
        let (gateway, ca) = (site.gateway.url(), site.certificates.ca.display().to_string());
        let flags = [
            "--gateway",
            &gateway,
            "--gateway-ca",
            &ca,
            "--token-exec",
            &exec,
            "--manifest-key",
            PUBLIC_KEY,
        ];
        let ui = start(&site, &site.kubeconfig_of("ana").await, &flags).await?;
        ui.live("").await?.until(&["north-south"], &["Loading"]).await?;
        let taps = Api::<NetworkTap>::namespaced(site.admin.clone(), &site.namespace);
        let tap_uid = taps.get("north-south").await?.uid();
        Ok(Self { site, ui, tap_uid })
    }

    /// Stores observations as those of the tap.
    async fn add(&self, engine: &TestEngine, observations: impl IntoIterator<Item = Value>) {
        let of_tap = observations.into_iter().map(|mut observation| {
            observation["tap"]["uid"] = json!(self.tap_uid);
            observation["tap"]["namespace"] = json!(self.site.namespace);
            observation
        });
        engine.add(of_tap).await;
    }

    /// The page, which must have this status and all of these words.
    async fn shows(&self, page: &str, status: u16, words: &[&str]) -> Result<String> {
        let response = self.ui.request(Method::GET, page).send().await?;
        let (found, text) = (response.status(), response.text().await?);
        for words in words {
            assert!(text.contains(words), "{page} lacks {words}: {text}");
        }
        assert_eq!(found, status, "{text}");
        Ok(text)
    }

    async fn jobs(&self) -> Result<Vec<CaptureJob>> {
        Ok(self.site.jobs().list(&Default::default()).await?.items)
    }

    fn ledger_records(&self) -> usize {
        self.site.gateway.sink.records().len()
    }
}

async fn set_history(site: &Site, from: Timestamp) {
    set_report(site, from, Value::Null).await;
}

async fn set_report(site: &Site, from: Timestamp, archive: Value) {
    let mut report = super::report(Timestamp::now(), 1000, Some(0));
    let target = &mut report["targets"][0];
    (target["nodeName"], target["historyFrom"]) = ("sensor-01".into(), format!("{from:.0}").into());
    target["archive"] = archive;
    target["search"] = json!({"storedObservations": 9, "lostObservations": 0, "waitingObservations": 0});
    status::<NetworkTap>(site, "north-south", report).await;
}

fn connection(id: u128, time: Timestamp) -> Value {
    let mut record = observation(
        id,
        time,
        json!({"connection": {"service": "ssl", "duration_seconds": 20.0}}),
    );
    (record["flow"]["community_id"], record["flow"]["zeek_uid"]) = (COMMUNITY_ID.into(), "C1".into());
    record
}

/// The first address in the page that begins with `start`.
fn address(page: &str, start: &str) -> Result<String> {
    let (_, rest) = page
        .split_once(&format!("=\"{start}"))
        .with_context(|| format!("no {start} in {page}"))?;
    let rest = rest.split('"').next().unwrap_or_default();
    Ok(format!("{start}{}", rest.replace("&amp;", "&")))
}

#[tokio::test(flavor = "multi_thread")]
async fn links_lead_from_alerts_to_a_connection_and_each_search_is_recorded() -> Result<()> {
    let engine = TestEngine::start();
    let scene = Scene::new(Some(&engine)).await?;
    let mut handshake = observation(3, ago(69), json!({"tls": {"server_name": "cdn.example"}}));
    handshake["flow"]["zeek_uid"] = "C1".into();
    scene
        .add(&engine, [alert(1, ago(60)), connection(2, ago(70)), handshake])
        .await;

    let alerts = scene
        .shows("alerts", 200, &["1 alert<", "LOCAL suspicious outbound TLS"])
        .await?;
    assert!(!alerts.contains("<script"), "the page is not live");
    let words = ["cdn.example", ">exact<", "No decision is stored."];
    let alert = scene.shows(&address(&alerts, "record?")?, 200, &words).await?;
    let words = [&format!("Host {CLIENT}"), SERVER, "cdn.example"];
    let host = scene.shows(&address(&alert, "host?")?, 200, &words).await?;
    let records = scene
        .shows(&address(&host, "records?type=connection")?, 200, &["1 record<"])
        .await?;
    scene
        .shows(
            &address(&records, "record?")?,
            200,
            &["Connection: ", "In the history."],
        )
        .await?;
    scene
        .shows(&address(&alerts, "alerts?since=")?, 200, &["1 alert<"])
        .await?;
    assert_eq!(scene.ledger_records(), 8);

    let prefetch = scene
        .ui
        .request(Method::GET, "alerts")
        .header("sec-purpose", "prefetch");
    assert_eq!(prefetch.send().await?.status(), 503);
    let words = [
        "Address or network: not an IP address",
        r#"value="192.0.2.1 OR *""#,
    ];
    scene.shows("alerts?address=192.0.2.1+OR+*", 400, &words).await?;
    assert_eq!(scene.ledger_records(), 8);
    scene.shows(&record(9), 404, &["no record with this ID"]).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn alert_shows_its_decision_and_losses_around_it() -> Result<()> {
    let (engine, time, mut rows) = (TestEngine::start(), ago(60), Vec::new());
    let scene = Scene::new(Some(&engine)).await?;
    scene.add(&engine, [alert(1, time)]).await;
    let outcome = json!({"policy": "on-alert", "outcome": "Created", "message": "", "capture": "auto-1"});
    let decision =
        serde_json::from_value(json!({"decided_at": time, "outcomes": [outcome], "not_matched": 0}))?;
    row::write_decision(Id(1), time, &decision, &mut rows);
    row::write_gap(time, Span::at(time), 17, "the spool was full", &mut rows);
    engine.add_rows(&Sender::Worker, &rows).await;
    scene.site.job("auto-1").await;
    scene.ui.live("captures").await?.until(&["auto-1"], &[]).await?;
    let losses = [
        "This page may be incomplete.",
        "17 observations",
        "the spool was full",
    ];
    let page = scene.shows(&record(1), 200, &losses).await?;
    assert!(
        page.contains("on-alert") && page.contains(r#"id="capture-auto-1""#),
        "{page}"
    );
    scene.shows("alerts?rule=5", 200, &losses).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn older_records_continue_a_list_that_was_cut() -> Result<()> {
    let engine = TestEngine::start();
    let scene = Scene::new(Some(&engine)).await?;
    scene
        .add(&engine, (1..=130).map(|id| connection(id, ago(id as i64))))
        .await;
    let first = scene
        .shows("records", 200, &["This list was cut.", &record(100)])
        .await?;
    let older = scene
        .shows(
            &address(&first, "records?since=")?,
            200,
            &[&record(101), &record(130)],
        )
        .await?;
    assert!(!first.contains(&record(101)) && !older.contains("was cut") && !older.contains(&record(100)));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn button_creates_one_job_and_only_from_its_own_page() -> Result<()> {
    let engine = TestEngine::start();
    let scene = Scene::new(Some(&engine)).await?;
    scene.add(&engine, [connection(2, ago(70))]).await;
    let button = address(
        &scene.shows(&record(2), 200, &["No stored capture"]).await?,
        "cut?",
    )?;
    let click = || scene.ui.request(Method::POST, &button);
    for (name, value) in [
        ("origin", "http://other.example"),
        ("origin", "null"),
        ("sec-fetch-site", "same-site"),
    ] {
        assert_eq!(click().header(name, value).send().await?.status(), 403);
    }
    assert_eq!(scene.ui.request(Method::GET, &button).send().await?.status(), 405);
    assert!(scene.jobs().await?.is_empty());

    let (first, second) = tokio::try_join!(click().send(), click().send())?;
    let [job] = &scene.jobs().await?[..] else {
        panic!("not one job: {}", first.text().await?);
    };
    let own_page = format!("capture?name={}", job.name_any());
    for response in [first, second] {
        assert_eq!(response.headers()["location"], own_page);
    }
    assert_eq!(job.annotations()[OBSERVATION_ANNOTATION], format!("{:032x}", 2));
    assert!(
        job.spec
            .filter
            .as_ref()
            .is_some_and(|filter| filter.contains("44321"))
    );
    scene.ui.live("captures").await?.until(&[&own_page], &[]).await?;
    scene.shows(&record(2), 200, &[&own_page]).await?;
    scene.shows(&own_page, 200, &[&record(2)]).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn page_of_the_capture_repeats_a_verdict_that_is_not_whole() -> Result<()> {
    let engine = TestEngine::start();
    let scene = Scene::new(Some(&engine)).await?;
    scene.add(&engine, [alert(1, ago(60))]).await;
    let button = address(&scene.ui.page(&record(1)).await?, "cut?")?;
    let response = scene.ui.request(Method::POST, &button).send().await?;
    let own_page = response.headers()["location"].to_str()?;
    scene
        .shows(own_page, 200, &["no record says yet when its flow began"])
        .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn click_plans_again_and_creates_nothing_beyond_the_history() -> Result<()> {
    let engine = TestEngine::start();
    let scene = Scene::new(Some(&engine)).await?;
    scene.add(&engine, [connection(2, ago(300))]).await;
    let button = address(&scene.ui.page(&record(2)).await?, "cut?")?;
    let mut tap_page = scene.ui.live("tap?name=north-south").await?;
    tap_page.next().await?;
    set_history(&scene.site, ago(10)).await;
    status::<NetworkTap>(&scene.site, "north-south", json!({"phase": "Degraded"})).await;
    tap_page.until(&["Degraded"], &[]).await?;
    assert_eq!(
        scene.ui.request(Method::POST, &button).send().await?.status(),
        422
    );
    assert!(scene.jobs().await?.is_empty());
    assert!(
        !scene
            .shows(&record(2), 200, &["No longer in the history."])
            .await?
            .contains("cut?")
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn user_who_may_not_create_captures_gets_no_button() -> Result<()> {
    let engine = TestEngine::start();
    let scene = Scene::new(Some(&engine)).await?;
    scene.add(&engine, [connection(2, ago(70))]).await;
    let button = address(&scene.ui.page(&record(2)).await?, "cut?")?;
    let read_only =
        json!({"rules": [{"apiGroups": ["trawl.cloud"], "resources": ["*"], "verbs": ["list", "watch"]}]});
    let roles = Api::<Role>::namespaced(scene.site.admin.clone(), &scene.site.namespace);
    roles
        .patch("ana-asks", &Default::default(), &Patch::Merge(read_only))
        .await?;
    // The API server applies a changed role a moment later.
    let mut policies = scene.ui.live("policies").await?;
    policies.until(&[], &["You may not see policies."]).await?;
    let page = scene
        .shows(&record(2), 200, &["You may not create captures."])
        .await?;
    assert!(!page.contains("cut?"));
    assert_eq!(
        scene.ui.request(Method::POST, &button).send().await?.status(),
        422
    );
    assert!(scene.jobs().await?.is_empty());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_search_names_its_cause_and_shows_nothing() -> Result<()> {
    let mut engine = TestEngine::start();
    let scene = Scene::new(Some(&engine)).await?;
    scene.add(&engine, [alert(1, ago(60))]).await;
    let fails = async |scene: &Scene, cause| {
        for page in ["alerts", "records", &format!("host?address={CLIENT}"), &record(1)] {
            let text = scene
                .shows(page, 502, &[cause, "says nothing about your traffic"])
                .await?;
            assert!(!text.contains(SERVER) && !text.contains("No stored"), "{text}");
        }
        anyhow::Ok(())
    };
    let token = scene.site.dir.path().join("ana.token");
    let own = std::fs::read(&token)?;
    scene.site.stranger("eve").await;
    std::fs::write(&token, scene.site.token("eve").await)?;
    fails(&scene, "observations").await?;
    std::fs::write(&token, own)?;
    engine.process.kill();
    fails(&scene, "search engine").await?;
    fails(&Scene::new(None).await?, "no search engine").await
}

#[tokio::test(flavor = "multi_thread")]
async fn hostile_names_and_messages_stay_text_and_can_be_searched() -> Result<()> {
    let engine = TestEngine::start();
    let scene = Scene::new(Some(&engine)).await?;
    let (text, mut hostile) = (
        format!("{HTML}\u{202e}\u{1b}[2j\" or * | stats count()"),
        alert(1, ago(60)),
    );
    hostile["details"]["signature"]["message"] = json!(text);
    let lookup = observation(2, ago(60), json!({"dns": {"query": text}}));
    let other = observation(3, ago(60), json!({"dns": {"query": "a.example"}}));
    scene.add(&engine, [hostile, lookup, other]).await;
    for page in [
        "alerts",
        "records",
        &format!("host?address={CLIENT}"),
        &record(1),
        &record(2),
    ] {
        let page = scene
            .shows(page, 200, &["&lt;script&gt;alert(1)", r"\u{202e}"])
            .await?;
        assert!(
            ["<script", "<img", "\u{202e}", "\u{1b}"]
                .iter()
                .all(|raw| !page.contains(raw)),
            "{page}"
        );
    }
    let by_name = address(&scene.ui.page(&record(2)).await?, "records?name=")?;
    scene.shows(&by_name, 200, &["1 record<", &record(2)]).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn archived_alert_has_a_button_for_each_source() -> Result<()> {
    let engine = TestEngine::start();
    let scene = Scene::new(Some(&engine)).await?;
    engine.add_archived(alert(1, ago(60))).await;
    engine.add_archived(alert(2, ago(3 * 86_400))).await;
    scene.shows("alerts", 200, &[">unknown<"]).await?;
    let archive =
        json!({"events": 2, "oldestEventTime": format!("{:.0}", ago(4 * 86_400)), "missedEvents": 5});
    set_report(&scene.site, ago(600), archive).await;
    scene
        .ui
        .live("")
        .await?
        .until(&["Archive: 2 events", "5 events were not archived"], &[])
        .await?;
    for page in ["alerts", "records", &format!("host?address={CLIENT}")] {
        scene.shows(page, 200, &[">archived<"]).await?;
    }
    let old = scene.shows(&record(2), 200, &["In the archive."]).await?;
    assert!(!old.contains("from the history"), "{old}");
    let new = scene.shows(&record(1), 200, &["In the archive."]).await?;
    let (first, second) = new.split_once("formaction=\"cut").context("no second button")?;
    let second = format!("=\"cut{second}");
    for (part, is_export) in [(old.as_str(), true), (first, true), (&second, false)] {
        let response = scene
            .ui
            .request(Method::POST, &address(part, "cut?")?)
            .send()
            .await?;
        let name = response.headers()["location"]
            .to_str()?
            .trim_start_matches("capture?name=");
        assert_eq!(
            scene.site.jobs().get(name).await?.spec.is_from_archive(),
            is_export
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn one_click_captures_downloads_and_shows_the_transcript() -> Result<()> {
    let engine = TestEngine::start();
    let scene = Scene::new(Some(&engine)).await?;
    scene.add(&engine, [alert(1, ago(60))]).await;
    let click = async || {
        let button = address(&scene.ui.page(&record(1)).await?, "follow?")?;
        let response = scene.ui.request(Method::POST, &button).send().await?;
        anyhow::Ok(response.headers()["location"].to_str()?.to_owned())
    };
    let settled = async |page: &str| {
        loop {
            let response = scene.ui.request(Method::GET, page).send().await?;
            if !response.headers().contains_key("refresh") {
                return anyhow::Ok(response.text().await?);
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let page = click().await?;
    scene.shows(&page, 200, &["Waiting for the capture"]).await?;

    let own = Conversation {
        client: format!("{CLIENT}:44321").parse()?,
        server: format!("{SERVER}:443").parse()?,
    };
    let mut file = write::header(&Default::default());
    for frame in [Conversation::IP4.frames(&[]), own.frames(&[])].concat() {
        write::packet_head(&mut file, FIRST_PACKET_NS, frame.len(), frame.len() as u32, None);
        file.extend(&frame);
        write::packet_tail(&mut file, frame.len(), None);
    }
    let job = scene.jobs().await?.remove(0);
    scene
        .site
        .complete(&job.name_any(), &job.uid().context("no UID")?, &file)
        .await;
    let denied = settled(&page).await?;
    assert!(denied.contains("Error:") && !denied.contains(MARK), "{denied}");

    scene.site.may_download("ana").await;
    assert!(!settled(&page).await?.contains(MARK), "a GET downloads nothing");
    assert_eq!(click().await?, page, "the same capture");
    let shown = settled(&page).await?;
    assert!(shown.contains(MARK) && shown.contains(":44321<"), "{shown}");
    let records = scene.ledger_records();
    scene
        .shows(&format!("{page}&hex=true"), 200, &["46 49 45 4c 44"])
        .await?;
    assert_eq!(scene.ledger_records(), records);
    Ok(())
}
