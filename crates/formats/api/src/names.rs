//! Names that are wire contract: API group, field owners, annotations, finalizers.

/// API group of the four kinds.
pub const GROUP: &str = "trawl.cloud";
/// The served and stored API version.
pub const VERSION: &str = "v1alpha1";
/// Namespace of an installation that says nothing else.
pub const DEFAULT_NAMESPACE: &str = "trawl-system";

/// Server-side-apply field owner of the operator.
pub const OPERATOR_FIELD_MANAGER: &str = "trawl-operator";
/// Server-side-apply field owner of the event worker.
pub const WORKER_FIELD_MANAGER: &str = "trawl-worker";
/// Server-side-apply field owner of trawl-mirror, and its name in audit records.
pub const MIRROR_FIELD_MANAGER: &str = "trawl-mirror";
/// Server-side-apply field owner of the reporter beside a capture runner.
pub const REPORTER_FIELD_MANAGER: &str = "trawl-capture-reporter";

/// Field owner of the sensor on one node; one each, so that sensors never prune each other's targets.
pub fn sensor_field_manager(node: &str) -> String {
    format!("trawl-sensor-{node}")
}

/// Authenticated user who created a CaptureJob.
pub const REQUESTER_ANNOTATION: &str = "trawl.cloud/requester";
/// On a CaptureJob: the UID that its capture is stored under. A job that is created with it adopts that capture.
pub const CAPTURE_UID_ANNOTATION: &str = "trawl.cloud/capture-uid";
/// On a CaptureJob: a [`crate::LegalHold`] as JSON.
pub const LEGAL_HOLD_ANNOTATION: &str = "trawl.cloud/legal-hold";
/// On a manual CaptureJob: the id of the observation whose flow it captures. Its creator states it, and nothing verifies it.
pub const OBSERVATION_ANNOTATION: &str = "trawl.cloud/observation";
/// On a manual CaptureJob: the flow of that observation, for lists. Nothing verifies it either.
pub const FLOW_ANNOTATION: &str = "trawl.cloud/flow";
/// On a NetworkTap: who has set each mute, as JSON. The webhook writes it. See [`crate::MuteAuthors`].
pub const MUTED_BY_ANNOTATION: &str = "trawl.cloud/muted-by";
/// On a manual CaptureJob, with the value `true`: it was made only to show a transcript. See [`crate::is_temporary`].
pub const TEMPORARY_ANNOTATION: &str = "trawl.cloud/temporary";
/// On the CaptureJob of a policy: how many captures the policy has started with this one.
pub const CAPTURE_NUMBER_ANNOTATION: &str = "trawl.cloud/capture-number";
/// On a CaptureJob of a policy: the ID of the observation that has triggered it.
pub const EVENT_ID_ANNOTATION: &str = "trawl.cloud/event-id";
/// On a CapturePolicy: each new value requests a drill.
pub const DRILL_ANNOTATION: &str = "trawl.cloud/drill";
/// On a CapturePolicy: the time between two scheduled drills.
pub const DRILL_EVERY_ANNOTATION: &str = "trawl.cloud/drill-every";
/// On a CapturePolicy: how its last drill ended, as JSON. Only the worker may set it.
pub const DRILL_RESULT_ANNOTATION: &str = "trawl.cloud/drill-result";
/// Label on the CaptureJob of a policy: the policy's UID.
pub const POLICY_UID_LABEL: &str = "trawl.cloud/policy-uid";
/// Keeps a CaptureJob until its Job and its objects are gone.
pub const CAPTURE_JOB_FINALIZER: &str = "trawl.cloud/capturejob-cleanup";
/// Keeps a PortMirror until its device is reverted.
pub const PORT_MIRROR_FINALIZER: &str = "trawl.cloud/portmirror-revert";
/// On a NetworkTap: the name of the PortMirror whose target port it is connected to.
pub const PORT_MIRROR_ANNOTATION: &str = "trawl.cloud/port-mirror";
/// ConfigMap with the frame counters of switches, by the name of their PortMirror.
pub const MIRROR_COUNTERS: &str = "trawl-mirror-counters";
/// Label on what the operator makes for a NetworkTap, and on the CaptureJob of a policy: the tap's UID.
pub const TAP_UID_LABEL: &str = "trawl.cloud/tap-uid";
/// Label on what the operator makes for a CaptureJob: the job's UID.
pub const CAPTURE_JOB_UID_LABEL: &str = "trawl.cloud/capturejob-uid";
/// Label, with the value `true`, of nodes that run captured as a service of their own.
pub const APPLIANCE_LABEL: &str = "trawl.cloud/appliance";
/// Audience of tokens that the artifact gateway accepts.
pub const GATEWAY_AUDIENCE: &str = "trawl-artifact-gateway";
/// Audience of tokens that the worker accepts, and the name in its certificate.
pub const WORKER_AUDIENCE: &str = "trawl-worker";
