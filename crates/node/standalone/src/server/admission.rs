//! Passes a change through the admission rules of a cluster.

use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::Value;
use trawl_admission::{Caller, Kind, Operation, Request, Rules, TapReference};
use trawl_api::validation::summary;
use trawl_local::{NAMESPACE, Refusal};

/// Every user who reaches the socket may change a retention.
const GROUP: &str = "local";
/// The only field of a tap that a request can change. Problems and warnings begin with the path of their field.
const MUTES: &str = "spec.analyzers.suricata.mutes";

/// Returns the object with its defaults, and the warnings. `old` is `None` for a new object.
pub fn admit<T: DeserializeOwned>(
    kind: Kind,
    object: Value,
    old: Option<Value>,
    user: &str,
) -> Result<(T, Vec<String>), Refusal> {
    let rules = Rules {
        namespace: NAMESPACE.into(),
        retention_administrators: vec![GROUP.into()],
        ..crate::policies::rules(&object)
    };
    let mut request = Request {
        kind,
        operation: if old.is_some() {
            Operation::Update
        } else {
            Operation::Create
        },
        namespace: NAMESPACE.into(),
        object: Some(object.clone()),
        old,
        caller: Caller {
            username: user.into(),
            groups: vec![GROUP.into()],
        },
        now: Timestamp::now(),
        tap: TapReference::Found,
        // One machine has neither legal holds nor a store to adopt captures from.
        has_required_permission: false,
    };
    let mutation = trawl_admission::mutate(&rules, &request);
    let object = patched(object, mutation.patch.into())?;
    request.object = Some(object.clone());
    let mut verdict = trawl_admission::validate(&rules, &request);
    if kind == Kind::NetworkTap {
        // The rest of a tap comes from the flags, and lacks what only a pod needs.
        verdict
            .problems
            .retain(|problem| problem.field.starts_with(MUTES));
        verdict.warnings.retain(|warning| warning.starts_with(MUTES));
    }
    if !verdict.problems.is_empty() {
        return Err(Refusal::new(Refusal::INVALID, summary(&verdict.problems)));
    }
    Ok((
        serde_json::from_value(object)?,
        [mutation.warnings, verdict.warnings].concat(),
    ))
}

/// Applies a JSON patch.
pub fn patched(mut object: Value, patch: Value) -> Result<Value, Refusal> {
    let patch: json_patch::Patch = serde_json::from_value(patch)?;
    // Each copy could double the object.
    if patch
        .iter()
        .any(|step| matches!(step, json_patch::PatchOperation::Copy(_)))
    {
        return Err(Refusal::new(Refusal::INVALID, "a patch may not copy"));
    }
    json_patch::patch(&mut object, &patch)
        .map_err(|error| Refusal::new(Refusal::INVALID, error.to_string()))?;
    Ok(object)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn patch_cannot_multiply_an_object() {
        let patch = json!([{"op": "copy", "from": "/spec", "path": "/spec/a"}]);
        assert_eq!(
            super::patched(json!({"spec": {}}), patch).unwrap_err().message,
            "a patch may not copy"
        );
    }
}
