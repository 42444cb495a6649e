//! Alerts grouped by rule, as text.

use trawl_search::answer::{Ranking, RuleCount};

use super::describe::{summary, visible};
use super::layout::Table;

/// One row for each rule. `width` is that of a terminal.
pub fn table(rules: &[RuleCount], width: Option<usize>) -> String {
    let rows = rules.iter().filter_map(|rule| {
        let alert = rule.alert()?;
        Some(vec![
            alert.severity.get().to_string(),
            alert.rule_id.to_string(),
            rule.count.to_string(),
            format!("{:.0}", rule.newest.event_time),
            visible(&rule.newest.id),
            visible(alert.message.as_str()),
        ])
    });
    let columns = &["SEVERITY", "RULE", "ALERTS", "NEWEST", "ID", "MESSAGE"];
    Table::new(columns, width).lines(rows.collect()).join("\n")
}

/// Names the rules of which a cut list shows no alert. `None` stands for rules that the gateway has not stated.
pub fn unlisted_warnings(unlisted: Option<&Ranking<RuleCount>>) -> Vec<String> {
    const ADVICE: &str = "trawlctl alerts --by-rule lists the rules, and --exclude-rule hides a noisy one";
    let Some(unlisted) = unlisted else {
        return vec![format!("the cut may hide all alerts of other rules; {ADVICE}")];
    };
    let mut warnings = Vec::from_iter(unlisted.items.iter().map(|rule| match rule.count {
        1 => format!("the cut hides 1 alert of {}", summary(&rule.newest)),
        count => format!("the cut hides {count} alerts of {}", summary(&rule.newest)),
    }));
    if unlisted.truncated {
        warnings.push(format!("the cut hides further rules; {ADVICE}"));
    } else if !warnings.is_empty() {
        warnings.push(ADVICE.into());
    }
    warnings
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_fixtures::observations::alert;

    use super::*;

    fn ranking(truncated: bool) -> Ranking<RuleCount> {
        let mut newest = alert(1, "2026-03-01T12:00:00Z");
        newest["details"]["signature"]["message"] = "a\u{202e}b".into();
        serde_json::from_value(json!({"items": [{"count": 3, "newest": newest}], "truncated": truncated}))
            .unwrap()
    }

    #[test]
    fn row_leads_to_the_newest_alert_of_its_rule() {
        let text = table(&ranking(false).items, None);
        let row = Vec::from_iter(text.lines().nth(1).unwrap().split_whitespace());
        let id = format!("{:032x}", 1);
        assert_eq!(
            row,
            ["2", "2019401", "3", "2026-03-01T12:00:00Z", &id, r"a\u{202e}b"]
        );
    }

    #[test]
    fn unknown_hidden_rules_differ_from_none() {
        let mut rules = ranking(false);
        assert_eq!(
            unlisted_warnings(Some(&rules))[0],
            r"the cut hides 3 alerts of rule 2019401, severity 2: a\u{202e}b"
        );
        assert!(unlisted_warnings(Some(&ranking(true)))[1].contains("further rules"));
        assert!(unlisted_warnings(None)[0].contains("may hide"));
        rules.items.clear();
        assert!(unlisted_warnings(Some(&rules)).is_empty());
    }
}
