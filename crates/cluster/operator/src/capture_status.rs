//! Writes the operator's part of a CaptureJob's status, and reports new phases.

use kube::ResourceExt;
use trawl_api::names::OPERATOR_FIELD_MANAGER;
use trawl_api::{CaptureJob, CaptureJobStatus, JobPhase, adopted_uid};
use trawl_kube::apply::apply_status_at;
use trawl_kube::status::is_unchanged;
use trawl_text::{counted, counted_with_verb};

use crate::context::Context;
use crate::error::{Error, Step};

/// Top-level status fields that the operator owns.
const OPERATOR_FIELDS: [&str; 14] = [
    "observedGeneration",
    "phase",
    "resolvedTapUID",
    "runnerJobRef",
    "requestedAt",
    "completedAt",
    "packetCount",
    "sizeBytes",
    "sha256",
    "artifact",
    "shortfalls",
    "retentionDeadline",
    "failure",
    "conditions",
];

/// Applies `status` if it differs from that of `job`, the object that the decision was based on. Returns whether the
/// phase has changed; the caller has recorded that transition.
pub async fn write(ctx: &Context, job: &CaptureJob, status: &CaptureJobStatus) -> Result<bool, Error> {
    let stored = job.status.clone().unwrap_or_default();
    if is_unchanged(&stored, status, &OPERATOR_FIELDS) {
        return Ok(false);
    }
    let (api, version) = (
        ctx.api::<CaptureJob>(),
        job.resource_version().unwrap_or_default(),
    );
    apply_status_at(&api, OPERATOR_FIELD_MANAGER, &job.name_any(), &version, status)
        .await
        .step("write the status")?;
    if status.phase == stored.phase {
        return Ok(false);
    }
    ctx.metrics.transition(&stored, status);
    // The event of a restored job was counted when it was captured.
    if adopted_uid(&job.metadata).is_none() {
        ctx.metrics.event_captured(status);
    }
    Ok(true)
}

/// Reports a new phase in the log and as an Event.
pub async fn announce(ctx: &Context, job: &CaptureJob, status: &CaptureJobStatus) {
    let Some(phase) = status.phase else { return };
    let message = describe(job, status);
    let reason = phase.as_str();
    tracing::info!(
        capturejob = job.name_any(),
        uid = job.uid(),
        phase = reason,
        detail = message,
        "a capture has a new phase"
    );
    ctx.events
        .publish(job, phase == JobPhase::Failed, reason, "Capture", &message)
        .await;
    // The Event of a failure without a file has said it all.
    let has_new_file = phase != JobPhase::Expired && status.artifact.is_some();
    let warning = status
        .content_warning()
        .filter(|warning| warning.reason != trawl_api::Reason::NeverRecorded.as_str());
    if let Some(warning) = warning.filter(|_| has_new_file) {
        let (reason, detail) = (warning.reason.as_str(), warning.message.as_str());
        tracing::warn!(
            capturejob = job.name_any(),
            reason,
            detail,
            "a capture may lack packets"
        );
        ctx.events.publish(job, true, reason, "Verify", detail).await;
    }
}

/// What has happened when a job gets the phase of `status`.
fn describe(job: &CaptureJob, status: &CaptureJobStatus) -> String {
    let node = job.spec.target_node.as_deref().unwrap_or("unknown");
    let interface = job
        .status
        .as_ref()
        .and_then(|reported| reported.resolved_interface.as_deref());
    let source = interface.map_or_else(|| format!("node {node}"), |name| format!("{name} of node {node}"));
    let (packets, bytes) = (status.packet_count.unwrap_or(0), status.size_bytes.unwrap_or(0));
    let adopted = adopted_uid(&job.metadata);
    match (status.phase, &status.failure, adopted) {
        (Some(JobPhase::Failed), Some(failure), _) => format!("{}: {}", failure.reason, failure.message),
        (Some(JobPhase::Pending), _, Some(uid)) => {
            format!("adopting the stored capture of the CaptureJob {uid}")
        }
        (Some(JobPhase::Pending), ..) => {
            format!("requested on {source}, of the tap {}", job.spec.tap_ref.name)
        }
        (Some(JobPhase::Capturing), ..) => {
            format!("capturing on {source}, for at most {}", job.spec.duration)
        }
        (Some(JobPhase::Storing), ..) => format!("storing and verifying the packets of {source}"),
        (Some(JobPhase::Completed), ..) => {
            let verb = if packets == 1 { "is" } else { "are" };
            format!(
                "{} of {source} {verb} stored and verified, {bytes} bytes",
                counted(packets, "packet")
            )
        }
        (Some(JobPhase::Expired), ..) => format!(
            "{} retention",
            counted_with_verb(
                packets,
                "packet",
                ["was deleted after its", "were deleted after their"]
            )
        ),
        (Some(JobPhase::Failed) | None, ..) => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_counts_packets_in_singular_and_plural() {
        let job = serde_json::from_value(trawl_fixtures::cases::sample("capturejob-manual")).unwrap();
        for (phase, packets, words) in [
            (JobPhase::Completed, 1, "1 packet of node"),
            (JobPhase::Completed, 2, "2 packets of node"),
            (JobPhase::Expired, 1, "1 packet was deleted after its retention"),
            (
                JobPhase::Expired,
                2,
                "2 packets were deleted after their retention",
            ),
        ] {
            let status = CaptureJobStatus {
                phase: Some(phase),
                packet_count: Some(packets),
                ..CaptureJobStatus::default()
            };
            let message = describe(&job, &status);
            assert!(message.starts_with(words), "{message}");
        }
    }
}
