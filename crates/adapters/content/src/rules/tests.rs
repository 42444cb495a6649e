use super::*;
use crate::Origins;

const RULE: &str = "alert ip any any -> any any";

fn index(files: &[(&str, &[u8])]) -> Index {
    let mut index = Index::default();
    for (name, text) in files {
        index.add_file(name, *text).unwrap();
    }
    index
}

fn names(index: &Index) -> Vec<String> {
    index.skipped().iter().map(ToString::to_string).collect()
}

#[test]
fn recorded_checks_of_both_versions_explain_every_rule() {
    let recorded: [(&[u8], &[u8], &str); 2] = [
        (
            include_bytes!("../../tests/data/suricata7.log"),
            include_bytes!("../../tests/data/suricata7.report"),
            // It has cut the message about this long rule.
            "invalid",
        ),
        (
            include_bytes!("../../tests/data/suricata8.log"),
            include_bytes!("../../tests/data/suricata8.report"),
            "unknown keyword nope",
        ),
    ];
    for (lines, report, long_rule) in recorded {
        let mut index = index(&[("a.rules", include_bytes!("../../tests/data/a.rules"))]);
        let mut log = CheckLog::default();
        String::from_utf8_lossy(lines)
            .lines()
            .for_each(|line| log.add_log_line(line));
        index.add_log(&log, "/staged", false);
        assert!(index.lacks_causes(&log));
        String::from_utf8_lossy(report)
            .lines()
            .for_each(|line| log.add_report_line(line));
        index.add_log(&log, "/staged", false);
        assert!(!index.lacks_causes(&log));
        let expected = [
            "sid 2 in a.rules line 2 (unknown variable $NEW_SERVERS)",
            "sid 3 in a.rules line 3 (unknown keyword contnet)",
            "sid 4 in a.rules line 4 (invalid pcre)",
            "sid 1 in a.rules line 5 (duplicate sid)",
            "a.rules line 6 (no sid)",
            "sid 7 in a.rules line 7 (not UTF-8)",
            "sid 8 in a.rules line 8 (its requires is not met)",
            "sid 9 in a.rules line 9 (invalid)",
            "sid 10 in a.rules line 10 (invalid)",
            "sid 11 in a.rules line 11 (invalid)",
            "sid 12 in a.rules line 12 (negates all addresses)",
            "sid 13 in a.rules line 13 (negates all addresses)",
            &format!("sid 14 in a.rules line 14 ({long_rule})"),
            "sid 19 in a.rules line 15 (unusable dataset)",
            "sid 20 in a.rules line 16 (negates all addresses)",
        ];
        assert_eq!(names(&index), expected);
    }
}

#[test]
fn commented_rule_is_not_named_for_its_indented_lines() {
    let text = format!("#{RULE} \\\n  (msg:\"a\"; \\\n  sid:1;)\n # note\n \n# note \\\n {RULE} (sid:2;)\n");
    let index = index(&[("a.rules", text.as_bytes())]);
    assert_eq!(names(&index), ["sid 2 in a.rules line 7 (indented)"]);
}

#[test]
fn huge_lines_keep_the_numbers_of_later_lines() {
    let huge = "x".repeat(2 << 20);
    let pieces = format!("{}\\\n", &huge[..4000]).repeat(300);
    let text = format!("#{huge}\n{huge}\n{pieces}end\n {RULE} (sid:1;)\n");
    let mut copy = Vec::new();
    filter(text.as_bytes(), &mut copy, |_| true).unwrap();
    let expected = [
        "a.rules line 2 (longer than 8 KiB)",
        "a.rules line 3 (longer than 8 KiB)",
        "sid 1 in a.rules line 304 (indented)",
    ];
    assert_eq!(names(&index(&[("a.rules", &copy)])), expected);
}

#[test]
fn sid_is_found_in_a_rule_with_a_typo_but_not_in_its_text() {
    for (options, sid) in [
        (r#"(msg:"a" sid:8;)"#, Some(8)),
        (r#"(msg:"a"; sid:8)"#, Some(8)),
        (r#"msg:"a"; sid:8 rev:1;)"#, Some(8)),
        (r#"(msg:"like sid:8 but new";)"#, None),
        ("(ssid:8;)", None),
        ("(sid:99999999999;)", None),
    ] {
        assert_eq!(signature_id(&format!("{RULE} {options}")), sid, "{options}");
    }
}

#[test]
fn layer_is_broken_when_all_or_many_and_most_rules_are_invalid() {
    let origins = Origins::from([("a.rules".into(), "upstream"), ("b.rules".into(), "the overlay")]);
    let good = |count| format!("{RULE} (sid:1;)\n").repeat(count);
    for (valid, invalid, is_broken) in [
        (0, 0, false),
        (0, 1, true),
        (1, 10, false),
        (10, 11, true),
        (11, 11, false),
    ] {
        let overlay = good(valid) + &"\0\n".repeat(invalid);
        let index = index(&[("a.rules", good(100).as_bytes()), ("b.rules", overlay.as_bytes())]);
        let problem = index.broken_layer(&origins);
        assert_eq!(problem.is_some(), is_broken, "{valid} {invalid}");
        assert!(problem.is_none_or(|problem| problem.contains("rules of the overlay are invalid")));
    }
}

#[test]
fn error_page_with_indented_lines_is_a_broken_layer() {
    let origins = Origins::from([("a.rules".into(), "upstream")]);
    let mut index = index(&[("a.rules", b"<html>\n  <body>x</body>\n</html>\n")]);
    let mut log = CheckLog::default();
    log.failures
        .extend([1, 3].map(|line| ("/staged/a.rules".into(), line)));
    index.add_log(&log, "/staged", false);
    let problem = index.broken_layer(&origins).unwrap();
    assert!(problem.contains("2 of 3 rules of upstream"), "{problem}");
}

#[test]
fn rule_whose_typo_hides_its_sid_is_called_invalid() {
    let mut index = index(&[("a.rules", format!("{RULE} (msg:\"a\" sid:8;)\n").as_bytes())]);
    let mut log = CheckLog::default();
    log.skipped
        .extend([(("/staged/a.rules".into(), 1), Cause::NoSid)]);
    index.add_log(&log, "/staged", false);
    assert_eq!(names(&index), ["sid 8 in a.rules line 1 (invalid)"]);
}

#[test]
fn summary_drops_details_before_it_drops_sids() {
    let text = format!(" {RULE} (sid:2000001;)\n {RULE}\n {RULE} (sid:2000003;)\n");
    let skipped = index(&[("a.rules", text.as_bytes())]).skipped();
    let shown = |max_bytes| {
        summary(&skipped, max_bytes)
            .unwrap_or_default()
            .replace("skipped 3 rules", "")
    };
    assert!(shown(256).starts_with(": sid 2000001 in a.rules line 1 (indented), a.rules line 2"));
    assert_eq!(
        shown(100),
        ": sid 2000001 (indented), a.rules line 2 (indented), sid 2000003 (indented)"
    );
    assert_eq!(
        shown(80),
        ": sid 2000001, a.rules line 2, 2000003; see the sensor's log"
    );
    assert_eq!(shown(65), ": sid 2000001 and 2 more; see the sensor's log");
    assert_eq!(
        (shown(20), summary(&skipped, 5), summary(&[], 256)),
        (String::new(), None, None)
    );
}
