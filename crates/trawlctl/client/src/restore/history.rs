//! Replays the audit ledger, to find the last legal hold and retention of each capture.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use jiff::Timestamp;
use trawl_api::{GoDuration, JobPhase, LegalHold, MAX_HOLD_REASON_BYTES, clean};
use trawl_artifact::audit_message::{AuditMessage, HoldChange};
use trawl_audit::{Action, Decision, Entry};

/// What the ledger says about one capture, through all the CaptureJobs that it has had.
#[derive(Debug, Default)]
pub struct CaptureHistory {
    pub name: String,
    pub first_record_at: Timestamp,
    pub hold: Option<LegalHold>,
    /// When a user last placed, changed or lifted the hold.
    pub hold_changed_at: Option<Timestamp>,
    /// Whether the last record of a hold cannot be parsed.
    pub is_unreadable: bool,
    /// The last change of the retention.
    pub retention: Option<(Timestamp, GoDuration)>,
    /// When the operator first verified the stored capture.
    pub completed_at: Option<Timestamp>,
    pub is_deleted: bool,
}

#[derive(Debug, Default)]
pub struct History {
    namespace: String,
    /// By the UID under which the capture is stored.
    pub captures: BTreeMap<String, CaptureHistory>,
    /// The times of all records.
    pub times: BTreeSet<Timestamp>,
    /// The UIDs of the jobs that have a record.
    pub jobs: HashSet<String>,
    /// The UID of each restored job, with the UID of its capture.
    adopters: HashMap<String, String>,
    failed_adopters: HashSet<String>,
}

impl History {
    pub fn new(namespace: &str) -> Self {
        Self {
            namespace: namespace.into(),
            ..Self::default()
        }
    }

    /// Adds the next entry of the ledger.
    pub fn add(&mut self, entry: &Entry) {
        let (job, time) = (&entry.resource, entry.recorded_at);
        self.times.insert(time);
        let has_effect = matches!(entry.decision, Decision::Allowed | Decision::Succeeded);
        if job.kind != "CaptureJob" || job.namespace != self.namespace || job.uid.is_empty() || !has_effect {
            return;
        }
        self.jobs.insert(job.uid.clone());
        let message = AuditMessage::parse(&entry.message);
        let hold = placed_hold(message.hold, entry);
        let is_hold_unreadable = message.hold == Some(HoldChange::Unreadable);
        let retention = message
            .new_retention
            .and_then(|text| GoDuration::parse(text).ok());
        if let Some(uid) = message.adopted_uid {
            self.adopters.insert(job.uid.clone(), uid.into());
        }
        let uid = self.adopters.get(&job.uid).unwrap_or(&job.uid);
        let capture = self
            .captures
            .entry(uid.clone())
            .or_insert_with(|| CaptureHistory {
                name: job.name.clone(),
                first_record_at: time,
                ..CaptureHistory::default()
            });
        // The hold of a job that could not adopt is lifted to delete the job, and not to release the capture.
        let may_shorten = !message.is_unproven && !self.failed_adopters.contains(&job.uid);
        match entry.action {
            Action::CaptureJobTransition if message.is_failed_adoption => {
                self.failed_adopters.insert(job.uid.clone());
            }
            Action::CaptureJobTransition if message.new_phase == Some(JobPhase::Completed.as_str()) => {
                capture.completed_at.get_or_insert(time);
                capture.is_deleted = false;
            }
            Action::ArtifactExpire if may_shorten && entry.decision == Decision::Succeeded => {
                capture.is_deleted = true;
            }
            Action::RetentionChange if may_shorten => {
                let retention = retention.map(|retention| (time, retention));
                if message.hold.is_some() {
                    capture.hold = hold;
                    capture.hold_changed_at = Some(time);
                    capture.is_unreadable = is_hold_unreadable;
                } else {
                    capture.is_unreadable |= message.new_retention.is_none();
                }
                capture.retention = retention.or(capture.retention.take());
            }
            // A job that was restored from an old backup lifts no hold by lacking it.
            Action::RetentionChange | Action::CaptureJobManualCreate | Action::CaptureJobPolicyCreate => {
                capture.is_unreadable |= is_hold_unreadable;
                capture.hold = longer(capture.hold.take(), hold);
                // With the earliest time, this retention counts only if it is longer than the saved one.
                let retention = retention.map(|retention| (Timestamp::MIN, retention));
                let retentions = retention.into_iter().chain(capture.retention.take());
                capture.retention = retentions.max_by_key(|(_, retention)| retention.get());
            }
            _ => {}
        }
    }
}

/// The hold that ends later, or the first of two that end together.
pub fn longer(first: Option<LegalHold>, second: Option<LegalHold>) -> Option<LegalHold> {
    [second, first]
        .into_iter()
        .flatten()
        .max_by_key(|hold| hold.until)
}

fn placed_hold(change: Option<HoldChange<'_>>, entry: &Entry) -> Option<LegalHold> {
    let HoldChange::Placed { until, reason } = change? else {
        return None;
    };
    // The ledger redacts text, which can leave a reason too long or blank.
    let mut reason = clean(reason, MAX_HOLD_REASON_BYTES);
    if reason.trim().is_empty() {
        reason = "[redacted]".into();
    }
    Some(LegalHold {
        by: entry.actor.username.clone(),
        reason,
        until,
    })
}
