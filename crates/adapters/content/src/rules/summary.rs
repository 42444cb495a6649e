//! Names skipped rules in the few bytes of a status.

use std::fmt;

use super::SkippedRule;

impl SkippedRule {
    fn place(&self) -> String {
        format!("{} line {}", trawl_text::clean(&self.file, 80), self.line)
    }

    /// The sid, which `disabledRules` takes.
    fn name(&self) -> String {
        self.sid.map_or_else(|| self.place(), |sid| format!("sid {sid}"))
    }
}

impl fmt::Display for SkippedRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sid = self.sid.map(|sid| format!("sid {sid} in ")).unwrap_or_default();
        write!(f, "{sid}{} ({})", self.place(), self.cause)
    }
}

/// As much about these rules as fits into `max_bytes`. `None` without rules, or without room for their number.
pub fn summary(rules: &[SkippedRule], max_bytes: usize) -> Option<String> {
    let start = match rules.len() {
        0 => return None,
        1 => "skipped 1 rule".to_owned(),
        count => format!("skipped {count} rules"),
    };
    let fitting = |text: String| (text.len() <= max_bytes).then_some(text);
    // Each takes at least a byte.
    let rules_shown = &rules[..rules.len().min(max_bytes)];
    let all = |describe: fn(&SkippedRule) -> String| {
        let parts = Vec::from_iter(rules_shown.iter().map(describe));
        fitting(format!("{start}: {}", parts.join(", ")))
    };
    let first_names = || {
        let (mut names, mut best) = (String::new(), None);
        for (rule, shown) in rules_shown.iter().zip(1..) {
            names += if shown == 1 { "" } else { ", " };
            names += &match rule.sid.filter(|_| shown > 1) {
                Some(sid) => sid.to_string(),
                None => rule.name(),
            };
            let end = match rules.len() - shown {
                0 => String::new(),
                more => format!(" and {more} more"),
            };
            best = fitting(format!("{start}: {names}{end}; see the sensor's log")).or(best);
            if names.len() > max_bytes {
                break;
            }
        }
        best
    };
    all(ToString::to_string)
        .or_else(|| all(|rule| format!("{} ({})", rule.name(), rule.cause)))
        .or_else(first_names)
        .or_else(|| all(SkippedRule::name))
        .or_else(|| fitting(start.clone()))
}
