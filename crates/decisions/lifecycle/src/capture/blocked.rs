//! The status of a CaptureJob whose decision could not be applied.

use k8s_openapi::jiff::Timestamp;
use trawl_api::CaptureJobStatus;
use trawl_api::conditions::{ConditionStatus, ConditionType, ObservedCondition, Reason};

use crate::capture_status::{operator_part, set_condition};

/// The status while the audit ledger cannot record the next transition: only `Accepted` changes.
pub fn audit_unavailable(stored: &CaptureJobStatus, generation: i64, now: Timestamp) -> CaptureJobStatus {
    let mut status = operator_part(stored, generation);
    let accepted = ObservedCondition::new(
        ConditionType::Accepted,
        ConditionStatus::Unknown,
        Reason::AuditUnavailable,
        "the audit ledger is unavailable; the capture continues when it can be recorded",
    );
    set_condition(&mut status, stored, &accepted, generation, now);
    status
}

/// The status that was `decided` on, after the Job could not be created because of `error`.
pub fn job_not_created(
    stored: &CaptureJobStatus,
    decided: &CaptureJobStatus,
    error: &str,
    generation: i64,
    now: Timestamp,
) -> CaptureJobStatus {
    let mut status = decided.clone();
    let target_ready = ObservedCondition::new(
        ConditionType::TargetReady,
        ConditionStatus::False,
        Reason::DependencyUnavailable,
        error,
    );
    set_condition(&mut status, stored, &target_ready, generation, now);
    status
}
