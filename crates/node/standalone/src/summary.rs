//! What is printed when a capture has ended.

use std::path::Path;

use trawl_api::CaptureJob;
use trawl_artifact::context::ContextPart;
use trawl_artifact::omission;
use trawl_artifact::verdict::Verdict;
use trawl_recorder::Recording;

use crate::directory::name;

/// A line about the result, and further lines about what the file lacks. Also logs the warnings.
pub fn report(job: &CaptureJob, recording: &Recording, file: &Path) -> String {
    let capture = name(job);
    let mut lines = format!("{}: {}", summarize(job, recording), file.display());
    let outages = omission::describe(
        recording
            .manifest
            .omissions
            .iter()
            .filter(|omission| omission.is_outage()),
    );
    let verdict = recording.verdict.as_ref();
    for warning in verdict.and_then(Verdict::warning).into_iter().chain(outages) {
        tracing::warn!(capture, warning, "a capture may lack the packets of its alert");
        lines += &format!("\n{capture}: warning: {warning}");
    }
    for warning in archive_warnings(recording) {
        lines += &format!("\n{capture}: warning: {warning}");
    }
    if let Some(verdict) = verdict.filter(|verdict| verdict.has_remarks()) {
        lines += &format!("\n{capture}: note: {verdict}");
    }
    lines
}

/// Says that a file is not authenticated, and what its context lacks.
pub fn archive_warnings(Recording { manifest, .. }: &Recording) -> impl Iterator<Item = String> {
    manifest
        .authentication_warning()
        .into_iter()
        .chain(manifest.context.iter().flat_map(ContextPart::shortfalls))
}

fn summarize(
    job: &CaptureJob,
    Recording {
        manifest, problem, ..
    }: &Recording,
) -> String {
    let state = problem
        .as_ref()
        .map_or_else(|| "completed".into(), |problem| format!("partial ({problem})"));
    if job.spec.is_from_archive() {
        let context = manifest
            .context
            .as_ref()
            .map(|context| format!(", with {}", context.summary()));
        return format!(
            "{state}, packets {}{}",
            manifest.packet_count,
            context.unwrap_or_default()
        );
    }
    if manifest.covers_nothing() {
        return "failed, the capture window ended before the start of the packet history".into();
    }
    let alert = job
        .spec
        .trigger
        .as_ref()
        .map_or(manifest.started_at, |trigger| trigger.event_time.0);
    let before = alert
        .min(manifest.started_at)
        .duration_since(manifest.covered_from)
        .as_secs_f64();
    let side = if before < 0.0 { "after" } else { "before" };
    let short = if manifest.covered_from > manifest.requested_from {
        " (the history reached no further)"
    } else {
        ""
    };
    let lost = manifest
        .lost()
        .map_or_else(|| "unknown".into(), |lost| lost.to_string());
    let full = match manifest.full_at() {
        Some(at) if at < alert => ", maxSize was reached before the alert",
        Some(_) => " until maxSize",
        None => "",
    };
    format!(
        "{state}, from {:.1} s {side} the alert{short}{full}, packets {}, lost {lost}",
        before.abs(),
        manifest.packet_count
    )
}
