//! The audit action of a request, whether it is admitted or denied.

use serde_json::Value;
use trawl_artifact::audit_action::Action;

use crate::capture_job::{changes_retention, has_artifact};
use crate::capture_policy::is_armed;
use crate::decide::is_untouched;
use crate::{Kind, Operation, Request, Rules, legal_hold};

/// The action of a request, or `None` when nothing that Trawl acts on would change, or when no action exists for it
/// (deleting a CaptureJob without artifact, changing an immutable field). Reads the objects unparsed, because invalid
/// requests are audited too.
pub fn of(rules: &Rules, request: &Request) -> Option<Action> {
    let nothing = Value::Null;
    let object = request.object.as_ref().unwrap_or(&nothing);
    let old = request.old.as_ref().unwrap_or(&nothing);
    match request.operation {
        Operation::Create => Some(creation(request.kind, object)),
        Operation::Update if is_untouched(request.kind, object, old) => None,
        Operation::Update => change(request.kind, object, old),
        // Objects in other namespaces never had an effect.
        Operation::Delete if request.namespace != rules.namespace => None,
        Operation::Delete => deletion(request.kind, old),
    }
}

fn creation(kind: Kind, object: &Value) -> Action {
    match kind {
        Kind::NetworkTap => Action::NetworkTapCreate,
        Kind::CapturePolicy if is_armed(object) => Action::CapturePolicyArm,
        Kind::CapturePolicy => Action::CapturePolicyCreate,
        Kind::CaptureJob if object["spec"]["requestType"] == "Policy" => Action::CaptureJobPolicyCreate,
        Kind::CaptureJob => Action::CaptureJobManualCreate,
        Kind::PortMirror => Action::PortMirrorCreate,
    }
}

fn change(kind: Kind, object: &Value, old: &Value) -> Option<Action> {
    Some(match kind {
        Kind::NetworkTap => Action::NetworkTapUpdate,
        Kind::CapturePolicy => match (is_armed(old), is_armed(object)) {
            (false, true) => Action::CapturePolicyArm,
            (true, false) => Action::CapturePolicyDisarm,
            _ => Action::CapturePolicyUpdate,
        },
        Kind::CaptureJob
            if changes_retention(object, old) || legal_hold::text(object) != legal_hold::text(old) =>
        {
            Action::RetentionChange
        }
        Kind::CaptureJob => return None,
        Kind::PortMirror => Action::PortMirrorUpdate,
    })
}

fn deletion(kind: Kind, old: &Value) -> Option<Action> {
    match kind {
        Kind::NetworkTap => Some(Action::NetworkTapDelete),
        Kind::CapturePolicy => Some(Action::CapturePolicyDelete),
        // Deletes the artifact too, and the record names the caller.
        Kind::CaptureJob => has_artifact(old).then_some(Action::ArtifactExpire),
        Kind::PortMirror => Some(Action::PortMirrorDelete),
    }
}
