//! Describes the event that triggered a capture, for the comments in the capture file.

use trawl_api::{CaptureJob, DropPoint, FlowSnapshot, HubbleSnapshot, SuricataSnapshot, TriggerSnapshot};
use trawl_artifact::event_comment::{BY_REQUESTER, event_line, flow_line};
use trawl_policy::drill::is_drill;

/// Names the policy, and says when the event was made up or only stated by a person.
pub fn origin_line(job: &CaptureJob) -> Option<String> {
    let Some(policy) = &job.spec.policy_ref else {
        return job.spec.for_event.as_ref().map(|_| BY_REQUESTER.into());
    };
    let drill = if is_drill(job) {
        "; a drill, not a detection"
    } else {
        ""
    };
    Some(format!(
        "CapturePolicy {}, generation {}{drill}",
        policy.name, policy.generation
    ))
}

/// Why the interface of a node does not carry the dropped packet.
pub fn why_not_on_interface(trigger: &TriggerSnapshot) -> Option<&'static str> {
    match trigger.hubble.as_ref()?.drop_point? {
        DropPoint::Ingress => None,
        DropPoint::Egress => Some("the flow was denied at egress, before it reached the node's interface"),
        DropPoint::WithinNode => {
            Some("both pods are on this node, so the flow does not pass the node's interface")
        }
    }
}

/// One line each for the event, its flow, its rule or drop reason, and its message.
pub fn lines(trigger: &TriggerSnapshot) -> Vec<String> {
    let mut lines = vec![event_line(
        trigger.source.as_str(),
        trigger.event_time.0,
        trigger.observed_at.0,
        &trigger.fingerprint,
    )];
    lines.extend(trigger.flow.as_ref().map(flow));
    if let Some(alert) = &trigger.suricata {
        lines.push(rule(alert));
        lines.extend(alert.message.as_ref().map(|text| format!("message {text}")));
    }
    lines.extend(trigger.hubble.as_ref().map(drop));
    lines.extend(why_not_on_interface(trigger).map(str::to_owned));
    lines
}

fn flow(flow: &FlowSnapshot) -> String {
    let end = |address: &Option<String>, port: Option<i32>| {
        let address = address.as_deref().unwrap_or("unknown");
        match port {
            Some(port) if address.contains(':') => format!("[{address}]:{port}"),
            Some(port) => format!("{address}:{port}"),
            None => address.to_owned(),
        }
    };
    flow_line(
        flow.protocol.as_deref().unwrap_or("unknown"),
        &end(&flow.source_ip, flow.source_port),
        &end(&flow.destination_ip, flow.destination_port),
        flow.community_id.as_deref(),
    )
}

fn rule(alert: &SuricataSnapshot) -> String {
    let revision = alert
        .revision
        .map(|n| format!(" revision {n}"))
        .unwrap_or_default();
    let category = alert.category.as_ref().map(|text| format!(", {text}"));
    let category = category.unwrap_or_default();
    format!(
        "rule {}{revision}, severity {}{category}",
        alert.rule_id, alert.severity
    )
}

fn drop(drop: &HubbleSnapshot) -> String {
    let namespace = |name: &Option<String>| name.clone().unwrap_or_else(|| "outside the cluster".into());
    format!(
        "drop reason {}, from {} to {}",
        drop.drop_reason,
        namespace(&drop.source_namespace),
        namespace(&drop.destination_namespace)
    )
}

#[cfg(test)]
mod tests {
    use trawl_api::{JobPhase, Outcome};

    use super::*;
    use crate::capture::ArtifactFact;
    use crate::capture::fixture::{Fixture, at, verified};

    fn trigger(rest: serde_json::Value) -> TriggerSnapshot {
        let mut all = serde_json::json!({
            "source": "SuricataAlert", "fingerprint": "sha256:00", "eventTime": "2026-01-02T03:04:05.000006Z",
            "observedAt": "2026-01-02T03:04:06.000000Z",
        });
        all.as_object_mut()
            .unwrap()
            .extend(rest.as_object().unwrap().clone());
        serde_json::from_value(all).unwrap()
    }

    #[test]
    fn alert_is_described_with_flow_and_rule() {
        let lines = lines(&trigger(serde_json::json!({
            "flow": {"sourceIP": "10.0.0.1", "sourcePort": 49832, "destinationIP": "fd00::1", "destinationPort": 443,
                "protocol": "TCP", "communityID": "1:abc="},
            "suricata": {"ruleID": 2100498, "revision": 7, "severity": 2, "category": "Bad", "message": "GPL x"},
        })));
        assert_eq!(
            lines,
            [
                "SuricataAlert at 2026-01-02T03:04:05.000006Z, seen at 2026-01-02T03:04:06Z, fingerprint sha256:00",
                "flow TCP 10.0.0.1:49832 -> [fd00::1]:443, community ID 1:abc=",
                "rule 2100498 revision 7, severity 2, Bad",
                "message GPL x",
            ]
        );
    }

    #[test]
    fn window_before_the_history_is_no_empty_success() {
        let mut fixture = Fixture::policy();
        for (covered_from, phase) in [(at(-9), JobPhase::Completed), (at(51), JobPhase::Failed)] {
            let mut artifact = verified(Outcome::Succeeded);
            (artifact.manifest.packet_count, artifact.manifest.covered_from) = (0, covered_from);
            fixture.artifact = ArtifactFact::Verified(artifact.into());
            assert_eq!(fixture.decide().status.unwrap().phase, Some(phase));
        }
    }

    #[test]
    fn missing_fields_are_described_as_unknown() {
        let lines = lines(&trigger(serde_json::json!({
            "source": "HubbleDrop", "flow": {"sourceIP": "10.0.0.1"},
            "hubble": {"dropReason": "POLICY_DENIED", "sourceNamespace": "shop"},
        })));
        assert_eq!(lines[1], "flow unknown 10.0.0.1 -> unknown");
        assert_eq!(
            lines[2],
            "drop reason POLICY_DENIED, from shop to outside the cluster"
        );
    }
}
