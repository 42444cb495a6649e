//! Taps and records for unit tests.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use trawl_api::NetworkTap;
use trawl_search::answer::{Context, Coverage};

/// `seconds` before the time at which tests run.
pub fn ago(seconds: i64) -> Timestamp {
    "2026-03-01T12:00:00Z".parse::<Timestamp>().unwrap() - SignedDuration::from_secs(seconds)
}

/// The healthy tap of `trawl_fixtures::observations`, an hour old, with these fields in the report of its node.
pub fn tap(changes: Value) -> NetworkTap {
    let mut target = json!({"nodeName": "sensor-01", "interface": "mirror0", "reporterInstance": "r", "packetsObserved": 7,
        "heartbeatTime": ago(10), "duplication": "Unknown", "rejectedRecords": 0, "historyFrom": ago(3600),
        "search": delivery(json!({}))});
    merge(&mut target, changes);
    serde_json::from_value(json!({
        "metadata": {"name": "north-south", "uid": "6e4f5c85-4a55-4f10-9ccd-6bb937a5f855", "creationTimestamp": ago(3600)},
        "spec": {"type": "MirrorInterface", "analyzers": {"suricata": {"enabled": true}}},
        "status": {"matchedTargets": 1, "targets": [target]},
    }))
    .unwrap()
}

/// A delivery that works, with these fields.
pub fn delivery(changes: Value) -> Value {
    let mut delivery = json!({"storedObservations": 5, "lostObservations": 0, "waitingObservations": 0});
    merge(&mut delivery, changes);
    delivery
}

fn merge(object: &mut Value, changes: Value) {
    for (name, value) in changes.as_object().unwrap() {
        object[name] = value.clone();
    }
}

/// A record with records that are joined exactly.
pub fn context(record: Value, related: &[Value]) -> Context {
    let related = Vec::from_iter(
        related
            .iter()
            .map(|other| json!({"join": "exact", "observation": other})),
    );
    let coverage = Coverage::default();
    serde_json::from_value(
        json!({"observation": record, "related": related, "truncated": false, "coverage": coverage}),
    )
    .unwrap()
}
