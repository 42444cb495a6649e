//! What one reconciliation of a PortMirror has found out so far.

use trawl_api::{ManagedMirror, PortMirror, Reason};

use super::{Identity, Switch};

/// Why a step failed: what happened, then what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}: {message}")]
pub struct Problem {
    pub reason: Reason,
    pub message: String,
}

impl Problem {
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self {
            reason,
            message: message.into(),
        }
    }
}

/// A result is `None` until its step was taken.
#[derive(Clone, Debug)]
pub struct MirrorFacts {
    pub mirror: PortMirror,
    /// All PortMirrors of the namespace.
    pub all_mirrors: Vec<PortMirror>,
    /// Of the address in the Secret.
    pub address_digest: Option<Result<String, Problem>>,
    pub identity: Option<Result<Identity, Problem>>,
    /// `None` again after writes.
    pub switch: Option<Result<Switch, Problem>>,
    pub attempt: Option<Attempt>,
    pub ledger_error: Option<String>,
}

/// The change that this reconciliation has sent to the device.
#[derive(Clone, Debug)]
pub struct Attempt {
    pub switch_before: Switch,
    pub managed_before: ManagedMirror,
    /// Of the first write that failed.
    pub error: Option<Problem>,
    pub is_recorded: bool,
}

impl MirrorFacts {
    pub fn new(mirror: PortMirror, all_mirrors: Vec<PortMirror>) -> Self {
        Self {
            mirror,
            all_mirrors,
            address_digest: None,
            identity: None,
            switch: None,
            attempt: None,
            ledger_error: None,
        }
    }

    pub fn managed(&self) -> ManagedMirror {
        managed(&self.mirror).cloned().unwrap_or_default()
    }

    pub fn identified(&self) -> Option<&Identity> {
        self.identity.as_ref()?.as_ref().ok()
    }

    pub fn observed(&self) -> Option<&Switch> {
        self.switch.as_ref()?.as_ref().ok()
    }

    pub(super) fn is_deleting(&self) -> bool {
        self.mirror.metadata.deletion_timestamp.is_some()
    }
}

fn managed(mirror: &PortMirror) -> Option<&ManagedMirror> {
    mirror.status.as_ref()?.managed.as_ref()
}

/// Whether its device may have settings that a deletion must revert.
pub fn owns_device(mirror: &PortMirror) -> bool {
    managed(mirror).is_some_and(|managed| !managed.sources.is_empty())
}
