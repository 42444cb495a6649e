use serde_json::json;

use super::*;

const MD5: &str = "0cc175b9c0f1b6a831c399e269772661";
const JA4: &str = "t13d1516h2_8daaf6152771_e5627efa2ab1";

/// The indicators, and the sentences about what is not used.
fn read(text: &str) -> (String, Vec<String>) {
    let list = List::parse(text).unwrap();
    let indicators = Vec::from_iter(list.indicators.iter().map(ToString::to_string));
    (indicators.join(" "), list.unused().collect())
}

#[test]
fn list_is_read_in_every_spelling_and_each_unusable_line_is_named() {
    let text = format!(
        "\u{feff}# feed of a.example\r\n192.0.2[.]7:443 # b.example\r\n*.Evil.Example.\r\n\r\n0.0.0.0 ads.example\r\n||c.example^\r\n\
         hXXps://d[.]example/x?y=1\r\ne.example/gate.php\r\nMD5: {}\r\n{JA4}\r\n[2001:db8::1]:443\r\n198.51.100.0/24\r\nf.example:8080\r\n\
         192.0.2.256\r\n192.0.2.0/33\r\n{}\r\ninvoice.pdf\r\nboss@mail.example\r\nnothing here\r\nevil.example\r\n192.0.2.8-9",
        MD5.to_uppercase(),
        &MD5[1..]
    );
    let (indicators, unused) = read(&text);
    assert_eq!(
        indicators,
        format!(
            "192.0.2.7 evil.example ads.example c.example https://d.example/x http://e.example/gate.php {MD5} {JA4} 2001:db8::1 \
             198.51.100.0/24 f.example 192.0.2.8/31"
        )
    );
    assert_eq!(
        unused,
        [
            "not used, a damaged address or hash: lines 14-16",
            "not used, a file name or a mail address: lines 17-18",
            "not used, no indicator: line 19"
        ]
    );
}

#[test]
fn report_gives_its_indicators_and_not_its_words() {
    let text = "[TLP:CLEAR] Summary, e.g. of version 1.2.3 at 08:05:00.\nThe loader (cmd.exe) calls “cdn.bad[.]example”, then \
                203.0.113[.]9.\n| C2 | `hxxp://x.example/a` | sha256:none |\nSee [the post](https://blog.example/p).";
    let (indicators, unused) = read(text);
    assert_eq!(
        indicators,
        "cdn.bad.example 203.0.113.9 http://x.example/a https://blog.example/p"
    );
    assert_eq!(
        unused,
        [
            "not used, a file name or a mail address: line 2",
            "not used, no indicator: line 1"
        ]
    );
}

#[test]
fn table_gives_only_its_columns_of_indicators() {
    for text in [
        "Indicator,Type,Reference\na.example,domain,https://blog.example/a\nrun.sh,filename,\n\"192.0.2.7\",ip,\"x, y.example\"\n,,\n",
        "Comment;IOC Value;IOC type\n\"a; b.example\";a.example;Domain\n\"stray;run.sh;FileName\nx;192.0.2.7:80;ip:port",
        "#fields\tindicator\tindicator_type\tmeta.url\na.example\tIntel::DOMAIN\thttp://z.example\nrun.sh\tIntel::FILE_NAME\t-\n192.0.2.7\tIntel::ADDR\t-",
        "# \"id\", \"ioc_value\", \"ioc_type\", \"urlhaus_link\"\n\"1\", \"a.example\", \"domain\", \"a, z.example\"\n\"2\", \"x.sh\", \"filename\", \"\"\n\"3\", \"192.0.2.7\", \"ip\", \"\"",
    ] {
        let expected = (
            "a.example 192.0.2.7".into(),
            vec!["not used, a type that records do not have: line 3".into()],
        );
        assert_eq!(read(text), expected, "{text}");
    }
    assert_eq!(
        read("# IPs, domains\na.example\n192.0.2.7,b.example").0,
        "a.example 192.0.2.7 b.example"
    );
}

#[test]
fn no_indicator_is_lost_or_changed_in_silence() {
    for (text, indicators, unused) in [
        (
            "IOCs;;\n;;\nDomain;IP;Note\na.example;192.0.2.7;x",
            "a.example 192.0.2.7",
            "",
        ),
        (
            "Domain;\na.example;\nb.example;",
            "a.example b.example",
            "no indicator: line 1",
        ),
        (
            "a.example (sample #1) calls 192.0.2.7\nSample #a is _b.example_.",
            "a.example 192.0.2.7 b.example",
            "",
        ),
        (
            "\u{fffd}a.example\u{fffd}.\nb\u{fffd}cher.example",
            "a.example",
            "not saved as UTF-8: line 2",
        ),
        (
            "URL,Note\n\"http://a.example/p,q/(1).bin\",x",
            "http://a.example/p,q/(1).bin",
            "",
        ),
        (
            "Domain,Resolves to\na.example,192.0.2.7",
            "a.example",
            "\"indicator\": line 2",
        ),
    ] {
        let found = read(text);
        assert_eq!(found.0, indicators, "{text}");
        assert!(
            found.1.concat().ends_with(unused) && found.1.is_empty() == unused.is_empty(),
            "{found:?}"
        );
    }
}

#[test]
fn url_is_whole_between_quotes_and_before_punctuation() {
    for (text, indicators) in [
        ("\"http://a.example/p,q/(1)\"", "http://a.example/p,q/(1)"),
        (
            "See <a.example/p,q> or `b.example/(1)`.",
            "http://a.example/p,q http://b.example/(1)",
        ),
        (
            "['http://a.example/it's','b.example/p,q']",
            "http://a.example/it's http://b.example/p,q",
        ),
        ("It calls “http://a.example/p,” too.", "http://a.example/p"),
        (
            "\"http://a.example/p,http://b.example/q\"",
            "http://a.example/p http://b.example/q",
        ),
        (
            "[a](http://a.example/p),[b](http://b.example/q)",
            "http://a.example/p http://b.example/q",
        ),
        (
            "(see http://a.example/p). Or b.example/q, too",
            "http://a.example/p http://b.example/q",
        ),
        (
            "http://a.example/p?q=1,2 http://b.example,x",
            "http://a.example/p http://b.example",
        ),
        ("http://a.example/p;v=1", "http://a.example/p"),
    ] {
        assert_eq!(read(text), (indicators.into(), Vec::new()), "{text}");
    }
}

#[test]
fn quoted_list_that_begins_with_a_url_keeps_its_other_indicators() {
    for (text, other) in [
        ("See \"http://a.example/p,192.0.2.1\".", "192.0.2.1"),
        ("See \"a.example/p,b.example/q\".", "http://b.example/q"),
    ] {
        let indicators = read(text).0;
        assert!(indicators.split(' ').any(|found| found == other), "{indicators}");
        assert!(
            indicators.split(' ').any(|found| found == "http://a.example/p"),
            "{indicators}"
        );
    }
}

#[test]
fn url_that_may_be_cut_is_named() {
    for rest in [",q", "(1)/q", ")q", "'s", ",-,q", ",,q"] {
        for text in [
            format!("http://a.example/p{rest}"),
            format!("\"a.example/p{rest} is bad\""),
        ] {
            let (indicators, unused) = read(&text);
            assert_eq!(indicators, "http://a.example/p", "{text}");
            assert!(unused.concat().ends_with("in double quotes): line 1"), "{text}");
        }
    }
}

#[test]
fn stix_keeps_the_commas_and_quotes_of_urls() {
    let pattern = r"[url:value IN ('http://a.example/p,q','http://b.example/(1)') OR url:value = 'http://c.example/it\'s']";
    let bundle = json!({"type": "bundle", "id": "bundle--1", "objects": [{"type": "indicator", "id": "indicator--1", "pattern": pattern}]});
    assert_eq!(
        read(&bundle.to_string()).0,
        "http://a.example/p,q http://b.example/(1) http://c.example/it's"
    );
}

#[test]
fn stix_gives_the_values_of_its_patterns_and_observables() {
    let indicator = |pattern: &str| json!({"type": "indicator", "id": "indicator--1", "pattern": pattern});
    let bundle = json!({"type": "bundle", "id": "bundle--1", "objects": [
        {"type": "identity", "id": "identity--1", "contact_information": "vendor.example"},
        indicator(&format!("[file:hashes.'MD5' = '{MD5}'] OR [domain-name:value IN ('a.example', 'b.example')]")),
        indicator("[network-traffic:dst_ref.type = 'ipv4-addr' AND network-traffic:dst_ref.value='192.0.2.7']"),
        indicator("[ipv4-addr:value != '192.0.2.8']"),
        indicator("[file:name = 'run.sh']"),
        {"type": "url", "id": "url--1", "value": "http://c.example/a"},
        {"type": "indicator", "id": "indicator--2", "pattern": "[domain-name:value = 'old.example']", "revoked": true},
    ]});
    let (indicators, unused) = read(&format!("{bundle:#}"));
    assert_eq!(
        indicators,
        format!("{MD5} a.example b.example 192.0.2.7 http://c.example/a")
    );
    assert_eq!(
        unused,
        [
            "not used, a test other than =, IN and ISSUBSET: object 4",
            "not used, a type that records do not have: object 5",
            "not used, revoked: object 7"
        ]
    );
}

#[test]
fn misp_gives_the_attributes_for_detection() {
    let attribute =
        |type_: &str, value: &str, to_ids: bool| json!({"type": type_, "value": value, "to_ids": to_ids});
    let export = json!({"response": [{"Event": {
        "Attribute": [attribute("domain|ip", "a.example|192.0.2.7", true), attribute("domain", "benign.example", false)],
        "Object": [{"Attribute": [attribute("filename|md5", &format!("a|b.sh|{MD5}"), true), attribute("ip-dst|port", "192.0.2.8|443", true),
            attribute("ja3-fingerprint-md5", &"a".repeat(32), true)]}],
    }}]});
    let (indicators, unused) = read(&export.to_string());
    assert_eq!(indicators, format!("192.0.2.7 a.example {MD5} 192.0.2.8"));
    assert_eq!(unused.len(), 2);
    assert!(
        unused[0].ends_with("attribute 5") && unused[1].ends_with("(to_ids): attribute 2"),
        "{unused:?}"
    );
}

#[test]
fn file_without_indicators_or_with_too_many_is_refused() {
    let many = String::from_iter((0..=MAX_INDICATORS as u32).map(|number| format!("{number:032x}\n")));
    for (text, cause) in [
        ("", "no indicator"),
        ("{\"objects\": [\n", "broken at line 2"),
        (&many, "more than 200000"),
    ] {
        assert!(
            List::parse(text).unwrap_err().to_string().contains(cause),
            "{cause}"
        );
    }
    assert_eq!(read("[\"a.example\", \"192.0.2.7\"]").0, "a.example 192.0.2.7");
}

#[test]
fn quoted_row_does_not_affect_the_next_one() {
    // The third row ends inside a quoted cell, and the second is longer than a reader's buffer.
    let text = format!(
        "tags,indicator\n\"a,b\",a.example\n\"{},\",b.example\nx\"y,c.example,\"open\n\"c,d\",d.example\n",
        "long ".repeat(4000)
    );
    assert_eq!(
        read(&text),
        ("a.example b.example c.example d.example".into(), Vec::new())
    );
}
