//! Policies from the documents of a file, which no API server has checked.

use serde_json::Value;
use trawl_api::CapturePolicy;
use trawl_api::names::{GROUP, VERSION};
use trawl_api::validation::is_subdomain;

use super::{Policy, ResolvedTap};

/// The policies among `documents`, all on `tap`, whose UID is also its name.
///
/// # Errors
/// There is none, or one is invalid.
pub fn policies(documents: Vec<Value>, tap: &ResolvedTap) -> Result<Vec<Policy>, String> {
    let objects = documents.into_iter().flat_map(|document| {
        document["items"]
            .as_array()
            .cloned()
            .unwrap_or_else(|| vec![document])
    });
    let mut policies: Vec<Policy> = Vec::new();
    for object in objects.filter(|object| object["kind"] == "CapturePolicy") {
        let name = object["metadata"]["name"]
            .as_str()
            .filter(|name| is_subdomain(name));
        let name = name.ok_or("metadata.name: a CapturePolicy needs a name of a-z, 0-9, '-' and '.'")?;
        if policies.iter().any(|policy| policy.reference.name == name) {
            return Err(format!("two policies have the name {name}"));
        }
        policies.push(policy(name, &object, tap).map_err(|problem| format!("policy {name}: {problem}"))?);
    }
    match policies.is_empty() {
        true => Err("holds no CapturePolicy; see deploy/samples/capturepolicy-suricata.yaml".into()),
        false => Ok(policies),
    }
}

fn policy(name: &str, object: &Value, tap: &ResolvedTap) -> Result<Policy, String> {
    if object["apiVersion"] != format!("{GROUP}/{VERSION}") {
        return Err(format!("apiVersion: must be {GROUP}/{VERSION}"));
    }
    let spec = serde_path_to_error::deserialize(&object["spec"]).map_err(|error| {
        match error.path().iter().len() {
            0 => format!("spec: {error}"),
            _ => format!("spec.{error}"),
        }
    })?;
    // A misspelled list or template would widen the policy.
    if let Some(path) = unknown_field(&object["spec"], &serde_json::json!(spec)) {
        return Err(format!("spec{path}: unknown field"));
    }
    let mut policy =
        Policy::new(&CapturePolicy::new(name, spec), Ok(tap.clone())).map_err(|problem| problem.message)?;
    if !policy.template.is_blank() {
        trawl_policy::check(&policy.template, &Default::default())
            .map_err(|error| format!("spec.capture.filterTemplate: {error}"))?;
    }
    policy.source_tap.clone_from(&tap.uid);
    Ok(policy)
}

/// The path of the first field with a value that parsing has dropped.
fn unknown_field(written: &Value, parsed: &Value) -> Option<String> {
    written.as_object()?.iter().find_map(|(name, value)| {
        let rest = match parsed.get(name) {
            Some(parsed) => unknown_field(value, parsed)?,
            None if value.is_null() || value.as_array().is_some_and(Vec::is_empty) => return None,
            None => String::new(),
        };
        Some(format!(".{}{rest}", name.escape_debug()))
    })
}
