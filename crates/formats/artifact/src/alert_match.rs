//! What an alert has matched, as Suricata logged it. The archive stores it with the alert, and a file has it as a comment.

use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// Precedes the JSON in the comment.
pub const COMMENT_PREFIX: &str = "trawl match ";
/// No string of a transaction is cut to fewer bytes.
pub const MIN_STRING_BYTES: usize = 128;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    ToServer,
    ToClient,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct AlertMatch {
    /// The text of the rule.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub rule_truncated: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub direction: Option<Direction>,
    /// When Suricata began to follow the flow, and so to number its transactions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flow_start: Option<Timestamp>,
    /// The number of the transaction, from 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tx_id: Option<u64>,
    /// The alert's objects of the application layer, such as `http`. This is payload.
    #[serde(skip_serializing_if = "Map::is_empty")]
    pub transaction: Map<String, Value>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub transaction_truncated: bool,
}

/// Leaves out the transaction.
impl fmt::Debug for AlertMatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AlertMatch")
            .field("tx_id", &self.tx_id)
            .finish_non_exhaustive()
    }
}

impl AlertMatch {
    /// Parses the comments of a section.
    pub fn of_file(comments: &[String]) -> Option<Self> {
        let json = comments
            .iter()
            .find_map(|text| text.strip_prefix(COMMENT_PREFIX))?;
        serde_json::from_str(json).ok()
    }

    pub fn to_comment(&self) -> String {
        [COMMENT_PREFIX, &self.to_json()].concat()
    }

    pub fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Shortens the strings and lists of the transaction, and then the rule, until its JSON has at most `max_bytes`.
    pub fn shorten_to(&mut self, max_bytes: usize) {
        let mut limits = [
            (2048, 64),
            (512, 32),
            (256, 16),
            (MIN_STRING_BYTES, 8),
            (MIN_STRING_BYTES, 2),
        ]
        .into_iter();
        while self.to_json().len() > max_bytes {
            if self.transaction.is_empty() {
                let Some(rule) = self.rule.as_mut().filter(|rule| !rule.is_empty()) else {
                    return;
                };
                rule.truncate(rule.floor_char_boundary(rule.len() / 2));
                self.rule_truncated = true;
                continue;
            }
            self.transaction_truncated = true;
            match limits.next() {
                Some((bytes, items)) => self
                    .transaction
                    .values_mut()
                    .for_each(|value| shorten(value, bytes, items)),
                None => self.transaction.clear(),
            }
        }
    }
}

fn shorten(value: &mut Value, bytes: usize, items: usize) {
    match value {
        Value::String(text) => text.truncate(text.ceil_char_boundary(bytes.min(text.len()))),
        Value::Array(list) => {
            list.truncate(items);
            list.iter_mut().for_each(|item| shorten(item, bytes, items));
        }
        Value::Object(fields) => fields.values_mut().for_each(|field| shorten(field, bytes, items)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn large_transaction_is_shortened_and_says_so() {
        let http =
            json!({"url": "/é".repeat(9000), "headers": vec![json!({"name": "a"}); 9000], "status": 200});
        let whole: AlertMatch =
            serde_json::from_value(json!({"rule": "\"".repeat(900), "transaction": {"http": http}})).unwrap();
        let [large, small] = [4000, 500].map(|bytes| {
            let mut short = whole.clone();
            short.shorten_to(bytes);
            assert!(short.to_json().len() <= bytes && short.transaction_truncated);
            AlertMatch::of_file(&["other".into(), short.to_comment()]).unwrap()
        });
        assert_eq!(
            (&large.transaction["http"]["status"], &large.rule),
            (&json!(200), &whole.rule)
        );
        assert!(small.transaction.is_empty() && small.rule_truncated);
    }
}
