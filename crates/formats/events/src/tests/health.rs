//! Records that tell what an analyzer misses.

use super::*;

fn read(mut format: Format, line: &str) -> Normalized {
    normalizer().normalize(&mut format, line.as_bytes(), NOW).unwrap()
}

fn blindness(line: &str) -> Blindness {
    match read(Format::Eve, line) {
        Normalized::Statistics(statistics) => statistics.blindness,
        other => panic!("{other:?}"),
    }
}

#[test]
fn suricata_7_shows_all_three_memory_caps() {
    let found = blindness(&lines("eve/memcaps.json")[0]);
    assert_eq!(
        [found.session_memcap, found.segment_memcap, found.flow_memcap],
        [1181, 1342, 3438].map(Some)
    );
    assert_eq!(
        [found.emergencies, found.tcp_sessions, found.defrag_memcap],
        [1, 673, 0].map(Some)
    );
}

#[test]
fn counters_of_suricata_8_count_once_and_absent_ones_are_none() {
    let line = r#"{"timestamp":"2026-08-29T11:59:30.1Z","event_type":"stats","stats":{"uptime":1,
        "flow":{"memcap":5,"get_used_failed":5},"defrag":{"max_trackers_reached":1,"max_frags_reached":2}}}"#;
    assert_eq!(
        blindness(line),
        Blindness {
            flow_memcap: Some(5),
            defrag_memcap: Some(3),
            ..Blindness::default()
        }
    );
}

#[test]
fn diagnostic_keeps_location_and_kind_and_no_values() {
    let report = |level: &str, message: &str| {
        let line = json!({"ts": 0.0, "level": format!("Reporter::{level}"), "message": message, "location": "a.zeek, line 9"});
        read(Format::zeek("reporter"), &line.to_string())
    };
    let subject = Subject::Script(Location {
        path: "a.zeek".into(),
        line: 9,
    });
    for (message, phrase) in [
        ("field value missing (c$ftp)", Some("field value missing")),
        ("no such index (t[s3cr3t])", Some("no such index")),
        ("bad record [id=[orig_h=10.0.0.1]]", None),
        ("bad name: s3cr3t", None),
        ("s3cr3t/Input::READER_ASCII: Init: cannot open s3cr3t", None),
        (&"x".repeat(9000), None),
    ] {
        for (level, is_error) in [("ERROR", true), ("WARNING", false)] {
            let expected = Diagnostic {
                is_error,
                phrase,
                subject: subject.clone(),
            };
            assert_eq!(report(level, message), Normalized::Diagnostic(expected));
        }
    }
    let info = br#"{"ts":0.0,"level":"Reporter::INFO","message":"x"}"#;
    let mut normalizer = Normalizer::new(Origin::local("t", "n"));
    let result = normalizer.normalize(&mut Format::zeek("reporter"), info, Timestamp::now());
    assert_eq!(result, Err(Rejection::Unsupported));
}
