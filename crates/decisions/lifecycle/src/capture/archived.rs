//! Whether a file from the archive is what its job has asked for.

use trawl_api::{CaptureJobSpec, Outcome};
use trawl_artifact::manifest::Manifest;

/// Why an export that has ended without an error is no success.
pub(super) fn why_not_the_flow(manifest: &Manifest) -> Option<&'static str> {
    match (manifest.outcome, manifest.archive, manifest.flow_packets()) {
        (Outcome::Succeeded, None, _) => Some("the file is not from the archive"),
        (Outcome::Succeeded, _, 0) => Some("the archive has no packet of this flow that matches the filter"),
        _ => None,
    }
}

/// Why a file lacks the archived flow or the context that `spec` requests.
pub(super) fn why_not_as_requested(spec: &CaptureJobSpec, manifest: &Manifest) -> Option<&'static str> {
    let lacks_context =
        spec.has_context() && manifest.context.is_none() && manifest.outcome == Outcome::Succeeded;
    let no_context = "the file has no context; the event names no host";
    let is_unfiltered = (spec.effective_exclusion().zip(manifest.context.as_ref()))
        .is_some_and(|(_, context)| context.excluded.is_none());
    let unfiltered = "the sensor has not applied excludeFromContext; upgrade it";
    why_not_the_flow(manifest)
        .filter(|_| spec.is_from_archive())
        .or(lacks_context.then_some(no_context))
        .or(is_unfiltered.then_some(unfiltered))
}

/// States what a file without faults covers of its flow.
pub(super) fn coverage(manifest: &Manifest) -> String {
    let end = match manifest.archive {
        Some(part) if !part.flow_ended => {
            format!("until {:.3}, when it was idle and no longer followed", part.until)
        }
        Some(part) if part.authentication.is_some() => "to its end".into(),
        _ => {
            "to its end or a timeout, according to version 0.3.0; check it with trawlctl capture view".into()
        }
    };
    format!("the file covers the flow from {:.3} {end}", manifest.flow_from())
}

#[cfg(test)]
mod tests;
