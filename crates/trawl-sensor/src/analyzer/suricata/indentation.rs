//! Removes the indentation of rules. Suricata takes a line that begins with a space or a tab for a comment, and neither
//! loads nor reports the rule in it.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::Path;

/// The words with which a rule can begin.
const ACTIONS: [&str; 8] = [
    "alert",
    "pass",
    "drop",
    "reject",
    "rejectsrc",
    "rejectdst",
    "rejectboth",
    "config",
];

/// Rewrites a rule file if it has indented rules. Line numbers stay the same.
pub fn remove(path: &Path) -> io::Result<()> {
    // Most files need no change, and a rule set can have tens of MiB.
    for line in BufReader::new(File::open(path)?).split(b'\n') {
        if is_indented_rule(&line?) {
            return fs::write(path, unindented(&fs::read(path)?));
        }
    }
    Ok(())
}

/// Other indented text, such as the rest of a rule whose first line is commented out, must stay a comment: Suricata
/// would refuse the whole content for it.
fn is_indented_rule(line: &[u8]) -> bool {
    let text = line.trim_ascii_start();
    let first_word = text.split(u8::is_ascii_whitespace).next().unwrap_or_default();
    text.len() < line.len()
        && ACTIONS
            .iter()
            .any(|action| first_word.eq_ignore_ascii_case(action.as_bytes()))
}

fn unindented(text: &[u8]) -> Vec<u8> {
    let mut output = Vec::with_capacity(text.len());
    let mut is_continued = false;
    for mut line in text.split_inclusive(|byte| *byte == b'\n') {
        // The blanks of a continuation line can be part of a pattern.
        if !is_continued && is_indented_rule(line) {
            line = line.trim_ascii_start();
        }
        let is_comment = !is_continued && matches!(line.first(), Some(b'#' | b' ' | b'\t'));
        is_continued = !is_comment && line.trim_ascii_end().ends_with(b"\\");
        output.extend_from_slice(line);
    }
    output
}

#[cfg(test)]
mod tests {
    use trawl_config::site::SiteSettings;

    use super::super::{THRESHOLDS, site};
    use super::*;

    fn staged(rules: &str, disabled_rules: &[i64]) -> String {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("local.rules");
        fs::write(directory.path().join(THRESHOLDS), "").unwrap();
        fs::write(&path, rules).unwrap();
        let settings = SiteSettings {
            disabled_rules: disabled_rules.into(),
            ..SiteSettings::default()
        };
        site::apply(directory.path(), &["local.rules".into()], &settings).unwrap();
        fs::read_to_string(path).unwrap()
    }

    #[test]
    fn indented_rules_begin_their_lines() {
        let rules =
            "# a \\\n  alert ip any any -> any any (sid:1;)\r\n\n\tDrop ip any any -> any any \\\n  (sid:2;)";
        let expected =
            "# a \\\nalert ip any any -> any any (sid:1;)\r\n\nDrop ip any any -> any any \\\n  (sid:2;)";
        assert_eq!(staged(rules, &[]), expected);
    }

    #[test]
    fn comments_and_continuation_lines_keep_their_blanks() {
        let rules = "#alert ip any any -> any any \\\n  (sid:1;)\n  # b\n  alerts of the office\n\
                     alert ip any any -> any any (content:\"red\\\n  alert now\"; sid:2;)\n";
        assert_eq!(staged(rules, &[]), rules);
    }

    #[test]
    fn indented_rule_can_be_disabled() {
        let rule = "alert ip any any -> any any (sid:1;)\n";
        assert_eq!(staged(&format!("  {rule}"), &[1]), format!("#{rule}"));
    }
}
