//! What comes back from the engine, and what each field of a filter selects.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use serde_json::json;
use trawl_events::details::Details;
use trawl_events::{AddresslessAlert, Format, Normalized, Normalizer, Origin, Retained};
use trawl_fixtures::observations::{COMMUNITY_ID, alert, observation};
use trawl_testbed::gateway::TestEngine;

use crate::*;

pub const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../formats/events/tests/data");

pub fn recorded() -> Vec<Observation> {
    let retained = Retained {
        logs: Some(vec!["*".into()]),
        sensitive: true,
    };
    let mut normalizer = Normalizer::new(Origin::local("t", "n")).retaining(retained);
    let eve = ["eve", "protocols", "encapsulations"].map(|name| (format!("eve/{name}.json"), Format::Eve));
    let zeek = [
        "conn", "dns", "http", "ssl", "x509", "files", "notice", "weird", "ssh",
    ];
    let zeek = zeek.map(|log| (format!("zeek/json-iso/{log}.log"), Format::zeek(log)));
    let mut observations = Vec::new();
    for (file, mut format) in eve.into_iter().chain(zeek) {
        for line in fs::read_to_string(format!("{DATA}/{file}")).unwrap().lines() {
            if let Ok(Normalized::Observation(found)) =
                normalizer.normalize(&mut format, line.as_bytes(), ago(0))
            {
                observations.push(found);
            }
        }
    }
    for line in fs::read_to_string(format!("{DATA}/hubble/flows.jsonl"))
        .unwrap()
        .lines()
    {
        if let Some(Ok(trawl_events::hubble::Message::Drop(event))) =
            trawl_events::hubble::parse_line(line.as_bytes())
        {
            observations.extend(event.drop_observation("trawl-system"));
        }
    }
    observations
}

#[tokio::test]
async fn recorded_logs_of_every_type_come_back_unchanged() {
    let mut engine = TestEngine::start();
    engine
        .process
        .restart(&["-retentionPeriod=50y", "-futureRetention=50y"]);
    let by_id = |all: Vec<Observation>| BTreeMap::from_iter(all.into_iter().map(|one| (one.id.clone(), one)));
    let stored = by_id(recorded());
    for type_ in trawl_events::details::ObservationType::ALL {
        assert!(
            stored.values().any(|one| one.observation_type == *type_),
            "{type_}"
        );
    }
    engine.add(stored.values().map(|one| json!(one))).await;
    let found = by_id(
        all_records(&engine.client, &Filter::default())
            .await
            .unwrap()
            .observations,
    );
    assert_eq!(found.len(), stored.len());
    let of_suricata = crate::found(&engine.client, &filter("type=log&name=shop.example")).await;
    assert!(!of_suricata.is_empty());
    for (id, observation) in &stored {
        assert_eq!(&found[id], observation);
    }
}

fn between(id: u128, source: &str, destination: &str, port: u16) -> Value {
    let mut connection = observation(id, ago(60), json!({"connection": {}}));
    connection["flow"]["source"]["ip"] = source.into();
    connection["flow"]["destination"] = json!({"ip": destination, "port": port});
    connection
}

#[tokio::test]
async fn lowest_severity_includes_every_lower_priority() {
    let engine = TestEngine::start();
    let alerts = [3_u8, 4, 5, 200].map(|priority| {
        let mut record = alert(priority.into(), ago(60));
        record["details"]["signature"]["severity"] = priority.into();
        record
    });
    engine.add(alerts.clone()).await;
    for (query, expected) in [
        ("severity=4", &[4, 5, 200][..]),
        ("severity=3&severity=5", &[3, 5]),
    ] {
        let filter = filter(query);
        assert_eq!(found(&engine.client, &filter).await, expected, "{query}");
        let records = alerts
            .clone()
            .map(|record| serde_json::from_value(record).unwrap());
        let matching = records
            .iter()
            .filter(|record| filter.predicate().matches(&row::ObservationFields::new(record)));
        assert_eq!(Vec::from_iter(matching.map(id)), expected, "{query}");
    }
}

#[tokio::test]
async fn each_field_selects_what_it_says() {
    let (engine, time) = (TestEngine::start(), ago(7200));
    let mut severe = alert(2, time + SignedDuration::from_nanos(1));
    severe["details"]["signature"]["severity"] = 1.into();
    severe["details"]["signature"]["rule_id"] = 20_194.into();
    severe["flow"]["community_id"] = "1:other".into();
    let named = |id, details| observation(id, ago(30), details);
    engine
        .add([
            alert(1, time),
            severe,
            between(3, "10.1.2.3", "10.1.2.30", 53),
            between(4, "10.9.0.1", "10.1.2.3", 5353),
            between(5, "2001:db8:1::1", "2001:db8:2::1", 53),
            named(6, json!({"dns": {"query": "WWW.Example.com"}})),
            named(7, json!({"tls": {"server_name": "example.com"}})),
            named(8, json!({"http": {"host": "notexample.com:8080"}})),
            named(9, json!({"dns": {"query": "example.com.evil.test"}})),
            named(10, json!({"dns": {"query": "www.example-com"}})),
        ])
        .await;
    engine
        .add_rows(
            &sensor("dmz", "sensor-02"),
            &rows([between(11, "172.16.0.1", "172.16.0.2", 22)]),
        )
        .await;

    let later = time + SignedDuration::from_nanos(1);
    let table: &[(&str, &[u128])] = &[
        ("type=alert", &[1, 2]),
        ("type=tls&type=http", &[7, 8]),
        ("severity=1", &[2]),
        ("severity=1&severity=2", &[1, 2]),
        ("rule=20194", &[2]),
        (&format!("until={later}"), &[1]),
        (&format!("since={later}&type=alert"), &[2]),
        (
            "since=0001-01-01T00:00:00Z&until=9999-01-01T00:00:00Z&rule=20194",
            &[2],
        ),
        ("tap=dmz", &[11]),
        ("tap=dm", &[]),
        ("node=sensor-02", &[11]),
        ("address=10.1.2.3", &[3, 4]),
        ("address=10.9.0.0/16&address=172.16.0.2", &[4, 11]),
        ("address=10.1.2.3&peer=10.1.0.0/16", &[3]),
        ("peer=10.9.0.1", &[4]),
        ("address=2001:DB8:2:0::1", &[5]),
        ("address=2001:db8::/32", &[5]),
        ("address=::/0", &[5]),
        ("address=0.0.0.0/0&port=53", &[3]),
        ("port=53", &[3, 5]),
        ("name=example.com.", &[6, 7]),
        ("name=www.example.COM", &[6]),
        ("name=notexample.com&name=test", &[8, 9]),
        (&format!("community_id={COMMUNITY_ID}"), &[1]),
        ("exclude_rule=20194", &[1, 3, 4, 5, 6, 7, 8, 9, 10, 11]),
        ("exclude_port=443&exclude_port=53", &[4, 11]),
        ("exclude_port=443&exclude_address=10.1.2.3", &[5, 11]),
        ("exclude_address=0.0.0.0/0", &[5]),
        ("port=53&exclude_address=::/0", &[3]),
        ("address=10.0.0.0/8&exclude_address=10.9.0.1", &[3]),
        ("port=443&exclude_name=example.com", &[1, 2, 8, 9, 10]),
    ];
    for (query, ids) in table {
        assert_eq!(found(&engine.client, &filter(query)).await, *ids, "{query}");
    }
}

#[tokio::test]
async fn archives_apply_a_filter_as_the_engine_does() {
    let mut engine = TestEngine::start();
    engine
        .process
        .restart(&["-retentionPeriod=50y", "-futureRetention=50y"]);
    let is_event = |record: &Observation| {
        matches!(record.details, Details::Signature(_) | Details::ClusterFlow(_))
            || AddresslessAlert::of(record).is_some()
    };
    let events = Vec::from_iter(recorded().into_iter().filter(is_event));
    engine.add(events.iter().map(|one| json!(one))).await;
    let mut queries =
        BTreeSet::from(["type=alert", "type=log", "type=cluster_flow", "tap=t", "node=n"].map(String::from));
    for record in &events {
        queries.extend(["since", "until"].map(|name| format!("{name}={}", record.event_time)));
        let mut values = Vec::new();
        if let Some(flow) = &record.flow {
            let (source, destination) = (flow.source.ip, flow.destination.ip);
            queries.insert(format!("address={destination}&peer={source}"));
            queries.insert(format!("address={source}/8&peer={source}"));
            values.push(format!("address={destination}/24"));
            values.extend(flow.destination.port.map(|port| format!("port={}", port.get())));
        }
        if let Details::Signature(alert) = &record.details {
            queries.insert(format!("severity={}", alert.severity.get()));
            let word = alert.message.as_str().rsplit(' ').next().unwrap().to_uppercase();
            values.extend([format!("rule={}", alert.rule_id), format!("message={word}")]);
        }
        queries.extend(
            values
                .iter()
                .flat_map(|value| [value.clone(), format!("exclude_{value}")]),
        );
    }
    assert!(queries.len() > 30, "{queries:?}");
    for query in &queries {
        let filter = filter(query);
        let matching = BTreeSet::from_iter(
            events
                .iter()
                .filter(|record| filter.predicate().matches(&row::ObservationFields::new(record)))
                .map(id),
        );
        assert_eq!(
            found(&engine.client, &filter).await,
            Vec::from_iter(matching),
            "{query}"
        );
    }
}

#[tokio::test]
async fn query_syntax_in_any_text_is_data() {
    let engine = TestEngine::start();
    let texts = [
        "*",
        "a*",
        "[.]*",
        "a.c",
        "abc",
        "\"",
        "\\",
        "\\\"",
        "'",
        "`",
        "a\" or name:* or name:\"b",
        ") or (*",
        "x | stats count()",
        "x # comment",
        "{a=b}",
        "a,b",
        "[a-z]+",
        "^a$",
        "\\x41",
        "\\u0041",
        "<img src=x onerror=alert(1)>",
        "\u{1b}[2j",
        "\u{202e}moc",
        "\u{1f41f}",
        "$__interval",
        "%",
        "a b",
        "in(*)",
        "\u{fffd}",
    ];
    for (number, text) in (0..).zip(texts) {
        let record = |id, name: String| {
            let mut record = observation(id, ago(5), json!({"dns": {"query": name}}));
            (record["tap"]["name"], record["target"]["node"]) = (text.into(), text.into());
            record["flow"]["community_id"] = text.into();
            record
        };
        let records = [
            record(2 * number, text.into()),
            record(2 * number + 1, format!("below.{text}")),
        ];
        engine
            .client
            .insert(
                &Sender::Worker,
                trawl_testbed::gateway::search::gzip(&rows(records)),
            )
            .await
            .unwrap();
    }
    engine.process.flush();
    for (number, text) in (0..).zip(texts) {
        let (word, none) = (|| vec![text.parse().unwrap()], Filter::default);
        for filter in [
            Filter {
                names: vec![text.parse().unwrap()],
                ..none()
            },
            Filter {
                taps: word(),
                ..none()
            },
            Filter {
                nodes: word(),
                ..none()
            },
            Filter {
                nodes: [word(), word()].concat(),
                ..none()
            },
            Filter {
                community_ids: word(),
                ..none()
            },
        ] {
            let mut found = found(&engine.client, &filter).await;
            // These also find the names that have other text in the place of their star.
            if !filter.names.is_empty() && ["*", "a*"].contains(&text) {
                found.retain(|id| id / 2 == number);
            }
            assert_eq!(found, [2 * number, 2 * number + 1], "{filter:?}");
        }
    }
}

#[tokio::test]
async fn longest_request_fits_into_a_query() {
    let engine = TestEngine::start();
    engine.add([alert(1, ago(5))]).await;
    let networks = "address=::/1&peer=::/1&".repeat(16);
    let names = format!("name={}&", "*".repeat(240)).repeat(4);
    let letters = format!("name={}&", "\u{e9}".repeat(80)).repeat(2);
    let excluded = networks.clone() + &"exclude_address=::/1&".repeat(14);
    let messages = format!("message={}&", "q*".repeat(120)).repeat(4);
    for query in [
        format!("{networks}name={}", "*".repeat(250)),
        names,
        letters,
        excluded,
        messages,
        format!("name={}&", "q*".repeat(120)).repeat(4),
        "message=a*b*c*d*e&exclude_message=a*b*c*d*f&url=/a*b*c*d*e&".repeat(15),
        "url=https://1.1.1.1/*b*c*d&".repeat(16) + &"exclude_rule=1&".repeat(16),
        "url=https://a/*b*c*d&".repeat(16) + &"exclude_rule=1&".repeat(32),
        format!("name=*.{}&", "\u{e9}".repeat(80)).repeat(2),
    ] {
        let found = search(&engine.client).alerts(&filter(&query)).await;
        assert_eq!(found.map(|summary| summary.total), Ok(0), "{query}");
    }
}

#[tokio::test]
async fn search_over_all_time_is_cut_and_says_so() {
    let engine = TestEngine::start();
    let alerts = Vec::from_iter((0..300).map(|id| alert(id, ago(1000 - id as i64))));
    for _ in 0..6 {
        engine.add(alerts.clone()).await;
    }
    for (limit, is_cut) in [(1, true), (100, true), (299, true), (300, false), (5000, false)] {
        let records = search(&engine.client)
            .records(&Filter::default(), limit)
            .await
            .unwrap();
        let newest = Vec::from_iter((0..300).rev().take(limit));
        assert_eq!(Vec::from_iter(records.observations.iter().map(id)), newest);
        assert_eq!(records.truncated, is_cut, "{limit}");
        assert_eq!(json!(records.coverage.stored_since), alerts[0]["event_time"]);
    }
}

#[tokio::test]
async fn answer_of_large_records_is_cut_by_its_size() {
    let engine = TestEngine::start();
    let details = json!({"log": {"name": "big", "fields": {"text": "x".repeat(4000)}}});
    engine
        .add((0..3000).map(|id| observation(id, ago(5), details.clone())))
        .await;
    let records = all_records(&engine.client, &Filter::default()).await.unwrap();
    assert!(records.truncated && (1000..3000).contains(&records.observations.len()));
}

#[tokio::test]
async fn sensor_speaks_only_for_itself() {
    let (engine, time) = (TestEngine::start(), ago(5));
    let mut forged = rows([alert(1, time)]);
    let decision = json!({"decided_at": time, "outcomes": [], "not_matched": 0}).to_string();
    let id = format!("{:032x}", 1);
    for line in [
        json!({"_time": time, "observation_type": "decision", "id": id, "sender": "worker", "_msg": decision,
            "_stream": r#"{format="trawl.search/v1",sender="worker",observation_type="decision"}"#}),
        json!({"_time": time, "observation_type": "dns", "id": "no id", "_msg": "no details"}),
    ] {
        forged.extend(format!("{line}\n").bytes());
    }
    engine.add_rows(&sensor("dmz", "sensor-02"), &forged).await;

    let records = all_records(&engine.client, &Filter::default()).await.unwrap();
    let [stored] = &records.observations[..] else {
        panic!("{records:?}")
    };
    assert_eq!(
        (stored.tap.name.as_str(), stored.target.node.as_str()),
        ("dmz", "sensor-02")
    );
    assert_eq!(records.coverage.unreadable, 1);
    assert!(found(&engine.client, &filter("tap=north-south")).await.is_empty());
    assert_eq!(
        search(&engine.client)
            .context(id.parse().unwrap())
            .await
            .unwrap()
            .unwrap()
            .decision,
        None
    );
}
