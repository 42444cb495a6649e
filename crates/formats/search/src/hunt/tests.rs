use jiff::Timestamp;

use super::*;
use crate::row::Fields;

const JA4: &str = "t13d1516h2_8daaf6152771_e5627efa2ab1";

fn list(texts: &[&str]) -> Matcher {
    Matcher::new(texts.iter().map(|text| text.parse().unwrap()).collect())
}

fn row(type_: &str, ends: [&str; 2], name: &str, details: &str) -> Fields {
    let fields = [
        ("observation_type", type_),
        ("flow.source.ip", ends[0]),
        ("flow.destination.ip", ends[1]),
        ("name", name),
        ("_msg", details),
    ];
    fields.map(|(key, value)| (key.into(), value.into())).into()
}

fn matched(list: &Matcher, row: &Fields) -> Vec<String> {
    let mut found = Vec::new();
    list.find(row, &mut found, drop);
    let mark = |found: &Match| if found.is_only_host { "?" } else { "" };
    Vec::from_iter(
        found
            .iter()
            .map(|found| format!("{}{}", list.indicator(found.place), mark(found))),
    )
}

#[test]
fn indicator_survives_its_text_and_a_wrong_one_is_refused() {
    let hash = "AB".repeat(16);
    for (typed, kept, kind) in [
        ("192.0.2.7", "192.0.2.7", Kind::Address),
        ("2001:DB8::/32", "2001:db8::/32", Kind::Address),
        ("Bücher.Example.", "xn--bcher-kva.example", Kind::Name),
        ("HTTPS://a.example:8443/X?q", "https://a.example/X", Kind::Name),
        ("http://[2001:db8::1]/a", "http://[2001:db8::1]/a", Kind::Name),
        (&hash, &hash.to_lowercase(), Kind::Md5),
        (JA4, JA4, Kind::Ja4),
    ] {
        let indicator: Indicator = typed.parse().unwrap();
        assert_eq!((indicator.to_string().as_str(), indicator.kind()), (kept, kind));
        assert_eq!(kept.parse(), Ok(indicator));
    }
    for typed in [
        "",
        "com",
        "192.0.2.256",
        "1.2.3",
        "a..example",
        "a*.example",
        "http://word/a",
        "a b.example",
        "e.g",
    ] {
        assert_eq!(typed.parse::<Indicator>(), Err(NoIndicator), "{typed}");
    }
}

#[test]
fn each_kind_is_found_where_records_have_it() {
    let hash = "ab".repeat(32);
    let list = list(&[
        "203.0.113.9",
        "203.0.113.0/24",
        "2001:db8::/32",
        "evil.example",
        "http://site.example/gate",
        "https://safe.example/x",
        "https://198.51.100.1/x",
        &hash,
        JA4,
    ]);
    let inside = ["10.0.0.1", "10.0.0.53"];
    let answers = r#"{"dns":{"query":"a.example","answers":["CDN.Evil.Example.","203.0.113.5","2001:0db8:0000:0000:0000:0000:0000:0001"]}}"#;
    for (row, expected) in [
        (
            row("connection", ["10.0.0.1", "203.0.113.9"], "", "{}"),
            vec!["203.0.113.9", "203.0.113.0/24"],
        ),
        (
            row("connection", ["203.0.113.1", "203.0.113.2"], "", "{}"),
            vec!["203.0.113.0/24"],
        ),
        (
            row("dns", inside, "a.example", answers),
            vec!["203.0.113.0/24", "2001:db8::/32", "evil.example"],
        ),
        (row("dns", inside, "notevil.example", "{}"), vec![]),
        (row("dns", inside, "safe.example", "{}"), vec![]),
        (
            row("http", inside, "site.example", r#"{"http":{"path":"/gate.php"}}"#),
            vec!["http://site.example/gate"],
        ),
        (
            row(
                "http",
                inside,
                "site.example",
                r#"{"http":{"path":"/","user_agent":"203.0.113.9"}}"#,
            ),
            vec![],
        ),
        (row("tls", inside, "site.example", "{}"), vec![]),
        (
            row(
                "tls",
                inside,
                "safe.example",
                &format!(r#"{{"tls":{{"ja4":"{JA4}"}}}}"#),
            ),
            vec!["https://safe.example/x?", JA4],
        ),
        (
            row("tls", ["10.0.0.1", "198.51.100.1"], "", "{}"),
            vec!["https://198.51.100.1/x?"],
        ),
        (
            row(
                "file",
                inside,
                "",
                &format!(r#"{{"file":{{"sha256":"{hash}"}}}}"#),
            ),
            vec![hash.as_str()],
        ),
    ] {
        assert_eq!(matched(&list, &row), expected, "{row:?}");
    }
}

#[test]
fn tally_lists_the_other_end_and_says_when_it_leaves_hosts_out() {
    let (list, mut tally) = (list(&["203.0.113.9"]), Tally::default());
    let found = Match {
        place: 0,
        is_only_host: false,
    };
    for number in 0..=MAX_HOSTS as i64 {
        assert!(tally.sightings.values().all(|sighting| !sighting.has_more_hosts));
        let row = row(
            "connection",
            ["203.0.113.9", &format!("198.51.100.{number}")],
            "",
            "",
        );
        let time = Timestamp::from_second(number).unwrap();
        tally.add(&list, found, &row, 2, time..=time);
    }
    let sighting = &tally.sightings[&0];
    assert_eq!(
        (
            sighting.count,
            sighting.first.as_second(),
            sighting.last.as_second()
        ),
        (202, 0, 100)
    );
    assert_eq!(sighting.hosts.first().unwrap().to_string(), "198.51.100.0");
    assert!(sighting.has_more_hosts && sighting.hosts.len() == MAX_HOSTS);
}

#[test]
fn hunts_beyond_the_limits_are_refused() {
    let check = |rules: String| {
        let scope = Scope::default();
        RuleHunt { scope, rules }.check()
    };
    assert_eq!(check("alert a \\\n b\n".repeat(MAX_RULES)), Ok(()));
    assert!(
        check("alert\r".repeat(MAX_RULES + 1))
            .unwrap_err()
            .contains("more than 10000 rules")
    );
    assert!(
        check("#".repeat(MAX_RULES_BYTES + 1))
            .unwrap_err()
            .contains("8 MiB")
    );
    assert!(check("# alert\n".into()).unwrap_err().contains("no rule"));
    let mut hunt = IndicatorHunt {
        scope: Scope::default(),
        indicators: vec!["a.example".parse().unwrap(); MAX_INDICATORS],
    };
    assert!(hunt.check().is_ok());
    hunt.scope.taps.push(String::new());
    assert!(hunt.check().unwrap_err().contains("name of a tap"));
    hunt.indicators.push(hunt.indicators[0].clone());
    assert!(hunt.check().unwrap_err().contains("split it"));
}

#[test]
fn each_name_without_a_sensor_is_a_problem() {
    let names = |names: [&str; 2]| names.map(String::from).into();
    let scope = Scope {
        taps: names(["office", "ofice"]),
        nodes: names(["a", "b"]),
        ..Scope::default()
    };
    assert_eq!(
        scope.unknown_names(&[("office", "a")]),
        [
            "no sensor of the tap ofice was searched",
            "no sensor on the node b was searched"
        ]
    );
}
