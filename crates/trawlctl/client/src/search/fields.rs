//! All fields of a record as names and texts, for `search --id` and the page of a record.

use serde_json::Value;
use trawl_events::details::{MAX_RULE_BYTES, Signature};

/// A field with its value, or with the items of its list.
#[derive(Debug)]
pub struct Field<'a> {
    /// The names of nested fields are joined with dots.
    pub name: String,
    pub values: Vec<&'a Value>,
}

/// The fields of a JSON object, except those in `shown`.
pub fn flatten<'a>(object: &'a Value, shown: &[&str]) -> Vec<Field<'a>> {
    let mut fields = Vec::new();
    for (name, value) in object.as_object().into_iter().flatten() {
        if !shown.contains(&name.as_str()) {
            add(&mut fields, name, value);
        }
    }
    fields
}

fn add<'a>(fields: &mut Vec<Field<'a>>, path: &str, value: &'a Value) {
    match value {
        Value::Object(object) => {
            for (name, value) in object {
                // The `fields` of a log are its content, and need no prefix.
                let path = if path == "fields" {
                    name.clone()
                } else {
                    format!("{path}.{name}")
                };
                add(fields, &path, value);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| add(fields, path, item)),
        _ => match fields.iter_mut().find(|field| field.name == path) {
            Some(field) => field.values.push(value),
            None => fields.push(Field {
                name: path.into(),
                values: vec![value],
            }),
        },
    }
}

/// A value without the quotes of JSON.
pub fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), String::from)
}

/// Says that an alert lacks all or a part of the text of its rule.
pub fn rule_caveat(alert: &Signature) -> Option<String> {
    match (&alert.rule, alert.rule_truncated) {
        (None, _) => Some(
            "This alert does not have the text of its rule. Its sensor was of an older version, or the outputs in \
             site.yaml lack metadata.rule.raw."
                .into(),
        ),
        (_, Some(true)) => Some(format!(
            "The rule is cut after {MAX_RULE_BYTES} bytes. Look for sid:{} in the tap's rule files.",
            alert.rule_id
        )),
        _ => None,
    }
}
