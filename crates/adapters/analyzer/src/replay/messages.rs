//! Sorts what Suricata printed: rules that it rejected, other errors, and warnings.
//!
//! Suricata 7 logs no error codes, so its messages are classified by their text, here alone.

use serde_json::Value;

/// Most bytes of a message. Some quote a whole rule.
const MAX_BYTES: usize = 240;
/// Lines that explain why Suricata ended.
const LAST_WORDS: usize = 5;

#[derive(Debug, PartialEq, Eq)]
pub struct RejectedRule {
    /// The path that Suricata was given.
    pub file: String,
    pub line: String,
    pub id: Option<u32>,
    pub cause: String,
}

#[derive(Debug, Default)]
pub struct Messages {
    pub rejected: Vec<RejectedRule>,
    pub errors: Vec<String>,
    pub warnings: Vec<String>,
    /// What it printed outside its log, such as an error in its configuration.
    plain: Vec<String>,
}

impl Messages {
    pub fn parse(console: &str) -> Self {
        let (mut messages, mut causes) = (Self::default(), Vec::new());
        let cut = |text: &str| trawl_api::clean(text.trim(), MAX_BYTES);
        for line in console.lines().filter(|line| !line.starts_with("Info:")) {
            let record: Value = serde_json::from_str(line).unwrap_or_default();
            match (record["log_level"].as_str(), record["engine"]["message"].as_str()) {
                // The errors before this one are its causes.
                (Some("Error"), Some(text)) => match rejected_rule(text, causes.first()) {
                    Some(rule) => {
                        messages.rejected.push(rule);
                        causes.clear();
                    }
                    None => causes.push(cut(text)),
                },
                (Some("Warning"), Some(text)) if !text.starts_with("unknown reference key") => {
                    messages.warnings.push(cut(text));
                }
                (Some(_), _) => messages.errors.append(&mut causes),
                (None, _) => messages.plain.push(cut(line)),
            }
        }
        messages.errors.append(&mut causes);
        messages
    }

    /// Whether a line of JSON is a message, and no record of eve.json.
    pub fn is_message(line: &[u8]) -> bool {
        line.windows(12).take(64).any(|key| key == br#""log_level":"#)
    }

    pub fn last_errors(&self) -> &[String] {
        let lines = if self.errors.is_empty() {
            &self.plain
        } else {
            &self.errors
        };
        &lines[lines.len().saturating_sub(LAST_WORDS)..]
    }
}

fn rejected_rule(text: &str, cause: Option<&String>) -> Option<RejectedRule> {
    let (rule, place) = text
        .strip_prefix("error parsing signature")?
        .rsplit_once("\" from file ")?;
    let (file, line) = place.rsplit_once(" at line ")?;
    let id = rule
        .rsplit_once("sid:")
        .and_then(|(_, rest)| rest.split(';').next()?.trim().parse().ok());
    Some(RejectedRule {
        file: file.into(),
        line: line.into(),
        id,
        cause: cause.cloned().unwrap_or_else(|| "invalid rule".into()),
    })
}
