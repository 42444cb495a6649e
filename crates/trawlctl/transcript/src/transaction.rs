//! An alert's rule and transaction as printable text.

use std::ops::Range;

use serde_json::Value;

use crate::Transcript;
use crate::layout::{place_in_text, printable};
use crate::rule::Contents;

/// What an alert has matched. None of these texts can steer a terminal.
#[derive(Debug)]
pub struct Matched {
    pub rule: Option<String>,
    /// The transaction as Suricata decoded it.
    pub fields: Vec<TransactionField>,
    /// What is missing or unknown, each as a sentence without its full stop.
    pub remarks: Vec<String>,
}

#[derive(Debug)]
pub struct TransactionField {
    /// The names of nested fields are joined with dots.
    pub name: String,
    pub value: String,
    /// Where the value has a `content` of the rule.
    pub contents: Vec<Range<usize>>,
}

impl Transcript {
    /// `None` unless this is the connection of the alert that the file was made for.
    pub fn matched(&self) -> Option<Matched> {
        let (alert, contents, mut fields) = (self.alert.as_ref()?, self.contents.without_zeros(), Vec::new());
        for (name, value) in &alert.transaction {
            flatten(name, value, &contents, &mut fields);
        }
        let remarks = [
            (
                alert.rule.is_none(),
                "the file does not have the text of the rule",
            ),
            (alert.rule_truncated, "the text of the rule is cut"),
            (alert.transaction_truncated, "the transaction is shortened"),
            (
                alert.tx_id.is_some() && fields.is_empty(),
                "the file does not have the transaction",
            ),
        ];
        Some(Matched {
            rule: alert.rule.as_ref().map(|rule| printable(rule.as_bytes())),
            fields,
            remarks: remarks
                .into_iter()
                .filter_map(|(applies, remark)| applies.then_some(remark))
                .map(String::from)
                .chain(self.highlight_remark.clone())
                .collect(),
        })
    }
}

fn flatten(path: &str, value: &Value, contents: &Contents, fields: &mut Vec<TransactionField>) {
    let text = match value {
        Value::Array(items) => {
            return items
                .iter()
                .for_each(|item| flatten(path, item, contents, fields));
        }
        Value::Object(object) => match (value["name"].as_str(), value["value"].as_str()) {
            (Some(name), Some(value)) if object.len() == 2 => format!("{name}: {value}"),
            _ => {
                return object
                    .iter()
                    .for_each(|(name, field)| flatten(&format!("{path}.{name}"), field, contents, fields));
            }
        },
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let place = |at| place_in_text(text.as_bytes(), at);
    let places = contents.places_in(text.as_bytes()).into_iter();
    fields.push(TransactionField {
        name: printable(path.as_bytes()),
        value: printable(text.as_bytes()),
        contents: places.map(|found| place(found.start)..place(found.end)).collect(),
    });
}
