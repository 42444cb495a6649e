//! CaptureJobs that are created again.

use serde_json::{Value, json};
use trawl_api::names::{CAPTURE_JOB_FINALIZER, CAPTURE_UID_ANNOTATION, REQUESTER_ANNOTATION};

use super::common::*;
use crate::*;

const FIELD: &str = "metadata.annotations[trawl.cloud/capture-uid]";

fn existing() -> Value {
    let job = with(stored("capturejob-manual"), json!({"metadata": {"uid": "first"}}));
    annotated(job, REQUESTER_ANNOTATION, "grace")
}

fn with_finalizer(job: Value) -> Value {
    with(job, json!({"metadata": {"finalizers": [CAPTURE_JOB_FINALIZER]}}))
}

/// The job after the operator has added its finalizer.
fn marked() -> Value {
    let request = mutated(update(existing(), with_finalizer(existing())));
    assert_eq!(must_admit(&rules(), &request).action, None);
    request.object.unwrap()
}

fn restore(saved: Value) -> Request {
    mutated(create(with(saved, json!({"metadata": {"uid": "second"}}))))
}

#[test]
fn restored_job_keeps_its_requester_and_needs_a_permission() {
    let request = restore(marked());
    assert_eq!(required_permission(&request), Some(Permission::ADOPT));
    must_refuse(&rules(), &request, FIELD, "create on capturejobs/adopt");
    let annotations = &request.object.as_ref().unwrap()["metadata"]["annotations"];
    assert_eq!(
        annotations,
        &json!({REQUESTER_ANNOTATION: "grace", CAPTURE_UID_ANNOTATION: "first"})
    );
    must_warn(
        &must_admit(&ceiling(1), &permitted(request)),
        FIELD,
        "does not capture",
    );
}

#[test]
fn job_of_an_older_version_is_adopted_by_its_status_or_refused() {
    let saved = with_finalizer(existing());
    must_refuse(
        &rules(),
        &permitted(restore(saved.clone())),
        "metadata.finalizers",
        "trawlctl capture adopt",
    );
    let status = json!({"status": {"artifact": {"key": "captures/trawl-system/first/capture.pcapng"}}});
    let adopting = restore(with(saved, status)).object.unwrap();
    assert_eq!(
        adopting["metadata"]["annotations"][CAPTURE_UID_ANNOTATION],
        "first"
    );
}

#[test]
fn capture_uid_is_a_uid_and_never_changes() {
    for uid in ["", "../other", &"a".repeat(200)] {
        let request = permitted(restore(annotated(existing(), CAPTURE_UID_ANNOTATION, uid)));
        must_refuse(&rules(), &request, FIELD, "must be the UID");
    }
    for old in [existing(), marked()] {
        let request = mutated(update(
            old.clone(),
            annotated(old, CAPTURE_UID_ANNOTATION, "other"),
        ));
        must_refuse(&rules(), &permitted(request), FIELD, "is immutable");
    }
}

#[test]
fn replacement_without_annotations_keeps_them() {
    let bare = with(existing(), json!({"metadata": {"annotations": null}}));
    let request = mutated(update(marked(), bare));
    must_admit(&rules(), &request);
    assert_eq!(request.object.unwrap()["metadata"], marked()["metadata"]);
}
