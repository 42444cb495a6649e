//! What an earlier version has left in the engine and in an outbox answers today's searches. The files are in
//! `testing/fixtures/stored`.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;
use trawl_fixtures::stored::{self, assert_whole};
use trawl_fixtures::victoria_logs::VictoriaLogs;
use trawl_search::filter::Id;
use trawl_search_engine::outbox::{Outbox, Timing};
use trawl_testbed::gateway::search::client_of;

use crate::*;

const VERSION: &str = "801334b0";

fn documents(name: &str) -> Vec<Value> {
    stored::documents(&stored::text(&format!("{VERSION}/{name}")))
}

/// An engine that keeps the stored rows whatever the date is.
fn start() -> (TempDir, VictoriaLogs, Engine) {
    let directory = tempfile::tempdir().unwrap();
    let flags = ["-retentionPeriod=50y", "-futureRetention=50y"];
    let process = VictoriaLogs::start(directory.path(), &flags);
    let engine = client_of(&process.url());
    (directory, process, engine)
}

/// Puts each stored row back into the stream that it was in, without today's writer.
async fn fill(process: &VictoriaLogs, version: &str) {
    let http = reqwest::Client::builder().no_proxy().tls_certs_only([]);
    let http = http.build().unwrap();
    for mut row in stored::documents(&stored::text(&format!("{version}/search-rows.jsonl"))) {
        let fields = row.as_object_mut().unwrap();
        let [stream, _] = ["_stream", "_stream_id"].map(|name| fields.remove(name).unwrap());
        let pairs = stream.as_str().unwrap().trim_start_matches('{').split(',');
        let names = Vec::from_iter(pairs.map(|pair| pair.split_once('=').unwrap().0)).join(",");
        let url = format!("{}/insert/jsonline?_stream_fields={names}", process.url());
        let answer = http.post(url).body(row.to_string()).send().await;
        answer.unwrap().error_for_status().unwrap();
    }
    process.flush();
}

/// The engine has every observation of the sensor whole, and tells of the lost ones.
async fn assert_has_the_sensor(engine: &Engine) {
    let records = all_records(engine, &filter("tap=north-south")).await.unwrap();
    let observations = documents("observations.jsonl");
    assert_eq!(records.observations.len(), observations.len());
    for observation in observations {
        let mut all = records.observations.iter();
        let found = all.find(|found| observation["id"] == found.id);
        assert_whole(&json!(found), &observation);
    }
    let gap = json!({
        "tap": "north-south", "node": "sensor-1", "from": "2026-12-17T15:00:00Z", "to": "2026-12-17T15:01:01Z",
        "count": 7, "cause": "the spool was deleted with its pod",
    });
    assert_whole(&json!(records.coverage), &json!({"gaps": [gap], "unreadable": 0}));
}

#[tokio::test]
async fn rows_answer_every_kind_of_search() {
    let (_directory, process, engine) = start();
    fill(&process, VERSION).await;
    assert_has_the_sensor(&engine).await;

    let observations = documents("observations.jsonl");
    let id_at = |line: usize| u128::from_str_radix(observations[line]["id"].as_str().unwrap(), 16).unwrap();
    for (query, lines) in [
        ("type=alert&node=sensor-1", &[0, 1, 2, 3][..]),
        ("rule=1&severity=3&address=10.77.0.0/24", &[0]),
        ("name=shop.example", &[0, 4, 6, 7, 8, 9]),
        ("message=local+FIRST", &[0]),
        ("type=http&community_id=1:kIOcVz1xeRk993sh5bndIv34XBg%3D", &[4]),
        ("port=22", &[14]),
        ("community_id=1:kIOcVz1xeRk993sh5bndIv34XBg%3D", &[0, 4]),
    ] {
        let mut wanted = Vec::from_iter(lines.iter().copied().map(id_at));
        wanted.sort_unstable();
        assert_eq!(found(&engine, &filter(query)).await, wanted, "{query}");
    }
    assert_eq!(found(&engine, &filter("type=cluster_flow")).await.len(), 1);

    let [since, until] = ["2023-01-01T00:00:00Z", "2027-01-01T00:00:00Z"].map(|time| time.parse().ok());
    let period = Filter {
        since,
        until,
        ..Filter::default()
    };
    assert_eq!(search(&engine).alerts(&period).await.unwrap().total, 4);
    let context = search(&engine).context(Id(id_at(0))).await.unwrap().unwrap();
    let outcome = json!({"policy": "on-alert", "outcome": "Created", "capture": "dns"});
    assert_whole(&json!(context.decision), &json!({"outcomes": [outcome]}));
    assert!(context.related.iter().any(|to| id(&to.observation) == id_at(4)));
    let host = search(&engine).host([10, 77, 0, 10].into(), since, until).await;
    let peer = json!({"address": "10.77.0.20", "port": 80, "connections": 1, "bytes": 20_294});
    assert_whole(&json!(host.unwrap().outbound.items), &json!([peer]));
}

#[tokio::test]
async fn rows_are_found_by_the_fields_of_their_release() {
    let (_directory, process, engine) = start();
    fill(&process, "0.4.0").await;
    let query = filter("ja4=t13d1516h2_8daaf6152771_02713d6af862");
    assert_eq!(found(&engine, &query).await.len(), 2);

    fill(&process, "0.5.0").await;
    for query in [
        "type=dns&address=10.77.0.20",
        "name=cdn.example",
        "address=192.0.2.11",
        "name=desk-11",
        "rule=2200121",
    ] {
        assert_eq!(found(&engine, &filter(query)).await.len(), 1, "{query}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn outbox_reaches_the_engine_whole() {
    let (_directory, process, engine) = start();
    let (engine, spool) = (Arc::new(engine), tempfile::tempdir().unwrap());
    stored::copy(&format!("{VERSION}/outbox"), spool.path());
    let sender = Sender::Sensor {
        tap: serde_json::from_value(documents("observations.jsonl")[0]["tap"].take()).unwrap(),
        node: "sensor-1".into(),
    };
    let timing = Timing {
        drain: Duration::from_secs(60),
        ..Timing::default()
    };
    // An outbox that is told to stop sends all that it has.
    let (outbox, stop) = (Outbox::open(spool.path(), 16 << 20), CancellationToken::new());
    stop.cancel();
    outbox.run(engine.clone().destination(sender), timing, stop).await;
    process.flush();
    assert_has_the_sensor(&engine).await;
}
