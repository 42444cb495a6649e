//! Describes the event that triggered a capture, for the comments in the capture file.

use k8s_openapi::jiff::Timestamp;
use trawl_api::{CaptureJob, DropPoint, FlowSnapshot, HubbleSnapshot, SuricataSnapshot, TriggerSnapshot};
use trawl_artifact::event_comment::{BY_REQUESTER, event_line, flow_line};
use trawl_artifact::{loss, omission};

use super::VerifiedArtifact;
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

/// What the capture of an event lacks.
pub fn shortfalls(trigger: &TriggerSnapshot, artifact: &VerifiedArtifact) -> impl Iterator<Item = String> {
    let late =
        artifact.late_start.map(
            |start| match trigger.event_time.0.duration_since(start).as_secs_f64() {
                before @ 0.0.. => format!("the history reached only {before:.1} s before the event"),
                after => format!(
                    "the history no longer reached the event: the first {:.1} s after it are missing",
                    -after
                ),
            },
        );
    let full = artifact
        .full_at
        .map(|at| match at.duration_since(trigger.event_time.0).as_secs_f64() {
            after @ 0.0.. => format!("maxSize was reached {after:.1} s after the event"),
            before => format!(
                "maxSize was reached {:.1} s before the event; raise it, or shorten preTrigger",
                -before
            ),
        });
    let elsewhere = why_not_on_interface(trigger).map(str::to_owned);
    late.into_iter()
        .chain(full)
        .chain(loss_warnings(artifact))
        .chain(elsewhere)
}

/// What a manual capture lacks of the time before its request.
pub fn manual_shortfalls(artifact: &VerifiedArtifact) -> impl Iterator<Item = String> {
    let before = |at: Timestamp| artifact.run_period.start.duration_since(at).as_secs_f64();
    let late = artifact
        .late_start
        .map(|start| format!("the history reached only {:.1} s back", before(start).max(0.0)));
    let full = artifact.full_at.map(before).filter(|before| *before > 0.0);
    let full = full.map(|before| {
        format!("maxSize was reached {before:.1} s before the start; raise it, or narrow the filter")
    });
    late.into_iter().chain(full).chain(loss_warnings(artifact))
}

/// Warnings of the periods and the packets that the file lacks.
pub(super) fn loss_warnings(artifact: &VerifiedArtifact) -> impl Iterator<Item = String> {
    omission::describe(&artifact.omissions)
        .into_iter()
        .chain(loss::warnings(artifact.lost, artifact.disk.as_ref()))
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
    use crate::capture::fixture::{Fixture, verified};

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
    fn manual_capture_names_what_the_disk_lacked() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let disk = serde_json::json!({"until": at(590), "packets": 1, "lost": 3, "cutOff": {"flowBytes": 4096, "packets": 70},
            "encrypted": 20, "gaps": [{"from": at(100), "until": at(104)}]});
        let artifact = VerifiedArtifact {
            late_start: Some(at(60)),
            run_period: at(600)..at(610),
            lost: 93,
            disk: serde_json::from_value(disk).unwrap(),
            ..verified(Outcome::Succeeded)
        };
        let expected = [
            "the history reached only 540.0 s back",
            "3 packets of the interface were lost, besides the 90 that the history cut; see the manifest",
            "the history has no record of 4.0 s of the window",
            "the history kept only 4096 bytes of each flow, and cut off 70 packets",
            "the history kept only the start of encrypted flows, and cut 20 packets",
        ];
        assert_eq!(manual_shortfalls(&artifact).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn late_start_and_losses_are_named() {
        let event = trigger(serde_json::json!({}));
        let whole = verified(Outcome::Succeeded);
        assert_eq!(shortfalls(&event, &whole).count(), 0);
        let full = VerifiedArtifact {
            full_at: "2026-01-02T03:04:03Z".parse().ok(),
            ..whole.clone()
        };
        assert!(shortfalls(&event, &full).any(|text| text.contains("2.0 s before the event")));
        for (start, words) in [
            ("04", "only 1.0 s before the event"),
            ("08", "the first 3.0 s after it are missing"),
        ] {
            let late_start = format!("2026-01-02T03:04:{start}Z").parse().ok();
            let found: Vec<_> = shortfalls(
                &event,
                &VerifiedArtifact {
                    late_start,
                    lost: 7,
                    ..whole.clone()
                },
            )
            .collect();
            assert!(
                found[0].ends_with(words) && found[1].starts_with("7 packets"),
                "{found:?}"
            );
        }
    }

    #[test]
    fn window_before_the_history_is_no_empty_success() {
        let mut fixture = Fixture::policy();
        let end = fixture.spec.trigger.as_ref().unwrap().event_time.0 + fixture.spec.duration.get();
        for (late_start, phase) in [(None, JobPhase::Completed), (Some(end), JobPhase::Failed)] {
            fixture.artifact = ArtifactFact::Verified(
                VerifiedArtifact {
                    packet_count: 0,
                    late_start,
                    ..verified(Outcome::Succeeded)
                }
                .into(),
            );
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
