//! Hunts for indicators, in both stores.

use std::sync::atomic::AtomicU8;

use serde_json::{Value, json};
use trawl_fixtures::observations::{alert, observation};
use trawl_investigation::Search;
use trawl_search::hunt::{Indicator, IndicatorAnswer, Kind};

use crate::two_stores::TwoStores;
use crate::*;

const JA4: &str = "t13d1516h2_8daaf6152771_e5627efa2ab1";

/// The answer, on which both stores agree.
async fn hunt(stores: &TwoStores, query: &str, list: &[String]) -> IndicatorAnswer {
    let list = Vec::from_iter(list.iter().map(|text| text.parse::<Indicator>().unwrap()));
    let (filter, now, percent) = (filter(query), Timestamp::now(), AtomicU8::new(0));
    let of_engine = Search::new(&stores.engine.client, now)
        .hunt(&filter, list.clone(), &percent)
        .await
        .unwrap();
    let of_sqlite = Search::new(&stores.sqlite, now)
        .hunt(&filter, list, &percent)
        .await
        .unwrap();
    assert_eq!(of_engine.hits, of_sqlite.hits);
    assert_eq!(
        (
            of_engine.records,
            &of_engine.kinds,
            &of_engine.sensors,
            &of_engine.problems
        ),
        (
            of_sqlite.records,
            &of_sqlite.kinds,
            &of_sqlite.sensors,
            &Vec::new()
        )
    );
    of_engine
}

fn to(server: &str, mut record: Value) -> Value {
    record["flow"]["destination"]["ip"] = json!(server);
    record
}

#[tokio::test]
async fn each_kind_of_indicator_counts_each_of_its_records_once() {
    let (hash, log) = (
        "ab".repeat(32),
        |name, fields| json!({"log": {"name": name, "fields": fields}}),
    );
    let details = [
        json!({"dns": {"query": "www.Evil.example", "answers": ["cdn.evil.example.", "198.51.100.7"]}}),
        json!({"dns": {"query": "a.test", "answers": ["X.EVIL.example", "2001:0db8:0000:0000:0000:0000:0000:0001"]}}),
        json!({"dns": {"query": "notevil.example"}}),
        log(
            "dns",
            json!({"dns": {"type": "answer", "rrname": "b.test", "grouped": {"A": ["198.51.100.8"]}}}),
        ),
        log("dhcp", json!({"dhcp": {"assigned_ip": "198.51.100.9"}})),
        json!({"http": {"host": "site.example:80", "path": "/gate.php", "response_bytes": 7}}),
        json!({"http": {"host": "site.example", "path": "/\"other", "user_agent": "198.51.100.7"}}),
        json!({"tls": {"server_name": "safe.example", "ja4": JA4}}),
        log("quic", json!({"server_name": "safe.example"})),
        json!({"file": {"file_id": "F1", "sha256": hash}}),
        json!({"connection": {}}),
    ];
    let mut records = Vec::from_iter(
        (1..)
            .zip(details)
            .map(|(id, details)| observation(id, ago(600 - id as i64 * 10), details)),
    );
    records.push(to(
        "198.51.100.7",
        observation(20, ago(30), json!({"connection": {}})),
    ));
    let stores = TwoStores::with(records).await;
    let expected = [
        ("evil.example", 2),
        ("198.51.100.7", 2),
        ("198.51.100.0/24", 4),
        ("2001:db8::/32", 1),
        ("http://site.example/gate", 1),
        ("https://safe.example/x", 2),
        (JA4, 1),
        (&hash, 1),
    ];
    let absent = [
        "absent.example",
        "192.0.2.0/24",
        "http://safe.example/",
        &hash[..32],
    ];
    let list = Vec::from_iter(
        expected
            .iter()
            .map(|(text, _)| *text)
            .chain(absent)
            .map(String::from),
    );
    let answer = hunt(&stores, "", &list).await;
    let found = Vec::from_iter(
        answer
            .hits
            .iter()
            .map(|hit| (hit.indicator.to_string(), hit.sighting.count)),
    );
    assert_eq!(found, expected.map(|(text, count)| (text.to_owned(), count)));
    for hit in &answer.hits {
        assert_eq!(json!(hit.sighting.hosts), json!(["192.168.1.50"]));
        assert_eq!(
            hit.sighting.is_only_host,
            hit.indicator.to_string().starts_with("https")
        );
    }
    assert_eq!(
        (answer.records, answer.kinds),
        (12, [Kind::Address, Kind::Name, Kind::Sha256, Kind::Ja4].into())
    );
    let recent = hunt(&stores, &format!("since={}", ago(60)), &list).await;
    assert_eq!((recent.records, recent.hits.len()), (1, 2));
    assert_eq!(hunt(&stores, "tap=other", &list).await.records, 0);
}

#[tokio::test]
async fn more_hits_than_a_query_can_name_are_all_counted() {
    let (time, address) = (ago(60), |number: u128| {
        format!("198.18.{}.{}", number / 250, number % 250)
    });
    let lookup = |number: u128| json!({"dns": {"query": format!("{number}.host-{}.example", number % 1000), "answers": [address(number)]}});
    let records = (0..3000).map(|number| to(&address(number), observation(number + 1, time, lookup(number))));
    let stores = TwoStores::with(records.collect()).await;
    let mut list = Vec::from_iter(
        (0..1000)
            .map(|number| format!("host-{number}.example"))
            .chain((0..3000).map(address)),
    );
    list.push("198.18.0.0/16".into());
    let counts = Vec::from_iter(
        hunt(&stores, "", &list)
            .await
            .hits
            .iter()
            .map(|hit| hit.sighting.count),
    );
    assert_eq!(counts, [vec![3; 1000], vec![1; 3000], vec![3000]].concat());
}

#[tokio::test]
async fn old_hit_does_not_make_its_time_look_stored() {
    let (mut hit, mut live) = (alert(1, ago(86_400)), alert(2, ago(600)));
    hit["details"]["signature"]["found_later"] = json!(true);
    live["details"]["signature"]["message"] = json!(r#","found_later":true"#);
    let fields = json!({"alert": {"signature_id": 1, "severity": 1}, "found_later": true});
    let addressless = observation(3, ago(7200), json!({"log": {"name": "alert", "fields": fields}}));
    let since = live["event_time"].as_str().unwrap().parse().ok();
    let (stores, now) = (
        TwoStores::with(vec![hit, live, addressless]).await,
        Timestamp::now(),
    );
    let of_engine = Search::new(&stores.engine.client, now)
        .stored_times()
        .await
        .unwrap();
    let of_sqlite = Search::new(&stores.sqlite, now).stored_times().await.unwrap();
    for times in [of_engine, of_sqlite] {
        assert_eq!((times.stored_since, times.events_since), (since, since));
    }
}
