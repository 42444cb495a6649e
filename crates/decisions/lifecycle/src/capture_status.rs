//! The operator's part of a CaptureJob's status.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use trawl_api::conditions::{ConditionStatus, ConditionType, ObservedCondition, Reason, merge};
use trawl_api::{CaptureJobSpec, CaptureJobStatus, JobPhase, LegalHold};

/// The condition types that the operator writes. The reporter writes the other two.
const OPERATOR_CONDITIONS: [ConditionType; 8] = [
    ConditionType::Accepted,
    ConditionType::TargetReady,
    ConditionType::ArtifactVerified,
    ConditionType::Downloadable,
    ConditionType::RetentionEnforced,
    ConditionType::MirrorComplete,
    ConditionType::EventCaptured,
    ConditionType::WindowCovered,
];

/// Message of `Downloadable` for a file that is kept without verification.
pub(crate) const UNVERIFIED: &str = "the stored file is unverified; an administrator can get it with `trawlctl capture download --unverified`";

/// `completedAt + retention`, or the end of a legal hold if that is later. The default retention is 30 days.
pub(crate) fn retention_deadline(
    spec: &CaptureJobSpec,
    status: &CaptureJobStatus,
    hold: Option<&LegalHold>,
) -> Option<Time> {
    let completed = status.completed_at.as_ref()?.0;
    crate::retention::deadline(completed, spec.effective_retention(), hold.map(|hold| hold.until)).map(Time)
}

/// Message of `RetentionEnforced` before the deadline.
pub(crate) fn kept_until(deadline: Timestamp, hold: Option<&LegalHold>) -> String {
    match hold.filter(|hold| hold.until.as_second() == deadline.as_second()) {
        Some(_) => format!("kept until {deadline:.0}, under a legal hold"),
        None => format!("kept until {deadline:.0}"),
    }
}

/// The operator's part of a stored status, with every condition brought to `generation`.
pub(crate) fn operator_part(stored: &CaptureJobStatus, generation: i64) -> CaptureJobStatus {
    let ours = |c: &&Condition| OPERATOR_CONDITIONS.iter().any(|t| t.as_str() == c.type_);
    let conditions = stored.conditions.iter().filter(ours).cloned().map(|mut c| {
        c.observed_generation = Some(generation);
        c
    });
    CaptureJobStatus {
        observed_generation: Some(generation),
        started_at: None,
        capture_ended_at: None,
        resolved_interface: None,
        runner_result: None,
        conditions: conditions.collect(),
        ..stored.clone()
    }
}

/// Replaces one condition; its transition time is that of the `stored` one while its status is the same.
pub(crate) fn set_condition(
    status: &mut CaptureJobStatus,
    stored: &CaptureJobStatus,
    observed: &ObservedCondition,
    generation: i64,
    now: Timestamp,
) {
    let merged = merge(&stored.conditions, observed, generation, now);
    status.conditions.retain(|c| c.type_ != merged.type_);
    status.conditions.push(merged);
    let order = |c: &Condition| OPERATOR_CONDITIONS.iter().position(|t| t.as_str() == c.type_);
    status.conditions.sort_by_key(order);
}

/// The stored condition of this type.
pub(crate) fn condition(status: &CaptureJobStatus, type_: ConditionType) -> Option<&Condition> {
    trawl_api::conditions::find(&status.conditions, type_)
}

/// Whether the artifact was deleted after its retention. The phase alone does not show it: a failed capture stays Failed.
pub(crate) fn is_deleted(status: &CaptureJobStatus) -> bool {
    let says_deleted =
        |c: &Condition| c.status == ConditionStatus::True.as_str() && c.reason == Reason::Expired.as_str();
    status.phase == Some(JobPhase::Expired)
        || condition(status, ConditionType::RetentionEnforced).is_some_and(says_deleted)
}

/// Whether the status says that the retention of the artifact is over. No later change of the retention counts.
pub(crate) fn is_expired(status: &CaptureJobStatus) -> bool {
    let downloadable = condition(status, ConditionType::Downloadable);
    is_deleted(status) || downloadable.is_some_and(|c| c.reason == Reason::Expired.as_str())
}
