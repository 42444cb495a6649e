//! Objects as they were stored stay readable and valid, and together they hold every field.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use super::all;
use crate::{CaptureJob, CapturePolicy, NetworkTap, PortMirror};

fn fixtures() -> Vec<(String, Value)> {
    let directory = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/v1alpha1");
    let mut fixtures: Vec<_> = fs::read_dir(&directory)
        .expect("fixtures")
        .map(|entry| {
            let path = entry.expect("an entry").path();
            let name = path.file_stem().expect("a name").to_string_lossy().into_owned();
            let text = fs::read_to_string(&path).expect("a fixture");
            let value = serde_json::from_str(&text).unwrap_or_else(|e| panic!("{name}: {e}"));
            (name, value)
        })
        .collect();
    fixtures.sort_by(|a, b| a.0.cmp(&b.0));
    fixtures
}

/// The object after a way through its type.
fn through_the_type(object: &Value) -> Value {
    fn through<T: serde::Serialize + serde::de::DeserializeOwned>(object: &Value) -> Value {
        let typed: T = serde_json::from_value(object.clone()).expect("the type reads it");
        serde_json::to_value(typed).expect("the type writes it")
    }
    match object["kind"].as_str().expect("kind") {
        "NetworkTap" => through::<NetworkTap>(object),
        "CapturePolicy" => through::<CapturePolicy>(object),
        "CaptureJob" => through::<CaptureJob>(object),
        "PortMirror" => through::<PortMirror>(object),
        other => panic!("unknown kind {other}"),
    }
}

/// Leaves of `value` by path.
fn leaves(value: &Value, path: &str, found: &mut BTreeMap<String, Value>) {
    match value {
        Value::Object(map) if !map.is_empty() => {
            for (key, child) in map {
                leaves(child, &format!("{path}.{key}"), found);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for (index, child) in items.iter().enumerate() {
                leaves(child, &format!("{path}[{index}]"), found);
            }
        }
        leaf => {
            found.insert(path.to_owned(), leaf.clone());
        }
    }
}

/// Sizes and quantities are kept as text, so a number comes back in quotes.
fn same(stored: &Value, written: &Value) -> bool {
    stored == written || (stored.is_number() && written.as_str() == Some(&stored.to_string()))
}

#[test]
fn stored_objects_survive_a_round_trip_through_the_types() {
    let fixtures = fixtures();
    assert!(fixtures.len() >= 11, "fixtures are never removed");
    for (name, object) in fixtures {
        let (mut before, mut after) = (BTreeMap::new(), BTreeMap::new());
        leaves(&object, "", &mut before);
        leaves(&through_the_type(&object), "", &mut after);
        for (path, value) in &before {
            let kept = after.get(path);
            assert!(
                kept.is_some_and(|kept| same(value, kept)),
                "{name} {path}: {value} became {kept:?}"
            );
        }
        // A type may write a default that an old object lacks, and nothing else.
        for (path, value) in after.iter().filter(|(path, _)| !before.contains_key(*path)) {
            let nothing = value == &Value::from(false) || value == &Value::from(0);
            assert!(nothing, "{name}: {path} appeared as {value}");
        }
    }
}

#[test]
fn an_object_that_was_stored_is_still_sound() {
    use crate::validation::summary;
    for (name, object) in fixtures() {
        let problems = match object["kind"].as_str().expect("kind") {
            "NetworkTap" => typed::<NetworkTap>(&object).spec.validate(),
            "CapturePolicy" => typed::<CapturePolicy>(&object).spec.validate(),
            "CaptureJob" => typed::<CaptureJob>(&object).spec.validate(),
            _ => typed::<PortMirror>(&object).spec.validate(),
        };
        assert!(problems.is_empty(), "{name}: {}", summary(&problems));
    }
}

fn typed<T: serde::de::DeserializeOwned>(object: &Value) -> T {
    serde_json::from_value(object.clone()).expect("the type reads it")
}

#[test]
fn the_fixtures_hold_every_property_that_was_promised() {
    let fixtures = fixtures();
    for definition in all().expect("definitions") {
        let spec = &definition.value["spec"];
        let kind = spec["names"]["kind"].as_str().expect("kind");
        for part in ["spec", "status"] {
            let objects = fixtures.iter().filter(|(_, object)| object["kind"] == kind);
            let values = Vec::from_iter(objects.map(|(_, object)| &object[part]));
            let schema = &spec["versions"][0]["schema"]["openAPIV3Schema"]["properties"][part];
            assert_held(schema, &values, &format!("{kind} {part}"));
        }
    }
}

/// Fails unless each property below `schema` is in one of `values`.
fn assert_held(schema: &Value, values: &[&Value], path: &str) {
    for (name, child) in schema["properties"].as_object().into_iter().flatten() {
        let held = Vec::from_iter(values.iter().filter_map(|value| value.get(name)));
        assert!(!held.is_empty(), "no fixture holds {path}.{name}");
        assert_held(child, &held, &format!("{path}.{name}"));
    }
    if let Some(item) = schema.get("items") {
        let held = Vec::from_iter(values.iter().filter_map(|value| value.as_array()).flatten());
        assert_held(item, &held, &format!("{path}[]"));
    }
}
