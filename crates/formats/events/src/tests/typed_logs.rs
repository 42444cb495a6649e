//! Fields of alerts and of the eight logs of Zeek that have a type of their own.

use super::*;

fn body(log: &str, fields: &str) -> Value {
    let mut observation = normalize(&mut Format::zeek(log), zeek_line(fields)).unwrap();
    let type_ = observation["observation_type"].as_str().unwrap().to_owned();
    observation["details"][type_].take()
}

#[test]
fn zeek_fields_appear_under_their_documented_names() {
    for (log, fields, expected) in [
        (
            "conn",
            r#""tunnel_parents":["C2"]"#,
            json!({"tunnel_parents": ["C2"]}),
        ),
        (
            "http",
            r#""orig_fuids":["F1"],"resp_fuids":["F2"]"#,
            json!({"request_file_ids": ["F1"], "response_file_ids": ["F2"]}),
        ),
        (
            "ssl",
            r#""last_alert":"unknown_ca","client_cert_chain_fps":["ab"]"#,
            json!({"last_alert": "unknown_ca", "client_certificate_fingerprints": ["ab"]}),
        ),
        ("ssl", r#""client_cert_chain_fps":[],"last_alert":7"#, json!({})),
        (
            "files",
            r#""fuid":"F1","is_orig":true,"missing_bytes":3,"timedout":false"#,
            json!({"file_id": "F1", "from_source": true, "missing_bytes": 3, "timed_out": false, "truncated": true}),
        ),
        (
            "notice",
            r#""note":"N","sub":"CN=a /?token=s3cr3t""#,
            json!({"name": "N", "detail": "CN=a /?token=[redacted]"}),
        ),
        (
            "weird",
            r#""name":"w","addl":"password=s3cr3t""#,
            json!({"name": "w", "detail": "password=[redacted]"}),
        ),
    ] {
        assert_eq!(body(log, fields), expected);
    }
}

#[test]
fn connect_keeps_its_target_without_credentials() {
    let target =
        |method, uri| body("http", &format!(r#""method":"{method}","uri":"{uri}""#))["connect_target"].take();
    assert_eq!(target("CONNECT", "a.example:443"), "a.example:443");
    assert_eq!(
        target("CONNECT", "user:s3cr3t@[fd77::1]:443?s3cr3t"),
        "[fd77::1]:443"
    );
    assert_eq!(target("GET", "a.example:443"), Value::Null);
}

#[test]
fn file_that_timed_out_or_has_gaps_has_no_hash() {
    let hash = |state| {
        body(
            "files",
            &format!(r#""fuid":"F1","seen_bytes":8000,"md5":"ab",{state}"#),
        )["md5"]
            .take()
    };
    assert_eq!(hash(r#""timedout":false,"missing_bytes":0"#), "ab");
    assert_eq!(hash(r#""timedout":true"#), Value::Null);
    assert_eq!(hash(r#""missing_bytes":1"#), Value::Null);
}

#[test]
fn record_from_before_the_first_packet_gets_the_time_of_reading() {
    let mut format = Format::zeek("notice");
    format.read_header(b"#fields\tts\tnote\n");
    for line in [
        r#"{"ts":0.0,"note":"N"}"#,
        r#"{"ts":0,"note":"N"}"#,
        r#"{"ts":"1970-01-01T00:00:00.000000Z","note":"N"}"#,
        "0.000000\tN",
    ] {
        assert_eq!(
            normalize(&mut format, line).expect(line)["event_time"],
            json!(NOW)
        );
    }
}

#[test]
fn zeek_names_sctp_as_suricata_does() {
    for (number, name) in [(132, "sctp"), (253, "253")] {
        let line = zeek_line(&format!(r#""proto":"unknown_transport","ip_proto":{number}"#));
        assert_eq!(
            normalize(&mut Format::zeek("conn"), line).unwrap()["flow"]["protocol"],
            name
        );
    }
}

fn metadata(given: &Value) -> Value {
    let alert = alert_with(
        r#""signature_id""#,
        &format!(r#""metadata":{given},"signature_id""#),
    );
    alert.unwrap()["details"]["signature"]["metadata"].take()
}

#[test]
fn alert_keeps_the_metadata_of_its_rule() {
    let alerts = lines("eve/protocols.json");
    let signature = |line| normalize(&mut Format::Eve, line).unwrap()["details"]["signature"].take();
    assert_eq!(
        signature(&alerts[0])["metadata"],
        json!({"created_at": ["2021_12_10"], "cve": ["CVE_2021_45046", "CVE_2021_44228"], "mitre_technique_id": ["T1190"]})
    );
    assert_eq!(signature(&alerts[1]).get("metadata"), None);
}

#[test]
fn invalid_metadata_never_hides_an_alert() {
    assert_eq!(metadata(&json!(7)), Value::Null);
    assert_eq!(metadata(&json!({"a": {}, "cve": ["1"]})), json!({"cve": ["1"]}));
}

#[test]
fn large_metadata_is_bounded_and_keeps_cve_and_mitre() {
    let mut given: Value = (0..100)
        .map(|n| (format!("a{n}"), json!(vec!["x".repeat(300); 40])))
        .collect();
    given["cve"] = json!(["CVE_2021_44228"]);
    given["mitre_tactic_id"] = json!(["TA0001"]);
    let kept = metadata(&given);
    assert_eq!(
        (&kept["cve"], &kept["mitre_tactic_id"]),
        (&given["cve"], &given["mitre_tactic_id"])
    );
    assert!(kept.to_string().len() <= 2100, "{kept}");
}
