//! End of an artifact: kept until its deadline, then no longer downloadable, deleted, and reported as Expired.

#[cfg(test)]
mod tests;

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use trawl_api::conditions::{ConditionStatus, ConditionType, ObservedCondition, Reason};
use trawl_api::{CaptureJobSpec, CaptureJobStatus, JobPhase, LegalHold};

use crate::capture_status::{
    UNVERIFIED, condition, is_deleted, is_expired, kept_until, operator_part, retention_deadline,
    set_condition,
};
use crate::timing::Timing;

/// How soon a postponed deletion notices a corrected or released clock.
const POSTPONED_CHECK: Duration = Duration::from_secs(300);

/// What a decision about the artifact of a CaptureJob rests on.
#[derive(Clone, Debug)]
pub struct RetentionFacts<'a> {
    pub generation: i64,
    pub deleting: bool,
    pub spec: &'a CaptureJobSpec,
    pub legal_hold: Option<LegalHold>,
    /// The status as stored.
    pub status: &'a CaptureJobStatus,
    /// Result of the deletion during this reconciliation.
    pub deletion: Deletion,
    pub now: Timestamp,
    /// The time since the capture's end that does not count yet, because the clock has jumped over it.
    pub skipped: Duration,
    pub timing: Timing,
}

/// Result of deleting capture and manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Deletion {
    NotTried,
    /// The store confirms that neither exists.
    Deleted,
    /// With the error of the store.
    Failed(String),
    /// The audit ledger is unavailable, so nothing was deleted.
    NotRecorded(String),
    /// The store confirms that neither exists, but the audit ledger is unavailable.
    DeletedNotRecorded(String),
}

/// What to do, in the order of the fields.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Decision {
    /// The operator's part of the status; `None` leaves it unchanged.
    pub status: Option<CaptureJobStatus>,
    /// Delete capture and manifest, then decide again with the result.
    pub delete: bool,
    /// Longest time until the next reconciliation; `None` waits for a change.
    pub requeue: Option<Duration>,
    /// Whether the artifact is still stored long after its deadline.
    pub overdue: bool,
}

/// When an artifact expires, in whole seconds like all times of a status.
pub fn deadline(
    completed: Timestamp,
    retention: Duration,
    held_until: Option<Timestamp>,
) -> Option<Timestamp> {
    let regular = completed.checked_add(retention).ok()?;
    Timestamp::from_second(held_until.map_or(regular, |until| until.max(regular)).as_second()).ok()
}

/// What to do about the artifact of a CaptureJob.
pub fn decide(f: &RetentionFacts<'_>) -> Decision {
    let ended = matches!(f.status.phase, Some(JobPhase::Completed | JobPhase::Failed));
    if f.deleting || !ended || !f.status.has_stored_file() || is_deleted(f.status) {
        return Decision::default();
    }
    // Once the status says Expired, a longer retention comes too late: the artifact may be deleted already.
    let expired = is_expired(f.status);
    let stored = f.status.retention_deadline.clone().filter(|_| expired);
    let Some(deadline) = stored.or_else(|| retention_deadline(f.spec, f.status, f.legal_hold.as_ref()))
    else {
        return Decision::default();
    };
    let mut status = operator_part(f.status, f.generation);
    status.retention_deadline = Some(deadline.clone());
    let late = f.now.duration_since(deadline.0);
    if late.is_negative() && !expired {
        let left = Duration::try_from(-late).unwrap_or_default();
        return keep_artifact(f, status, deadline.0, left);
    }
    // Negative when the clock was set back after the artifact had expired.
    let late = Duration::try_from(late).unwrap_or_default();
    match late < f.skipped && !expired {
        true => postpone(f, status, late),
        false => expire(f, status, late),
    }
}

/// The status that keeps a file which was found after its capture had failed without one. `None` for any other capture.
pub fn status_with_retention(f: &RetentionFacts<'_>) -> Option<CaptureJobStatus> {
    if f.deleting || f.status.phase != Some(JobPhase::Failed) || f.status.has_stored_file() {
        return None;
    }
    let deadline = retention_deadline(f.spec, f.status, f.legal_hold.as_ref())?;
    let mut status = operator_part(f.status, f.generation);
    let late = "the file arrived in the store after the capture had failed, and was not verified";
    for (type_, reason, message) in [
        (ConditionType::ArtifactVerified, Reason::ArtifactMissing, late),
        (ConditionType::Downloadable, Reason::NotDownloadable, UNVERIFIED),
    ] {
        let observed = ObservedCondition::new(type_, ConditionStatus::False, reason, message);
        set_condition(&mut status, f.status, &observed, f.generation, f.now);
    }
    let message = kept_until(deadline.0, f.legal_hold.as_ref());
    set_enforced(
        f,
        &mut status,
        ConditionStatus::True,
        Reason::RetentionEnforced,
        message,
    );
    status.retention_deadline = Some(deadline);
    Some(status)
}

/// Whether the status says that the deletion waits after a clock jump or downtime.
pub fn is_postponed(status: &CaptureJobStatus) -> bool {
    matches!(status.phase, Some(JobPhase::Completed | JobPhase::Failed))
        && status.has_stored_file()
        && !is_expired(status)
        && condition(status, ConditionType::RetentionEnforced)
            .is_some_and(|c| c.reason == Reason::Pending.as_str())
}

/// Ends the download without the reason `Expired`, which a corrected clock could not undo.
fn postpone(f: &RetentionFacts<'_>, mut status: CaptureJobStatus, late: Duration) -> Decision {
    set_downloadable(
        f,
        &mut status,
        ConditionStatus::False,
        Reason::NotDownloadable,
        "its deadline has passed by a clock that may be wrong",
    );
    let message = "deletion is postponed after a clock jump or downtime; correct the operator's clock, \
        or delete the ConfigMap trawl-clock if the clock is right";
    set_enforced(
        f,
        &mut status,
        ConditionStatus::Unknown,
        Reason::Pending,
        message.into(),
    );
    Decision {
        status: Some(status),
        delete: false,
        requeue: Some(POSTPONED_CHECK.min(f.timing.clock_check)),
        overdue: late >= f.timing.retention_overdue,
    }
}

/// Sets the condition `Downloadable` of a completed capture.
fn set_downloadable(
    f: &RetentionFacts<'_>,
    status: &mut CaptureJobStatus,
    downloadable: ConditionStatus,
    reason: Reason,
    message: &str,
) {
    if status.phase == Some(JobPhase::Completed) {
        let observed = ObservedCondition::new(ConditionType::Downloadable, downloadable, reason, message);
        set_condition(status, f.status, &observed, f.generation, f.now);
    }
}

fn keep_artifact(
    f: &RetentionFacts<'_>,
    mut status: CaptureJobStatus,
    deadline: Timestamp,
    left: Duration,
) -> Decision {
    if is_postponed(f.status) {
        set_downloadable(f, &mut status, ConditionStatus::True, Reason::Downloadable, "");
    }
    let (enforced, reason) = (ConditionStatus::True, Reason::RetentionEnforced);
    set_enforced(
        f,
        &mut status,
        enforced,
        reason,
        kept_until(deadline, f.legal_hold.as_ref()),
    );
    Decision {
        status: Some(status),
        requeue: Some(left.min(f.timing.clock_check)),
        ..Decision::default()
    }
}

/// Ends the download, then deletes, then reports the result.
fn expire(f: &RetentionFacts<'_>, mut status: CaptureJobStatus, late: Duration) -> Decision {
    use ConditionStatus::{False, True, Unknown};
    let not_downloadable = ObservedCondition::new(
        ConditionType::Downloadable,
        False,
        Reason::Expired,
        "its retention is over",
    );
    set_condition(&mut status, f.status, &not_downloadable, f.generation, f.now);
    let mut decision = Decision {
        overdue: late >= f.timing.retention_overdue,
        ..Decision::default()
    };
    let overdue = if decision.overdue { "overdue: " } else { "" };
    match &f.deletion {
        Deletion::NotTried => {
            // A failure stays visible until the next attempt has ended.
            if !has_failed(f.status) {
                let message = "the retention is over; deleting the artifact".to_owned();
                set_enforced(f, &mut status, Unknown, Reason::Pending, message);
            }
            decision.delete = true;
        }
        Deletion::Failed(error) => {
            let message = format!("{overdue}not deleted, retrying: {error}");
            set_enforced(f, &mut status, False, Reason::RetentionFailed, message);
            decision.requeue = Some(f.timing.retention_retry);
        }
        Deletion::NotRecorded(error) => {
            let message = format!("{overdue}not deleted, the audit ledger is unavailable: {error}");
            set_enforced(f, &mut status, False, Reason::AuditUnavailable, message);
            decision.requeue = Some(f.timing.audit_retry);
        }
        Deletion::DeletedNotRecorded(error) => {
            let message = format!("deleted, not recorded yet, the audit ledger is unavailable: {error}");
            set_enforced(f, &mut status, Unknown, Reason::AuditUnavailable, message);
            decision.requeue = Some(f.timing.audit_retry);
            decision.overdue = false;
        }
        Deletion::Deleted => {
            let message = "deleted after its retention; the store confirms that it is gone".to_owned();
            set_enforced(f, &mut status, True, Reason::Expired, message);
            if status.phase == Some(JobPhase::Completed) {
                status.phase = Some(JobPhase::Expired);
            }
            decision.overdue = false;
        }
    }
    decision.status = Some(status);
    decision
}

/// Sets the condition `RetentionEnforced`.
fn set_enforced(
    f: &RetentionFacts<'_>,
    status: &mut CaptureJobStatus,
    enforced: ConditionStatus,
    reason: Reason,
    message: String,
) {
    let observed = ObservedCondition::new(ConditionType::RetentionEnforced, enforced, reason, message);
    set_condition(status, f.status, &observed, f.generation, f.now);
}

fn has_failed(status: &CaptureJobStatus) -> bool {
    let failures = [
        Reason::RetentionFailed.as_str(),
        Reason::AuditUnavailable.as_str(),
    ];
    condition(status, ConditionType::RetentionEnforced).is_some_and(|c| failures.contains(&c.reason.as_str()))
}
