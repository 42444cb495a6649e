//! The tables of objects: their fields, and the rules between the fields. What several objects share is printed once.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use serde_json::Value;

use super::fields::{self, Rule};

/// Names for the long limits that several fields have, and the words with which each limit begins.
const FORMATS: [(&str, &str); 8] = [
    ("address", "must be an IPv4 or IPv6 address"),
    ("interface name", "must be the name of a Linux interface"),
    ("label value", "must be a label value"),
    ("namespace name", "must be the name of a namespace"),
    ("network", "must be an IP address or a CIDR block"),
    ("object name", "must be the name of an object"),
    ("port name", "must be the name of a switch port"),
    ("timestamp", "must be a time in RFC 3339 form"),
];
/// Fewer common fields than this are easier to read again than to look up.
const MIN_COMMON_FIELDS: usize = 4;

/// The table row and the rules of each field, by its name.
type Rows = BTreeMap<String, (String, String)>;

/// What the page has printed so far.
#[derive(Default)]
pub struct Tables {
    /// The anchor of each table, by [`shape`].
    anchors: BTreeMap<String, String>,
    /// Each table with a link to it.
    printed: Vec<(String, Rows)>,
    formats: BTreeSet<String>,
}

impl Tables {
    /// The tables of `spec` and `status` and of every object inside them.
    pub fn of_kind(&mut self, kind: &str, properties: &Value) -> String {
        let part = |name| self.section(kind, name, &properties[name], &[]);
        ["spec", "status"].map(part).concat()
    }

    /// The objects that all kinds share, taken from the properties of a CaptureJob.
    pub fn shared(&mut self, job: &Value) -> String {
        let condition = &job["status"]["properties"]["conditions"]["items"];
        let reference = &job["spec"]["properties"]["tapRef"];
        self.anchors.insert(shape(reference, &[]), "reference".into());
        format!(
            "\n## Condition\n\nAn entry of `status.conditions` of every kind. [conditions.md](conditions.md) explains the \
             types and the reasons.\n\n{}\n## Reference\n\nA reference names an object in the same namespace.\n\n{}",
            self.table("Condition", "", condition, &[]),
            self.table("Reference", "", reference, &[])
        )
    }

    /// The formats that the tables have named.
    pub fn formats(self) -> String {
        let rows = String::from_iter(self.formats);
        format!("\n## Formats\n\n| format | limits |\n|---|---|\n{rows}")
    }

    fn section(&mut self, kind: &str, path: &str, schema: &Value, above: &[Rule]) -> String {
        let mut text = format!("\n### {kind} `{path}`\n\n");
        // Other objects have their description in the row of their field.
        if !path.contains('.') || path.ends_with([']', '}']) {
            let _ = writeln!(text, "{}\n", fields::prose(&schema["description"]));
        }
        text + &self.table(kind, path, schema, above)
    }

    /// The table of one object, its rules, and the objects inside it. `above` has the outer objects' rules on its fields.
    fn table(&mut self, kind: &str, path: &str, schema: &Value, above: &[Rule]) -> String {
        let rules = [&fields::rules(schema), above].concat();
        let (mut rows, mut inner) = (Rows::new(), String::new());
        let mut properties = Vec::from_iter(schema["properties"].as_object().into_iter().flatten());
        // Of equal objects the first gets the table, and `spec.forEvent` only borrows the type of `spec.trigger`.
        properties.sort_by_key(|(name, _)| *name == "forEvent");
        for (name, field) in properties {
            let (nested, step) = fields::entries(field).unwrap_or((field, ""));
            let mut type_ = fields::type_of(field);
            if name == "conditions" {
                type_ = format!("[{type_}](#condition)");
            } else if fields::is_object(nested) {
                let (at, below) = (format!("{path}.{name}{step}"), rules_below(&rules, name));
                let own = anchor(kind, &at);
                let first = self.anchors.entry(shape(nested, &below)).or_insert(own.clone());
                type_ = format!(
                    "[{}](#{first})",
                    if first == "reference" { &*first } else { &type_ }
                );
                if *first == own {
                    inner += &self.section(kind, &at, nested, &below);
                }
            }
            let mut required = schema["required"].as_array().into_iter().flatten();
            match fields::default_of(field) {
                Some(default) => type_ += &format!(", default {default}"),
                None if required.any(|other| other == name) => type_ += ", required",
                None => {}
            }
            if rules
                .iter()
                .any(|rule| rule.field == *name && fields::is_immutable(&rule.message))
            {
                type_ += ", immutable";
            }
            let row = self.row(name, &type_, field);
            rows.insert(name.clone(), (row, list(&rules, name, &format!("`{name}`"))));
        }
        let mut text =
            self.take_common(&mut rows) + "| field | type | limits | description |\n|---|---|---|---|\n";
        text.extend(rows.values().map(|(row, _)| row.as_str()));
        let mut listed = list(&rules, "", "It");
        listed.extend(rows.values().map(|(_, rules)| rules.as_str()));
        if !listed.is_empty() {
            let _ = write!(text, "\nRules:\n\n{listed}");
        }
        self.printed
            .push((format!("[`{path}`](#{})", anchor(kind, path)), rows));
        text + &inner
    }

    fn row(&mut self, name: &str, type_: &str, field: &Value) -> String {
        // Descriptions repeat the other columns, because `kubectl explain` prints only the descriptions.
        let mut description = fields::prose(&field["description"]);
        if type_.ends_with("immutable") {
            description = description.replace(" Immutable.", "");
        }
        let mut limits = fields::limits(field);
        limits.retain(|limit| limit != fields::UNSIGNED || !type_.starts_with("unsigned"));
        for limit in &mut limits {
            description = description.replace(&format!(", {limit}."), ".");
            let rule = limit.trim_start_matches("each: ");
            if let Some((format, _)) = FORMATS.iter().find(|(_, start)| rule.starts_with(start)) {
                self.formats.insert(format!("| {format} | {rule} |\n"));
                *limit = limit.replace(rule, &format!("[{format}](#formats)"));
            }
        }
        format!("| `{name}` | {type_} | {} | {description} |\n", limits.join("; "))
    }

    /// Removes the rows that an earlier table has too, and returns a paragraph that names them.
    fn take_common(&self, rows: &mut Rows) -> String {
        for (link, earlier) in &self.printed {
            let common = rows.iter().filter(|(name, row)| earlier.get(*name) == Some(*row));
            let names = Vec::from_iter(common.map(|(name, _)| name.clone()));
            if names.len() >= MIN_COMMON_FIELDS {
                rows.retain(|name, _| !names.contains(name));
                let names = names.join("`, `");
                return format!(
                    "These fields and their rules are the same as in {link}: `{names}`. It also has:\n\n"
                );
            }
        }
        String::new()
    }
}

/// The anchor that Markdown gives to the heading of a section.
fn anchor(kind: &str, path: &str) -> String {
    format!("{kind}-{}", path.replace(|c: char| !c.is_alphanumeric(), "")).to_lowercase()
}

/// All that the table of an object shows.
fn shape(schema: &Value, above: &[Rule]) -> String {
    let rules = [&fields::rules(schema), above].concat();
    serde_json::json!([schema["properties"], schema["required"], rules]).to_string()
}

/// The rules on the fields of the object `name`, relative to that object.
fn rules_below(rules: &[Rule], name: &str) -> Vec<Rule> {
    let relative = |rule: &Rule| {
        let field = rule.field.strip_prefix(name)?.strip_prefix('.')?.to_owned();
        let message = rule.message.clone();
        Some(Rule { field, message })
    };
    rules.iter().filter_map(relative).collect()
}

/// The rules on `field`, as a list of sentences about `subject`.
fn list(rules: &[Rule], field: &str, subject: &str) -> String {
    let is_listed = |rule: &&Rule| rule.field == field && !fields::is_immutable(&rule.message);
    let item = |rule: &Rule| format!("- {subject} {}.\n", fields::escape(&rule.message));
    rules.iter().filter(is_listed).map(item).collect()
}
