//! Builds the next status from the stored one and from what was observed.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use trawl_api::conditions::{ConditionStatus, ConditionType, ObservedCondition, Reason, merge};
use trawl_api::{
    ArtifactReference, CaptureFailure, CaptureJobStatus, FailureReason, JobPhase, LocalRef,
    MAX_MESSAGE_BYTES, clean, sanitize,
};

use super::{capture_phase, ever_created, initial_conditions, is_reported_by_repeated_pod, reported_phase};
use crate::capture::content;
use crate::capture::facts::{CaptureFacts, JobFact, TapView, VerifiedArtifact};
use crate::capture::failure::failed_phase;
use crate::capture::readiness::{NotReady, readiness};
use crate::capture::trigger::why_not_on_interface;
use crate::capture_status::{UNVERIFIED, kept_until, retention_deadline};

/// The operator's part of the next status.
pub(in crate::capture) struct StatusBuilder<'f, 'a> {
    facts: &'f CaptureFacts<'a>,
    status: CaptureJobStatus,
    conditions: Vec<ObservedCondition>,
    /// For a capture that ends with this status.
    completed_at: Timestamp,
}

impl<'f, 'a> StatusBuilder<'f, 'a> {
    /// Starts from the operator's own fields as stored.
    pub fn new(facts: &'f CaptureFacts<'a>) -> Self {
        let stored = facts.status;
        // The phase never goes back behind what was already shown.
        let phase = reported_phase(stored).max(stored.phase.unwrap_or(JobPhase::Pending));
        let status = CaptureJobStatus {
            observed_generation: Some(facts.generation),
            phase: Some(phase),
            resolved_tap_uid: stored.resolved_tap_uid.clone(),
            runner_job_ref: stored.runner_job_ref.clone(),
            requested_at: Some(stored.requested_at.clone().unwrap_or(Time(facts.created_at))),
            completed_at: stored.completed_at.clone(),
            packet_count: stored.packet_count,
            size_bytes: stored.size_bytes,
            sha256: stored.sha256.clone(),
            artifact: stored.artifact.clone(),
            shortfalls: stored.shortfalls.clone(),
            retention_deadline: stored.retention_deadline.clone(),
            failure: stored.failure.clone(),
            ..CaptureJobStatus::default()
        };
        Self {
            facts,
            status,
            conditions: initial_conditions().into(),
            completed_at: facts.now,
        }
    }

    /// The same for a capture whose Job was created: with that Job, and with the target as it is now.
    pub fn with_target(facts: &'f CaptureFacts<'a>) -> Self {
        let mut builder = Self::new(facts);
        if facts.adopts {
            let (type_, message) = (
                ConditionType::TargetReady,
                "not needed: the capture of an earlier CaptureJob is adopted",
            );
            builder.set_condition(type_, ConditionStatus::Unknown, Reason::Pending, message);
            return builder;
        }
        if matches!(
            facts.job,
            JobFact::Active | JobFact::Succeeded | JobFact::Failed { .. }
        ) {
            builder.status.runner_job_ref = Some(LocalRef::new(facts.job_name));
        }
        match facts
            .spec
            .target_node
            .as_deref()
            .map(|node| readiness(facts, node))
        {
            Some(Ok(tap)) => builder.set_target_ready(tap),
            Some(Err(not_ready)) => builder.set_target_not_ready(&not_ready),
            None => {}
        }
        builder
    }

    /// Replaces the condition of this type.
    pub fn set_condition(
        &mut self,
        type_: ConditionType,
        status: ConditionStatus,
        reason: Reason,
        message: impl Into<String>,
    ) {
        if let Some(condition) = self.conditions.iter_mut().find(|c| c.type_ == type_) {
            *condition = ObservedCondition::new(type_, status, reason, message);
        }
    }

    pub fn set_target_ready(&mut self, tap: &TapView<'_>) {
        self.status.resolved_tap_uid = Some(tap.uid.to_owned());
        self.set_condition(
            ConditionType::TargetReady,
            ConditionStatus::True,
            Reason::TargetReady,
            "",
        );
    }

    pub fn set_target_not_ready(&mut self, not_ready: &NotReady) {
        self.set_condition(
            ConditionType::TargetReady,
            ConditionStatus::False,
            not_ready.reason,
            not_ready.message.as_str(),
        );
    }

    /// The stored capture could not be verified yet.
    pub fn set_storage_failure(&mut self, message: &str) {
        self.set_condition(
            ConditionType::ArtifactVerified,
            ConditionStatus::Unknown,
            Reason::StorageFailure,
            message,
        );
    }

    /// A capture that has started is being stored while its artifact is verified.
    pub fn show_storing(&mut self) {
        if self.status.phase > Some(JobPhase::Pending) {
            self.status.phase = Some(JobPhase::Storing);
        }
    }

    /// Ends in `Failed`.
    pub fn fail(&mut self, reason: FailureReason, message: &str) {
        // Not the shown phase: it may be Storing because the Job has ended, although the capture had not.
        let reached = capture_phase(self.facts.status);
        self.status.failure = Some(CaptureFailure {
            reason,
            message: clean(&sanitize(message), MAX_MESSAGE_BYTES),
            failed_phase: failed_phase(reached),
            attempts: i32::from(ever_created(self.facts.status) || self.status.runner_job_ref.is_some()),
        });
        self.status.phase = Some(JobPhase::Failed);
        self.status.completed_at = Some(Time(self.completed_at));
        self.set_retention_enforced("no artifact is stored");
        if self.status.artifact.is_none() {
            self.conditions.extend(content::of_failure(self.facts, reason));
        }
    }

    /// Ends in `Completed`.
    pub fn complete(&mut self) {
        self.status.phase = Some(JobPhase::Completed);
        self.status.completed_at = Some(Time(self.completed_at));
        self.status.failure = None;
        self.set_condition(
            ConditionType::Downloadable,
            ConditionStatus::True,
            Reason::Downloadable,
            "",
        );
    }

    /// Refers to the stored artifact, with the operator's own measurements.
    pub fn set_artifact(&mut self, artifact: &VerifiedArtifact) {
        self.status.packet_count = i64::try_from(artifact.manifest.packet_count).ok();
        self.status.size_bytes = i64::try_from(artifact.manifest.size_bytes).ok();
        self.status.sha256 = Some(artifact.manifest.sha256.clone());
        self.status.artifact = Some(ArtifactReference {
            profile: artifact.profile.clone(),
            key: artifact.key.clone(),
            etag: artifact.etag.clone(),
            version_id: artifact.version_id.clone(),
            verified_at: Time(self.facts.now),
        });
        // A restore must not extend the retention.
        if self.facts.adopts {
            self.status.requested_at = Some(Time(artifact.manifest.started_at));
            self.completed_at = artifact.manifest.ended_at.min(self.facts.now);
        }
        let (packets, bytes) = (artifact.manifest.packet_count, artifact.manifest.size_bytes);
        let mut parts = vec![format!(
            "{packets} packets, {bytes} bytes, read back and re-hashed"
        )];
        if is_reported_by_repeated_pod(self.facts.status, artifact) {
            let (start, end) = (artifact.manifest.started_at, artifact.manifest.ended_at);
            parts.push(format!(
                "runnerResult and the start and end are from a repeated pod, and this capture ran from {start:.0} to {end:.0}"
            ));
        }
        parts.extend(artifact.manifest.shortfalls().sentences());
        let trigger = self.facts.spec.trigger.as_ref();
        parts.extend(trigger.and_then(why_not_on_interface).map(str::to_owned));
        self.status.shortfalls = Some(content::summary(self.facts, &artifact.manifest));
        self.set_condition(
            ConditionType::ArtifactVerified,
            ConditionStatus::True,
            Reason::ArtifactVerified,
            parts.join("; "),
        );
        self.conditions.extend(artifact.mirror_condition.clone());
        self.conditions.extend(content::of_artifact(self.facts, artifact));
    }

    /// Sets the deadline of a stored artifact, counted from the completion.
    pub fn set_retention_deadline(&mut self) {
        let hold = self.facts.legal_hold.as_ref();
        self.status.retention_deadline = retention_deadline(self.facts.spec, &self.status, hold);
        if let Some(deadline) = &self.status.retention_deadline {
            let message = kept_until(deadline.0, hold);
            self.set_retention_enforced(&message);
        }
    }

    /// Gives the unverified file of a failed capture the deadline of a verified one.
    pub fn start_retention_of_unverified_file(&mut self) {
        self.set_condition(
            ConditionType::Downloadable,
            ConditionStatus::False,
            Reason::NotDownloadable,
            UNVERIFIED,
        );
        self.set_retention_deadline();
    }

    fn set_retention_enforced(&mut self, message: &str) {
        self.set_condition(
            ConditionType::RetentionEnforced,
            ConditionStatus::True,
            Reason::RetentionEnforced,
            message,
        );
    }

    /// The finished status.
    pub fn build(mut self) -> CaptureJobStatus {
        let Self {
            facts, conditions, ..
        } = &self;
        let stored = &facts.status.conditions;
        let merged = conditions
            .iter()
            .map(|c| merge(stored, c, facts.generation, facts.now));
        self.status.conditions = merged.collect();
        self.status
    }
}
