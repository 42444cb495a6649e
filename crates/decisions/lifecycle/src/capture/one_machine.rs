//! The status of a capture on one machine, by the rules of a cluster.
//!
//! `trawl-standalone` stores only how a job has ended. The rest follows from the manifest.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use trawl_api::conditions::{ConditionType, find};
use trawl_api::{CaptureJob, CaptureJobStatus, FailureReason, JobPhase};
use trawl_artifact::manifest::Manifest;
use trawl_artifact::verdict::{Finding, Verdict};

use super::facts::{
    ArtifactFact, CaptureFacts, CleanupFact, JobFact, NodeFact, RunnerFact, TapFact, VerifiedArtifact,
};
use super::status::StatusBuilder;
use crate::timing::Timing;

/// `manifest` is `None` if the job has no file, and `file` is the path of that file.
pub fn status(job: &CaptureJob, manifest: Option<Manifest>, file: &str) -> CaptureJobStatus {
    let created = job.metadata.creation_timestamp.clone();
    let Some(stored) = &job.status else {
        return CaptureJobStatus {
            observed_generation: Some(1),
            phase: Some(JobPhase::Capturing),
            requested_at: created.clone(),
            started_at: created,
            ..CaptureJobStatus::default()
        };
    };
    let reported = CaptureJobStatus {
        started_at: manifest.as_ref().map(|manifest| Time(manifest.started_at)),
        capture_ended_at: manifest.as_ref().map(|manifest| Time(manifest.ended_at)),
        ..CaptureJobStatus::default()
    };
    let facts = CaptureFacts {
        generation: 1,
        created_at: created.map(|time| time.0).unwrap_or_default(),
        namespace_ok: true,
        deleting: false,
        finalizer: true,
        adopts: false,
        legal_hold: None,
        spec: &job.spec,
        status: &reported,
        job_name: "",
        tap: TapFact::Missing,
        node: NodeFact::Eligible,
        store_node: None,
        job: JobFact::Absent,
        newest_work: None,
        runner: RunnerFact::Unknown,
        artifact: ArtifactFact::NotChecked,
        cleanup: CleanupFact::UNKNOWN,
        recorded: None,
        now: stored
            .completed_at
            .as_ref()
            .map(|time| time.0)
            .unwrap_or_default(),
        timing: Timing::default(),
    };
    let mut status = match manifest {
        Some(manifest) => {
            let event = find(&stored.conditions, ConditionType::EventCaptured);
            let artifact = VerifiedArtifact {
                profile: "directory".into(),
                key: file.into(),
                etag: None,
                version_id: None,
                manifest,
                verdict: event
                    .and_then(|event| Some(Verdict::new(Finding::from_wire(&event.reason)?, &event.message))),
                mirror_condition: None,
            };
            super::decide::verified(&facts, &artifact)
                .status
                .unwrap_or_default()
        }
        None => {
            let mut status = StatusBuilder::new(&facts);
            match &stored.failure {
                Some(failure) => status.fail(failure.reason, &failure.message),
                None => status.fail(
                    FailureReason::ArtifactMissing,
                    &format!("{file} or its manifest was removed or damaged"),
                ),
            }
            status.build()
        }
    };
    // One machine has no target to wait for, and no operator that reads the file back.
    status.conditions.retain(|condition| {
        ![ConditionType::TargetReady, ConditionType::ArtifactVerified]
            .iter()
            .any(|type_| condition.type_ == type_.as_str())
    });
    CaptureJobStatus {
        started_at: reported.started_at,
        capture_ended_at: reported.capture_ended_at,
        ..status
    }
}
