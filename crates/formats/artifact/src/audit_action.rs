//! The actions of audit records. Admission chooses one, and the ledger stores it.

use serde::{Deserialize, Serialize};

/// The act that a record is about. The list is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Action {
    /// A NetworkTap is created.
    #[serde(rename = "networktap.create")]
    NetworkTapCreate,
    /// A NetworkTap is changed.
    #[serde(rename = "networktap.update")]
    NetworkTapUpdate,
    /// A NetworkTap is deleted.
    #[serde(rename = "networktap.delete")]
    NetworkTapDelete,
    /// A disarmed CapturePolicy is created.
    #[serde(rename = "capturepolicy.create")]
    CapturePolicyCreate,
    /// A CapturePolicy is changed without being armed or disarmed.
    #[serde(rename = "capturepolicy.update")]
    CapturePolicyUpdate,
    /// A CapturePolicy is deleted.
    #[serde(rename = "capturepolicy.delete")]
    CapturePolicyDelete,
    /// A CapturePolicy is armed, or created armed.
    #[serde(rename = "capturepolicy.arm")]
    CapturePolicyArm,
    /// A CapturePolicy is disarmed.
    #[serde(rename = "capturepolicy.disarm")]
    CapturePolicyDisarm,
    /// A person creates a CaptureJob.
    #[serde(rename = "capturejob.manual_create")]
    CaptureJobManualCreate,
    /// A policy creates a CaptureJob.
    #[serde(rename = "capturejob.policy_create")]
    CaptureJobPolicyCreate,
    /// The phase of a CaptureJob changes.
    #[serde(rename = "capturejob.transition")]
    CaptureJobTransition,
    /// An artifact is downloaded.
    #[serde(rename = "artifact.download")]
    ArtifactDownload,
    /// An artifact is deleted.
    #[serde(rename = "artifact.expire")]
    ArtifactExpire,
    /// The retention of a CaptureJob is changed.
    #[serde(rename = "retention.change")]
    RetentionChange,
    /// A PortMirror is created.
    #[serde(rename = "portmirror.create")]
    PortMirrorCreate,
    /// A PortMirror is changed.
    #[serde(rename = "portmirror.update")]
    PortMirrorUpdate,
    /// A PortMirror is deleted.
    #[serde(rename = "portmirror.delete")]
    PortMirrorDelete,
    /// A mirror is configured on a switch.
    #[serde(rename = "portmirror.configure")]
    PortMirrorConfigure,
    /// A mirror is removed from a switch.
    #[serde(rename = "portmirror.revert")]
    PortMirrorRevert,
}

trawl_text::wire_names! {
    Action:
    NetworkTapCreate = "networktap.create",
    NetworkTapUpdate = "networktap.update",
    NetworkTapDelete = "networktap.delete",
    CapturePolicyCreate = "capturepolicy.create",
    CapturePolicyUpdate = "capturepolicy.update",
    CapturePolicyDelete = "capturepolicy.delete",
    CapturePolicyArm = "capturepolicy.arm",
    CapturePolicyDisarm = "capturepolicy.disarm",
    CaptureJobManualCreate = "capturejob.manual_create",
    CaptureJobPolicyCreate = "capturejob.policy_create",
    CaptureJobTransition = "capturejob.transition",
    ArtifactDownload = "artifact.download",
    ArtifactExpire = "artifact.expire",
    RetentionChange = "retention.change",
    PortMirrorCreate = "portmirror.create",
    PortMirrorUpdate = "portmirror.update",
    PortMirrorDelete = "portmirror.delete",
    PortMirrorConfigure = "portmirror.configure",
    PortMirrorRevert = "portmirror.revert"
}
