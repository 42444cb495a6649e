use serde_json::json;
use trawl_api::NetworkTapStatus;
use trawl_api::conditions::{ConditionType, find};
use trawl_artifact::archive::{ArchivePart, Authentication, Unfollowed};
use trawl_artifact::context::{ContextGap, ContextPart};
use trawl_artifact::omission::{Omission, OmissionCause};

use super::*;
use crate::capture::decision::Before;
use crate::capture::facts::{ArtifactFact, NodeFact};
use crate::capture::fixture::{Fixture, at, verified};

fn export() -> Fixture {
    let mut fixture = Fixture::new();
    let event = json!({"source": "SuricataAlert", "fingerprint": format!("sha256:{}", "a".repeat(64)),
        "eventTime": at(-900_000), "observedAt": at(-900_000), "suricata": {"ruleID": 1, "severity": 1},
        "flow": {"sourceIP": "10.0.0.1", "destinationIP": "10.0.0.2"}});
    fixture.spec.for_event = serde_json::from_value(event).unwrap();
    fixture.spec.from_archive = Some(true);
    fixture
}

fn gap(cause: OmissionCause) -> Omission {
    Omission {
        cause,
        from: at(0),
        until: at(1),
        interface: None,
        packets: None,
    }
}

#[test]
fn export_needs_its_tap_and_node_but_no_sensor() {
    let starts = |change: fn(&mut Fixture)| {
        let mut fixture = export();
        fixture.tap.as_mut().unwrap().status = NetworkTapStatus::default();
        change(&mut fixture);
        matches!(fixture.decide().before, Some(Before::Create { job: true, .. }))
    };
    assert!(starts(|_| {}));
    assert!(!starts(|f| f.spec.from_archive = None));
    assert!(!starts(|f| f.tap = None));
    assert!(!starts(|f| f.node = NodeFact::NotSelected));
}

#[test]
fn only_a_whole_ended_or_idle_flow_covers_its_window() {
    type Change = fn(&mut Manifest);
    fn unfollow(artifact: &mut Manifest, why: Unfollowed) {
        let part = artifact.archive.as_mut().unwrap();
        (part.flow_ended, part.unfollowed) = (false, Some(why));
    }
    let table: [(Change, &str, &str); 15] = [
        (
            |a| unfollow(a, Unfollowed::Idle),
            "Completed True WindowCovered",
            "idle",
        ),
        (
            |a| unfollow(a, Unfollowed::Unclosed),
            "Completed False FlowNotEnded",
            "not followed",
        ),
        (
            |a| a.archive.as_mut().unwrap().authentication = None,
            "Completed True WindowCovered",
            "or a timeout",
        ),
        (
            |a| a.archive.as_mut().unwrap().authentication = Some(Authentication::NotAuthenticated),
            "Completed True WindowCovered",
            "not authenticated",
        ),
        (
            |a| a.omissions.push(gap(OmissionCause::OpeningMissing)),
            "Completed False HistoryTooShort",
            "the start of the flow",
        ),
        (
            |a| a.omissions.push(gap(OmissionCause::OnlyLoggedPacket)),
            "Completed False PacketsLost",
            "logged",
        ),
        (|_| {}, "Completed True WindowCovered", "to its end"),
        (
            |a| a.archive.as_mut().unwrap().flow_ended = false,
            "Completed False FlowNotEnded",
            "had not ended",
        ),
        (
            |a| a.archive.as_mut().unwrap().cut_bytes = 9,
            "Completed False SizeLimitReached",
            "9 bytes",
        ),
        (
            |a| a.covered_from = at(-5),
            "Completed False HistoryTooShort",
            "the first 4.0 s",
        ),
        (
            |a| a.omissions.push(gap(OmissionCause::NotArchived)),
            "Completed False PacketsLost",
            "archive lacks",
        ),
        (
            |a| a.omissions.push(gap(OmissionCause::SequenceGap)),
            "Completed False PacketsLost",
            "TCP data",
        ),
        (|a| a.packet_count = 0, "Failed False CaptureFailed", "no packet"),
        (
            |a| a.archive = None,
            "Failed False CaptureFailed",
            "not from the archive",
        ),
        (
            |a| a.outcome = Outcome::Failed,
            "Failed False CaptureFailed",
            "is partial",
        ),
    ];
    for (change, expected, words) in table {
        let (mut fixture, mut artifact) = (export(), verified(Outcome::Succeeded));
        artifact.manifest.archive = Some(ArchivePart {
            until: at(0),
            flow_ended: true,
            authentication: Some(Authentication::NoKey),
            ..ArchivePart::default()
        });
        change(&mut artifact.manifest);
        fixture.artifact = ArtifactFact::Verified(artifact.into());
        let status = fixture.decide().status.unwrap();
        let found = find(&status.conditions, ConditionType::WindowCovered).unwrap();
        assert_eq!(
            format!("{} {} {}", status.phase.unwrap(), found.status, found.reason),
            expected
        );
        assert!(found.message.contains(words), "{}", found.message);
    }
}

#[test]
fn export_with_context_needs_both_its_flow_and_its_context() {
    for (of_context, expected) in [(None, "Failed"), (Some(9), "Failed"), (Some(8), "Completed")] {
        let (mut fixture, mut artifact) = (export(), verified(Outcome::Succeeded));
        fixture.spec.with_context = Some(true);
        (artifact.manifest.archive, artifact.manifest.packet_count) = (Some(ArchivePart::default()), 9);
        artifact.manifest.context = of_context.map(|packets| ContextPart {
            hosts: Vec::new(),
            from: at(0),
            until: at(1),
            requested_until: at(1),
            flow_from: at(0),
            packets,
            gaps: Vec::new(),
            excluded: None,
        });
        fixture.artifact = ArtifactFact::Verified(artifact.into());
        assert_eq!(
            fixture.decide().status.unwrap().phase.unwrap().to_string(),
            expected
        );
    }
}

#[test]
fn export_fails_unless_its_manifest_states_the_exclusion() {
    for (stated, expected) in [
        ("null", "Failed"),
        (r#"{"filter": "port 53", "packets": 0}"#, "Completed"),
    ] {
        let (mut fixture, mut artifact) = (export(), verified(Outcome::Succeeded));
        (fixture.spec.with_context, fixture.spec.exclude_from_context) = (Some(true), Some("port 53".into()));
        (artifact.manifest.archive, artifact.manifest.packet_count) = (Some(ArchivePart::default()), 9);
        artifact.manifest.context = Some(ContextPart {
            hosts: Vec::new(),
            from: at(0),
            until: at(1),
            requested_until: at(1),
            flow_from: at(0),
            packets: 0,
            gaps: Vec::new(),
            excluded: serde_json::from_str(stated).unwrap(),
        });
        fixture.artifact = ArtifactFact::Verified(artifact.into());
        let phase = fixture.decide().status.unwrap().phase.unwrap();
        assert_eq!(phase.to_string(), expected);
    }
}

#[test]
fn gap_in_the_context_does_not_read_as_a_gap_in_the_flow() {
    for (flow_ended, reason, words) in [
        (
            true,
            "PacketsLost",
            "has the flow, but may lack a part of its context",
        ),
        (false, "FlowNotEnded", "may lack a part of the flow"),
    ] {
        let (mut fixture, mut artifact) = (export(), verified(Outcome::Succeeded));
        artifact.manifest.archive = Some(ArchivePart {
            flow_ended,
            ..ArchivePart::default()
        });
        let gap = ContextGap {
            host: [10, 0, 0, 1].into(),
            cause: OmissionCause::Shunted,
            from: at(0),
            until: at(1),
        };
        artifact.manifest.context = Some(ContextPart {
            hosts: Vec::new(),
            from: at(0),
            until: at(1),
            requested_until: at(1),
            flow_from: at(0),
            packets: 6,
            gaps: vec![gap],
            excluded: None,
        });
        fixture.artifact = ArtifactFact::Verified(artifact.into());
        let status = fixture.decide().status.unwrap();
        let found = find(&status.conditions, ConditionType::WindowCovered).unwrap();
        assert!(
            found.reason == reason && found.message.contains(words),
            "{found:?}"
        );
        assert_eq!(status.shortfalls.unwrap().of_flow.is_none(), flow_ended);
    }
}
