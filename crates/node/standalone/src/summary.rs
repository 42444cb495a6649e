//! What is printed when a capture has ended.

use std::path::Path;

use trawl_api::CaptureJob;
use trawl_artifact::shortfall::{Class, Scope, Shortfall};
use trawl_artifact::verdict::Verdict;
use trawl_recorder::Recording;

use crate::directory::name;

/// A line about the result, and further lines about what the file lacks. Also logs the warnings.
pub fn report(job: &CaptureJob, recording: &Recording, file: &Path) -> String {
    let capture = name(job);
    let mut lines = format!("{}: {}", summarize(job, recording), file.display());
    let (shortfalls, verdict) = (recording.manifest.shortfalls(), recording.verdict.as_ref());
    let is_outage = |found: &Shortfall| found.class() == Class::LinkDown;
    let outages = shortfalls.filter(is_outage).sentences();
    for warning in verdict.and_then(Verdict::warning).into_iter().chain(outages) {
        tracing::warn!(capture, warning, "a capture may lack the packets of its alert");
        lines += &format!("\n{capture}: warning: {warning}");
    }
    for warning in shortfalls.filter(is_export_warning).sentences() {
        lines += &format!("\n{capture}: warning: {warning}");
    }
    // A short history or an open flow is common, and the verdict warns if that has cost packets of the alert.
    let others = shortfalls.filter(|found| !is_outage(found) && !is_export_warning(found));
    let remarks = verdict.and_then(|verdict| verdict.remarks_beside(&shortfalls));
    for note in remarks.into_iter().chain(others.sentences()) {
        lines += &format!("\n{capture}: note: {note}");
    }
    lines
}

/// Whether a shortfall changes the exit code of `export`: the file is not authenticated, or lacks a part of its context.
pub(crate) fn is_export_warning(found: &Shortfall) -> bool {
    found.class() == Class::NotAuthenticated || found.scope == Scope::Context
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
    let Some(alert) = job.spec.trigger.as_ref().map(|trigger| trigger.event_time.0) else {
        return format!("{state}, packets {}", manifest.packet_count);
    };
    let before = alert
        .min(manifest.started_at)
        .duration_since(manifest.covered_from)
        .as_secs_f64();
    let side = if before < 0.0 { "after" } else { "before" };
    let lost = manifest
        .lost()
        .map_or_else(|| "unknown".into(), |lost| lost.to_string());
    format!(
        "{state}, from {:.1} s {side} the alert, packets {}, lost {lost}",
        before.abs(),
        manifest.packet_count
    )
}
