//! Legal holds: a capture is kept and can be downloaded beyond its retention, and cannot be deleted.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use crate::names::LEGAL_HOLD_ANNOTATION;

/// Longest reason, in bytes. It must fit into the message of an audit record.
pub const MAX_HOLD_REASON_BYTES: usize = 256;

/// The value of the annotation `trawl.cloud/legal-hold`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LegalHold {
    /// The authenticated user who placed it. Set by admission.
    #[serde(default)]
    pub by: String,
    /// Why, such as the number of a case.
    pub reason: String,
    /// When it ends.
    pub until: Timestamp,
}

/// Why an annotation is no legal hold. The text itself is never repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LegalHoldError {
    /// Other JSON, or none.
    #[error(r#"must be JSON such as {{"reason": "case 17", "until": "2030-01-01T00:00:00Z"}}, without other fields"#)]
    Form,
    /// An empty or a long reason.
    #[error("reason must have 1 to {MAX_HOLD_REASON_BYTES} bytes, and no control character")]
    Reason,
}

impl LegalHold {
    /// Parses the annotation of a request.
    pub fn parse(text: &str) -> Result<Self, LegalHoldError> {
        let hold: Self = serde_json::from_str(text).map_err(|_| LegalHoldError::Form)?;
        let reason = &hold.reason;
        if reason.trim().is_empty()
            || reason.len() > MAX_HOLD_REASON_BYTES
            || reason.contains(char::is_control)
        {
            return Err(LegalHoldError::Reason);
        }
        Ok(hold)
    }

    /// Parses an annotation that was admitted. Ignores the fields of later versions, so that a downgrade lifts no hold.
    pub fn parse_stored(text: &str) -> Option<Self> {
        let mut fields: serde_json::Map<_, _> = serde_json::from_str(text).ok()?;
        fields.retain(|name, _| ["by", "reason", "until"].contains(&name.as_str()));
        Self::parse(&serde_json::Value::Object(fields).to_string()).ok()
    }

    /// The hold of a CaptureJob, whether it has ended or not.
    pub fn of(metadata: &ObjectMeta) -> Option<Self> {
        Self::parse_stored(metadata.annotations.as_ref()?.get(LEGAL_HOLD_ANNOTATION)?)
    }

    /// The value of the annotation.
    pub fn to_annotation(&self) -> String {
        serde_json::json!(self).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_field_is_refused_but_lifts_no_stored_hold() {
        let text = r#"{"by":"alice","reason":"case 17","until":"2030-01-01T00:00:00Z","later":1}"#;
        assert_eq!(LegalHold::parse(text), Err(LegalHoldError::Form));
        let metadata = ObjectMeta {
            annotations: Some([(LEGAL_HOLD_ANNOTATION.into(), text.into())].into()),
            ..ObjectMeta::default()
        };
        let known = LegalHold::parse(&text.replace(r#","later":1"#, "")).expect("a hold");
        assert_eq!(LegalHold::of(&metadata), Some(known));
    }
}
