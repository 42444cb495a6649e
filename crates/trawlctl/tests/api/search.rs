//! `alerts`, `search` and `capture create --for` against a real API server, gateway and search engine.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader, Lines};
use trawl_api::NetworkTap;
use trawl_audit::Decision;
use trawl_fixtures::observations::{CLIENT, COMMUNITY_ID, alert, observation};
use trawl_fixtures::wait;
use trawl_search::filter::Id;
use trawl_search::row;
use trawl_search_engine::Sender;
use trawl_testbed::command::{self, Finished};
use trawl_testbed::gateway::{Run, Site, TestEngine};
use trawl_testbed::tcp_proxy::{Link, TcpProxy};

use crate::objects::{create, status, tap};
use crate::tickets::as_user;

/// An installation with one healthy tap, whose history reaches ten minutes back, and the analyst `ana`.
struct Desk {
    site: Site,
    kubeconfig: PathBuf,
    tap_uid: String,
}

fn ago(seconds: i64) -> Timestamp {
    Timestamp::now() - SignedDuration::from_secs(seconds)
}

fn id(number: u128) -> String {
    format!("{number:032x}")
}

impl Desk {
    async fn new(engine: Option<&TestEngine>) -> Self {
        let site = Site::searching(Run::Library, engine).await;
        site.install_tickets().await;
        site.analyst("ana").await;
        site.may_search("ana").await;
        site.may_ask_for_captures("ana").await;
        let ca = std::fs::read_to_string(&site.certificates.ca).expect("ca");
        let data = json!({"url": site.gateway.url(), "ca.crt": ca});
        create::<ConfigMap>(
            &site,
            json!({"metadata": {"name": "trawl-gateway"}, "data": data}),
        )
        .await;
        create::<NetworkTap>(&site, tap()).await;
        let taps = Api::<NetworkTap>::namespaced(site.admin.clone(), &site.namespace);
        let desk = Self {
            tap_uid: taps.get("north-south").await.expect("tap").uid().expect("uid"),
            kubeconfig: site.kubeconfig_of("ana").await,
            site,
        };
        desk.report(None).await;
        desk
    }

    async fn report(&self, problem: Option<&str>) {
        self.report_with(problem, Value::Null).await;
    }

    async fn report_with(&self, problem: Option<&str>, archive: Value) {
        let search = json!({"storedObservations": 1, "lostObservations": 0, "waitingObservations": 0, "problem": problem});
        let target = json!({"nodeName": "sensor-01", "interface": "mirror0", "reporterInstance": "r", "packetsObserved": 7,
            "heartbeatTime": format!("{:.0}", ago(0)), "historyFrom": format!("{:.0}", ago(600)), "duplication": "Unknown",
            "rejectedRecords": 0, "search": search, "archive": archive});
        status::<NetworkTap>(
            &self.site,
            "north-south",
            json!({"phase": "Active", "observedGeneration": 1, "targets": [target]}),
        )
        .await;
    }

    /// A connection of this tap that lasted five seconds.
    fn connection(&self, number: u128, seconds_ago: i64) -> Value {
        let mut record = observation(
            number,
            ago(seconds_ago),
            json!({"connection": {"duration_seconds": 5}}),
        );
        record["tap"]["uid"] = self.tap_uid.clone().into();
        record["flow"]["community_id"] = COMMUNITY_ID.into();
        record["flow"]["zeek_uid"] = format!("C{number}").into();
        record
    }

    fn command(&self, line: &str) -> Command {
        as_user(&self.site, &self.kubeconfig, &Vec::from_iter(line.split(' ')))
    }

    async fn run(&self, line: &str) -> Finished {
        command::run(self.command(line)).await
    }

    fn spawn(&self, line: &str) -> tokio::process::Child {
        let mut command = tokio::process::Command::from(self.command(line));
        command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        command.spawn().expect("start")
    }
}

/// The ids in the output of `-o json`.
fn ids(done: &Finished) -> Vec<u128> {
    assert_eq!(done.code, 0, "{done:?}");
    done.out.lines().map(id_in).collect()
}

fn id_in(line: &str) -> u128 {
    let record: Value = serde_json::from_str(line).expect("JSON");
    u128::from_str_radix(record["id"].as_str().expect("id"), 16).expect("hex")
}

async fn next_line(lines: &mut Lines<BufReader<impl AsyncRead + Unpin>>) -> String {
    wait::until_some("a line", async || {
        Some(lines.next_line().await.expect("text").expect("a line"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_records_and_says_what_the_result_lacks() {
    let engine = TestEngine::start();
    let desk = Desk::new(Some(&engine)).await;
    let (first, time) = (ago(59), ago(58));
    engine
        .add([
            desk.connection(1, 60),
            alert(2, first),
            alert(3, time),
            alert(4, time),
            alert(5, ago(57)),
        ])
        .await;

    let table = desk.run(&format!("alerts --since {first}")).await;
    assert_eq!(
        (table.out.lines().count(), table.err.as_str()),
        (5, format!("Searched alerts since {first:.0}.\n").as_str()),
        "{table:?}"
    );
    assert!(
        table.out.contains(&id(2)) && table.out.contains("LOCAL suspicious"),
        "{table:?}"
    );
    assert_eq!(
        ids(&desk
            .run(&format!("search --address {CLIENT} --type connection -o json"))
            .await),
        [1]
    );
    let one = desk.run(&format!("search --id {}", id(2))).await;
    assert!(
        one.out
            .lines()
            .any(|line| line.starts_with("exact") && line.contains(&id(1))),
        "{one:?}"
    );

    // The cut falls between two records of the same time, and the advice loses and repeats none.
    let cut = desk.run("search --since all --limit 2 -o json").await;
    assert!(
        ids(&cut).ends_with(&[5]) && cut.err.contains("cut to the newest 2"),
        "{cut:?}"
    );
    let next = cut
        .err
        .split_once("add ")
        .and_then(|(_, rest)| rest.split_once(", or"))
        .expect("advice")
        .0;
    let mut all = ids(&desk.run(&format!("search --since all {next} -o json")).await);
    all.extend(ids(&cut));
    all.sort_unstable();
    assert_eq!(all, [1, 2, 3, 4, 5]);
    let typo = desk.run("alerts --tap typo").await;
    assert!(
        typo.code == 2 && typo.err.contains("there are north-south"),
        "{typo:?}"
    );

    desk.report(Some("the disk is full")).await;
    let empty = desk.run("alerts --rule 1 --tap north-south,typo").await;
    assert_eq!((empty.code, empty.out.as_str()), (0, ""));
    for words in [
        "No stored observation",
        "nothing is known about earlier",
        "no tap \"typo\"",
        "the disk is full",
    ] {
        assert!(empty.err.contains(words), "{words}: {empty:?}");
    }
    desk.site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn noisy_rule_hides_no_severe_one() {
    let engine = TestEngine::start();
    let desk = Desk::new(Some(&engine)).await;
    let signature = json!({"rule_id": 7, "severity": 1, "category": "", "message": "LOCAL Beacon"});
    let severe = observation(1, ago(2 * 86_400), json!({"signature": signature}));
    engine
        .add((2..202).map(|id| alert(id, ago(9))).chain([severe]))
        .await;

    let cut = desk.run("alerts --since all -o json").await;
    assert!(
        ids(&cut).len() == 100 && cut.err.contains("hides 1 alert of rule 7, severity 1"),
        "{cut:?}"
    );
    let grouped = desk.run("alerts --since all --by-rule").await;
    let rows = Vec::from_iter(grouped.out.lines().skip(1));
    assert!(
        rows.len() == 2 && rows[0].contains(&id(1)) && rows[1].contains(" 200 "),
        "{grouped:?}"
    );
    for flags in ["--exclude-rule 2019401", "--message beacon"] {
        assert_eq!(
            ids(&desk.run(&format!("alerts --since all -o json {flags}")).await),
            [1]
        );
    }
    desk.site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hostile_names_stay_text_in_the_query_and_the_terminal() {
    let engine = TestEngine::start();
    let desk = Desk::new(Some(&engine)).await;
    let name = "\")or(*|<b>\u{202e}gro.example";
    let mut loud = alert(2, ago(9));
    loud["details"]["signature"]["message"] = "a\u{1b}]0;title\u{7}\u{9b}2J\u{2066}".into();
    let log = json!({"log": {"name": "ssh", "fields": {"client": "\u{1b}[2J\u{9b}\u{7f}"}}});
    engine
        .add([
            observation(1, ago(9), json!({"dns": {"query": name}})),
            loud,
            observation(3, ago(9), log),
        ])
        .await;

    let found = desk.run(&format!("search --name {name} -o json")).await;
    assert_eq!(ids(&found), [1]);
    let record: Value = serde_json::from_str(&found.out).expect("JSON");
    assert_eq!(record["details"]["dns"]["query"], name);
    assert_eq!(ids(&desk.run("search --name *gro.example -o json").await), [1]);
    assert_eq!(ids(&desk.run("search --name .+ -o json").await), [0_u128; 0]);
    let sheet = format!("search --id {}", id(2));
    for line in [
        "search",
        "search -o json",
        &sheet,
        &format!("{sheet} -o json"),
        "search --tap north-south,\u{202e}x\u{9b}",
    ] {
        let done = desk.run(line).await;
        let text = format!("{}{}", done.out, done.err);
        assert!(done.code == 0 && text.contains("202e"), "{done:?}");
        assert!(text.chars().all(|c| matches!(c, '\n' | ' '..='~')), "{done:?}");
    }
    desk.site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_searches_print_nothing_and_name_the_cause() {
    let mut engine = TestEngine::start();
    let desk = Desk::new(Some(&engine)).await;
    engine.add([alert(1, ago(9))]).await;
    let fails = |done: Finished, code, words: &str| {
        assert!(
            done.code == code && done.out.is_empty() && done.err.contains(words),
            "{words}: {done:?}"
        );
    };
    let site = &desk.site;
    site.analyst("bob").await;
    let (bob, token) = (site.kubeconfig_of("bob").await, site.token("bob").await);
    fails(
        command::run(as_user(site, &bob, &["alerts"])).await,
        1,
        "list on observations",
    );
    let flags = [
        "--gateway",
        &site.gateway.url(),
        "--gateway-ca",
        "ca.crt",
        "--token-stdin",
    ];
    let with_token = as_user(site, &bob, &[&["search"][..], &flags].concat());
    fails(
        command::run_with_input(with_token, &token).await,
        1,
        "list on observations",
    );
    fails(
        desk.run("search --since 1h --until 2h").await,
        2,
        "must be later than since",
    );
    let recorded = site
        .gateway
        .sink
        .records()
        .into_iter()
        .map(|record| record.entry.decision);
    assert_eq!(Vec::from_iter(recorded), [Decision::Denied]);

    fails(
        desk.run(&format!("search --id {}", id(7))).await,
        1,
        "no observation with the id",
    );
    engine.process.kill();
    fails(desk.run("alerts").await, 1, "nothing was searched");
    desk.site.end().await;

    let without = Desk::new(None).await;
    fails(without.run("alerts --follow").await, 1, "has no search engine");
    without.site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follow_survives_a_lost_gateway_and_repeats_nothing() {
    let engine = TestEngine::start();
    let desk = Desk::new(Some(&engine)).await;
    let first = alert(1, ago(9));
    engine.add([first.clone()]).await;
    let proxy = TcpProxy::start(desk.site.gateway.address, Vec::new(), None).await;
    let mut child = desk.spawn(&format!(
        "alerts --follow -o json --gateway {} --gateway-ca ca.crt",
        proxy.url()
    ));
    let mut out = BufReader::new(child.stdout.take().expect("output")).lines();
    let mut err = BufReader::new(child.stderr.take().expect("errors")).lines();
    assert_eq!(id_in(&next_line(&mut out).await), 1);
    while !next_line(&mut err).await.contains("Following") {}
    engine.add([desk.connection(9, 5), alert(2, ago(0))]).await;
    assert_eq!(id_in(&next_line(&mut out).await), 2);

    proxy.set(Link::Down);
    while !next_line(&mut err).await.contains("not live") {}
    engine.add([first, alert(3, ago(0))]).await;
    proxy.set(Link::Up);
    while !next_line(&mut err).await.contains("Live again") {}
    assert_eq!(id_in(&next_line(&mut out).await), 3);

    drop(out);
    engine.add([alert(4, ago(0))]).await;
    let ended = wait::until_some("it ends at the closed pipe", async || {
        child.try_wait().expect("wait")
    })
    .await;
    assert_eq!(
        (ended.code(), err.next_line().await.expect("text")),
        (Some(0), None)
    );
    desk.site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn captures_the_flow_of_a_record_that_the_history_still_has() {
    let engine = TestEngine::start();
    let desk = Desk::new(Some(&engine)).await;
    engine
        .add([desk.connection(1, 100), desk.connection(2, 5000)])
        .await;
    let jobs = desk.site.jobs();
    let spec = async |name: &str| json!(jobs.get(name).await.expect("job").spec);

    let gone = desk.run(&format!("capture create --for {}", id(2))).await;
    assert!(
        gone.code == 1 && gone.err.contains("no longer has the flow"),
        "{gone:?}"
    );
    assert!(
        jobs.list(&Default::default())
            .await
            .expect("list")
            .items
            .is_empty()
    );
    let forced = desk
        .run(&format!(
            "capture create old --for {} --force --duration 9s --max-size 2Mi",
            id(2)
        ))
        .await;
    assert!(
        forced.code == 0 && forced.err.contains("warning: the history"),
        "{forced:?}"
    );
    let old = spec("old").await;
    assert_eq!(json!([old["duration"], old["maxSize"]]), json!(["9s", "2Mi"]));

    let waiting = tokio::spawn(command::run(
        desk.command(&format!("capture create new --for {} --wait", id(1))),
    ));
    let job = wait::until_some("the job", async || jobs.get_opt("new").await.expect("job")).await;
    assert_eq!(job.annotations()["trawl.cloud/observation"], id(1));
    let begins = job.creation_timestamp().expect("time").0 - job.spec.effective_pre_trigger();
    assert!(begins < ago(100) && begins > ago(600), "{begins}");
    let new = spec("new").await;
    assert_eq!(
        json!([new["targetNode"], new["filterTunnels"], new["duration"]]),
        json!(["sensor-01", true, "1s"])
    );
    desk.site
        .status("new", json!({"phase": "Completed", "packetCount": 0}))
        .await;
    let empty = waiting.await.expect("task");
    assert!(
        empty.err.contains("reaches back to the start of the flow") && !empty.err.contains("spec.preTrigger"),
        "{empty:?}"
    );
    assert!(
        empty.code == 1 && empty.err.contains("has no packet of the flow"),
        "{empty:?}"
    );
    assert!(desk.run("capture list").await.out.contains("NoPackets"));

    let plain = desk.run("capture create plain --tap north-south --tunnels").await;
    assert_eq!((plain.code, plain.err.as_str()), (0, ""));
    let plain = spec("plain").await;
    assert_eq!(
        json!([plain["filterTunnels"], plain["duration"], plain["maxSize"]]),
        json!([true, "30s", "50Mi"])
    );
    desk.site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn old_alert_is_exported_while_the_archive_has_it() {
    let (engine, time, mut rows) = (TestEngine::start(), ago(3 * 86_400), Vec::new());
    let desk = Desk::new(Some(&engine)).await;
    let archive = |oldest: Timestamp| json!({"events": 1, "oldestEventTime": format!("{oldest:.0}"), "missedEvents": 0});
    let says = async |line: &str, code, words: &str| {
        let done = desk.run(&line.replace("ID", &id(1))).await;
        assert!(
            done.code == code && (done.out.contains(words) || done.err.contains(words)),
            "{line}: {done:?}"
        );
    };
    engine.add_archived(alert(1, time)).await;
    says("alerts --since 7d", 0, "  unknown  ").await;
    desk.report_with(None, archive(time)).await;
    says("alerts --since 7d", 0, "  archived  ").await;
    says("search --id ID", 0, "archived: the archive of tap north-south").await;
    let json = desk.run("alerts --since 7d -o json").await.out;
    assert_eq!(
        serde_json::from_str::<Value>(&json).expect("JSON"),
        alert(1, time)
    );

    says("capture create export --for ID", 0, "has the flow from its start").await;
    says("capture describe export", 0, "from the archive").await;
    says("capture create --for ID --source history", 1, "at most 24h").await;
    says(
        "capture create --for ID --source archive --duration 9s",
        2,
        "--duration",
    )
    .await;
    says(
        "capture create live --for ID --force --duration 9s",
        0,
        "at most 24h",
    )
    .await;

    desk.report_with(None, archive(ago(9))).await;
    says("alerts --since 7d", 0, "  lost  ").await;
    says("capture create --for ID", 1, "no longer reaches back").await;
    says(
        "capture create anyway --for ID --source archive",
        0,
        "warning: the archive",
    )
    .await;
    for (name, is_export) in [("export", true), ("live", false), ("anyway", true)] {
        let spec = desk.site.jobs().get(name).await.expect("job").spec;
        assert_eq!(spec.is_from_archive(), is_export, "{name}");
        assert_eq!(
            spec.for_event.expect("event").fingerprint,
            trawl_policy::fingerprint(&id(1))
        );
    }

    let outcome = json!({"policy": "p", "outcome": "Created", "message": "", "capture": "live"});
    let decision =
        serde_json::from_value(json!({"decided_at": time, "outcomes": [outcome], "not_matched": 0}));
    row::write_decision(Id(1), time, &decision.expect("decision"), &mut rows);
    engine.add_rows(&Sender::Worker, &rows).await;
    let verdict = json!({"type": "EventCaptured", "status": "True", "reason": "TriggerPacketFound", "message": "",
        "lastTransitionTime": format!("{time:.0}")});
    desk.site
        .status("live", json!({"phase": "Completed", "conditions": [verdict]}))
        .await;
    says("alerts --since 7d", 0, "  captured  ").await;
    desk.site.end().await;
}
