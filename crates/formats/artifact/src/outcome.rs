//! Result of a capture: enums shared by progress records, manifest and CaptureJob status.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Which bound ended the capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum StopReason {
    Duration,
    Size,
    Cancelled,
    Error,
}

trawl_text::wire_names!(StopReason: Duration Size Cancelled Error);

/// Whether the runner did all that it was asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum Outcome {
    Succeeded,
    Failed,
}

trawl_text::wire_names!(Outcome: Succeeded Failed);

/// Why a CaptureJob failed. Closed: existing values are never repurposed.
///
/// Each text says what the reason means, where to look, and what to do: `docs/reference/conditions.md` is generated from them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum FailureReason {
    /// The duration, size or snaplen is outside the limits of `trawl-captured`. Look: the message names the field. Do:
    /// create another CaptureJob within the limits.
    InvalidBounds,
    /// The interface or `trawl-captured` was unavailable. Look: the log of `trawl-captured`, and `trawl-captured
    /// status` on the node. Do: restore it, then create another CaptureJob.
    InterfaceUnavailable,
    /// The filter does not compile, is not allowed, or matches no packet. Look: `trawlctl filter explain`.
    /// Do: create another CaptureJob with a corrected filter.
    InvalidFilter,
    /// The packet history covered no part of the capture window, or the capture ended with an error: `trawl-captured`
    /// stopped, the disk was full, or the connection to `trawl-captured` broke. The complete packets up to the error
    /// are stored. Look: `status.artifact`; free space on the node; the log of `trawl-captured`. Do: use the partial
    /// artifact; remove the cause; capture again.
    CaptureFailed,
    /// The file is larger than `maxSize`. Look: the manifest. Do: report a bug, with the manifest.
    SizeExceeded,
    /// The artifact could not be stored within 15 minutes, the store refused the credential for 2.5 minutes, or it
    /// overwrites existing objects. The packets are lost. Look: the message; the log of the store; `trawl-store` among the
    /// network policies. Do: restore the connection, correct the credential, or use a store with conditional writes.
    UploadFailed,
    /// An unexpected error, or the Job was deleted. Look: the log of the runner; `kubectl describe job`.
    /// Do: capture again; report a bug, with the log.
    InternalError,
    /// The runner ended, but the store has no artifact. Look: who can delete in the store.
    /// Do: if the runner reported an upload, treat it as a security incident.
    ArtifactMissing,
    /// Two reads showed that the object does not match its manifest, or that no trusted key signed it. It is kept.
    /// Look: who else can write to the bucket; `signing.publicKeys`. Do: treat it as a security incident, unless a key
    /// was just changed.
    ArtifactMismatch,
    /// The tap did not become active within 180 s. Look: the conditions of the tap. Do: follow the steps for their
    /// reasons.
    TapInactive,
    /// The node did not become available within 180 s. Look: `status.targets` of the tap; `kubectl describe node`.
    /// Do: restore the node, then create another CaptureJob.
    TargetUnavailable,
    /// The capture of a dropped flow is empty, and the tapped interface cannot have carried that flow: it was denied at
    /// egress, or both pods are on one node. Look: `spec.trigger.hubble`. Do: use the flow that Hubble has recorded.
    FlowNotOnInterface,
}

trawl_text::wire_names! {
    FailureReason:
    InvalidBounds InterfaceUnavailable InvalidFilter CaptureFailed SizeExceeded UploadFailed
    InternalError ArtifactMissing ArtifactMismatch TapInactive TargetUnavailable FlowNotOnInterface
}

impl FailureReason {
    /// The runner's process exit code for this reason.
    pub fn exit_code(self) -> i32 {
        match self {
            Self::InvalidBounds => 10,
            Self::InterfaceUnavailable => 11,
            Self::InvalidFilter => 12,
            Self::CaptureFailed => 13,
            Self::SizeExceeded => 14,
            Self::UploadFailed => 15,
            _ => 16,
        }
    }

    /// The reason for an exit code of the runner; `None` for 0 and for codes that the runner does not use.
    pub fn from_exit_code(code: i32) -> Option<Self> {
        Some(match code {
            10 => Self::InvalidBounds,
            11 => Self::InterfaceUnavailable,
            12 => Self::InvalidFilter,
            13 => Self::CaptureFailed,
            14 => Self::SizeExceeded,
            15 => Self::UploadFailed,
            16 => Self::InternalError,
            _ => return None,
        })
    }
}
