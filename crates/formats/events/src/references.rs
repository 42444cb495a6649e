//! The `reference` options of a Suricata rule, such as `cve,2021-44228`.
//!
//! An alert of Suricata 7 has them only within the text of its rule.

use std::borrow::Cow;

use crate::fields::Fields;
use crate::text::{MAX_ITEMS, Text};

/// Most bytes of all references of an alert.
const MAX_BYTES: usize = 1024;
/// A longer reference is left out, because a truncated URL leads elsewhere.
const MAX_REFERENCE_BYTES: usize = 256;
/// Suricata warns of each scheme that it does not know.
const SCHEMES: &str = "arachnids bid bugtraq cve mcafee md5 nessus secunia url";

/// A `reference.config`. Suricata 8 lists a reference as the prefix from this file followed by the value, so with these
/// prefixes it lists what the rule says.
pub fn configuration() -> String {
    let line = |scheme| format!("config reference: {scheme} {scheme},\n");
    SCHEMES.split(' ').map(line).collect()
}

/// The references of the object `alert` of EVE: from the text of the rule, otherwise from the list of Suricata 8.
pub(crate) fn of_alert(alert: &Fields, rule: Option<&str>) -> Option<Vec<Text>> {
    if let Some(rule) = rule {
        return bounded(options(rule).filter_map(from_option));
    }
    let listed: Vec<Cow<str>> = alert.if_valid("references")?;
    bounded(listed.iter().filter_map(|entry| from_list(entry)))
}

/// The options of a rule. As in Suricata, quotes do not count: each semicolon ends one unless a backslash precedes it.
pub fn options(rule: &str) -> impl Iterator<Item = &str> {
    let body = rule.split_once('(').unwrap_or_default().1;
    let mut start = 0;
    body.match_indices(';')
        .filter(|(end, _)| !body[..*end].ends_with('\\'))
        .map(move |(end, _)| &body[std::mem::replace(&mut start, end + 1)..end])
}

fn from_option(option: &str) -> Option<String> {
    let (keyword, value) = option.split_once(':')?;
    let is_reference = keyword.trim().eq_ignore_ascii_case("reference");
    is_reference.then(|| canonical(&value.replace("\\;", ";")))?
}

fn from_list(entry: &str) -> Option<String> {
    match entry.starts_with("http://") || entry.starts_with("https://") {
        true => Some(format!("url,{entry}")),
        false => canonical(entry),
    }
}

/// The scheme in lower case, a comma, and the value without quotes.
fn canonical(reference: &str) -> Option<String> {
    let (scheme, value) = reference.split_once(',')?;
    let [scheme, value] =
        [scheme, value].map(|part| part.trim_matches(|c: char| c == '"' || c.is_whitespace()));
    let is_scheme = !scheme.is_empty() && scheme.bytes().all(|byte| byte.is_ascii_alphanumeric());
    (is_scheme && !value.is_empty()).then(|| format!("{},{value}", scheme.to_ascii_lowercase()))
}

fn bounded(references: impl Iterator<Item = String>) -> Option<Vec<Text>> {
    let (mut kept, mut bytes) = (Vec::new(), 0);
    for reference in references {
        let fits = reference.len() <= MAX_REFERENCE_BYTES.min(MAX_BYTES - bytes) && kept.len() < MAX_ITEMS;
        let text = Text::from(reference);
        if fits && !kept.contains(&text) {
            bytes += text.as_str().len();
            kept.push(text);
        }
    }
    (!kept.is_empty()).then_some(kept)
}
