//! Any bytes as a response of Relay, and as lines of Hubble and Suricata: every job that policies make of them is valid.
//! The same bytes as further logs and as reporter.log give bounded results, and so do they as the text of a rule.
#![no_main]

use libfuzzer_sys::fuzz_target;
use serde_json::json;
use trawl_events::details::Details;
use trawl_events::event::Event;
use trawl_events::hubble::{Message, parse_line};
use trawl_events::{Diagnostic, Format, Normalized, Normalizer, Origin, Retained, Subject};
use trawl_policy::orders::{NumberedOrder, Poll};
use trawl_policy::{Engine, Outcome, Policy, ResolvedTap, file};

fn policy(name: &str, trigger: serde_json::Value) -> Policy {
    let spec = json!({
        "tapRef": {"name": "t"}, "armed": true, "trigger": trigger, "rateLimit": {"maxCapturesPerHour": 3, "cooldown": "1m"},
        "capture": {"duration": "1s", "maxSize": "1Mi", "filterTemplate": "host {{source.ip}} and host {{destination.ip}}"},
    });
    let object = trawl_api::CapturePolicy::new(name, serde_json::from_value(spec).unwrap());
    Policy::new(&object, Ok(ResolvedTap::on_node("t", "n"))).unwrap()
}

fn check_extra_logs(bytes: &[u8], sensitive: bool) {
    let logs = Some(vec!["*".into()]);
    let mut normalizer = Normalizer::new(Origin::local("t", "n")).retaining(Retained { logs, sensitive });
    let zeek = ["ftp", "intel", "own", "reporter", "capture_loss"].map(Format::zeek);
    for mut format in zeek.into_iter().chain([Format::Eve]) {
        for line in bytes.split(|byte| *byte == b'\n') {
            match normalizer.normalize(&mut format, line, jiff::Timestamp::MAX) {
                Ok(Normalized::Observation(found)) => {
                    assert!(json!(found).to_string().len() < 20 << 10);
                    assert!(json!(found.typed_details()).to_string().len() < 20 << 10);
                }
                Ok(Normalized::Diagnostic(Diagnostic {
                    subject: Subject::Script(place) | Subject::InputLine(place),
                    ..
                })) => {
                    assert!(!place.path.as_str().contains(char::is_control));
                }
                _ => {}
            }
        }
    }
    assert!(normalizer.counters.damaged <= normalizer.counters.malformed);
}

fn check_references(rule: &str) {
    let record = json!({
        "timestamp": "2026-08-29T11:59:30Z", "event_type": "alert", "src_ip": "192.0.2.1", "dest_ip": "192.0.2.2",
        "alert": {"signature_id": 1, "severity": 1, "rule": rule},
    });
    let (mut normalizer, line) = (Normalizer::new(Origin::local("t", "n")), record.to_string());
    let Ok(Normalized::Observation(found)) =
        normalizer.normalize(&mut Format::Eve, line.as_bytes(), jiff::Timestamp::MAX)
    else {
        panic!("the text of a rule costs no alert");
    };
    let Details::Signature(alert) = found.details else {
        panic!("it is an alert");
    };
    let references = alert.references.unwrap_or_default();
    let texts: Vec<&str> = references.iter().map(|text| text.as_str()).collect();
    assert!(texts.len() <= 32 && texts.concat().len() <= 1024);
    assert!(
        texts
            .iter()
            .all(|text| text.contains(',') && !text.contains(char::is_control))
    );
}

fuzz_target!(|bytes: &[u8]| {
    check_references(&String::from_utf8_lossy(bytes));
    check_extra_logs(bytes, false);
    check_extra_logs(bytes, true);
    let _ = serde_json::from_slice::<Poll>(bytes);
    let _ = serde_json::from_slice::<trawl_lifecycle::tap::relay::Report>(bytes);
    let _ = serde_json::from_slice::<Vec<NumberedOrder>>(bytes);
    let _ = serde_json::from_slice(bytes)
        .map(|document| file::policies(vec![document], &ResolvedTap::on_node("t", "n")));
    let (mut engine, now) = (Engine::default(), jiff::Timestamp::constant(1_700_000_000, 0));
    engine.set_policies([
        policy("a", json!({"type": "SuricataAlert", "suricataAlert": {"severities": [1, 2, 3, 4]}})),
        policy("d", json!({"type": "HubbleDrop", "hubbleDrop": {"reasons": ["133"], "threshold": {"count": 1, "window": "1s"}}})),
    ]);
    let mut normalizer = Normalizer::new(Origin::local("t", "n"));
    let lines = bytes.split(|byte| *byte == b'\n').filter_map(|line| {
        match (
            parse_line(line),
            normalizer.normalize(&mut Format::Eve, line, now),
        ) {
            (Some(Ok(Message::Drop(event))), _) => Some(*event),
            (_, Ok(Normalized::Observation(alert))) => Event::from_observation(alert),
            _ => None,
        }
    });
    for event in lines.chain(trawl_hubble::flow::decode(bytes, now)) {
        for (_, outcome) in engine.evaluate(&event, now).unwrap_or_default() {
            if let Outcome::Created(job) = outcome {
                assert_eq!(job.spec.filter.unwrap().split(' ').count(), 5);
                assert!(trawl_api::validation::is_subdomain(&job.metadata.name.unwrap()));
            }
        }
    }
});
