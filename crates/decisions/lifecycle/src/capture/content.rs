//! Conditions on what a capture file holds: the packets of its event, or the window of its manual request.

use std::time::Duration;

use trawl_api::conditions::{ConditionStatus, ConditionType, ObservedCondition, Reason};
use trawl_api::{
    FailureReason, GoDuration, MAX_MESSAGE_BYTES, ShortfallSummary, TriggerSnapshot, clean, limits, sanitize,
};
use trawl_artifact::manifest::Manifest;
use trawl_artifact::shortfall::{Class, Shortfalls};
use trawl_artifact::verdict::{Finding, Verdict};

use super::archived;
use super::facts::{CaptureFacts, VerifiedArtifact};
use super::trigger::why_not_on_interface;

/// A manual window begins at most this long after the creation time, which is rounded down to whole seconds.
const MAX_REQUEST_DELAY: Duration = Duration::from_secs(2);
/// The runner extends a manual window back to its request by at most this long.
const MAX_LEAD: Duration = Duration::from_secs(120);

/// The conditions of a capture whose file was verified.
pub(super) fn of_artifact(
    f: &CaptureFacts<'_>,
    artifact: &VerifiedArtifact,
) -> impl Iterator<Item = ObservedCondition> + use<> {
    // A job that was made from a stored capture does not name the event, but its file does.
    let verdict = f
        .spec
        .trigger
        .as_ref()
        .map(|trigger| verdict(trigger, artifact))
        .or_else(|| artifact.verdict.clone());
    let is_of_unnamed_event = f.adopts && verdict.is_some() && f.spec.for_event.is_none();
    let (manifest, shortfalls) = (&artifact.manifest, artifact.manifest.shortfalls());
    let window = if f.spec.is_from_archive() || manifest.archive.is_some() {
        Some(flow_covered(manifest, &shortfalls))
    } else if f.spec.trigger.is_none() && !is_of_unnamed_event {
        Some(window_covered(f, manifest, &shortfalls))
    } else {
        // A policy asks for more past than a busy link keeps, so only an outage makes its window a fault.
        let has_outage = shortfalls.iter().any(|found| found.class() == Class::LinkDown);
        has_outage.then(|| window_condition(Reason::LinkDown, lack_of_window(manifest), &shortfalls))
    };
    verdict.as_ref().map(event_captured).into_iter().chain(window)
}

/// The value of `status.shortfalls`.
pub(super) fn summary(f: &CaptureFacts<'_>, manifest: &Manifest) -> ShortfallSummary {
    let event = f.spec.trigger.as_ref().or(f.spec.for_event.as_deref());
    let flow_start = event.and_then(|event| Some(event.suricata.as_ref()?.flow_start.as_ref()?.0));
    // Without the start of the flow, only the request says where the file should begin.
    let is_manual = f.spec.trigger.is_none() && manifest.archive.is_none();
    let late = late_pod(f, manifest).filter(|_| is_manual && flow_start.is_none());
    let of_request = late.as_ref().map(|_| Class::HistoryTooShort);
    let sentences = Vec::from_iter(manifest.shortfalls().sentences().into_iter().chain(late));
    ShortfallSummary {
        of_flow: manifest.shortfalls_of_flow(flow_start).worst().max(of_request),
        message: (!sentences.is_empty()).then(|| clean(&sanitize(&sentences.join("; ")), MAX_MESSAGE_BYTES)),
    }
}

/// The reason of `WindowCovered` for the worst of these shortfalls. `None` if none is a fault.
fn fault(shortfalls: &Shortfalls) -> Option<Reason> {
    match shortfalls.worst()? {
        Class::Expected | Class::NotAuthenticated | Class::EndedAtMaxSize => None,
        Class::FlowNotEnded => Some(Reason::FlowNotEnded),
        Class::LossesUnknown => Some(Reason::NotChecked),
        Class::PacketsLost => Some(Reason::PacketsLost),
        Class::SizeLimitReached => Some(Reason::SizeLimitReached),
        Class::HistoryTooShort => Some(Reason::HistoryTooShort),
        Class::LinkDown => Some(Reason::LinkDown),
        Class::CaptureFailed => Some(Reason::CaptureFailed),
    }
}

/// The condition `WindowCovered`, whose message is `statement` followed by all shortfalls.
fn window_condition(reason: Reason, statement: &str, shortfalls: &Shortfalls) -> ObservedCondition {
    let (status, separator) = match reason {
        Reason::WindowCovered => (ConditionStatus::True, "; "),
        Reason::NotChecked => (ConditionStatus::Unknown, ": "),
        _ => (ConditionStatus::False, ": "),
    };
    let message = match shortfalls.is_empty() {
        true => statement.into(),
        false => [statement, separator, &shortfalls.sentences().join("; ")].concat(),
    };
    ObservedCondition::new(ConditionType::WindowCovered, status, reason, message)
}

/// The condition of a capture for an event that has failed without a file.
pub(super) fn of_failure(f: &CaptureFacts<'_>, failure: FailureReason) -> Option<ObservedCondition> {
    let message =
        format!("no verified file was stored: the capture failed with {failure}; see status.failure");
    ((f.spec.trigger.is_some() || f.spec.is_from_archive()) && !f.adopts)
        .then(|| event_captured(&Verdict::new(Finding::CaptureFailed, message)))
}

/// The verdict in the file, with what only the CaptureJob knows.
fn verdict(trigger: &TriggerSnapshot, artifact: &VerifiedArtifact) -> Verdict {
    let stored = artifact
        .verdict
        .clone()
        .unwrap_or_else(|| match artifact.manifest.packet_count {
            0 => Verdict::new(Finding::TriggerPacketMissing, "the file is empty"),
            _ => Verdict::new(
                Finding::NotChecked,
                "the file was not searched for the packets of the event",
            ),
        });
    match why_not_on_interface(trigger) {
        Some(why) if stored.finding.is_captured() == Some(false) => Verdict::new(
            Finding::FlowNotOnTap,
            format!("the dropped packet is not in the file: {why}"),
        ),
        _ => stored,
    }
}

/// The condition that states a verdict.
pub fn event_captured(verdict: &Verdict) -> ObservedCondition {
    let status = match verdict.finding.is_captured() {
        Some(true) => ConditionStatus::True,
        Some(false) => ConditionStatus::False,
        None => ConditionStatus::Unknown,
    };
    let reason = Reason::from_wire(verdict.finding.as_str()).unwrap_or(Reason::NotChecked);
    ObservedCondition::new(ConditionType::EventCaptured, status, reason, &verdict.message)
}

/// `WindowCovered` for a file from the archive, whose window is the flow.
fn flow_covered(manifest: &Manifest, shortfalls: &Shortfalls) -> ObservedCondition {
    let (reason, statement) = if let Some(why) = archived::why_not_the_flow(manifest) {
        (Reason::CaptureFailed, why.into())
    } else if let Some(reason) = fault(&shortfalls.of_flow()) {
        (reason, "the file may lack a part of the flow".into())
    } else if let Some(reason) = fault(shortfalls) {
        (
            reason,
            "the file has the flow, but may lack a part of its context".into(),
        )
    } else {
        (Reason::WindowCovered, archived::coverage(manifest))
    };
    window_condition(reason, &statement, shortfalls)
}

/// `WindowCovered` for a manual capture.
fn window_covered(f: &CaptureFacts<'_>, manifest: &Manifest, shortfalls: &Shortfalls) -> ObservedCondition {
    let (reason, statement) = match (late_pod(f, manifest), fault(shortfalls)) {
        (_, Some(reason)) if manifest.is_window_unrecorded() => (reason, lack_of_window(manifest).into()),
        (Some(late), Some(reason)) if shortfalls.worst() >= Some(Class::LinkDown) => (reason, late),
        (Some(late), _) => (Reason::StartedLate, late),
        (None, Some(reason)) => (reason, lack_of_window(manifest).into()),
        (None, None) => (
            Reason::WindowCovered,
            format!("the file covers the time from {:.3} on", manifest.flow_from()),
        ),
    };
    window_condition(reason, &statement, shortfalls)
}

fn lack_of_window(manifest: &Manifest) -> &'static str {
    match manifest.is_window_unrecorded() {
        true => "nothing of the requested window was recorded, so the file says nothing about its traffic",
        false => "the file may lack a part of the requested window",
    }
}

/// Says that the window in the manifest begins later than the job has asked. Only the job knows the time of its request.
fn late_pod(f: &CaptureFacts<'_>, manifest: &Manifest) -> Option<String> {
    let pre_trigger = f
        .spec
        .pre_trigger
        .as_ref()
        .map_or(Duration::ZERO, GoDuration::get);
    if f.adopts {
        // The time of the request is not stored, but the lead reaches its limit only after a late start.
        let limit = MAX_LEAD.min(limits::JOB_PRE_TRIGGER.max.saturating_sub(pre_trigger));
        let lead = Duration::from_millis(manifest.bounds.lead_ms);
        return (!lead.is_zero() && lead >= limit)
            .then(|| "the pod started so late that the beginning is missing".into());
    }
    let since_request = manifest.requested_from.duration_since(f.created_at).as_secs_f64();
    let skipped = since_request + pre_trigger.as_secs_f64();
    (skipped > MAX_REQUEST_DELAY.as_secs_f64())
        .then(|| format!("the pod started so late that the first {skipped:.0} s are missing"))
}

#[cfg(test)]
mod tests {
    use trawl_api::conditions::find;
    use trawl_api::{JobPhase, Outcome};

    use super::*;
    use crate::capture::ArtifactFact;
    use crate::capture::fixture::{Fixture, at, verified};

    /// Phase, and status, reason and message of the condition.
    fn decide(mut fixture: Fixture, artifact: VerifiedArtifact, type_: ConditionType) -> (JobPhase, String) {
        fixture.artifact = ArtifactFact::Verified(artifact.into());
        let status = fixture.decide().status.unwrap();
        let found = find(&status.conditions, type_).unwrap();
        let kept = crate::capture_status::operator_part(&status, 9);
        assert!(
            find(&kept.conditions, type_).is_some(),
            "outlives a new retention"
        );
        let text = format!("{} {}: {}", found.status, found.reason, found.message);
        (status.phase.unwrap(), text)
    }

    #[test]
    fn every_finding_becomes_its_reason_and_leaves_the_phase() {
        for (finding, adopts) in Finding::ALL.iter().flat_map(|f| [(*f, false), (*f, true)]) {
            let artifact = VerifiedArtifact {
                verdict: Some(Verdict::new(finding, "why")),
                ..verified(Outcome::Succeeded)
            };
            let status = match finding {
                Finding::TriggerPacketFound | Finding::FlowFound => "True",
                Finding::NotChecked => "Unknown",
                _ => "False",
            };
            let fixture = Fixture {
                adopts,
                ..if adopts { Fixture::new() } else { Fixture::policy() }
            };
            assert_eq!(
                decide(fixture, artifact, ConditionType::EventCaptured),
                (JobPhase::Completed, format!("{status} {finding}: why"))
            );
        }
    }

    #[test]
    fn file_without_a_verdict_is_never_taken_for_found() {
        for (packet_count, start) in [(7, "Unknown NotChecked"), (0, "False TriggerPacketMissing")] {
            let mut artifact = verified(Outcome::Succeeded);
            artifact.manifest.packet_count = packet_count;
            let (_, text) = decide(Fixture::policy(), artifact, ConditionType::EventCaptured);
            assert!(text.starts_with(start), "{text}");
        }
    }

    #[test]
    fn failure_without_a_file_has_not_captured_its_event() {
        let mut fixture = Fixture::policy();
        fixture.spec.target_node = None;
        let status = fixture.decide().status.unwrap();
        let warning = status.content_warning().unwrap();
        assert_eq!((&*warning.status, &*warning.reason), ("False", "CaptureFailed"));
    }

    #[test]
    fn adopted_capture_takes_its_window_from_the_manifest() {
        for (lead_ms, covered_from, start) in [
            (3000, at(-9), "True WindowCovered"),
            (3000, at(-5), "False HistoryTooShort"),
            (120_000, at(-9), "False StartedLate"),
        ] {
            let mut artifact = verified(Outcome::Succeeded);
            (artifact.manifest.bounds.lead_ms, artifact.manifest.covered_from) = (lead_ms, covered_from);
            let fixture = Fixture {
                adopts: true,
                ..Fixture::new()
            };
            let (_, text) = decide(fixture, artifact, ConditionType::WindowCovered);
            assert!(text.starts_with(start), "{text}");
        }
    }

    #[test]
    fn window_that_no_store_has_is_not_partly_covered() {
        use trawl_artifact::omission::{Omission, OmissionCause};
        let message = |covered_from, gaps: &[(i64, i64)]| {
            let mut artifact = verified(Outcome::Succeeded);
            let manifest = &mut artifact.manifest;
            (manifest.packet_count, manifest.covered_from) = (0, covered_from);
            manifest.omissions = Vec::from_iter(gaps.iter().map(|(from, until)| Omission {
                cause: OmissionCause::NotRecorded,
                from: at(*from),
                until: at(*until),
                interface: None,
                packets: None,
            }));
            decide(Fixture::new(), artifact, ConditionType::WindowCovered).1
        };
        for text in [
            message(at(51), &[]),
            message(at(-9), &[(20, 51), (-9, 20)]),
            message(at(10), &[(10, 60)]),
        ] {
            assert!(
                text.starts_with("False") && text.contains("nothing of the requested window"),
                "{text}"
            );
        }
        assert!(message(at(51), &[]).contains("does not cover any of the "));
        for text in [message(at(50), &[]), message(at(-9), &[(-9, 20), (21, 51)])] {
            assert!(text.contains("may lack a part"), "{text}");
        }
    }

    #[test]
    fn manual_capture_says_that_its_pod_started_late() {
        let fixture = Fixture {
            created_at: at(-39),
            ..Fixture::new()
        };
        let artifact = ArtifactFact::Verified(verified(Outcome::Succeeded).into());
        let late = Fixture {
            created_at: fixture.created_at,
            artifact,
            ..Fixture::new()
        };
        let summary = late.decide().status.unwrap().shortfalls.unwrap();
        assert_eq!(summary.of_flow, Some(Class::HistoryTooShort));
        let (phase, text) = decide(
            fixture,
            verified(Outcome::Succeeded),
            ConditionType::WindowCovered,
        );
        assert!(
            text.starts_with("False StartedLate") && text.contains("first 30 s"),
            "{text}"
        );
        assert_eq!(phase, JobPhase::Completed);
    }

    #[test]
    fn short_history_counts_for_a_flow_only_if_that_began_earlier() {
        for (flow_start, expected) in [(-4, None), (-6, Some(Class::HistoryTooShort))] {
            let (mut fixture, mut artifact) = (Fixture::policy(), verified(Outcome::Succeeded));
            let alert = serde_json::json!({"ruleID": 1, "severity": 1, "flowStart": at(flow_start)});
            let trigger = fixture.spec.trigger.as_mut().unwrap();
            (trigger.source, trigger.hubble) = (trawl_api::TriggerSource::SuricataAlert, None);
            trigger.suricata = serde_json::from_value(alert).unwrap();
            artifact.manifest.covered_from = at(-5);
            fixture.artifact = ArtifactFact::Verified(artifact.into());
            let status = fixture.decide().status.unwrap();
            assert_eq!(find(&status.conditions, ConditionType::WindowCovered), None);
            let summary = crate::capture_status::operator_part(&status, 9)
                .shortfalls
                .unwrap();
            assert_eq!(summary.of_flow, expected);
            assert!(summary.message.unwrap().contains("the first 4.0 s"));
        }
    }
}
