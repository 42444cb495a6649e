//! CaptureJobs that are created again, by a restore or from a saved file. They never capture.
//!
//! The annotation `trawl.cloud/capture-uid` marks them. It is set together with the finalizer of the first job, because a
//! backup keeps annotations but neither UID nor status.

use serde_json::Value;
use trawl_api::limits::MAX_UID;
use trawl_api::names::{CAPTURE_JOB_FINALIZER, CAPTURE_UID_ANNOTATION};
use trawl_artifact::keys::uid_in;

use crate::findings::Findings;
use crate::metadata::annotation;
use crate::{Kind, Operation, Permission, Request};

const FIELD: &str = "metadata.annotations[trawl.cloud/capture-uid]";

/// The UID of the earlier CaptureJob, if the request creates one that has the marks of it. The mutating webhook still
/// sees the status, which is the only mark in jobs that were saved from version 0.1.
#[must_use]
pub fn adopted_uid(request: &Request) -> Option<&str> {
    let is_new_job = request.kind == Kind::CaptureJob && request.operation == Operation::Create;
    let job = request.object.as_ref().filter(|_| is_new_job)?;
    let in_status = || uid_in(job["status"]["artifact"]["key"].as_str()?, &request.namespace);
    annotation(job, CAPTURE_UID_ANNOTATION).or_else(in_status)
}

/// The UID that the capture of an existing job is stored under.
pub fn capture_uid(job: &Value) -> Option<&str> {
    annotation(job, CAPTURE_UID_ANNOTATION).or(job["metadata"]["uid"].as_str())
}

/// Whether the operator has begun to work on a job.
pub fn has_finalizer(job: &Value) -> bool {
    let finalizers = job["metadata"]["finalizers"].as_array();
    finalizers.is_some_and(|all| all.iter().any(|name| name == CAPTURE_JOB_FINALIZER))
}

/// Checks a new job that adopts the capture of `uid`.
pub fn validate(request: &Request, uid: &str, findings: &mut Findings) {
    if !(1..=MAX_UID).contains(&uid.len()) || !uid.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-') {
        findings.problem(
            FIELD,
            format!("must be the UID of a CaptureJob: 1 to {MAX_UID} letters, digits or '-'"),
        );
    }
    if request.has_required_permission {
        return findings.warn(
            FIELD,
            "this CaptureJob has existed before: it adopts its stored capture, and does not capture",
        );
    }
    let message = format!(
        "this CaptureJob has existed before, and restoring it needs {}; for a new capture, apply only its name and spec",
        Permission::ADOPT
    );
    findings.problem(FIELD, message);
}

/// Refuses a new job that was saved from a cluster, but does not say where its capture is.
pub fn refuse_without_uid(job: &Value, findings: &mut Findings) {
    if has_finalizer(job) {
        findings.problem(
            "metadata.finalizers",
            "this CaptureJob has existed before, and is not run a second time; restore its capture with `trawlctl capture \
             adopt`, or apply only its name and spec for a new one",
        );
    }
}

/// Checks that an update does not point a job to another capture.
pub fn keeps_uid(job: &Value, old: &Value, findings: &mut Findings) {
    if capture_uid(job) != capture_uid(old) {
        findings.problem(
            FIELD,
            "is immutable: it says where the capture is stored; leave it as it is",
        );
    }
}
