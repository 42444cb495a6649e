//! Policies from the documents of a file, which no API server has checked.

use serde_json::Value;
use serde_saphyr::budget::BudgetBreach;
use trawl_api::CapturePolicy;
use trawl_api::names::{GROUP, VERSION};
use trawl_api::validation::is_subdomain;

use super::{Policy, ResolvedTap};

const KIND: &str = "CapturePolicy";

/// The documents of a YAML or JSON file.
///
/// # Errors
/// Why it cannot be read, with the position and without a quote of the file, which may contain secrets.
pub fn documents(text: &str) -> Result<Vec<Value>, String> {
    serde_saphyr::from_multiple(text).map_err(|error| {
        let place = error.location().map_or_else(String::new, |place| {
            format!(" (line {}, column {})", place.line(), place.column())
        });
        let error = error.without_snippet();
        let breach = match error {
            serde_saphyr::Error::Budget { breach, .. } => Some(breach),
            _ => None,
        };
        let reason = first_line(&error.to_string());
        // The YAML scanner has a depth limit of its own, and reports it only as text.
        if matches!(breach, Some(BudgetBreach::Depth { .. })) || reason.contains("recursion limit") {
            format!(
                "is not YAML or JSON within the limits{place}: it is nested too deeply, more than 64 levels"
            )
        } else if breach.is_some() {
            format!(
                "is not YAML or JSON within the limits{place}: it has too many values, documents or aliases"
            )
        } else {
            format!("is not YAML or JSON{place}: {reason}")
        }
    })
}

/// The reason of a parser's error, without position and without advice for programmers.
fn first_line(text: &str) -> String {
    let line = text.lines().next().unwrap_or_default();
    let line = [" at line ", ", set "]
        .iter()
        .fold(line, |line, end| line.split(end).next().unwrap_or(line));
    line.chars().filter(|c| !c.is_control()).take(200).collect()
}

/// The problem of the first object among `documents` that looks like a policy and is ignored for its `kind`.
pub fn misspelled_kind(documents: &[Value]) -> Option<String> {
    objects(documents).find_map(|object| {
        let kind = object["kind"].as_str();
        let has_fields = ["tapRef", "trigger", "capture"]
            .iter()
            .all(|field| object["spec"].get(field).is_some());
        let is_meant = kind.map_or(has_fields, |kind| {
            kind.eq_ignore_ascii_case(KIND)
                || (has_fields
                    && ["captur", "polic"]
                        .iter()
                        .any(|part| kind.to_lowercase().contains(part)))
        });
        match kind {
            _ if !is_meant => None,
            Some(KIND) => None,
            Some(kind) => Some(format!(
                "kind: must be spelled {KIND}, not {:?}",
                trawl_api::clean(kind, 64)
            )),
            None => Some(format!("kind: is missing; write kind: {KIND}")),
        }
    })
}

/// The documents, with the items of lists in their place.
pub fn objects(documents: &[Value]) -> impl Iterator<Item = &Value> {
    documents.iter().flat_map(|document| match &document["items"] {
        Value::Array(items) => items.as_slice(),
        _ => std::slice::from_ref(document),
    })
}

/// The policies among `documents`, all on `tap`, whose UID is also its name.
///
/// # Errors
/// There is none, or one is invalid.
pub fn policies(documents: Vec<Value>, tap: &ResolvedTap) -> Result<Vec<Policy>, String> {
    let mut policies: Vec<Policy> = Vec::new();
    for object in objects(&documents).filter(|object| object["kind"] == KIND) {
        let name = object["metadata"]["name"]
            .as_str()
            .filter(|name| is_subdomain(name));
        let name = name.ok_or("metadata.name: a CapturePolicy needs a name of a-z, 0-9, '-' and '.'")?;
        if policies.iter().any(|policy| policy.reference.name == name) {
            return Err(format!("two policies have the name {name}"));
        }
        policies.push(policy(name, object, tap).map_err(|problem| format!("policy {name}: {problem}"))?);
    }
    match policies.is_empty() {
        true => Err(misspelled_kind(&documents).unwrap_or_else(|| {
            "contains no CapturePolicy; see deploy/samples/capturepolicy-suricata.yaml".into()
        })),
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
        crate::check(&policy.template, &Default::default())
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
