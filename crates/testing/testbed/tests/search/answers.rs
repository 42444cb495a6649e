//! Addresses and names in DNS answers and DHCP, in both stores.

use serde_json::json;
use trawl_fixtures::observations::observation;

use crate::two_stores::{TwoStores, page};
use crate::*;

#[tokio::test]
async fn answers_and_leases_are_found_by_their_addresses_and_names() {
    let lookup = |answers| json!({"dns": {"query": "a.test", "query_type": "MX", "answers": answers}});
    let log = |name, fields| json!({"log": {"name": name, "fields": fields}});
    let details = [
        lookup(json!(["Edge.CDN.example.", "203.0.113.7"])),
        // As Suricata writes it.
        lookup(json!(["2001:0db8:0000:0000:0000:0000:0010:0001"])),
        lookup(json!([
            "notcdn.example",
            "203.0.113.70",
            "2001:db8::10:0:1",
            "2001:db8:10::1"
        ])),
        log(
            "dns",
            json!({"dns": {"type": "answer", "grouped": {"A": ["203.0.113.7"], "CNAME": ["cdn.example"]}}}),
        ),
        log(
            "dns",
            json!({"dns": {"type": "answer", "answers": [{"rrtype": "CNAME", "rdata": "x.cdn.example"}]}}),
        ),
        log(
            "dhcp",
            json!({"dhcp": {"assigned_ip": "10.1.1.9", "hostname": "LAPTOP-7", "params": ["router"]}}),
        ),
        log(
            "dhcp",
            json!({"assigned_addr": "10.1.1.90", "host_name": "printer"}),
        ),
        json!({"http": {"host": "b.test", "user_agent": "203.0.113.7"}}),
    ];
    // With few rows, SQLite would not ask its index.
    let noise = (0..500).map(|_| lookup(json!(["198.18.0.1"])));
    let records = (1..).zip(details.into_iter().chain(noise));
    let stores = TwoStores::with(
        records
            .map(|(id, details)| observation(id, ago(60), details))
            .collect(),
    )
    .await;
    for (query, expected) in [
        ("address=203.0.113.7", &[1, 4][..]),
        ("address=203.0.113.7&type=http", &[]),
        ("address=203.0.113.7:53", &[]),
        ("address=203.0.113.7&peer=::/0", &[]),
        ("address=2001:db8::10:1&address=10.1.1.9", &[2, 6]),
        ("address=2001:db8::10:0:1", &[3]),
        ("name=cdn.example", &[1, 4, 5]),
        ("name=edge.cdn.example&name=printer", &[1, 7]),
        ("name=e*.example&name=laptop-*", &[1, 6]),
        ("address=2001:db8:1::1", &[]),
        ("name=mx&name=router&name=203.0.113.7&name=203*&name=2001:*", &[]),
        // An exclusion of a CDN must not hide the names that it serves.
        ("address=203.0.113.7&exclude_name=cdn.example", &[1, 4]),
    ] {
        let filter = filter(query);
        let (of_engine, of_sqlite) = tokio::join!(
            page(&stores.engine.client, &filter, 99),
            page(&stores.sqlite, &filter, 99)
        );
        for found in [of_engine, of_sqlite] {
            let mut ids = Vec::from_iter(found.observations.iter().map(id));
            ids.sort_unstable();
            assert_eq!(ids, expected, "{query}");
        }
    }
}
