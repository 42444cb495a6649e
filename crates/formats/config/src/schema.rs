//! Checks the fields of the configuration file against a schema, and names all unknown, missing and mistyped ones. The
//! decoder alone would stop at the first.

use serde_json::{Map, Value};

use crate::store::Problem;

/// Type of a field.
pub(crate) enum ValueType {
    String,
    StringList,
    /// Names with strings.
    StringMap,
    /// One of these strings.
    Word(&'static [&'static str]),
    WordList(&'static [&'static str]),
    Bool,
    /// From 0 to 2^32 - 1.
    Integer,
    Object(&'static [Field]),
    ObjectList(&'static [Field]),
    /// Exactly one of the fields.
    OneOf(&'static [Field]),
}

/// Whether a field may be absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    Required,
    /// A default applies when it is absent.
    Default,
    Optional,
}

/// One field of an object.
pub(crate) struct Field {
    pub name: &'static str,
    pub presence: Presence,
    pub value_type: ValueType,
    /// The default, or an example where there is none, in JSON; empty for objects.
    pub value: &'static str,
    /// Description, one or two sentences.
    pub meaning: &'static str,
}

const fn field(
    name: &'static str,
    presence: Presence,
    value_type: ValueType,
    value: &'static str,
    meaning: &'static str,
) -> Field {
    Field {
        name,
        presence,
        value_type,
        value,
        meaning,
    }
}

pub(crate) const fn required(
    name: &'static str,
    value_type: ValueType,
    example: &'static str,
    meaning: &'static str,
) -> Field {
    field(name, Presence::Required, value_type, example, meaning)
}

pub(crate) const fn with_default(
    name: &'static str,
    value_type: ValueType,
    default: &'static str,
    meaning: &'static str,
) -> Field {
    field(name, Presence::Default, value_type, default, meaning)
}

pub(crate) const fn optional(
    name: &'static str,
    value_type: ValueType,
    example: &'static str,
    meaning: &'static str,
) -> Field {
    field(name, Presence::Optional, value_type, example, meaning)
}

/// Adds every difference between `value` and the object that `fields` describe to `found`. Messages never repeat values.
/// Each wrong value is replaced by an example, so that decoding can go on and find further problems.
pub(crate) fn check(value: &mut Value, fields: &[Field], at: &str, found: &mut Vec<Problem>) {
    let Some(object) = value.as_object_mut() else {
        refuse(
            found,
            if at.is_empty() { "(file)" } else { at },
            "must be a mapping of fields",
        );
        *value = example(fields);
        return;
    };
    object.retain(|name, _| {
        let known = fields.iter().any(|f| f.name == name);
        if !known {
            let known: Vec<_> = fields.iter().map(|f| f.name).collect();
            let problem = format!("is not a known field; the known fields are: {}", known.join(", "));
            refuse(found, &join(at, name), &problem);
        }
        known
    });
    for field in fields {
        let path = join(at, field.name);
        match object.get_mut(field.name) {
            None if field.presence == Presence::Required => {
                refuse(found, &path, "is required");
                object.insert(field.name.into(), field.example());
            }
            None => {}
            Some(value) => field.check(value, &path, found),
        }
    }
}

impl Field {
    fn check(&self, value: &mut Value, at: &str, found: &mut Vec<Problem>) {
        let is_among = |words: &[&str], value: &Value| words.iter().any(|word| value == word);
        let problem: &str = match &self.value_type {
            ValueType::String if !value.is_string() => "must be a string; quote it",
            ValueType::Bool if !value.is_boolean() => "must be true or false",
            ValueType::StringList if !value.as_array().is_some_and(|a| a.iter().all(Value::is_string)) => {
                "must be a list of strings"
            }
            ValueType::StringMap
                if !value
                    .as_object()
                    .is_some_and(|map| map.values().all(Value::is_string)) =>
            {
                "must map names to strings; put each value in quotes"
            }
            ValueType::Integer if value.as_u64().is_none_or(|n| n > u64::from(u32::MAX)) => {
                "must be a whole number"
            }
            ValueType::String
            | ValueType::StringList
            | ValueType::StringMap
            | ValueType::Bool
            | ValueType::Integer => return,
            ValueType::Word(words) if is_among(words, value) => return,
            ValueType::Word(words) => &format!("must be one of: {}", words.join(", ")),
            ValueType::WordList(words) => match value.as_array() {
                Some(items) if items.iter().all(|item| is_among(words, item)) => return,
                _ => &format!("must be a list of: {}", words.join(", ")),
            },
            ValueType::ObjectList(fields) => match value.as_array_mut() {
                Some(items) => {
                    for (index, item) in items.iter_mut().enumerate() {
                        check(item, fields, &format!("{at}[{index}]"), found);
                    }
                    return;
                }
                None => "must be a list",
            },
            ValueType::Object(fields) => return check(value, fields, at, found),
            ValueType::OneOf(fields) => {
                check(value, fields, at, found);
                if value.as_object().is_some_and(|o| count(o, fields) == 1) {
                    return;
                }
                let names: Vec<_> = fields.iter().map(|f| f.name).collect();
                refuse(
                    found,
                    at,
                    &format!("must contain exactly one of: {}", names.join(", ")),
                );
                *value = self.example();
                return;
            }
        };
        refuse(found, at, problem);
        *value = self.example();
    }

    /// A valid value.
    pub fn example(&self) -> Value {
        match &self.value_type {
            ValueType::Object(fields) => example(fields),
            ValueType::OneOf(fields) => {
                let first = &fields[0];
                Value::Object([(first.name.to_owned(), first.example())].into_iter().collect())
            }
            _ => serde_json::from_str(self.value).unwrap_or_default(),
        }
    }
}

/// An object with all required fields.
pub(crate) fn example(fields: &[Field]) -> Value {
    let required = fields.iter().filter(|f| f.presence == Presence::Required);
    Value::Object(required.map(|f| (f.name.to_owned(), f.example())).collect())
}

fn count(object: &Map<String, Value>, fields: &[Field]) -> usize {
    fields.iter().filter(|f| object.contains_key(f.name)).count()
}

fn join(at: &str, name: &str) -> String {
    // The name comes from the file: it may be long or contain control characters.
    let name: String = name.chars().filter(|c| !c.is_control()).take(64).collect();
    if at.is_empty() {
        name
    } else {
        format!("{at}.{name}")
    }
}

fn refuse(found: &mut Vec<Problem>, field: &str, problem: &str) {
    found.push(Problem {
        field: field.into(),
        problem: problem.into(),
    });
}
