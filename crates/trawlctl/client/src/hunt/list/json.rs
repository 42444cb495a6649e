//! Reads STIX 2 bundles and the exports of MISP.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use super::List;
use super::words::{NO_INDICATOR, OTHER_TYPE, read_text, read_typed, read_value};
use crate::Failure;

const ADDRESS_TYPES: [&str; 5] = ["ipv4-addr", "ipv6-addr", "domain-name", "url", "hostname"];
/// The other objects that describe something which was observed.
const OTHER_OBSERVABLES: [&str; 7] = [
    "email-addr",
    "mutex",
    "process",
    "user-account",
    "windows-registry-key",
    "x509-certificate",
    "mac-addr",
];

/// Returns `false` if the text is no JSON.
pub fn read(text: &str, list: &mut List) -> Result<bool, Failure> {
    let start = String::from_iter(text.chars().filter(|c| !c.is_whitespace()).take(2));
    if !["{\"", "[{", "[\""].contains(&start.as_str()) {
        return Ok(false);
    }
    let documents: Result<Vec<Value>, _> = serde_json::Deserializer::from_str(text).into_iter().collect();
    let documents = documents.map_err(|error| {
        Failure::usage(format!(
            "the file begins as JSON, and is broken at line {}",
            error.line()
        ))
        .hint("export it again")
    })?;
    let (mut attributes, mut objects) = (Vec::new(), Vec::new());
    for document in &documents {
        collect(document, &mut attributes, &mut objects);
    }
    if !attributes.is_empty() {
        (list.format, list.unit) = ("an export of MISP".into(), "attribute");
        attributes
            .into_iter()
            .zip(1..)
            .for_each(|(attribute, place)| read_attribute(attribute, place, list));
    } else if !objects.is_empty() {
        (list.format, list.unit) = ("a STIX bundle".into(), "object");
        objects
            .into_iter()
            .zip(1..)
            .for_each(|(object, place)| read_object(object, place, list));
    }
    Ok(!list.format.is_empty())
}

fn collect<'a>(value: &'a Value, attributes: &mut Vec<&'a Value>, objects: &mut Vec<&'a Value>) {
    let is_stix = |type_: &str| {
        type_ != "bundle"
            && value["id"]
                .as_str()
                .is_some_and(|id| id.starts_with(&format!("{type_}--")))
    };
    match value {
        Value::Object(_) if value["type"].as_str().is_some_and(is_stix) => objects.push(value),
        Value::Object(members) => {
            for (key, member) in members {
                match key.as_str() {
                    "Attribute" => attributes.extend(
                        member
                            .as_array()
                            .map_or(std::slice::from_ref(member), Vec::as_slice),
                    ),
                    "RelatedEvent" | "RelatedAttribute" => {}
                    _ => collect(member, attributes, objects),
                }
            }
        }
        Value::Array(items) => items.iter().for_each(|item| collect(item, attributes, objects)),
        _ => {}
    }
}

fn read_attribute(attribute: &Value, place: usize, list: &mut List) {
    let is = |key: &str, wanted: bool| {
        attribute[key] == wanted || attribute[key] == u8::from(wanted).to_string().as_str()
    };
    match attribute["type"].as_str().zip(attribute["value"].as_str()) {
        _ if is("deleted", true) || is("to_ids", false) => {
            list.add(place, Err("deleted, or not marked for detection (to_ids)"));
        }
        Some((type_, value)) => read_typed(type_, value, place, list),
        None => list.add(place, Err(NO_INDICATOR)),
    }
}

/// Objects that only relate or describe others, such as a malware family, are passed over.
fn read_object(object: &Value, place: usize, list: &mut List) {
    let read =
        |value: &Value, list: &mut List| value.as_str().is_some_and(|text| read_value(text, place, list));
    let is_used = match object["type"].as_str().unwrap_or_default() {
        _ if object["revoked"] == true => return list.add(place, Err("revoked")),
        "indicator"
            if object["pattern_type"]
                .as_str()
                .is_none_or(|language| language == "stix") =>
        {
            read_pattern(object["pattern"].as_str().unwrap_or_default(), place, list)
        }
        "file" => {
            let hashes = object["hashes"].as_object().into_iter().flatten();
            hashes
                .filter(|(name, _)| is_hash(name))
                .filter(|(_, hash)| read(hash, list))
                .count()
                > 0
        }
        // STIX 2.0 has its observables within this object.
        "observed-data" => {
            let inner = object["objects"].as_object().into_iter().flatten();
            return inner.for_each(|(_, observable)| read_object(observable, place, list));
        }
        type_ if ADDRESS_TYPES.contains(&type_) => read(&object["value"], list),
        type_ => type_ != "indicator" && !OTHER_OBSERVABLES.contains(&type_),
    };
    if !is_used {
        list.add(place, Err(OTHER_TYPE));
    }
}

fn is_hash(name: &str) -> bool {
    ["MD5", "SHA1", "SHA256"].contains(&name.to_uppercase().replace(['-', '\''], "").as_str())
}

/// Takes each value that the pattern tests for equality by itself, which can only find more than the whole pattern.
fn read_pattern(pattern: &str, place: usize, list: &mut List) -> bool {
    static COMPARISON: LazyLock<Regex> = LazyLock::new(|| {
        let string = r"'(?:[^'\\]|\\.)*'";
        let operator = r"(?:NOT\s+)?(?:!=|=|IN|ISSUBSET|ISSUPERSET|LIKE|MATCHES)";
        Regex::new(&format!(
            r"([\w-]+):([\w.'*\[\]-]+)\s*({operator})\s*({string}|\((?:\s*{string}\s*,?)*\s*\))"
        ))
        .expect("a fixed pattern")
    });
    let mut is_used = false;
    for (_, [type_, path, operator, values]) in COMPARISON.captures_iter(pattern).map(|found| found.extract())
    {
        let is_known = match type_ {
            "network-traffic" if path.ends_with("_ref.type") => continue,
            "network-traffic" => path.ends_with("_ref.value") || path.contains("ja4"),
            "file" => path.strip_prefix("hashes.").is_some_and(is_hash),
            _ => {
                (ADDRESS_TYPES.contains(&type_) && path.ends_with("value"))
                    || type_.contains("ja4")
                    || path.contains("ja4")
            }
        };
        let values = &values.replace("\\'", "'");
        match operator {
            "=" if is_known && read_value(values.trim().trim_matches('\''), place, list) => {}
            "IN" | "ISSUBSET" if is_known && read_text(values, place, list) => {}
            "=" | "IN" | "ISSUBSET" => list.add(place, Err(OTHER_TYPE)),
            _ => list.add(place, Err("a test other than =, IN and ISSUBSET")),
        }
        is_used = true;
    }
    is_used
}
