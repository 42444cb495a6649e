//! Status of a CaptureJob.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use trawl_artifact::outcome::{FailureReason, Outcome, StopReason};
use trawl_artifact::shortfall::Class;

use crate::common::LocalRef;
use crate::conditions::{self, ConditionType, Reason};

/// Progress of the capture. Pending: not started. Capturing: packets are being captured. Storing: the file is being
/// stored and verified. Completed: the stored file was read again and verified. Failed: there is no complete artifact.
/// Expired: the artifact was deleted after its retention.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum JobPhase {
    /// Not started.
    Pending,
    /// Packets are being captured.
    Capturing,
    /// The file is being stored and verified.
    Storing,
    /// The stored artifact was read again and verified.
    Completed,
    /// There is no complete artifact.
    Failed,
    /// The artifact was deleted after its retention.
    Expired,
}

trawl_text::wire_names!(JobPhase: Pending Capturing Storing Completed Failed Expired);

impl JobPhase {
    /// Whether the capture is over.
    pub fn is_terminal(self) -> bool {
        matches!(self, Self::Completed | Self::Failed | Self::Expired)
    }
}

/// Observed state of the capture. The reporter, a sidecar in the capture pod, writes resolvedInterface, startedAt,
/// captureEndedAt, runnerResult and the conditions FilterValid and CaptureStarted; the operator writes the rest.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CaptureJobStatus {
    /// Generation of the spec that the operator evaluated last. If it is lower than metadata.generation, the status
    /// describes an older spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Progress of the capture.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<JobPhase>,
    /// UID of the NetworkTap that tapRef named when the capture was accepted. Absent: not resolved yet.
    #[serde(rename = "resolvedTapUID", default, skip_serializing_if = "Option::is_none")]
    pub resolved_tap_uid: Option<String>,
    /// Name of the interface that was captured from. Absent: the capture has not started. Written by the reporter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resolved_interface: Option<String>,
    /// The batch Job that runs the capture. Absent: not created yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runner_job_ref: Option<LocalRef>,
    /// When the capture was requested. The hourly limit of a policy counts from here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requested_at: Option<Time>,
    /// When the capture began. Absent: it has not begun. Written by the reporter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When the capture ended. Absent: it has not ended. Written by the reporter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capture_ended_at: Option<Time>,
    /// When the artifact was verified, or the capture failed; retention counts from here. Absent: it has not ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<Time>,
    /// Packets in the artifact, as recounted by the operator. 0: none matched. Absent: not counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packet_count: Option<i64>,
    /// Size of the artifact in bytes, as read back by the operator. Absent: not read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size_bytes: Option<i64>,
    /// SHA-256 of the artifact as 64 lower-case hex digits, recomputed by the operator. Absent: not computed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// Where the verified artifact is. Absent: there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub artifact: Option<ArtifactReference>,
    /// What the verified artifact lacks. Empty: nothing. Absent: there is no artifact, or release 0.4.0 or earlier verified it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shortfalls: Option<ShortfallSummary>,
    /// When the stored file will be deleted, verified or not: completedAt plus retention, or the end of a legal hold if that is later. Absent: there is no file to delete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention_deadline: Option<Time>,
    /// Why there is no complete artifact. Absent: the capture has not failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<CaptureFailure>,
    /// Last result that the runner reported; not verified. Absent: none reported. Written by the reporter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runner_result: Option<RunnerResult>,
    /// Conditions: Accepted, TargetReady, FilterValid, CaptureStarted, ArtifactVerified, Downloadable,
    /// RetentionEnforced, and at the end EventCaptured or WindowCovered. A condition that is missing or of an older generation is stale.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

impl CaptureJobStatus {
    /// Whether a file was stored, verified or not. It may have expired since.
    pub fn has_stored_file(&self) -> bool {
        self.artifact.is_some() || self.has_unverified_file()
    }

    /// Whether the capture has failed and left a file that is not verified. Such a file has a deadline and no `artifact`.
    pub fn has_unverified_file(&self) -> bool {
        self.phase == Some(JobPhase::Failed) && self.artifact.is_none() && self.retention_deadline.is_some()
    }

    /// The condition that says that the file lacks, or may lack, the packets of its event or a part of its window.
    pub fn content_warning(&self) -> Option<&Condition> {
        [ConditionType::EventCaptured, ConditionType::WindowCovered]
            .into_iter()
            .filter_map(|type_| conditions::find(&self.conditions, type_))
            .find(|condition| condition.status != "True")
    }

    /// Whether the retention is over, by the operator's clock or by `now`. The phase alone does not tell: a Failed
    /// capture never becomes Expired.
    pub fn is_past_retention(&self, now: Timestamp) -> bool {
        let downloadable = conditions::find(&self.conditions, ConditionType::Downloadable);
        self.phase == Some(JobPhase::Expired)
            || downloadable.is_some_and(|condition| condition.reason == Reason::Expired.as_str())
            || self
                .retention_deadline
                .as_ref()
                .is_some_and(|deadline| deadline.0 <= now)
    }
}

/// A verified artifact in the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ArtifactReference {
    /// Name of the store, as set in the configuration of the installation.
    pub profile: String,
    /// Opaque key in the store, derived by the operator.
    pub key: String,
    /// Entity tag that the store returned; informative, not a checksum of the content. Absent: the store returns none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
    /// Version of the object. Absent: the store keeps no versions.
    #[serde(rename = "versionID", default, skip_serializing_if = "Option::is_none")]
    pub version_id: Option<String>,
    /// When the operator read the object back and verified it.
    pub verified_at: Time,
}

/// What a verified artifact lacks, including what is no fault.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ShortfallSummary {
    /// The worst class of what the file lacks of the event's flow, or of the requested traffic if there is no event.
    /// Other flows and the context do not count. Absent: the manifest shows no shortfall of the flow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of_flow: Option<Class>,
    /// What the file lacks of any flow. Absent: nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// Why there is no complete artifact.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CaptureFailure {
    /// Machine-readable cause.
    pub reason: FailureReason,
    /// What happened, at most 512 bytes and without secrets.
    pub message: String,
    /// Phase in which it happened. Pending: before the first packet. Capturing: while capturing. Storing: while storing or
    /// verifying.
    pub failed_phase: FailedPhase,
    /// Number of attempts that were made.
    pub attempts: i32,
}

/// Phase in which a capture failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum FailedPhase {
    /// Before the first packet could be captured.
    Pending,
    /// While capturing.
    Capturing,
    /// While storing or verifying.
    Storing,
}

trawl_text::wire_names!(FailedPhase: Pending Capturing Storing);

/// Last result that the runner reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RunnerResult {
    /// Whether the runner completed its task: Succeeded or Failed.
    pub outcome: Outcome,
    /// Why the runner failed. Absent: it succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<FailureReason>,
    /// What ended the capture. Duration or Size: that bound was reached. Cancelled: it was stopped on request. Error:
    /// an error ended it. Absent: it has not ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop_reason: Option<StopReason>,
    /// Packets that the runner wrote. Absent: not reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packet_count: Option<i64>,
    /// Bytes that the runner wrote. Absent: not reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size_bytes: Option<i64>,
    /// SHA-256 that the runner computed, as 64 lower-case hex digits. Absent: not reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// Bytes that further captures could still take on the disk of the store. Absent: the store is not a directory, or
    /// not reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_room_bytes: Option<i64>,
    /// Exit code that the runner reported, 0 to 255; 0 is success.
    pub exit_code: i32,
    /// What happened, at most 512 bytes and without secrets. Absent: no details.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}
