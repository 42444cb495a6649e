//! The order in which a request is validated.

use serde_json::Value;

use crate::findings::Findings;
use crate::{
    Kind, Operation, Request, Rules, Verdict, adoption, capture_job, capture_policy, legal_hold, metadata,
    network_tap, port_mirror,
};

/// Validates a request.
pub fn verdict(rules: &Rules, request: &Request) -> Verdict {
    let mut findings = Findings::default();
    match (request.operation, &request.object, &request.old) {
        (Operation::Delete, _, old) => deletion(rules, request, old.as_ref(), &mut findings),
        (_, None, _) => findings.problem("object", "is missing from the admission request"),
        (Operation::Update, _, None) => {
            findings.problem("oldObject", "is missing from the admission request");
        }
        (Operation::Update, Some(object), Some(old)) if is_untouched(request.kind, object, old) => {}
        (Operation::Update, Some(object), Some(old))
            if request.kind == Kind::CapturePolicy && capture_policy::is_disarming(object, old) => {}
        (_, Some(object), old) => {
            metadata::namespace(rules, request, &mut findings);
            let old = old.as_ref().filter(|_| request.operation == Operation::Update);
            match request.kind {
                Kind::NetworkTap => network_tap::validate(object, old, &mut findings),
                Kind::CapturePolicy => capture_policy::validate(rules, request, object, &mut findings),
                Kind::CaptureJob => capture_job::validate(rules, request, object, old, &mut findings),
                Kind::PortMirror => port_mirror::validate(rules, object, old, &mut findings),
            }
        }
    }
    if request.kind == Kind::CapturePolicy {
        capture_policy::drills(rules, request, &mut findings);
    }
    let Findings { problems, warnings } = findings;
    Verdict {
        problems,
        warnings,
        action: crate::action::of(rules, request),
    }
}

/// Whether [`verdict`] compiles a filter or a template, which may take long.
pub fn compiles(request: &Request) -> bool {
    match (request.kind, request.operation, &request.object, &request.old) {
        (Kind::CaptureJob | Kind::CapturePolicy, Operation::Create, ..) => true,
        (Kind::CapturePolicy, Operation::Update, Some(object), Some(old)) => {
            !is_untouched(request.kind, object, old) && !capture_policy::is_disarming(object, old)
        }
        (Kind::NetworkTap, Operation::Create | Operation::Update, Some(object), old) => {
            let has_filter = |analyzer| object["spec"]["analyzers"][analyzer]["filter"].is_string();
            (has_filter("suricata") || has_filter("zeek") || object["spec"]["neverRecord"].is_string())
                && old
                    .as_ref()
                    .is_none_or(|old| !is_untouched(request.kind, object, old))
        }
        _ => false,
    }
}

/// Whether an update changes nothing that is validated here. Controllers change the rest and must never be denied.
pub fn is_untouched(kind: Kind, object: &Value, old: &Value) -> bool {
    let guarded = kind == Kind::CaptureJob
        && (metadata::requester(object) != metadata::requester(old)
            || metadata::adds_owner(object, old)
            || adoption::capture_uid(object) != adoption::capture_uid(old)
            || legal_hold::text(object) != legal_hold::text(old));
    object["spec"] == old["spec"] && !guarded
}

fn deletion(rules: &Rules, request: &Request, old: Option<&Value>, findings: &mut Findings) {
    let kind = request.kind;
    match (kind, old) {
        (Kind::PortMirror, Some(old)) => port_mirror::warn_without_driver(rules, old, findings),
        (Kind::CaptureJob, Some(old)) => legal_hold::refuse_deletion(request, old, findings),
        _ => {}
    }
    let stored = old.is_some_and(capture_job::has_artifact) && findings.is_admitted();
    if kind == Kind::CaptureJob && stored {
        findings.warn(
            "status.artifact",
            "the capture file and its manifest are deleted together with the CaptureJob, before its retention is over",
        );
    }
}
