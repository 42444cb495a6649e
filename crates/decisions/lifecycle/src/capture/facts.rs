//! What a decision about one CaptureJob rests on.

use std::time::Duration;

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use trawl_api::conditions::ObservedCondition;
use trawl_api::{CaptureJobSpec, CaptureJobStatus, LegalHold, NetworkTapStatus, TapType};
use trawl_artifact::manifest::Manifest;
use trawl_artifact::verdict::Verdict;

use super::decision::Transition;
use crate::timing::Timing;

/// The state of a CaptureJob and of everything that it depends on, at one moment.
#[derive(Clone, Debug)]
pub struct CaptureFacts<'a> {
    pub generation: i64,
    pub created_at: Timestamp,
    /// Whether the object is in the installation's namespace.
    pub namespace_ok: bool,
    pub deleting: bool,
    /// Whether the object has the operator's finalizer.
    pub finalizer: bool,
    /// Whether it adopts the capture of an earlier CaptureJob.
    pub adopts: bool,
    pub legal_hold: Option<LegalHold>,
    pub spec: &'a CaptureJobSpec,
    /// The status as stored, including the reporter's fields.
    pub status: &'a CaptureJobStatus,
    /// Name of the Kubernetes Job of this CaptureJob, whether it exists or not.
    pub job_name: &'a str,
    pub tap: TapFact<'a>,
    pub node: NodeFact,
    /// The node of a directory store.
    pub store_node: Option<&'a str>,
    pub job: JobFact,
    /// Creation time of the newest among the Job and its pods.
    pub newest_work: Option<Timestamp>,
    pub runner: RunnerFact,
    pub artifact: ArtifactFact,
    pub cleanup: CleanupFact,
    /// The transition that the audit ledger has already recorded, and that the status does not show yet.
    pub recorded: Option<Transition>,
    pub now: Timestamp,
    pub timing: Timing,
}

/// The tap that the CaptureJob names.
#[derive(Clone, Debug)]
pub enum TapFact<'a> {
    Missing,
    Found(TapView<'a>),
}

/// The parts of a NetworkTap that a capture depends on.
#[derive(Clone, Debug)]
pub struct TapView<'a> {
    pub uid: &'a str,
    pub generation: i64,
    pub deleting: bool,
    pub type_: TapType,
    pub status: &'a NetworkTapStatus,
    /// How far the reports of the capture's node are ahead of the operator's clock.
    pub clock_skew: SignedDuration,
}

/// The node that the CaptureJob names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeFact {
    Absent,
    NotReady,
    /// The tap's selector does not choose it.
    NotSelected,
    Eligible,
}

/// The Kubernetes Job of the derived name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobFact {
    Absent,
    /// It exists, but this CaptureJob does not own it; it is never adopted.
    Foreign,
    Active,
    Succeeded,
    /// With the reason and message of its `Failed` condition.
    Failed {
        reason: String,
        message: String,
    },
}

/// The runner container of the Job's pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunnerFact {
    /// There is no pod, or its state is unknown.
    Unknown,
    /// Not started; with the message of the kubelet or scheduler, if any.
    Waiting(Option<String>),
    Running,
    Exited {
        code: i32,
        reason: Option<String>,
    },
}

/// What the object store holds of a capture.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ArtifactFact {
    #[default]
    NotChecked,
    Absent,
    /// The store is unavailable, or its answer must be confirmed: nothing is known about what it holds.
    Inconclusive(String),
    /// Read back, re-hashed and recounted; it agrees with its manifest and the runner's result.
    Verified(Box<VerifiedArtifact>),
    /// Only one of capture and manifest is stored: the upload was interrupted.
    Incomplete(String),
    /// The stored bytes are not those that were announced.
    Mismatch(String),
}

/// A stored capture that the operator has read back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedArtifact {
    pub profile: String,
    pub key: String,
    pub etag: Option<String>,
    pub version_id: Option<String>,
    /// The manifest that the file matches.
    pub manifest: Manifest,
    /// Whether the file holds the packets of its event, as the file states it.
    pub verdict: Option<Verdict>,
    /// What the switch lost in the window, if the tap names its PortMirror.
    pub mirror_condition: Option<ObservedCondition>,
}

/// What remains of a CaptureJob that is being deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CleanupFact {
    /// Whether its Kubernetes Job still exists.
    pub job: bool,
    /// Whether any pod of the Job still exists.
    pub pods: bool,
    pub objects: ObjectsFact,
}

/// Whether objects of a deleted CaptureJob are still stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ObjectsFact {
    #[default]
    NotChecked,
    Deleted,
    Unreachable,
}

impl CleanupFact {
    /// Before anything was checked.
    pub const UNKNOWN: Self = Self {
        job: false,
        pods: false,
        objects: ObjectsFact::NotChecked,
    };
}

impl CaptureFacts<'_> {
    /// How long ago the capture was requested.
    pub(super) fn waited(&self) -> Duration {
        elapsed(self.requested_at(), self.now)
    }

    /// Whether the time for the whole capture is over, so that a missing answer is no longer waited for. A Job that was
    /// created late has its full time.
    pub(super) fn timed_out(&self) -> bool {
        let requested = self.requested_at();
        let since = self
            .newest_work
            .map_or(requested, |created| created.max(requested));
        let duration = Duration::from_millis(self.spec.duration.as_millis());
        elapsed(since, self.now) >= self.timing.capture_overhead + duration
    }

    fn requested_at(&self) -> Timestamp {
        self.status.requested_at.as_ref().map_or(self.created_at, |t| t.0)
    }
}

fn elapsed(since: Timestamp, now: Timestamp) -> Duration {
    Duration::try_from(now.duration_since(since)).unwrap_or_default()
}
