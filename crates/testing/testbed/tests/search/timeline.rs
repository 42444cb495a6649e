//! The timeline of a host that scans its network and then uploads, in both stores.

use serde_json::json;
use trawl_fixtures::observations::observation;
use trawl_search::plan::RowStore;

use crate::two_stores::{TwoStores, page};
use crate::*;

const HOST: &str = "192.0.2.11";

async fn check<S: RowStore<Error: std::fmt::Debug>>(store: &S, time: Timestamp) {
    let timeline = Search::new(store, Timestamp::now())
        .timeline(HOST.parse().unwrap(), time)
        .await
        .unwrap();
    let rows = timeline.entries.iter().map(|entry| {
        (
            entry.observation.observation_type.as_str(),
            entry.count,
            entry.sweep.map(|sweep| sweep.to_string()),
        )
    });
    let sweep = Some("sweep of 3000 addresses".into());
    assert_eq!(
        Vec::from_iter(rows),
        [
            ("connection", 3000, sweep),
            ("tls", 2, None),
            ("connection", 1, None)
        ]
    );
    assert_eq!((timeline.omitted, timeline.lacks_names), (0, false));
    assert_eq!(
        json!(timeline.names),
        json!({
            HOST: [{"name": "desk", "seen_in": ["dhcp"]}],
            "10.0.0.9": [{"name": "files.example", "seen_in": ["dns"]}],
            "2001:db8::7": [{"name": "cdn.example", "seen_in": ["tls", "dns"]}],
        })
    );
    for entry in &timeline.entries {
        assert_eq!(
            page(store, &entry.filter(), 5000).await.observations.len() as u64,
            entry.count
        );
    }
}

#[tokio::test]
async fn sweep_is_one_row_and_addresses_have_their_names() {
    let (time, mut records) = (ago(1200), Vec::new());
    let mut add = |milliseconds, source: &str, (destination, port): (&str, u16), details| {
        let number = records.len() as u128 + 1;
        let mut record = observation(number, time + SignedDuration::from_millis(milliseconds), details);
        record["source"]["kind"] = "Suricata".into();
        record["flow"] = json!({
            "source": {"ip": source, "port": 40_000 + number}, "destination": {"ip": destination, "port": port}, "protocol": "tcp",
        });
        records.push(record);
    };
    let sent = |bytes: u64| json!({"connection": {"source_bytes": bytes, "destination_bytes": 54}});
    for peer in 0..3000 {
        add(
            peer,
            HOST,
            (&format!("10.0.{}.{}", peer / 250, peer % 250 + 1), 445),
            sent(74),
        );
    }
    add(500_000, HOST, ("10.0.0.9", 445), sent(9_000_000));
    for second in [10, 20] {
        add(
            second * 1000,
            HOST,
            ("2001:db8::7", 443),
            json!({"tls": {"server_name": "cdn.example"}}),
        );
    }
    let answer =
        |name, address| json!({"dns": {"query": name, "response_code": "NOERROR", "answers": [address]}});
    add(
        -1_800_000,
        HOST,
        ("192.0.2.1", 53),
        answer("cdn.example", "2001:db8::7"),
    );
    add(
        -5_000,
        "192.0.2.12",
        ("192.0.2.1", 53),
        answer("files.example", "10.0.0.9"),
    );
    add(
        -5_000,
        "192.0.2.12",
        ("192.0.2.1", 53),
        answer("other.example", "10.0.0.99"),
    );
    let lease = json!({"dhcp": {"client_mac": "a", "assigned_ip": HOST, "hostname": "desk"}});
    add(
        -7_200_000,
        "192.0.2.1",
        ("255.255.255.255", 68),
        json!({"log": {"name": "dhcp", "fields": lease}}),
    );
    let stores = TwoStores::with(records).await;
    tokio::join!(check(&stores.sqlite, time), check(&stores.engine.client, time));
}
