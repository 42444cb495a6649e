//! Condition types and reasons as closed enums, and merging a condition into a status.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use schemars::JsonSchema;
use trawl_text::sanitize;
use trawl_text::{MAX_MESSAGE_BYTES, clean};

macro_rules! words {
    ($(#[$meta:meta])* $name:ident: $($(#[$explanation:meta])* $word:ident)*) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, JsonSchema)]
        pub enum $name { $($(#[$explanation])* $word),* }

        trawl_text::wire_names!($name: $($word)*);

        impl $name {
            /// The value with this name on the wire.
            pub fn from_wire(text: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|value| value.as_str() == text)
            }
        }
    };
}

mod reason;
pub use reason::Reason;

words! {
    /// Condition types of all kinds. `docs/reference/conditions.md` is generated from these texts.
    ConditionType:
    /// The spec is valid and in the right namespace. All kinds.
    Accepted
    /// The node selector matches suitable nodes: exactly one for a mirror interface, at least one for a node interface.
    /// NetworkTap.
    TargetsResolved
    /// The pods of the tap are ready. NetworkTap.
    WorkloadReady
    /// Every enabled analyzer runs and produces records. NetworkTap.
    AnalyzersHealthy
    /// Packets arrive. NetworkTap.
    PacketsObserved
    /// The NetworkTap that `tapRef` names exists. CapturePolicy.
    TapResolved
    /// The event source is connected. CapturePolicy.
    SourceConnected
    /// The policy can start another capture within its hourly limit. CapturePolicy.
    WithinRateLimit
    /// A matching event would start a capture now, and be archived, as far as the policy asks for each. CapturePolicy.
    Ready
    /// The history of the tap reaches as far back as `preTrigger` on every node. CapturePolicy.
    HistorySufficient
    /// The recent captures of the policy contain the packets of their events. CapturePolicy.
    CapturesComplete
    /// Every node of the tap archives the flows of matching events. CapturePolicy, unless `archiveFlows` is false.
    FlowsArchived
    /// The node can capture. CaptureJob.
    TargetReady
    /// The filter compiles and can match packets. CaptureJob.
    FilterValid
    /// The capture has started. CaptureJob.
    CaptureStarted
    /// The stored artifact was read back, hashed and counted again. CaptureJob.
    ArtifactVerified
    /// The artifact can be downloaded. CaptureJob.
    Downloadable
    /// The artifact is within its retention, or was deleted after it. CaptureJob.
    RetentionEnforced
    /// The counters of the switch show that it sent every mirrored frame to the sensor during the capture. CaptureJob,
    /// if its tap names a PortMirror.
    MirrorComplete
    /// The file contains the packet that caused the event; if not, the reason is the likely cause. CaptureJob of a
    /// policy, once it has ended.
    EventCaptured
    /// The file covers the time from the request on without loss. Manual CaptureJob, once its file is verified.
    /// The CaptureJob of a policy has it only if a link was down. With `fromArchive`, the file has the whole flow.
    /// The message names all that the file lacks, also what is no fault.
    WindowCovered
    /// The device responds and accepts the credential. PortMirror.
    DeviceReachable
    /// The configuration read back from the device matches the requested mirror. PortMirror.
    MirrorConfigured
}

/// What a condition asserts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConditionStatus {
    /// It was observed to hold.
    True,
    /// It was observed not to hold.
    False,
    /// It could not be observed.
    Unknown,
}

impl ConditionStatus {
    /// The word on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::True => "True",
            Self::False => "False",
            Self::Unknown => "Unknown",
        }
    }
}

/// A condition before it is merged: no transition time yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedCondition {
    /// What is asserted.
    pub type_: ConditionType,
    /// Whether it holds.
    pub status: ConditionStatus,
    /// Why.
    pub reason: Reason,
    /// At most 512 bytes reach the status.
    pub message: String,
}

impl ObservedCondition {
    /// A condition to be merged; `message` names fields and limits, never filter text.
    pub fn new(
        type_: ConditionType,
        status: ConditionStatus,
        reason: Reason,
        message: impl Into<String>,
    ) -> Self {
        Self {
            type_,
            status,
            reason,
            message: message.into(),
        }
    }
}

/// Longest condition reason, in bytes.
pub const MAX_REASON_BYTES: usize = 64;
/// Turns `observed` into a Condition, with its message sanitized and cut. The transition time of `previous` is kept while the status is the same.
///
/// A time in the future is from before the clock was set back, and becomes `now`. The time only moves back, so writers with
/// different clocks agree after one write.
pub fn merge(
    previous: &[Condition],
    observed: &ObservedCondition,
    generation: i64,
    now: Timestamp,
) -> Condition {
    let status = observed.status.as_str();
    let last_transition_time = previous
        .iter()
        .find(|c| c.type_ == observed.type_.as_str() && c.status == status)
        .map_or(Time(now), |c| Time(c.last_transition_time.0.min(now)));
    Condition {
        type_: observed.type_.as_str().into(),
        status: status.into(),
        reason: observed.reason.as_str().into(),
        message: clean(&sanitize(&observed.message), MAX_MESSAGE_BYTES),
        observed_generation: Some(generation),
        last_transition_time,
    }
}

/// The condition of this type, whichever generation it was observed at.
pub fn find(conditions: &[Condition], type_: ConditionType) -> Option<&Condition> {
    conditions.iter().find(|c| c.type_ == type_.as_str())
}

/// Whether a condition is `True` and was observed at `generation`; older or missing is not.
pub fn is_true(conditions: &[Condition], type_: ConditionType, generation: i64) -> bool {
    conditions
        .iter()
        .any(|c| c.type_ == type_.as_str() && c.status == "True" && c.observed_generation == Some(generation))
}

#[cfg(test)]
mod tests;
