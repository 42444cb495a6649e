//! The result of a drill, which is an annotation of its CapturePolicy.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::CapturePolicy;
use crate::names::DRILL_RESULT_ANNOTATION;

/// How the last drill ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DrillResult {
    /// A copy of the policy does not inherit its proof.
    #[serde(rename = "policyUID")]
    pub policy_uid: String,
    /// Identifies the request.
    pub id: String,
    /// When it passed or failed.
    pub finished_at: Timestamp,
    /// Why it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// Of this drill or an earlier one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_proof: Option<Proof>,
}

/// A drill that has passed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proof {
    /// When its capture was verified.
    pub at: Timestamp,
    /// Of the policy.
    pub generation: i64,
    /// Name of its CaptureJob.
    pub capture: String,
    /// Packets in that capture.
    pub packets: i64,
    /// The tap on which it passed.
    #[serde(rename = "tapUID")]
    pub tap_uid: Option<String>,
}

impl Proof {
    /// Whether it holds for the present spec and tap.
    pub fn is_current(&self, policy: &CapturePolicy) -> bool {
        let tap_uid = policy
            .status
            .as_ref()
            .and_then(|status| status.resolved_tap_uid.as_ref());
        Some(self.generation) == policy.metadata.generation && self.tap_uid.as_ref() == tap_uid
    }
}

/// `None` before the first drill.
pub fn last_result(policy: &CapturePolicy) -> Option<DrillResult> {
    let text = policy
        .metadata
        .annotations
        .as_ref()?
        .get(DRILL_RESULT_ANNOTATION)?;
    let result: DrillResult = serde_json::from_str(text).ok()?;
    (Some(&result.policy_uid) == policy.metadata.uid.as_ref()).then_some(result)
}
