//! Says how far back the taps reach.

use k8s_openapi::jiff::Timestamp;
use trawl_api::{NetworkTap, TargetStatus};
use trawl_view::table::age;

use super::check::Check;
use super::reports;
use crate::tap;

pub const NAME: &str = "history";

/// `None` when no node has a fresh report.
pub fn summary(taps: &[NetworkTap], now: Timestamp) -> Option<Check> {
    let targets = Vec::from_iter(reports::fresh(taps, now));
    let advice = "see trawlctl tap describe NAME, and docs/investigate/history.md";
    let reach = |target: &TargetStatus| {
        target
            .history_from
            .as_ref()
            .map(|from| target.heartbeat_time.0.duration_since(from.0))
    };
    let (place, shortest) = targets.iter().min_by_key(|(_, target)| reach(target))?;
    let Some(reach) = tap::history(shortest) else {
        return Some(Check::warn(
            NAME,
            format!("{place} does not report how far back it reaches"),
            advice,
        ));
    };
    let kind = match &shortest.disk_history {
        Some(disk) if disk.lost_packets > 0 => {
            format!("on disk, which has lost {} packets", disk.lost_packets)
        }
        Some(_) => "on disk".into(),
        None => "in memory".into(),
    };
    let on_disk = targets.iter().filter_map(|(place, target)| {
        let flows = target
            .flow_history
            .as_ref()
            .filter(|flows| flows.disk.is_some())?;
        Some((place, flows.from.0, target.heartbeat_time.0))
    });
    let flows = on_disk
        .min_by_key(|(_, from, until)| until.duration_since(*from))
        .map(|(place, from, until)| {
            format!(
                "; the shortest flow history on disk {}: {place}",
                age(from, until)
            )
        });
    Some(Check::ok(
        NAME,
        format!(
            "the shortest reaches {reach} back, {kind}: {place}{}",
            flows.unwrap_or_default()
        ),
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn text(reports: &[(Value, Value)]) -> Option<String> {
        let target = |(number, (from, disk)): (usize, &(Value, Value))| {
            json!({"nodeName": format!("n{number}"), "interface": "i", "reporterInstance": "r", "packetsObserved": 7,
                "heartbeatTime": "2026-03-01T12:00:00Z", "duplication": "Unknown", "rejectedRecords": 0,
                "historyFrom": from, "diskHistory": disk})
        };
        let tap = json!({"metadata": {"name": "t"}, "spec": {"type": "MirrorInterface", "analyzers": {}},
            "status": {"targets": reports.iter().enumerate().map(target).collect::<Vec<_>>()}});
        let taps = [serde_json::from_value(tap).unwrap()];
        summary(&taps, "2026-03-01T12:00:10Z".parse().unwrap()).map(|check| check.text())
    }

    #[test]
    fn names_the_shortest_history_and_warns_of_an_unknown_one() {
        let disk = json!({"bytes": 1, "limitBytes": 2, "lostPackets": 0});
        let hour = (json!("2026-03-01T11:00:00Z"), disk);
        for (other, outcome, words) in [
            (
                (json!("2026-03-01T11:59:57Z"), Value::Null),
                "ok",
                "3s back, in memory: t on n1",
            ),
            ((Value::Null, Value::Null), "warn", "t on n1 does not report"),
        ] {
            let found = text(&[hour.clone(), other]).unwrap();
            assert!(found.starts_with(outcome) && found.contains(words), "{found}");
        }
        assert_eq!(text(&[]), None);
    }
}
