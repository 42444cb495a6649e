//! Laws of the parsers, on recorded logs. Every observation is checked by an independent validator of JSON Schemas.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use jiff::{SignedDuration, Timestamp};
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::duplicates::{DuplicateDetector, MAX_ENTRIES};
use crate::observation::{Source, SourceKind, Tap, Target};
use crate::*;

mod alerts;
mod duplicates;
mod extra_logs;
mod health;
mod protocols;
mod references;
mod typed_logs;

const NOW: Timestamp = Timestamp::constant(1_800_000_000, 0);
const LOGS: [&str; 8] = ["conn", "dns", "http", "ssl", "x509", "files", "notice", "weird"];

fn data(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/data")
        .join(path)
}

fn lines(path: &str) -> Vec<String> {
    fs::read_to_string(data(path))
        .unwrap()
        .lines()
        .map(str::to_owned)
        .collect()
}

fn normalizer() -> Normalizer {
    Normalizer::new(Origin {
        source: Source {
            kind: SourceKind::Zeek,
            version: Some("8.0.8".into()),
        },
        tap: Tap {
            namespace: "trawl-system".into(),
            name: "mirror".into(),
            uid: "1234".into(),
        },
        target: Target {
            node: "node".into(),
            interface: "eth1".into(),
        },
    })
}

fn conforms(value: &Value) -> Result<(), String> {
    static SCHEMA: LazyLock<(boon::Schemas, boon::SchemaIndex)> = LazyLock::new(|| {
        let (mut schemas, mut compiler) = (boon::Schemas::new(), boon::Compiler::new());
        compiler.enable_format_assertions();
        compiler
            .add_resource("urn:observation", Observation::schema())
            .unwrap();
        let index = compiler.compile("urn:observation", &mut schemas).unwrap();
        (schemas, index)
    });
    SCHEMA
        .0
        .validate(value, SCHEMA.1)
        .map_err(|error| format!("{error:#}"))
}

/// An observation, packets and drops of statistics, or null for a header.
fn normalize(format: &mut Format, line: impl AsRef<[u8]>) -> Result<Value, Rejection> {
    normalize_with(normalizer(), format, line)
}

fn normalize_with(
    mut normalizer: Normalizer,
    format: &mut Format,
    line: impl AsRef<[u8]>,
) -> Result<Value, Rejection> {
    Ok(match normalizer.normalize(format, line.as_ref(), NOW)? {
        Normalized::Observation(observation) => {
            let value = json!(observation);
            conforms(&value).unwrap();
            assert_eq!(
                serde_json::from_value::<Observation>(value.clone()).unwrap(),
                observation
            );
            value
        }
        Normalized::Statistics(statistics) => json!([statistics.packets, statistics.drops]),
        Normalized::CaptureLoss { gaps, acks } => json!({"gaps": gaps, "acks": acks}),
        Normalized::Diagnostic(diagnostic) => json!(diagnostic.phrase),
        Normalized::Header => Value::Null,
    })
}

fn zeek(directory: &str, log: &str) -> Vec<Value> {
    let mut format = Format::zeek(log);
    let records = lines(&format!("zeek/{directory}/{log}.log")).into_iter();
    records
        .map(|line| normalize(&mut format, &line).expect(&line))
        .filter(|v| !v.is_null())
        .collect()
}

/// A record of Zeek about one connection, with these further fields.
fn zeek_line(fields: &str) -> String {
    let id = r#""id.orig_h":"10.77.0.10","id.orig_p":40001,"id.resp_h":"10.77.0.20","id.resp_p":80"#;
    format!(r#"{{"ts":1797519945.5,"uid":"C1",{id},{fields}}}"#)
}

fn alert_with(old: &str, new: &str) -> Result<Value, Rejection> {
    let line = &lines("eve/eve.json")[0];
    assert!(line.contains(old));
    normalize(&mut Format::Eve, line.replacen(old, new, 1))
}

fn alert() -> Observation {
    serde_json::from_value(alert_with("", "").unwrap()).unwrap()
}

#[test]
fn published_schema_is_up_to_date() {
    let published = fs::read(data("../../../../../docs/observation.schema.json")).unwrap();
    assert_eq!(
        serde_json::from_slice::<Value>(&published).unwrap(),
        Observation::schema(),
        "run: just generate"
    );
}

#[test]
fn schema_and_validation_refuse_the_same_observations() {
    for (pointer, value) in [
        ("/id", json!("1")),
        ("/schema_version", json!("trawl.observation/v2")),
        ("/observation_type", json!("dns")),
        ("/details", json!({})),
        ("/details/signature/severity", json!(0)),
        ("/flow", Value::Null),
        ("/flow/source/port", json!(0)),
        ("/event_time", json!("yesterday")),
    ] {
        let mut changed = json!(alert());
        *changed.pointer_mut(pointer).unwrap() = value;
        assert!(conforms(&changed).is_err(), "{pointer}");
        assert!(
            !serde_json::from_value::<Observation>(changed).is_ok_and(|o| o.validate().is_ok()),
            "{pointer}"
        );
    }
    let mut extended = json!(alert());
    extended["flow"]["payload"] = json!("");
    assert!(conforms(&extended).is_err());
}

#[test]
fn every_recorded_eve_line_has_its_documented_outcome() {
    use Rejection::{Field, Syntax, Unsupported};
    let time = Ok(("/event_time", json!("2026-08-29T11:59:30.123456Z")));
    let expected = [
        Ok(("/flow/community_id", json!("1:LQU9qZlK+B5F3KDmev6m5PMibrg="))),
        Ok((
            "/details/signature/category",
            json!("A Network Trojan was detected"),
        )),
        time.clone(),
        time.clone(),
        time,
        Err(Field("timestamp")),
        Ok(("/flow/source", json!({"ip": "2001:db8::1", "port": 44321}))),
        Ok(("/flow/protocol", json!("icmp6"))),
        Ok(("/flow/vlan", json!(100))),
        Ok(("/details/signature/severity", json!(7))),
        Ok(("/details/signature/category", json!(""))),
        Err(Field("alert")),
        Err(Syntax),
        Ok(("/details/signature/rule_id", json!(2_019_401))),
        Err(Syntax),
        Err(Unsupported),
        Ok(("", json!([918_273, 42]))),
        Ok(("", json!([918_300, null]))),
        Err(Field("timestamp")),
        Ok((
            "/details/log",
            json!({"name": "alert", "fields": {"alert": {
                "signature_id": 2_100_527, "rev": 8, "signature": "same source and destination",
                "category": "Potentially Bad Traffic", "severity": 2,
            }}}),
        )),
    ];
    let mut counting = normalizer();
    for (line, expected) in lines("eve/eve.json").iter().zip(expected) {
        let found = normalize(&mut Format::Eve, line);
        match expected {
            Ok((pointer, value)) => assert_eq!(found.unwrap().pointer(pointer), Some(&value), "{line}"),
            Err(rejection) => assert_eq!(found, Err(rejection), "{line}"),
        }
        let _ = counting.normalize(&mut Format::Eve, line.as_bytes(), NOW);
    }
    let c = counting.counters;
    assert_eq!(
        (c.accepted, c.unsupported, c.malformed, c.duplicates),
        (14, 1, 6, 8)
    );
    assert_eq!(c.by_severity, [1, 9, 0, 0, 1]);
}

#[test]
fn duplicate_keys_are_rejected_only_when_they_are_ambiguous() {
    assert!(alert_with("{", r#"{"proto":"TCP","flow_id":1,"http":{},"http":1,"#).is_ok());
    assert_eq!(
        alert_with("{", r#"{"src_ip":"10.0.0.1","#),
        Err(Rejection::Field("src_ip"))
    );
    assert_eq!(
        alert_with("{", r#"{"pro\u0074o":"UDP","#),
        Err(Rejection::Field("proto"))
    );
}

#[test]
fn hostile_text_is_cleaned_and_never_hides_an_alert() {
    let message = |alert: Value| {
        alert["details"]["signature"]["message"]
            .as_str()
            .unwrap()
            .to_owned()
    };
    assert_eq!(
        message(alert_with("LOCAL", &"ä".repeat(9000)).unwrap()),
        "ä".repeat(256)
    );
    assert!(message(alert_with("LOCAL", r"\u001b[2J\n").unwrap()).starts_with(" [2J  susp"));
    let mut line = lines("eve/eve.json").remove(0).into_bytes();
    let at = line.windows(5).position(|w| w == b"LOCAL").unwrap();
    line[at] = 0xff;
    assert!(message(normalize(&mut Format::Eve, line).unwrap()).starts_with("\u{fffd}OCAL"));
}

#[test]
fn alert_names_the_host_of_its_transaction() {
    for context in [
        r#""http":{"hostname":"a.example"}"#,
        r#""tls":{"sni":"a.example"}"#,
        r#""dns":{"query":[{"rrname":"a.example"}]}"#,
        r#""dns":{"queries":[{"rrname":"a.example"}]}"#,
    ] {
        assert_eq!(
            alert_with("{", &format!("{{{context},")).unwrap()["details"]["signature"]["host"],
            "a.example"
        );
    }
}

#[test]
fn anomaly_without_addresses_is_a_weird() {
    let line = r#"{"timestamp":"2026-08-29T11:59:30.1+0000","event_type":"anomaly","src_ip":"",
        "anomaly":{"type":"decode","event":"decoder.ipv4.trunc_pkt"}}"#;
    let details = &normalize(&mut Format::Eve, line).unwrap()["details"];
    assert_eq!(
        details,
        &json!({"weird": {"name": "decoder.ipv4.trunc_pkt", "layer": "decode"}})
    );
}

#[test]
fn records_of_frames_without_addresses_conform_and_are_only_archived() {
    let mut alerts = 0;
    for line in [lines("eve/suricata8-stp.json"), lines("eve/damaged-frames.json")].concat() {
        let found: Observation = serde_json::from_value(normalize(&mut Format::Eve, &line).unwrap()).unwrap();
        if AddresslessAlert::of(&found).is_some() {
            alerts += 1;
            assert_eq!(event::Event::from_addressless(&found).unwrap().flow, None);
            assert_eq!(event::Event::from_observation(found), None);
        }
    }
    assert_eq!(alerts, 18);
}

#[test]
fn http_keeps_only_the_path() {
    for (target, path) in [
        ("/a?token=s", Some("/a")),
        ("/a;jsessionid=s", Some("/a")),
        ("/a?next=http://b/c", Some("/a")),
        ("http://user:s@host/a#s", Some("/a")),
        ("http://host?s/s", None),
        ("user:s@host:443", None),
    ] {
        assert_eq!(text::http_path(target), path.map(Into::into), "{target}");
    }
    assert!(!json!(zeek("json-epoch", "http")).to_string().contains("s3cr3t"));
}

#[test]
fn zeek_formats_and_time_stamps_give_the_same_observations() {
    let formats = [
        ("tsv", &LOGS[..]),
        ("json-iso", &LOGS),
        ("json-millis", &["conn", "dns", "notice", "weird"]),
    ];
    // Separate processes recorded the same packets, so identifiers and microseconds differ.
    let comparable = |mut observation: Value| {
        let time: Timestamp = observation["event_time"]
            .take()
            .as_str()
            .unwrap()
            .parse()
            .unwrap();
        for pointer in [
            "/id",
            "/flow/zeek_uid",
            "/details/file/file_id",
            "/details/http/response_file_ids",
            "/details/connection/duration_seconds",
        ] {
            observation.pointer_mut(pointer).map(Value::take);
        }
        (time.as_millisecond(), observation)
    };
    for (directory, logs) in formats {
        for log in logs {
            let expected = comparable(zeek("json-epoch", log).remove(0));
            assert_eq!(
                comparable(zeek(directory, log).remove(0)),
                expected,
                "{directory}/{log}"
            );
        }
    }
}

#[test]
fn zeek_connections_have_ports_only_where_packets_do() {
    let mut protocols = std::collections::BTreeSet::new();
    for connection in zeek("json-epoch", "conn") {
        let protocol = connection["flow"]["protocol"].as_str().unwrap().to_owned();
        let has_port = connection["flow"]["source"].get("port").is_some();
        assert_eq!(has_port, protocol == "tcp" || protocol == "udp", "{connection}");
        protocols.insert(protocol);
    }
    assert!(
        protocols.contains("icmp") && protocols.contains("icmp6"),
        "{protocols:?}"
    );
    let tags: Value = zeek("json-vlan", "conn")
        .iter()
        .map(|c| c["flow"]["vlan"].clone())
        .collect();
    assert_eq!(tags, json!([100, 200, 201, null]));
}

#[test]
fn zeek_statistics_come_from_stats_and_not_from_capture_loss() {
    assert_eq!(zeek("tsv", "stats")[..2], [json!([0, 0]), json!([528, 0])]);
    let loss = &lines("zeek/json-epoch/capture_loss.log")[0];
    assert_eq!(
        normalize(&mut Format::zeek("capture_loss"), loss),
        Ok(json!({"gaps": 0, "acks": 145}))
    );
}

#[test]
fn hash_of_a_partial_file_is_left_out() {
    let whole = &lines("zeek/json-epoch/files.log")[0];
    let hash =
        |line: &str| normalize(&mut Format::zeek("files"), line).unwrap()["details"]["file"]["md5"].take();
    assert!(hash(whole).is_string());
    assert!(hash(&whole.replace(r#""seen_bytes":20000"#, r#""seen_bytes":9"#)).is_null());
}

#[test]
fn tsv_row_needs_its_header_and_a_valid_time() {
    let mut format = Format::zeek("weird");
    assert_eq!(normalize(&mut format, "1.5\tx"), Err(Rejection::Syntax));
    format.read_header(b"#path\tweird\n#fields\tts\tname\n1.0\tcut of");
    assert_eq!(
        normalize(&mut format, "1.5\tx").unwrap()["event_time"],
        "1970-01-01T00:00:01.5Z"
    );
    assert_eq!(normalize(&mut format, "1.5\tx\ty"), Err(Rejection::Syntax));
    let mut name_first = Format::zeek("weird");
    name_first.read_header(b"#fields\tname\tts\n");
    assert!(normalize(&mut name_first, "{x\t1.5").is_ok());
    for time in ["-1.5", "NaN", "inf", "1e300", "-", ""] {
        assert_eq!(
            normalize(&mut format, format!("{time}\tx")),
            Err(Rejection::Field("ts")),
            "{time}"
        );
    }
}

#[test]
fn id_depends_on_record_tap_and_node_alone() {
    let (mut other_tap, mut other_node, mut upgraded) = (normalizer(), normalizer(), normalizer());
    other_tap.origin.tap.uid = "5678".into();
    other_node.origin.target.node = "other".into();
    upgraded.origin.source.version = None;
    let id = normalizer().id(b"a");
    assert_eq!(id, upgraded.id(b"a"));
    assert!(![upgraded.id(b"b"), other_tap.id(b"a"), other_node.id(b"a")].contains(&id));
}

#[test]
fn duplicates_are_at_most_a_millisecond_apart_in_either_direction() {
    for (event_micros, read_millis, expected) in [
        (1000, 1000, true),
        (-1000, 0, true),
        (1001, 0, false),
        (0, 1001, false),
    ] {
        let (mut detector, mut observation) = (DuplicateDetector::default(), alert());
        assert!(!detector.is_duplicate(&observation));
        let flow = observation.flow.as_mut().unwrap();
        std::mem::swap(&mut flow.source, &mut flow.destination);
        observation.event_time += SignedDuration::from_micros(event_micros);
        observation.observed_at += SignedDuration::from_millis(read_millis);
        assert_eq!(
            detector.is_duplicate(&observation),
            expected,
            "{event_micros} {read_millis}"
        );
    }
}

#[test]
fn flood_of_flows_does_not_grow_the_duplicate_table() {
    let (mut detector, mut observation) = (DuplicateDetector::default(), alert());
    for n in 0..150_000u32 {
        observation.flow.as_mut().unwrap().source.ip = std::net::IpAddr::from(n.to_be_bytes()).into();
        assert!(!detector.is_duplicate(&observation) && detector.entries() <= MAX_ENTRIES);
    }
}

proptest! {
    #[test]
    fn damaged_record_is_rejected_or_conforms_to_the_schema(
        log in prop::sample::select(&LOGS[..]),
        damage in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..3),
    ) {
        let files = [(Format::zeek(log), format!("zeek/json-iso/{log}.log")), (Format::Eve, "eve/eve.json".into())];
        for (mut format, path) in files {
            let mut line = lines(&path).remove(0).into_bytes();
            for (at, byte) in &damage {
                *at.get_mut(&mut line) = *byte;
            }
            let _ = normalize(&mut format, line);
        }
    }
}
