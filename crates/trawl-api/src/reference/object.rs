//! One object: a table of its fields and the rules between them.

use std::collections::BTreeMap;
use std::fmt::Write;

use serde_json::Value;

use super::fields::{self, Rule};

/// Where the tables of one kind are, and which of their fields are immutable.
struct Page<'a> {
    kind: &'a str,
    text: &'a mut String,
    /// Objects that were shown, by what they look like: the same table is not shown twice.
    shown: BTreeMap<String, String>,
}

/// An object inside another one.
struct Nested {
    path: String,
    schema: Value,
    /// The rules of the outer objects that name its fields.
    rules: Vec<Rule>,
}

/// The tables of `spec` and `status` and of every object inside them.
pub fn objects(text: &mut String, kind: &str, properties: &Value) {
    let mut page = Page {
        kind,
        text,
        shown: BTreeMap::new(),
    };
    page.object("spec", &properties["spec"], &[]);
    page.object("status", &properties["status"], &[]);
}

/// The condition, which all kinds share.
pub fn condition(text: &mut String, root: &Value) {
    let _ = writeln!(
        text,
        "\n## Condition\n\nAn entry of `status.conditions` of every kind. [conditions.md](conditions.md) explains the types \
         and the reasons.\n"
    );
    let mut page = Page {
        kind: "Condition",
        text,
        shown: BTreeMap::new(),
    };
    page.table(
        "condition",
        &root["properties"]["status"]["properties"]["conditions"]["items"],
        &[],
    );
}

impl Page<'_> {
    fn anchor(&self, path: &str) -> String {
        let words: String = path.chars().filter(|c| c.is_alphanumeric()).collect();
        format!("{}-{}", self.kind, words).to_lowercase()
    }

    /// Shows `schema`, which is at `path`; `rules` are those that a schema above it names it in.
    fn object(&mut self, path: &str, schema: &Value, rules: &[Rule]) {
        let mut looks = schema.clone();
        if let Some(looks) = looks.as_object_mut() {
            looks.remove("description");
            looks.remove("default");
        }
        let anchor = self.anchor(path);
        let _ = writeln!(
            self.text,
            "\n<a id=\"{anchor}\"></a>\n### {} `{path}`\n",
            self.kind
        );
        let _ = writeln!(self.text, "{}\n", fields::prose(&schema["description"]));
        let looks = serde_json::json!([looks, rules]).to_string();
        if let Some(first) = self.shown.get(&looks) {
            let _ = writeln!(
                self.text,
                "Its fields are those of [`{first}`](#{}).",
                self.anchor(first)
            );
            return;
        }
        self.shown.insert(looks, path.to_owned());
        let mut inner = self.table(path, schema, rules);
        // Of equal objects the first gets the table, and `spec.forEvent` only borrows the type of `spec.trigger`.
        inner.sort_by_key(|nested| nested.path == "spec.forEvent");
        for Nested { path, schema, rules } in inner {
            self.object(&path, &schema, &rules);
        }
    }

    /// The table of one object and the rules between its fields. Returns the objects inside it.
    fn table(&mut self, path: &str, schema: &Value, above: &[Rule]) -> Vec<Nested> {
        let mut rules = fields::rules(schema);
        rules.extend(above.iter().cloned());
        let required = schema["required"].as_array().cloned().unwrap_or_default();
        self.text.push_str(
            "| field | type | required or default | limits | what it is |\n|---|---|---|---|---|\n",
        );
        let mut inner = vec![];
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            let at = format!("{path}.{name}");
            let (nested, step) = fields::entries(field).unwrap_or((field, ""));
            let mut type_ = fields::type_of(field);
            if name == "conditions" {
                type_ = format!("[{type_}](#condition)");
            } else if fields::is_object(nested) {
                let at = format!("{at}{step}");
                type_ = format!("[{type_}](#{})", self.anchor(&at));
                let below = format!("{name}.");
                let named = rules
                    .iter()
                    .filter_map(|rule| {
                        Some(Rule {
                            field: rule.field.strip_prefix(&below)?.to_owned(),
                            message: rule.message.clone(),
                        })
                    })
                    .collect();
                inner.push(Nested {
                    path: at,
                    schema: nested.clone(),
                    rules: named,
                });
            }
            let mut presence = match fields::default_of(field) {
                Some(default) => default,
                None if required.contains(&name.as_str().into()) => "required".into(),
                None => String::new(),
            };
            let immutable = rules
                .iter()
                .any(|rule| rule.field == *name && fields::is_immutable(&rule.message));
            if immutable {
                presence += if presence.is_empty() {
                    "immutable"
                } else {
                    ", immutable"
                };
            }
            let _ = writeln!(
                self.text,
                "| `{name}` | {type_} | {presence} | {} | {} |",
                fields::limits(field).join("; "),
                fields::prose(&field["description"])
            );
        }
        self.rules(schema, &rules);
        inner
    }

    fn rules(&mut self, schema: &Value, rules: &[Rule]) {
        let here: Vec<_> = rules
            .iter()
            .filter(|rule| !fields::is_immutable(&rule.message))
            .filter(|Rule { field, .. }| {
                // Rules on fields further down stand there, too.
                field.is_empty() || schema["properties"][field.as_str()].is_object()
            })
            .collect();
        if here.is_empty() {
            return;
        }
        self.text.push_str("\nRules:\n\n");
        for Rule { field, message } in here {
            let subject = if field.is_empty() {
                "It".to_owned()
            } else {
                format!("`{field}`")
            };
            let _ = writeln!(self.text, "- {subject} {}.", fields::escape(message));
        }
    }
}
