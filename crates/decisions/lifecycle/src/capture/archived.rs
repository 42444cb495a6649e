//! What a capture from the archive holds of its flow.

use trawl_api::Outcome;
use trawl_api::conditions::{ConditionStatus, ConditionType, ObservedCondition, Reason};
use trawl_artifact::archive::ArchivePart;
use trawl_artifact::context::ContextPart;
use trawl_artifact::omission::{Omission, OmissionCause};

use super::facts::VerifiedArtifact;
use super::trigger::loss_warnings;

/// Why an export that has ended without an error is no success.
pub(super) fn why_not_the_flow(artifact: &VerifiedArtifact) -> Option<&'static str> {
    let of_context = artifact.context.as_ref().map_or(0, |context| context.packets);
    match (
        artifact.outcome,
        artifact.archive,
        artifact.packet_count.saturating_sub(of_context),
    ) {
        (Outcome::Succeeded, None, _) => Some("the file is not from the archive"),
        (Outcome::Succeeded, _, 0) => Some("the archive has no packet of this flow that matches the filter"),
        _ => None,
    }
}

/// The same, given what the job has asked for.
pub(super) fn why_not_as_requested(
    spec: &trawl_api::CaptureJobSpec,
    artifact: &VerifiedArtifact,
) -> Option<&'static str> {
    let lacks_context =
        spec.has_context() && artifact.context.is_none() && artifact.outcome == Outcome::Succeeded;
    let no_context = "the file has no context; the event names no host";
    why_not_the_flow(artifact)
        .filter(|_| spec.is_from_archive())
        .or(lacks_context.then_some(no_context))
}

/// What the file lacks of its flow.
pub(super) fn shortfalls(artifact: &VerifiedArtifact) -> impl Iterator<Item = String> {
    let late = artifact
        .late_start
        .map(|start| format!("packets before {start:.3} may be missing"));
    let full = artifact
        .full_at
        .map(|at| format!("maxSize was reached at {at:.3}"));
    let failed = (artifact.outcome == Outcome::Failed).then_some("the export failed before its end");
    let failed = failed.or(why_not_the_flow(artifact)).map(str::to_owned);
    failed
        .into_iter()
        .chain(late)
        .chain(full)
        .chain(artifact.archive.iter().flat_map(ArchivePart::shortfalls))
        .chain(loss_warnings(artifact))
        .chain(artifact.context.iter().flat_map(ContextPart::shortfalls))
}

/// The condition `WindowCovered`, whose window is the flow.
pub(super) fn window_covered(artifact: &VerifiedArtifact) -> ObservedCondition {
    let condition = |status, reason, message: String| {
        // It comes first, because a long message is cut.
        let message = match artifact.archive.and_then(|part| part.authentication_warning()) {
            Some(warning) => format!("{warning}; {message}"),
            None => message,
        };
        ObservedCondition::new(ConditionType::WindowCovered, status, reason, message)
    };
    let parts = Vec::from_iter(shortfalls(artifact));
    if parts.is_empty() {
        let end = match artifact.archive {
            Some(part) if !part.flow_ended => {
                format!("until {:.3}, when it was idle and no longer followed", part.until)
            }
            Some(part) if part.authentication.is_some() => "to its end".into(),
            _ => "to its end or a timeout, according to version 0.3.0; check it with trawlctl capture view"
                .into(),
        };
        let message = format!("the file covers the flow from {:.3} {end}", artifact.window.start);
        return condition(ConditionStatus::True, Reason::WindowCovered, message);
    }
    let omits = |test: fn(&Omission) -> bool| artifact.omissions.iter().any(test);
    let context_lacks = |cause| {
        artifact
            .context
            .iter()
            .flat_map(|context| &context.gaps)
            .any(|gap| gap.cause == cause)
    };
    let reason = if artifact.outcome == Outcome::Failed || why_not_the_flow(artifact).is_some() {
        Reason::CaptureFailed
    } else if omits(Omission::is_outage) {
        Reason::LinkDown
    } else if artifact.late_start.is_some() || omits(Omission::is_before_history) {
        Reason::HistoryTooShort
    } else if artifact.full_at.is_some()
        || artifact.archive.is_some_and(|part| part.cut_bytes > 0)
        || omits(|omission| omission.cause == OmissionCause::FlowLimit)
    {
        Reason::SizeLimitReached
    } else if artifact.lost > 0 || omits(|omission| omission.cause != OmissionCause::OpeningMissing) {
        Reason::PacketsLost
    } else if omits(|omission| omission.cause == OmissionCause::OpeningMissing)
        || context_lacks(OmissionCause::NotRecorded)
    {
        Reason::HistoryTooShort
    } else if context_lacks(OmissionCause::NoRoomForOtherFlows) {
        Reason::SizeLimitReached
    } else {
        Reason::FlowNotEnded
    };
    let what = match parts.len() == artifact.context.iter().flat_map(ContextPart::shortfalls).count() {
        true => "the file has the flow, but may lack a part of its context",
        false => "the file may lack a part of the flow",
    };
    let message = format!("{what}: {}", parts.join("; "));
    condition(ConditionStatus::False, reason, message)
}

#[cfg(test)]
mod tests;
