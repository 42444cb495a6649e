//! The manifest that a runner writes for a job.

use std::time::Duration;

use trawl_api::CaptureJob;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::outcome::{Outcome, StopReason};
use trawl_fixtures::capture;

/// The manifest of `file`, captured as `job` asks.
pub fn manifest(job: &CaptureJob, file: &[u8], outcome: Outcome) -> Manifest {
    let text = |field: &Option<String>| field.clone().unwrap_or_default();
    let (meta, spec) = (&job.metadata, &job.spec);
    let mut manifest = capture::manifest(&text(&meta.namespace), &text(&meta.name), &text(&meta.uid), file);
    manifest.tap.name.clone_from(&spec.tap_ref.name);
    manifest.node = text(&spec.target_node);
    manifest.filter.clone_from(&spec.filter);
    manifest.bounds.duration_ms = spec.duration.as_millis();
    manifest.bounds.max_size_bytes = spec.max_size.bytes();
    manifest.ended_at = manifest.started_at + Duration::from_secs(2);
    manifest.outcome = outcome;
    if outcome == Outcome::Failed {
        manifest.stop_reason = StopReason::Error;
    }
    manifest
}
