//! The annotation `trawl.cloud/legal-hold` of a CaptureJob.

use serde_json::Value;
use trawl_api::LegalHold;
use trawl_api::names::LEGAL_HOLD_ANNOTATION;

use crate::capture_job::RetentionStatus;
use crate::findings::Findings;
use crate::metadata::annotation;
use crate::{Kind, Permission, Request};

const FIELD: &str = "metadata.annotations[trawl.cloud/legal-hold]";

/// The unparsed legal hold of a CaptureJob.
#[must_use]
pub fn text(job: &Value) -> Option<&str> {
    annotation(job, LEGAL_HOLD_ANNOTATION)
}

/// Whether the request places, changes or lifts a hold.
pub fn is_changed(request: &Request) -> bool {
    let job = request
        .object
        .as_ref()
        .filter(|_| request.kind == Kind::CaptureJob);
    job.is_some_and(|job| text(job) != request.old.as_ref().and_then(text))
}

/// The annotation of a new or changed hold, in the name of the caller. A restored one keeps the name that it has.
pub fn stamped(request: &Request, job: &Value) -> Option<String> {
    let hold = LegalHold::parse(text(job).filter(|_| is_changed(request))?).ok()?;
    if !hold.by.is_empty() && crate::adopted_uid(request).is_some() {
        return None;
    }
    let by = request.caller.username.clone();
    Some(LegalHold { by, ..hold }.to_annotation())
}

/// Checks who changes a hold, when, and to what.
pub fn validate(request: &Request, job: &Value, findings: &mut Findings) {
    if !is_changed(request) {
        return;
    }
    if !request.has_required_permission {
        let message = format!(
            "needs {}, which the Role trawl-legal-hold grants",
            Permission::LEGAL_HOLD
        );
        return findings.problem(FIELD, message);
    }
    let Some(text) = text(job) else {
        return findings.warn(
            FIELD,
            "without the legal hold, a capture whose retention is over is deleted at once",
        );
    };
    let old = request.old.as_ref().unwrap_or(&Value::Null);
    let is_too_late = RetentionStatus::of(&old["status"]).has_deletion_started()
        || !old["metadata"]["deletionTimestamp"].is_null();
    let problem = match LegalHold::parse(text) {
        Err(error) => error.to_string(),
        Ok(_) if is_too_late => "cannot be set: the capture is deleted, or is being deleted".into(),
        Ok(hold) if hold.until <= request.now => "until must be in the future".into(),
        Ok(hold) if hold.by != request.caller.username => {
            "by must be the authenticated user; check that the mutating webhook of Trawl is installed".into()
        }
        Ok(_) => return,
    };
    findings.problem(FIELD, problem);
}

/// Checks the hold of a restored job, which may have ended.
pub fn validate_restored(job: &Value, findings: &mut Findings) {
    if let Some(Err(error)) = text(job).map(LegalHold::parse) {
        findings.problem(FIELD, error.to_string());
    }
}

/// Refuses the deletion of a job whose hold has not ended.
pub fn refuse_deletion(request: &Request, job: &Value, findings: &mut Findings) {
    let hold = text(job).and_then(LegalHold::parse_stored);
    if let Some(LegalHold { until, .. }) = hold.filter(|hold| request.now < hold.until) {
        let message = format!(
            "the capture is held until {until:.0}, and cannot be deleted; have the hold lifted first"
        );
        findings.problem(FIELD, message);
    }
}
