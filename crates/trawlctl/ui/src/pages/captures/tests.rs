use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use jiff::Timestamp;
use proptest::collection::vec;
use proptest::option::of;
use proptest::prelude::*;
use serde_json::{Value, json};
use trawl_api::names::{EVENT_ID_ANNOTATION, REQUESTER_ANNOTATION, TEMPORARY_ANNOTATION};
use trawl_policy::fingerprint;

use super::*;
use crate::pages::markup::{link, rows};
use crate::watch::CacheEntry;

const ID: &str = "6945b8320f1e4d2c8b7a69584736251f";

fn manual(name: &str) -> Value {
    json!({
        "metadata": {"name": name, "creationTimestamp": "2026-03-01T12:00:00Z", "annotations": {}},
        "spec": {"tapRef": {"name": "office"}, "duration": "1s", "maxSize": "1Mi"},
    })
}

fn of_alert(name: &str, id: &str, message: &str, protocol: &str, ends: [SocketAddr; 2]) -> Value {
    let mut job = manual(name);
    job["metadata"]["annotations"][EVENT_ID_ANNOTATION] = id.into();
    job["spec"]["policyRef"] = json!({"name": "severe", "uid": "u", "generation": 1});
    job["spec"]["trigger"] = json!({
        "source": "SuricataAlert", "fingerprint": fingerprint(id),
        "eventTime": "2026-03-01T11:59:58.5Z", "observedAt": "2026-03-01T11:59:59Z",
        "suricata": {"ruleID": 1_000_010, "severity": 1, "message": message},
        "flow": {"protocol": protocol, "sourceIP": ends[0].ip(), "sourcePort": ends[0].port(),
            "destinationIP": ends[1].ip(), "destinationPort": ends[1].port()},
    });
    job
}

fn row(job: Value) -> CaptureRow {
    CaptureRow::new(serde_json::from_value(job).unwrap(), None, Timestamp::UNIX_EPOCH)
}

fn page(rows: &[Arc<CaptureRow>], query: &str, number: usize) -> String {
    let listing = Listing {
        items: rows.to_vec(),
        total_while_loading: None,
    };
    content(&Ok(listing), query, number, true).0
}

fn implant() -> Value {
    let ends = ["192.0.2.11:38100", "192.0.2.22:9000"].map(|end| end.parse().unwrap());
    of_alert("auto-x", ID, "LOCAL implant 1.2.3 checks in", "TCP", ends)
}

fn assert_finds(job: Value, found: &str, not_found: &str) {
    let row = row(job);
    for (texts, expected) in [(found, true), (not_found, false)] {
        for text in texts.split('|') {
            assert_eq!(row.matches(&FlowSearch::new(text)), expected, "{text}");
        }
    }
}

#[test]
fn addresses_ports_and_ids_match_as_values() {
    assert_finds(
        implant(),
        &format!(
            "192.0.2.11:38100|38100|9000|192.0.2.0/24|192.0.2[.]22|{ID}|6945B832|1000010|impl|1.2.3|2026-03|tcp"
        ),
        "192.0.2.1|192.0.2.2|900|3810|11|192.0.2.11:9000|198.51.100.0/24|100001|b8320f1e|udp",
    );
    let mut job = manual("manual-x");
    job["spec"]["filter"] = "(host 192.0.2.11) and port 9000".into();
    assert_finds(
        job,
        "192.0.2.11|192.0.2.0/24|9000|192.0.2.11:9000",
        "192.0.2.1|900|192.0.2.11:80",
    );
}

#[test]
fn message_that_reads_like_a_list_is_found() {
    let (mut job, message) = (implant(), "ip 80, ip 81, 1-2, 3");
    job["spec"]["trigger"]["suricata"]["message"] = message.into();
    assert_finds(job, message, "ip 82");
}

#[test]
fn job_without_the_annotation_is_found_by_the_whole_id() {
    let mut job = implant();
    job["metadata"]["annotations"] = json!({});
    assert_finds(job, ID, &ID.replace('f', "e"));
}

#[test]
fn bad_address_is_refused() {
    let page = page(&[Arc::new(row(implant()))], "192.0.2.300", 1);
    assert!(
        page.contains("Error: &quot;192.0.2.300") && !page.contains("0 of 1"),
        "{page}"
    );
}

fn any_job() -> impl Strategy<Value = Value> {
    let end = (any::<IpAddr>(), any::<u16>()).prop_map(SocketAddr::from);
    let message = "([A-Za-z0-9().,:;<>&\"'/*é\\[\\]-]{1,8} |port |ip |80, |evil\\[\\.\\]com |-> ){1,6}";
    let alert = (
        any::<u128>(),
        message,
        "TCP|UDP|ICMP|IPv6-ICMP|GRE|47",
        [end.clone(), end],
    );
    let filter =
        "(tcp|udp) and \\((host 10\\.0\\.0\\.[1-9]|net 10\\.[1-9]\\.0\\.0/16|port [1-9]{1,4}|vlan 7)\\)";
    let status = ("Pending|Completed|Failed", 0..2, 0..1_i64 << 40);
    (
        of(alert),
        of(filter),
        of("[a-z]{1,5}@example\\.org"),
        of(status),
        any::<bool>(),
    )
        .prop_map(|(alert, filter, requester, status, is_temporary)| {
            let mut job = match alert {
                Some((id, message, protocol, ends)) => {
                    of_alert("", &format!("{id:032x}"), &message, &protocol, ends)
                }
                None => manual(""),
            };
            job["spec"]["filter"] = json!(filter);
            if let Some(requester) = requester {
                job["metadata"]["annotations"][REQUESTER_ANNOTATION] = requester.into();
            }
            if is_temporary {
                job["metadata"]["annotations"][TEMPORARY_ANNOTATION] = "true".into();
            }
            if let Some((phase, packets, size)) = status {
                job["status"] = json!({"phase": phase, "packetCount": packets, "sizeBytes": size});
            }
            job
        })
}

proptest! {
    #[test]
    fn each_shown_value_finds_its_capture(mut job in any_job(), name in "[a-z0-9]{1,5}-[a-z0-9]{1,9}") {
        job["metadata"]["name"] = name.into();
        let id = job["metadata"]["annotations"][EVENT_ID_ANNOTATION].as_str().map(str::to_owned);
        let row = row(job);
        let texts = rows(&table(&[&row]).0).remove(0);
        let words = texts.iter().flat_map(|text| text.split_whitespace());
        let ids = id.iter().flat_map(|id| [&id[..], &id[..8]]);
        for text in texts.iter().map(String::as_str).chain(words).chain(ids).chain([&*texts.join("\t")]) {
            prop_assert!(row.matches(&FlowSearch::new(text)), "{text}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]
    #[test]
    fn all_pages_together_are_the_whole_list(jobs in vec(any_job(), 0..80), query in "|office|severe|10\\.0\\.0\\.0/8") {
        let all = Vec::from_iter(jobs.into_iter().enumerate().map(|(number, mut job)| {
            job["metadata"]["name"] = format!("job-{number}").into();
            Arc::new(row(job))
        }));
        let (mut listed, mut number) = (Vec::new(), Some(1));
        while let Some(current) = number {
            let page = page(&all, &query, current);
            listed.extend(rows(&page).into_iter().map(|mut texts| texts.remove(0)));
            let next = link(&page, "Older");
            let expected = format!("captures?q={}&page={}&temporary=true", html::encode(&query), current + 1);
            prop_assert!(next.as_ref().is_none_or(|next| *next == expected));
            number = next.map(|_| current + 1);
        }
        let wanted = all.iter().filter(|row| row.matches(&FlowSearch::new(&query)));
        prop_assert_eq!(listed, Vec::from_iter(wanted.map(|row| row.name.clone())));
    }
}
