//! The text and the references of an alert's rule.

use super::*;

/// The observation of an alert that has this further field.
fn observe(field: &str, value: Value) -> Value {
    let mut record: Value = serde_json::from_str(&lines("eve/eve.json")[0]).unwrap();
    record["alert"][field] = value;
    normalize(&mut Format::Eve, record.to_string()).unwrap()
}

fn references(field: &str, value: Value) -> Value {
    observe(field, value)["details"]["signature"]["references"].take()
}

fn of_options(options: &str) -> Value {
    references("rule", json!(format!("alert ip any any -> any any ({options})")))
}

#[test]
fn references_are_read_as_suricata_splits_options() {
    for (options, expected) in [
        ("reference:cve,2021-44228; sid:1;", json!(["cve,2021-44228"])),
        (
            r#"sid:1; REFERENCE : URL , "a.example/?b=c,d" ;"#,
            json!(["url,a.example/?b=c,d"]),
        ),
        (r"reference:url,a.example/b\;c;", json!(["url,a.example/b;c"])),
        (
            r#"msg:"a\; reference:url,no\; \"b"; reference:md5,0f;"#,
            json!(["md5,0f"]),
        ),
        (
            r#"content:"(\\"; reference:bid,1; reference:bid,1;"#,
            json!(["bid,1"]),
        ),
        ("reference:url,a\u{1b}[2Jb;", json!(["url,a [2Jb"])),
        (
            r#"content:"reference:url,no"; metadata:reference url,no;"#,
            Value::Null,
        ),
        (
            "reference:url; reference:,a; reference:url,; reference:a b,c; reference:url,open",
            Value::Null,
        ),
    ] {
        assert_eq!(of_options(options), expected, "{options}");
    }
}

#[test]
fn long_rule_is_marked_as_cut_and_keeps_its_references() {
    let signature = |rule: &str| observe("rule", json!(rule))["details"]["signature"].take();
    let whole = "a".repeat(details::MAX_RULE_BYTES);
    let cut = signature(&format!("{whole} (reference:cve,1;)"));
    assert_eq!(
        json!([cut["rule"], cut["rule_truncated"], cut["references"]]),
        json!([whole, true, ["cve,1"]])
    );
    assert!(signature(&whole)["rule_truncated"].is_null() && signature(" ")["rule"].is_null());
    assert_eq!(signature("a\u{1b}[2J\nb")["rule"], "a [2J b");
}

#[test]
fn alerts_of_suricata_7_and_8_have_their_rule() {
    for version in [7, 8] {
        let mut record: Value =
            serde_json::from_str(&lines(&format!("eve/suricata{version}-web.json"))[4]).unwrap();
        let details =
            |record: &Value| normalize(&mut Format::Eve, record.to_string()).unwrap()["details"].take();
        let alert = details(&record)["signature"].take();
        assert!(
            alert["rule"]
                .as_str()
                .unwrap()
                .contains(r#"http.uri; content:"union";"#)
        );
        assert_eq!(alert["references"], json!(["cve,2021-44228"]));
        record["src_ip"].take();
        assert_eq!(details(&record)["log"]["fields"]["alert"]["rule"], alert["rule"]);
    }
}

#[test]
fn list_of_suricata_8_serves_without_the_rule() {
    let listed = json!(["cve,2021-44228", "https://a.example/b,c", "undefined7"]);
    let expected = json!(["cve,2021-44228", "url,https://a.example/b,c"]);
    assert_eq!(references("references", listed), expected);
    assert_eq!(references("references", json!(7)), Value::Null);
}

#[test]
fn references_are_bounded_and_never_truncated() {
    let kept = |count: usize, width: usize| {
        let options = (0..count).map(|n| format!("reference:url,{n:0width$};"));
        of_options(&options.collect::<String>())
            .as_array()
            .map_or(0, Vec::len)
    };
    assert_eq!([kept(100, 2), kept(100, 252), kept(1, 253)], [32, 4, 0]);
}
