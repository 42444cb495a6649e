//! Conditions on what a capture file holds: the packets of its event, or the window of its manual request.

use std::time::Duration;

use trawl_api::conditions::{ConditionStatus, ConditionType, ObservedCondition, Reason};
use trawl_api::{FailureReason, GoDuration, Outcome, TriggerSnapshot, limits};
use trawl_artifact::omission::{self, Omission};
use trawl_artifact::verdict::{Finding, Verdict};

use super::archived;
use super::facts::{CaptureFacts, VerifiedArtifact};
use super::trigger::{manual_shortfalls, why_not_on_interface};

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
    let window = match f.spec.trigger.is_none() && !is_of_unnamed_event {
        _ if f.spec.is_from_archive() || artifact.archive.is_some() => {
            Some(archived::window_covered(artifact))
        }
        true => Some(window_covered(f, artifact)),
        false => outage(artifact),
    };
    verdict.as_ref().map(event_captured).into_iter().chain(window)
}

fn outage(artifact: &VerifiedArtifact) -> Option<ObservedCondition> {
    let parts = omission::describe(artifact.omissions.iter().filter(|omission| omission.is_outage()));
    (!parts.is_empty()).then(|| window_not_covered(Reason::LinkDown, &parts))
}

fn window_not_covered(reason: Reason, parts: &[String]) -> ObservedCondition {
    let message = format!(
        "the file lacks a part of the requested window: {}",
        parts.join("; ")
    );
    ObservedCondition::new(
        ConditionType::WindowCovered,
        ConditionStatus::False,
        reason,
        message,
    )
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
        .unwrap_or_else(|| match artifact.packet_count {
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

fn window_covered(f: &CaptureFacts<'_>, artifact: &VerifiedArtifact) -> ObservedCondition {
    let pre_trigger = f
        .spec
        .pre_trigger
        .as_ref()
        .map_or(Duration::ZERO, GoDuration::get);
    let since_request = artifact.requested_from.duration_since(f.created_at).as_secs_f64();
    let skipped = since_request + pre_trigger.as_secs_f64();
    let late = if f.adopts {
        // The time of the request is not stored, but the lead reaches its limit only after a late start.
        let limit = MAX_LEAD.min(limits::PRE_TRIGGER.max.saturating_sub(pre_trigger));
        (!artifact.lead.is_zero() && artifact.lead >= limit)
            .then(|| "the pod started so late that the beginning is missing".to_owned())
    } else {
        (skipped > MAX_REQUEST_DELAY.as_secs_f64())
            .then(|| format!("the pod started so late that the first {skipped:.0} s are missing"))
    };
    let has_gaps = artifact.disk.as_ref().is_some_and(|disk| !disk.gaps.is_empty())
        || artifact.omissions.iter().any(Omission::is_before_history);
    let has_failed = artifact.outcome == Outcome::Failed;
    let causes = [
        (
            artifact.omissions.iter().any(Omission::is_outage),
            Reason::LinkDown,
        ),
        (late.is_some(), Reason::StartedLate),
        (artifact.late_start.is_some() || has_gaps, Reason::HistoryTooShort),
        (
            artifact.full_at.is_some_and(|at| at < artifact.run_period.start),
            Reason::SizeLimitReached,
        ),
        (artifact.lost > 0, Reason::PacketsLost),
        (has_failed, Reason::CaptureFailed),
    ];
    let Some((_, reason)) = causes.into_iter().find(|(holds, _)| *holds) else {
        let message = format!("the file covers the time from {:.3} on", artifact.window.start);
        return ObservedCondition::new(
            ConditionType::WindowCovered,
            ConditionStatus::True,
            Reason::WindowCovered,
            message,
        );
    };
    let failed = has_failed.then(|| "the capture failed before its end".to_owned());
    let parts = Vec::from_iter(late.into_iter().chain(manual_shortfalls(artifact)).chain(failed));
    window_not_covered(reason, &parts)
}

#[cfg(test)]
mod tests {
    use trawl_api::JobPhase;
    use trawl_api::conditions::find;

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
                run_period: at(-9)..at(0),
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
            let artifact = VerifiedArtifact {
                packet_count,
                ..verified(Outcome::Succeeded)
            };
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
    fn starts_of_flows_do_not_cover_a_window() {
        let artifact = VerifiedArtifact {
            omissions: vec![Omission {
                cause: omission::OmissionCause::OnlyFlowStarts,
                from: at(0),
                until: at(9),
                interface: None,
                packets: None,
            }],
            ..verified(Outcome::Succeeded)
        };
        let (_, text) = decide(Fixture::new(), artifact, ConditionType::WindowCovered);
        assert!(
            text.starts_with("False HistoryTooShort") && text.contains("the starts of flows"),
            "{text}"
        );
    }

    #[test]
    fn no_capture_covers_the_time_without_a_link() {
        let outage = Omission {
            cause: omission::OmissionCause::LinkDown,
            from: at(5),
            until: at(20),
            interface: Some("eth1".into()),
            packets: None,
        };
        for fixture in [Fixture::new(), Fixture::policy()] {
            let artifact = VerifiedArtifact {
                omissions: vec![outage.clone()],
                ..verified(Outcome::Succeeded)
            };
            let (_, text) = decide(fixture, artifact, ConditionType::WindowCovered);
            assert!(
                text.starts_with("False LinkDown") && text.contains("eth1 was down for up to 15.0 s"),
                "{text}"
            );
        }
    }

    #[test]
    fn adopted_capture_takes_its_window_from_the_manifest() {
        for (lead, late_start, start) in [
            (Duration::from_secs(3), None, "True WindowCovered"),
            (Duration::from_secs(3), Some(at(-10)), "False HistoryTooShort"),
            (MAX_LEAD, None, "False StartedLate"),
        ] {
            let artifact = VerifiedArtifact {
                lead,
                late_start,
                verdict: None,
                run_period: at(-9)..at(0),
                ..verified(Outcome::Succeeded)
            };
            let fixture = Fixture {
                adopts: true,
                ..Fixture::new()
            };
            let (_, text) = decide(fixture, artifact, ConditionType::WindowCovered);
            assert!(text.starts_with(start), "{text}");
        }
    }

    #[test]
    fn manual_capture_says_whether_its_window_was_kept() {
        type Change = fn(&mut VerifiedArtifact);
        let table: [(Change, &str, &str); 6] = [
            (|_| {}, "True WindowCovered", "covers"),
            (|a| a.full_at = Some(at(65)), "True WindowCovered", "covers"),
            (|a| a.requested_from = at(30), "False StartedLate", "first 30 s"),
            (
                |a| a.late_start = Some(at(58)),
                "False HistoryTooShort",
                "2.0 s back",
            ),
            (
                |a| a.full_at = Some(at(20)),
                "False SizeLimitReached",
                "40.0 s before",
            ),
            (|a| a.lost = 3, "False PacketsLost", "3 packets"),
        ];
        for (change, start, words) in table {
            let mut artifact = VerifiedArtifact {
                requested_from: at(1),
                run_period: at(60)..at(70),
                ..verified(Outcome::Succeeded)
            };
            change(&mut artifact);
            let fixture = Fixture {
                created_at: at(0),
                ..Fixture::new()
            };
            let (phase, text) = decide(fixture, artifact, ConditionType::WindowCovered);
            assert!(text.starts_with(start) && text.contains(words), "{text}");
            assert_eq!(phase, JobPhase::Completed);
        }
    }
}
