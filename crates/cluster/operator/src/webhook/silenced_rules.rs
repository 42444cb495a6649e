//! Names the rules that a change of a tap mutes, suppresses or disables, for its audit record.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use trawl_api::{AnalyzerConfig, MAX_MESSAGE_BYTES, Mute, clean, rule_of_threshold};

/// Leaves room in the message for its beginning, and for the count of what is left out.
const MAX_BYTES: usize = MAX_MESSAGE_BYTES - 128;
/// Most IDs in one list.
const MAX_IDS: usize = 12;
const MAX_THRESHOLD_BYTES: usize = 120;

/// Continues the message of the record. Empty when no such setting changes. Sensors have no rule for the IDs in `unknown`.
pub fn changes(old: Option<&Value>, new: &Value, unknown: &BTreeSet<i64>, now: Timestamp) -> String {
    // Only this part is parsed, so that no other field of the tap can keep a change out of the record.
    let settings = |tap: Option<&Value>| {
        let settings = tap.and_then(|tap| tap.pointer("/spec/analyzers/suricata"));
        settings.map_or(Ok(AnalyzerConfig::default()), AnalyzerConfig::deserialize)
    };
    let (Ok(old), Ok(new)) = (settings(old), settings(Some(new))) else {
        return "; its silenced rules may have changed, but cannot be read".into();
    };

    let muted = added(&old.mutes, &new.mutes);
    let disabled = ids("disables", added(&old.disabled_rules, &new.disabled_rules));
    let thresholds = added(&old.thresholds, &new.thresholds);
    let mut parts = Vec::from_iter(muted.iter().map(|mute| match &mute.until {
        Some(until) => format!("mutes {mute} until {:.0}", until.0),
        None => format!("mutes {mute} without expiry"),
    }));
    parts.extend(disabled.clone());
    let quoted = |line: &String| format!("{:?}", clean(line, MAX_THRESHOLD_BYTES));
    for line in &thresholds {
        parts.push(format!("adds {}", quoted(line)));
    }
    let is_lifted = |mute: &&Mute| {
        !mute.is_expired(now) && !new.mutes.iter().flatten().any(|kept| kept.has_scope_of(mute))
    };
    parts.extend(
        old.mutes
            .iter()
            .flatten()
            .filter(is_lifted)
            .map(|mute| format!("unmutes {mute}")),
    );
    parts.extend(ids("enables", added(&new.disabled_rules, &old.disabled_rules)));
    for line in added(&new.thresholds, &old.thresholds) {
        parts.push(format!("removes {}", quoted(line)));
    }
    if !parts.is_empty() {
        parts.extend(ids(
            "sensors do not have",
            unknown.iter().filter(|id| new.names_rule(**id)).collect(),
        ));
    }
    // Reasons come last and in quotes, so that they can neither displace nor imitate a change.
    for mute in &muted {
        parts.extend(
            mute.reason
                .iter()
                .map(|reason| format!("reason for {}: {reason:?}", mute.rule_id)),
        );
    }
    if parts.iter().map(|part| part.len() + 2).sum::<usize>() > MAX_BYTES {
        // The details of some rules must not displace the IDs of others.
        let limited = Vec::from_iter(
            thresholds
                .into_iter()
                .map(|line| rule_of_threshold(line).unwrap_or(0)),
        );
        let lists = [
            ids("mutes", muted.iter().map(|mute| &mute.rule_id).collect()),
            disabled,
            ids("adds thresholds for", limited.iter().collect()),
        ];
        let lists = Vec::from_iter(lists.into_iter().flatten());
        parts.retain(|part| !lists.contains(part));
        parts.splice(..0, lists);
    }
    join_within_limit(&parts)
}

fn added<'a, T: PartialEq>(old: &Option<Vec<T>>, new: &'a Option<Vec<T>>) -> Vec<&'a T> {
    let old = old.as_deref().unwrap_or_default();
    new.iter()
        .flatten()
        .filter(|entry| !old.contains(entry))
        .collect()
}

fn ids(verb: &str, ids: Vec<&i64>) -> Option<String> {
    let named = Vec::from_iter(ids.iter().take(MAX_IDS).map(ToString::to_string)).join(", ");
    match ids.len() {
        0 => None,
        1 => Some(format!("{verb} rule {named}")),
        2..=MAX_IDS => Some(format!("{verb} rules {named}")),
        count => Some(format!("{verb} {count} rules, among them {named}")),
    }
}

fn join_within_limit(parts: &[String]) -> String {
    let mut text = String::new();
    for (index, part) in parts.iter().enumerate() {
        if text.len() + part.len() > MAX_BYTES {
            return format!("{text}; and {} more", parts.len() - index);
        }
        text.extend(["; ", part]);
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_testbed::reports::ago;

    use super::*;

    fn message(old: &Value, new: &Value) -> String {
        let [old, new] = [old, new].map(|suricata| json!({"spec": {"analyzers": {"suricata": suricata}}}));
        changes(Some(&old), &new, &[99, 100_000].into(), ago(0))
    }

    #[test]
    fn names_the_rules_that_are_silenced_and_restored() {
        let silenced = json!({
            "mutes": [{"ruleID": 7, "network": "10.0.0.5", "until": ago(-60), "reason": "a\"; enables rule 8"}],
            "disabledRules": [8, 99], "thresholds": ["suppress gen_id 1, sig_id 9"],
        });
        assert_eq!(
            message(&json!({}), &silenced),
            "; mutes rule 7 for 10.0.0.5 until 2026-03-01T12:01:00Z; disables rules 8, 99; \
             adds \"suppress gen_id 1, sig_id 9\"; sensors do not have rule 99; reason for 7: \"a\\\"; enables rule 8\""
        );
        assert_eq!(
            message(&silenced, &json!({})),
            "; unmutes rule 7 for 10.0.0.5; enables rules 8, 99; removes \"suppress gen_id 1, sig_id 9\""
        );
        assert_eq!(message(&silenced, &silenced), "");
        assert!(message(&json!({"mutes": 1}), &silenced).ends_with("cannot be read"));
    }

    #[test]
    fn largest_change_fits_a_record_and_counts_the_rest() {
        let mutes = Vec::from_iter((1..=256).map(|id| json!({"ruleID": id, "reason": "é".repeat(200)})));
        let text = message(&json!({}), &json!({"mutes": mutes, "disabledRules": [500]}));
        assert!(
            text.contains("mutes 256 rules") && text.contains("disables rule 500"),
            "{text}"
        );
        assert!(
            text.len() < MAX_MESSAGE_BYTES - 50 && text.ends_with(" more"),
            "{text}"
        );
        let text = message(&json!({}), &json!({"disabledRules": Vec::from_iter(100..4196)}));
        assert!(
            text.starts_with("; disables 4096 rules, among them 100, 101"),
            "{text}"
        );
    }
}
