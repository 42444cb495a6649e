use proptest::prelude::*;

use super::*;

const NOW: Timestamp = Timestamp::constant(1_800_000_000, 0);

fn typed(values: &[(&str, &str)]) -> Result<Filter, InvalidRequest> {
    let mut filter = Filter::default();
    values
        .iter()
        .try_for_each(|(parameter, text)| filter.add_typed(parameter, text))?;
    filter.check(NOW).map(|()| filter)
}

#[test]
fn reads_values_as_reports_and_tables_have_them() {
    let hash = "ab".repeat(32);
    for (parameter, texts, meant) in [
        (
            "name",
            "a.example|A.Example. |a[.]example|*.a.example|.a.example|hxxp://a[.]example/x?y|a.example:8080|me@a.example|“a.example”|[a.example]|a dot example|a .example|a.example (C2)",
            "a name in a.example",
        ),
        (
            "name",
            "a.example, b.example|a.example b[.]example|a.example,b.example,|\"a.example\";\"b.example\"|a.example OR b.example",
            "a name in a.example or b.example",
        ),
        ("name", "a,b|a b", "a name in a or b"),
        ("name", "Bücher.example", "a name in xn--bcher-kva.example"),
        ("name", "cdn*.example", "a name in cdn*.example"),
        (
            "address",
            "192.0.2.7|192.0.2[.]7|192.0.2.7,| 192.0.2.7.|hxxp://192.0.2[.]7/x|::ffff:192.0.2.7|[192.0.2.7]",
            "address 192.0.2.7",
        ),
        (
            "address",
            "192.0.2.7:9000|192.0.2[.]7[:]9000|http://192.0.2.7:9000/",
            "address 192.0.2.7:9000",
        ),
        ("address", "[2001:DB8::1]:443", "address [2001:db8::1]:443"),
        (
            "address",
            "192.0.2.*|192.0.2.7/24|192.0.2.0-255|192.0.2.0 – 192.0.2.255",
            "address 192.0.2.0/24",
        ),
        ("address", "10.*|10.*.*.*", "address 10.0.0.0/8"),
        (
            "address",
            "192.0.2.1 192.0.2.2|192.0.2.1,\n192.0.2.2|192.0.2.1-2",
            "address 192.0.2.1 or 192.0.2.2",
        ),
        (
            "address",
            "tcp 192.0.2.1:1 -> [::2]:2|tcp 192.0.2.1:1 -> [::2]:2 on office/sensor-1|tcp 192.0.2.1:1 -> [::2]:2 on -/Node|tcp 192.0.2.1:1 (shop/db-0) → [::2]:2",
            "address 192.0.2.1:1 and with peer [::2]:2",
        ),
        ("port", "443|443,|:443|443/tcp|tcp 443|TCP/443", "port 443"),
        ("port", "9000-9001, 53|9000 – 9001 53", "port 9000-9001 or 53"),
        (
            "rule",
            "7|sid:7;|gid:1; sid:7; rev:3;|[1:7:3]|rule 7,|1:7",
            "rule 7",
        ),
        (
            "url",
            "a.example/x,b.example/|\"http://a.example/x\",\"http://b.example/\"",
            "a URL that begins with http://a.example/x or http://b.example/",
        ),
        ("severity", "1|severity 1:", "severity 1"),
        ("tap", "office/sensor-1", "tap office and with node sensor-1"),
        ("pod", "(shop/db-0)", "pod shop/db-0"),
        (
            "message",
            "Bad Thing|\"Bad Thing\"|*Bad Thing*|sweep of 254 addresses; the first: rule 7, severity 2: Bad Thing|rule 7, severity 2: Bad Thing...",
            "a message that has Bad Thing",
        ),
        (
            "url",
            "a.example/x|hxxp://a[.]example:80/x?y=1|<http://a.example/x>|hxxp://a.example/x.|GET a.example/x -> 404",
            "a URL that begins with http://a.example/x",
        ),
        (
            "url",
            "hxxps://a(.)example/x",
            "a URL that begins with https://a.example/x (or any TLS to a.example)",
        ),
        (
            "url",
            "http://a.example/x,y,http://b.example/",
            "a URL that begins with http://a.example/x,y or http://b.example/",
        ),
        (
            "hash",
            &format!("SHA-256 {hash}|sha256:{}", hash.to_uppercase()),
            &format!("hash {hash}"),
        ),
        (
            "ja4",
            "JA4=T13D1516H2_8DAAF6152771_E5627EFA2AB1",
            "JA4 t13d1516h2_8daaf6152771_e5627efa2ab1",
        ),
        (
            "community_id",
            "\"1:LQU9qZlK+B5F3KDmev6m5PMibrg=\"|LQU9qZlK+B5F3KDmev6m5PMibrg",
            "community ID 1:LQU9qZlK+B5F3KDmev6m5PMibrg=",
        ),
        ("id", "5F0C9a…", "an ID that begins with 5f0c9a"),
    ] {
        for text in texts.split('|') {
            let words = typed(&[(parameter, text)]).map(|filter| describe(&filter));
            assert_eq!(
                words,
                Ok(format!("all records with {meant}, of all time")),
                "{text}"
            );
        }
    }
}

#[test]
fn refuses_what_can_match_nothing() {
    let (md5, many) = (
        "a".repeat(32),
        Vec::from_iter((1..18).map(|n| n.to_string())).join(","),
    );
    for values in [
        &[("address", "example.com")][..],
        &[("address", "192.0.2.1 OR *")],
        &[("address", "192.0.2.9-3")],
        &[("address", "192.*.2.1")],
        &[("address", "192.0.2.1:0")],
        &[("address", ",")],
        &[("rule", "2013504:7")],
        &[("type", "tls"), ("url", "a.example/x")],
        &[("address", "192.0.2.1:1 -> 192.0.2.2:2 or port 53")],
        &[("address", "192.0.2.1 -> 192.0.2.2, 10.0.0.*")],
        &[("address", "not 192.0.2.1 -> 192.0.2.2")],
        &[("port", "0")],
        &[("port", "90-80")],
        &[("port", "https")],
        &[("port", &many)],
        &[("name", " ")],
        &[("name", &"a".repeat(5000))],
        &[("ja4", &md5)],
        &[("hash", "abc")],
        &[("community_id", "1:abc=")],
        &[("type", "dns"), ("rule", "7")],
        &[("type", "connection"), ("name", "a.example")],
        &[("type", "alert"), ("hash", &md5)],
        &[("exclude_rule", "7,8"), ("rule", "7")],
        &[("exclude_name", "example"), ("name", "a.example")],
        &[("exclude_address", "192.0.2.*"), ("address", "192.0.2.1:80")],
    ] {
        let refusal = typed(values).expect_err(&format!("{values:?}"));
        assert_eq!(refusal.parameter, values.last().unwrap().0);
    }
    let future = Filter {
        since: Some(Timestamp::MAX),
        ..Filter::default()
    };
    assert_eq!(future.check(NOW).unwrap_err().parameter, "since");
}

#[test]
fn longest_list_is_taken_and_has_a_next_page() {
    let names = Vec::from_iter((0..16).map(|number| format!("{number}[.]example"))).join(",");
    typed(&[("before", &format!("{NOW}_{:032}", 1))]).unwrap();
    assert_eq!(typed(&[("name", &names)]).unwrap().names.len(), 16);
    let hashes = Vec::from_iter((0..14).map(|number| format!("{number:064}"))).join(" ");
    typed(&[("hash", &hashes), ("before", &format!("{NOW}_{:032}", 1))]).unwrap();
}

#[test]
fn https_url_finds_the_handshakes_with_its_name_or_address() {
    use trawl_fixtures::observations::{SERVER, observation};
    let handshake = observation(1, NOW, serde_json::json!({"tls": {"server_name": "a.example"}}));
    let handshake = serde_json::from_value(handshake).unwrap();
    for (url, is_found) in [
        ("https://a.example/x", true),
        (&format!("https://{SERVER}/x"), true),
        ("https://192.0.2.222/x", false),
        ("http://a.example/x", false),
    ] {
        let predicate = typed(&[("url", url)]).unwrap().predicate();
        assert_eq!(
            predicate.matches(&crate::row::ObservationFields::new(&handshake)),
            is_found,
            "{url}"
        );
    }
}

proptest! {
    #[test]
    fn any_text_is_refused_or_survives_the_request(
        parameter in "address|port|name|url|message|rule|tap|ja4|id|before",
        text in r"(\PC|[-.*:/, \[\]]|\[\.\]|hxxps://|192\.0\.2|\\u\{1b\}|::){0,12}",
    ) {
        if let Ok(filter) = typed(&[(&parameter, &text)]) {
            filter.predicate();
            describe(&filter);
            let request = Request::Alerts { filter };
            prop_assert!(Request::parse(request.kind(), &request.query()).is_ok());
        }
    }
}
