//! Fields of the CRDs and of observations, from their generated schemas. Other tests keep those equal to the types.

use anyhow::{Context, Result};
use serde_json::Value;

use crate::list::{self, Entries};
use crate::source::{self, items, strings};

/// Names and fields of each served version in `crds/`.
pub fn crds() -> Result<Entries> {
    let mut entries = Entries::new();
    for file in source::files("crds", ".yaml")? {
        for crd in source::yaml(&file)?
            .iter()
            .filter(|document| document["kind"] == "CustomResourceDefinition")
        {
            let (spec, names) = (&crd["spec"], &crd["spec"]["names"]);
            let kind = names["kind"].as_str().context("a kind")?;
            entries.insert(format!("{kind}: group {}", spec["group"]));
            entries.insert(format!("{kind}: scope {}", spec["scope"]));
            let names = [&names["plural"], &names["singular"]]
                .into_iter()
                .chain(items(&names["shortNames"]))
                .chain(items(&names["categories"]));
            entries.extend(names.map(|name| format!("{kind}: name {name}")));
            for version in items(&spec["versions"]).filter(|version| version["served"] == true) {
                let subject = format!("{kind} {} ", version["name"].as_str().context("a version")?);
                for field in items(&version["selectableFields"]) {
                    let path = field["jsonPath"].as_str().context("a path")?;
                    entries.insert(format!("{subject}{path}: selectable"));
                }
                add(
                    &mut entries,
                    &subject,
                    &version["schema"]["openAPIV3Schema"],
                    &Value::Null,
                );
            }
        }
    }
    Ok(entries)
}

/// New entries that are no additions, because they give a recorded field another type, a format or its first enum.
pub fn changed_types(recorded: &Entries, found: &Entries) -> Vec<String> {
    let is_change = |entry: &&String| {
        let (subject, fact) = entry.split_once(": ").unwrap_or_default();
        let had = |word| {
            recorded
                .iter()
                .any(|old| old.starts_with(&format!("{subject}: {word}")))
        };
        match fact.split(' ').next() {
            Some("type" | "format") => had("type"),
            Some("value") => had("type") && !had("value"),
            _ => false,
        }
    };
    found.difference(recorded).filter(is_change).cloned().collect()
}

/// Fields of `docs/observation.schema.json`.
pub fn observations() -> Result<Entries> {
    let schema: Value = serde_json::from_str(&source::read("docs/observation.schema.json")?)?;
    let mut entries = Entries::new();
    add(&mut entries, "observation ", &schema, &schema["$defs"]);
    // Observations are output, so one more field that is always present breaks no reader.
    let split = |entry: &String| match entry.split_once(": requires ") {
        Some((_, "nothing")) => Vec::new(),
        Some((subject, names)) => names
            .split(' ')
            .map(|name| format!("{subject}: has {name}"))
            .collect(),
        None => vec![entry.clone()],
    };
    Ok(entries.iter().flat_map(split).collect())
}

fn add(entries: &mut Entries, path: &str, schema: &Value, definitions: &Value) {
    if let Some(name) = schema["$ref"]
        .as_str()
        .and_then(|name| name.strip_prefix("#/$defs/"))
    {
        return add(entries, path, &definitions[name], definitions);
    }
    let subject = path.trim_end();
    for keyword in ["type", "format"] {
        entries.extend(
            schema[keyword]
                .as_str()
                .map(|word| format!("{subject}: {keyword} {word}")),
        );
    }
    entries.extend(
        schema
            .get("default")
            .map(|value| format!("{subject}: default {value}")),
    );
    entries.extend(items(&schema["enum"]).map(|value| format!("{subject}: value {value}")));
    if schema["type"] == "object" {
        entries.insert(list::requires(subject, strings(&schema["required"])));
    }
    for (name, child) in schema["properties"].as_object().into_iter().flatten() {
        add(entries, &format!("{path}.{name}"), child, definitions);
    }
    for (keyword, step) in [("items", "[]"), ("additionalProperties", ".*")] {
        if schema[keyword].is_object() {
            add(entries, &format!("{path}{step}"), &schema[keyword], definitions);
        }
    }
    // Alternatives without a type are only rules about fields that are described beside them.
    for alternative in items(&schema["oneOf"]).chain(items(&schema["anyOf"])) {
        if alternative.get("type").is_some() {
            add(entries, path, alternative, definitions);
        }
    }
}

#[test]
fn incompatible_schema_changes_are_found() {
    let schema = "{type: object, properties: {a: {type: string}, b: {type: string, enum: [X, Z]}}}";
    let entries = |text: &str| {
        let (mut entries, schema) = (Entries::new(), serde_saphyr::from_str(text).expect(text));
        add(&mut entries, "K ", &schema, &Value::Null);
        entries
    };
    for (from, to, is_compatible) in [
        ("a: {type: string}, ", "", false),
        ("string}", "integer}", false),
        ("string}", "string, format: date-time}", false),
        ("string}", "string, enum: [X]}", false),
        ("X, Z", "X", false),
        ("object,", "object, required: [a],", false),
        ("X, Z", "W, X, Z", true),
        ("a:", "c: {type: string, enum: [X]}, a:", true),
        ("a:", "c: {type: object, required: [d]}, a:", true),
    ] {
        let (old, new) = (entries(schema), entries(&schema.replace(from, to)));
        let passes = old.is_subset(&new) && changed_types(&old, &new).is_empty();
        assert_eq!(passes, is_compatible, "{from} to {to}");
    }
}
