//! Deletion of a CaptureJob: first its Job, then its stored objects, then the finalizer.

#[cfg(test)]
mod tests;

use super::decision::{After, Before, Decision};
use super::facts::{CaptureFacts, ObjectsFact};

/// What to do next for an object that is being deleted. Its status stays unchanged.
pub(super) fn decide(f: &CaptureFacts<'_>) -> Decision {
    if !f.finalizer {
        return Decision::default();
    }
    // Admission refuses such a deletion, unless its webhooks were removed.
    if f.legal_hold.as_ref().is_some_and(|hold| f.now < hold.until) {
        return Decision {
            requeue: Some(f.timing.clock_check),
            ..Decision::default()
        };
    }
    if f.cleanup.job {
        return Decision {
            before: Some(Before::DeleteJob),
            requeue: Some(f.timing.cleanup_requeue),
            ..Decision::default()
        };
    }
    // A runner that is still terminating may upload what it has.
    if f.cleanup.pods {
        return Decision {
            requeue: Some(f.timing.cleanup_requeue),
            ..Decision::default()
        };
    }
    match f.cleanup.objects {
        ObjectsFact::NotChecked => Decision {
            after: Some(After::DeleteObjects),
            ..Decision::default()
        },
        ObjectsFact::Unreachable => Decision {
            requeue: Some(f.timing.job_requeue),
            ..Decision::default()
        },
        ObjectsFact::Deleted => Decision {
            after: Some(After::RemoveFinalizer),
            ..Decision::default()
        },
    }
}
