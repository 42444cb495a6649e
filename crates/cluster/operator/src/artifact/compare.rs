//! Compares a stored capture with its request and with the runner's result.

use trawl_api::{GoDuration, Outcome, RunnerResult};
use trawl_artifact::manifest::Manifest;
use trawl_artifact::verify::VerifyReport;

use super::verify::ExpectedArtifact;

/// The first difference, beginning with the name of the field. File and manifest are known to agree.
pub(super) fn find_difference(
    expected: &ExpectedArtifact<'_>,
    manifest: &Manifest,
    report: &VerifyReport,
) -> Option<String> {
    if let Some(field) = differs_from_request(expected, manifest) {
        return Some(format!("{field}: the manifest differs from the CaptureJob"));
    }
    // A failed result may be that of a repeated pod, so only a successful one is compared.
    let result = expected.status.runner_result.as_ref();
    let result = result.filter(|result| result.outcome == Outcome::Succeeded)?;
    if manifest.outcome == Outcome::Failed {
        return Some("outcome: Failed in the manifest, Succeeded in the runner's result".into());
    }
    let field = differs_from_result(result, report)?;
    Some(format!("{field}: the file differs from the runner's result"))
}

fn differs_from_request(expected: &ExpectedArtifact<'_>, manifest: &Manifest) -> Option<&'static str> {
    let (spec, bounds) = (&expected.job.spec, &manifest.bounds);
    let filter = spec.filter.as_deref().filter(|text| !text.is_empty());
    let pre_trigger = spec.pre_trigger.as_ref().map_or(0, GoDuration::as_millis);
    let node = spec.target_node.as_ref();
    // Names are unique, so that no two jobs own one capture.
    let name = &expected.job.metadata.name;
    // A runner of an earlier release ignores startTime, and captures the present.
    let start = spec.effective_start_time();
    let is_of_period = start.is_none_or(|start| manifest.requested_from <= start.0);
    let fields = [
        ("job.name", name.as_ref() == Some(&manifest.job.name)),
        (
            "bounds.durationMs",
            bounds.duration_ms == spec.duration.as_millis(),
        ),
        (
            "bounds.maxSizeBytes",
            bounds.max_size_bytes == spec.max_size.bytes(),
        ),
        ("bounds.preTriggerMs", bounds.pre_trigger_ms == pre_trigger),
        ("requestedFrom", is_of_period),
        ("snaplen", i64::from(manifest.snaplen) == i64::from(spec.snaplen)),
        ("filter", manifest.filter.as_deref() == filter),
        ("tap.name", manifest.tap.name == spec.tap_ref.name),
        ("node", node.is_none_or(|node| *node == manifest.node)),
    ];
    fields.iter().find(|(_, equal)| !equal).map(|(field, _)| *field)
}

fn differs_from_result(result: &RunnerResult, report: &VerifyReport) -> Option<&'static str> {
    let equal = |reported: Option<i64>, found: u64| reported.is_none_or(|n| u64::try_from(n) == Ok(found));
    let sha256 = result.sha256.as_ref();
    let fields = [
        ("sha256", sha256.is_none_or(|hash| *hash == report.sha256)),
        ("sizeBytes", equal(result.size_bytes, report.size_bytes)),
        ("packetCount", equal(result.packet_count, report.packet_count)),
    ];
    fields.iter().find(|(_, equal)| !equal).map(|(field, _)| *field)
}
