//! Taps, policies and records, for the unit tests of what displays them.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use trawl_api::{CapturePolicy, NetworkTap};
use trawl_search::answer::{BlindPeriod, Context, Coverage};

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
        "status": {"phase": "Active", "matchedTargets": 1, "targets": [target]},
    }))
    .unwrap()
}

/// A period of that tap, in seconds ago. It is ongoing if `to` is 0.
pub fn blind(kind: &str, from: i64, to: i64) -> BlindPeriod {
    BlindPeriod {
        tap: "north-south".into(),
        node: "sensor-01".into(),
        kind: kind.into(),
        message: "why".into(),
        from: ago(from),
        to: ago(to),
        ongoing: to == 0,
        ..BlindPeriod::default()
    }
}

/// A delivery that works, with these fields.
pub fn delivery(changes: Value) -> Value {
    let mut delivery = json!({"storedObservations": 5, "lostObservations": 0, "waitingObservations": 0});
    merge(&mut delivery, changes);
    delivery
}

/// The part of a report with an archive that reaches a week back, and has these fields.
pub fn archive(changes: Value) -> Value {
    let mut archive = json!({"bytes": 1 << 20, "limitBytes": 1 << 30, "events": 9, "oldestEventTime": ago(7 * 86_400), "missedEvents": 0});
    merge(&mut archive, changes);
    json!({"archive": archive})
}

/// What the gateway says of an event that was archived with this outcome, and expires in an hour.
pub fn archived(outcome: &str) -> Value {
    json!({"matched": true, "archive": {"tap": "north-south", "outcome": outcome, "expires_at": ago(-3600)}})
}

/// An alert of so many seconds ago, and where its packets were stored.
pub fn stored_alert(seconds: i64, stored: Value) -> Context {
    let mut alert = context(trawl_fixtures::observations::alert(1, ago(seconds)), &[]);
    alert.packets.insert(
        alert.observation.id.clone(),
        serde_json::from_value(stored).unwrap(),
    );
    alert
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

/// A policy at its hourly limit, and one with a spent share. The message of each is `<limit> is reached`.
pub fn limited_policies() -> [CapturePolicy; 2] {
    [("RateLimited", "False", "RateLimited"), ("Armed", "True", "ShareLimited")].map(|(phase, status, reason)| {
        let mut policy = trawl_fixtures::cases::sample("capturepolicy-suricata");
        policy["status"] = json!({"phase": phase, "conditions": [{"type": "WithinRateLimit", "status": status,
            "reason": reason, "message": "<limit> is reached", "lastTransitionTime": "2026-03-01T12:00:00Z"}]});
        serde_json::from_value(policy).unwrap()
    })
}
