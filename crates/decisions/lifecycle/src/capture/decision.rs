//! What is to be done about one CaptureJob.

use std::time::Duration;

use trawl_api::{CaptureJobStatus, JobPhase};

/// What to do, in the order of the fields.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Decision {
    /// The transition that the audit ledger must record before anything else is done.
    pub record: Option<Transition>,
    /// Done before the status is written.
    pub before: Option<Before>,
    /// The operator's part of the status; `None` leaves it unchanged.
    pub status: Option<CaptureJobStatus>,
    /// Done after the status was written.
    pub after: Option<After>,
    /// Longest time until the next reconciliation; `None` waits for a change.
    pub requeue: Option<Duration>,
}

impl Decision {
    /// Writes the last status of a capture.
    pub(super) fn end(status: CaptureJobStatus) -> Self {
        Self {
            status: Some(status),
            ..Self::default()
        }
    }

    /// Writes the status and decides again after `requeue`, if nothing changes before.
    pub(super) fn wait(status: CaptureJobStatus, requeue: Duration) -> Self {
        Self {
            requeue: Some(requeue),
            ..Self::end(status)
        }
    }
}

/// What must be done before the status mentions it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Before {
    /// Adds the finalizer, and creates the Job with its ServiceAccount, Role and RoleBinding. The next decision follows
    /// at once and writes the status, which may then mention the Job.
    Create { finalizer: bool, job: bool },
    /// Deletes the Job together with its pods, so that nothing runs on when the status says that it ended.
    DeleteJob,
}

/// What follows the status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum After {
    /// Reads the stored capture back. The next decision follows at once.
    VerifyArtifact,
    /// Deletes everything that is stored of a deleted CaptureJob. The next decision follows at once.
    DeleteObjects,
    RemoveFinalizer,
}

/// A change of phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transition {
    pub from: Option<JobPhase>,
    pub to: JobPhase,
}
