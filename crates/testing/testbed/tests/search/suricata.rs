//! Suricata's DNS, HTTP, TLS and file records stand in for Zeek's.

use serde_json::json;
use trawl_events::details::ObservationType::{Dns, File, Http, Log, Tls};
use trawl_events::{Format, Normalized, Normalizer, Origin, Retained};
use trawl_fixtures::observations::observation;
use trawl_investigation::Follower;
use trawl_testbed::gateway::TestEngine;

use crate::filters::DATA;
use crate::*;

/// What this version wrote for two lookups, a request with an alert, and a handshake, as if a minute ago.
fn recorded(version: u8) -> Vec<Value> {
    let retained = Retained {
        logs: Some(vec!["*".into()]),
        sensitive: false,
    };
    let mut normalizer = Normalizer::new(Origin::local("t", "n")).retaining(retained);
    let text = std::fs::read_to_string(format!("{DATA}/eve/suricata{version}-web.json")).unwrap();
    let text = text.replace("2026-12-17T15:05:45", &ago(60).strftime("%FT%T").to_string());
    let observe = |line: &str| match normalizer.normalize(&mut Format::Eve, line.as_bytes(), ago(0)) {
        Ok(Normalized::Observation(found)) => json!(found),
        _ => panic!("{line}"),
    };
    text.lines().map(observe).collect()
}

#[tokio::test]
async fn logs_are_found_under_their_own_type_and_as_logs() {
    for version in [7, 8] {
        let engine = TestEngine::start();
        engine.add(recorded(version)).await;
        for (query, expected) in [
            ("type=dns", &[Dns; 4][..]),
            ("type=http&type=tls&name=shop.example", &[Http, Tls]),
            ("type=file&type=connection", &[File]),
            ("type=log", &[Log; 7]),
            ("type=log&type=dns", &[Log; 7]),
            ("port=443", &[Log]),
        ] {
            let mut records = all_records(&engine.client, &filter(query))
                .await
                .unwrap()
                .observations;
            records.reverse();
            let types = Vec::from_iter(records.iter().map(|record| record.observation_type));
            assert_eq!(types, expected, "{version} {query}");
            assert!(records.iter().all(|record| record.validate().is_ok()));
            for lookup in records.iter().filter(|record| record.observation_type == Dns) {
                assert_eq!(json!(lookup.flow)["source"]["ip"], "10.77.0.10");
            }
            let update = Follower::new(&filter(query), Some(0), ago(0))
                .poll(&engine.client, ago(0))
                .await;
            assert_eq!(update.unwrap().observations, records, "{version} {query}");
        }
    }
}

#[tokio::test]
async fn lookup_belongs_to_the_client_and_to_its_alert() {
    for version in [7, 8] {
        let (engine, records) = (TestEngine::start(), recorded(version));
        let alert = records[4]["id"].as_str().unwrap().parse().unwrap();
        let mut of_zeek = observation(1, ago(60), json!({"dns": {"query": "shop.example"}}));
        of_zeek["flow"] = records[0]["flow"].clone();
        engine.add(records.into_iter().chain([of_zeek])).await;
        let context = search(&engine.client).context(alert).await.unwrap().unwrap();
        let related = context
            .related
            .iter()
            .map(|related| related.observation.shown_type());
        assert_eq!(Vec::from_iter(related), [Dns, Http, File], "{version}");

        for (host, expected) in [(10, json!({"dns": 2, "http": 1, "tls": 1})), (53, json!({}))] {
            let host = search(&engine.client)
                .host([10, 77, 0, host].into(), None, None)
                .await;
            let names = host.unwrap().names.items.into_iter();
            let counts = Value::from_iter(names.map(|name| (name.observation_type.as_str(), name.count)));
            assert_eq!(counts, expected, "{version}");
        }
    }
}
