//! Tells the heartbeats of a tap that only advance counters from changes that need a decision.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use trawl_api::{AnalyzerStatus, NetworkTap, NetworkTapStatus, TargetStatus};
use trawl_coverage::{Area, Kind, of_report};

use crate::timing::Timing;

/// Whether a change of a tap with several nodes can wait for its periodic reconciliation.
pub fn is_routine_change(old: &NetworkTap, new: &NetworkTap, timing: &Timing) -> bool {
    let (Some(before), Some(after)) = (&old.status, &new.status) else {
        return false;
    };
    let identity = |tap: &NetworkTap| {
        let meta = &tap.metadata;
        (
            meta.uid.clone(),
            meta.generation,
            meta.deletion_timestamp.is_some(),
        )
    };
    let summary = |s: &NetworkTapStatus| {
        (
            s.observed_generation,
            s.phase,
            s.matched_targets,
            s.ready_targets,
            s.targets.len(),
        )
    };
    // After a longer gap, the node may have been judged silent, or its interface idle.
    let max_gap = timing.heartbeat_stale * 2 / 3;
    let mut reports = before.targets.iter().zip(&after.targets);
    after.targets.len() > 1
        && identity(old) == identity(new)
        && summary(before) == summary(after)
        && before.conditions == after.conditions
        && reports.all(|(old, new)| is_routine_report(old, new, max_gap))
}

fn is_routine_report(old: &TargetStatus, new: &TargetStatus, max_gap: Duration) -> bool {
    let follows = |old: &Time, new: &Time| {
        Duration::try_from(new.0.duration_since(old.0)).is_ok_and(|gap| gap < max_gap)
    };
    let packets_follow = match (&old.last_packet_time, &new.last_packet_time) {
        (Some(old), Some(new)) => follows(old, new),
        (old, new) => old == new,
    };
    (&old.node_name, &old.pod_ref) == (&new.node_name, &new.pod_ref)
        && follows(&old.heartbeat_time, &new.heartbeat_time)
        && packets_follow
        && (old.packets_observed > 0) == (new.packets_observed > 0)
        && kinds(old).eq(kinds(new))
        && old
            .analyzers
            .iter()
            .map(health)
            .eq(new.analyzers.iter().map(health))
}

fn kinds(report: &TargetStatus) -> impl Iterator<Item = Kind> {
    let all = of_report(report).into_iter().map(|problem| problem.kind);
    all.filter(|kind| kind.area() <= Area::Sensor)
}

fn health(analyzer: &AnalyzerStatus) -> impl PartialEq {
    (analyzer.name, analyzer.healthy, analyzer.state, &analyzer.reason)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn is_routine(path: &str, value: Value) -> bool {
        let target = |node| {
            json!({"nodeName": node, "interface": "eth0", "reporterInstance": "p/1", "podRef": {"name": "p"},
                "heartbeatTime": "2026-01-01T00:00:00Z", "lastPacketTime": "2026-01-01T00:00:00Z", "packetsObserved": 1,
                "duplication": "Unknown", "rejectedRecords": 0,
                "interfaces": [{"name": "eth0", "packetsObserved": 1}], "problems": [],
                "analyzers": [{"name": "Zeek", "healthy": true, "packets": 1, "reason": null}]})
        };
        let old = json!({"metadata": {"uid": "u", "generation": 1}, "spec": {"type": "NodeInterface", "analyzers": {}},
            "status": {"phase": "Active", "lastPacketTime": null, "targets": [target("a"), target("b")]}});
        let mut new = old.clone();
        *new.pointer_mut(path).expect(path) = value;
        let [old, new] = [old, new].map(|tap| serde_json::from_value(tap).unwrap());
        is_routine_change(&old, &new, &Timing::default())
    }

    #[test]
    fn only_counters_and_punctual_heartbeats_are_routine() {
        for (field, value, expected) in [
            ("heartbeatTime", json!("2026-01-01T00:00:30Z"), true),
            ("lastPacketTime", json!("2026-01-01T00:00:30Z"), true),
            ("packetsObserved", json!(9), true),
            ("analyzers/0/packets", json!(9), true),
            ("heartbeatTime", json!("2026-01-01T00:01:30Z"), false),
            ("heartbeatTime", json!("2025-12-31T23:00:00Z"), false),
            ("lastPacketTime", json!("2026-01-01T00:10:00Z"), false),
            ("packetsObserved", json!(0), false),
            ("podRef/name", json!("q"), false),
            (
                "problems",
                json!([{"kind": "InterfaceDown", "since": "2026-01-01T00:00:00Z"}]),
                false,
            ),
            ("analyzers/0/healthy", json!(false), false),
            ("analyzers/0/reason", json!("slow"), false),
        ] {
            let found = is_routine(&format!("/status/targets/1/{field}"), value.clone());
            assert_eq!(found, expected, "{field}: {value}");
        }
        assert!(is_routine(
            "/status/lastPacketTime",
            json!("2026-01-01T00:00:30Z")
        ));
        assert!(!is_routine("/status/phase", json!("Degraded")));
        assert!(!is_routine("/metadata/generation", json!(2)));
    }
}
