//! Which flows are archived, and what the sensors are told about it.

use trawl_api::StoreUse;
use trawl_api::TapType::{MirrorInterface, NodeInterface};

use super::*;
use crate::archive::{ArchiveRequest, ArchivedEvent, requests};
use crate::orders::ArmedPolicies;

fn archiving(name: &str, spec: Value) -> CapturePolicy {
    object(ON_ALERTS, name, spec)
}

fn requested(engine: &mut Engine, event: &Event) -> Vec<ArchiveRequest> {
    let selected = engine.select(event).unwrap();
    requests(event, &selected, &engine.history)
}

#[test]
fn rate_limited_alert_is_archived_under_the_fingerprint_of_jobs() {
    let mut engine = engine_of(&[archiving("p", json!({"rateLimit": {"maxCapturesPerHour": 1}}))]);
    assert_eq!(jobs(&mut engine, &alert(0, json!({})), at(0)).len(), 1);
    let event = alert(1, json!({"src_ip": "10.0.0.3", "vlan": [5]}));
    let request = requested(&mut engine, &event).remove(0);
    assert_eq!(engine.evaluate(&event, at(1)).unwrap()[0].1.name(), "RateLimited");
    assert_eq!(request.fingerprint, trigger_snapshot(&event).fingerprint);
    assert_eq!(
        (request.rule_id, request.severity, request.max_flow_bytes),
        (7, 1, 4 << 20)
    );
    assert_eq!(
        (request.flow.unwrap().ports, request.vlans),
        (Some([1000, 443]), vec![5])
    );
    let stored: ArchivedEvent = serde_json::from_str(&request.description).unwrap();
    assert_eq!(
        (stored.id, stored.trigger),
        (request.id, trigger_snapshot(&event))
    );
}

#[test]
fn job_has_the_rule_and_the_archive_does_not_store_it_twice() {
    let rule = r#"alert tcp any any -> any any (content:"bot_id="; sid:7;)"#;
    let mut event = alert(0, json!({}));
    let trawl_events::event::EventKind::Alert { signature, .. } = &mut event.kind else {
        unreachable!()
    };
    signature.rule = Some(rule.into());
    let mut engine = engine_of(&[archiving("p", json!({"archiveFlows": false}))]);
    let job = jobs(&mut engine, &event, at(0)).remove(0);
    assert_eq!(json!(job)["spec"]["trigger"]["suricata"]["rule"], rule);
    let request = requested(&mut engine_of(&[archiving("p", json!({}))]), &event).remove(0);
    assert!(!request.description.contains("bot_id"));
}

#[test]
fn disarmed_other_and_opted_out_policies_archive_nothing() {
    for spec in [
        json!({"archiveFlows": false}),
        json!({"armed": false}),
        json!({"trigger": {"suricataAlert": {"severities": [3]}}}),
    ] {
        let mut engine = engine_of(&[archiving("p", spec.clone())]);
        assert_eq!(requested(&mut engine, &alert(0, json!({}))), [], "{spec}");
    }
}

#[test]
fn payload_never_gets_the_retention_of_a_header_policy() {
    let policy = |name, retention, snaplen| {
        archiving(
            name,
            json!({"retention": retention, "capture": {"snaplen": snaplen}}),
        )
    };
    let mut engine = engine_of(&[
        policy("a", "1h", 96),
        policy("b", "2h", 0),
        policy("c", "9h", 128),
        policy("d", "2h", 0),
    ]);
    let found = requested(&mut engine, &alert(0, json!({})));
    let terms = found
        .iter()
        .map(|request| (request.retention.as_secs() / 3600, request.snaplen));
    assert_eq!(Vec::from_iter(terms), [(2, 0), (9, 128)]);
}

#[test]
fn drops_are_archived_from_the_threshold_on() {
    let spec = json!({"trigger": {"hubbleDrop": {"threshold": {"count": 2, "window": "1m"}}}});
    let mut engine = engine(ON_DROPS, spec);
    let counts =
        [0, 1].map(|millis| requested(&mut engine, &drop_between(millis, "10.0.0.1", "10.0.0.2")).len());
    assert_eq!(counts, [0, 1]);
}

#[test]
fn archive_only_policy_creates_a_job_only_for_its_drill() {
    let mut policy = archiving("p", json!({"createJobs": false}));
    policy.metadata.annotations = Some([(trawl_api::names::DRILL_ANNOTATION.into(), "1".into())].into());
    let made_up = Event {
        drill: drill::pending(&policy).map(Into::into),
        ..alert(1, json!({}))
    };
    let mut engine = engine_of(&[policy]);
    for (event, expected) in [(alert(0, json!({})), (1, 0)), (made_up, (0, 1))] {
        assert_eq!(
            (
                requested(&mut engine, &event).len(),
                jobs(&mut engine, &event, at(1)).len()
            ),
            expected
        );
    }
    assert_eq!(engine.counts("p").decisions.archive_only, 1);
}

#[test]
fn sensors_get_archiving_policies_first_and_learn_of_omitted_ones() {
    let (plain, archives) = (
        archiving("a", json!({"archiveFlows": false})),
        archiving("z", json!({})),
    );
    let on_drops = object(ON_DROPS, "d", json!({}));
    let publish = |armed| {
        ArmedPolicies::new(
            armed,
            MirrorInterface,
            ArmedPolicies::default().defaults,
            Duration::ZERO,
        )
    };
    assert_eq!(publish(vec![&plain]).archive, None);
    assert!(publish(vec![&on_drops]).archive.is_some());
    let crowded = publish([vec![&plain; 2000], vec![&archives]].concat());
    assert!(crowded.policies.len() < 2000 && crowded.policies[0].spec.archives_flows());
    let cut = publish(vec![&archives; 2000]);
    assert_eq!(cut.policies.len() + cut.archive.unwrap().omitted_policies, 2000);
}

#[test]
fn odd_ports_and_protocols_are_named_as_on_the_wire() {
    for (changes, expected) in [
        (json!({"src_port": 0}), (6, Some([0, 443]))),
        (
            json!({"src_port": 0, "dest_port": 0, "flow": {"start": at(0)}}),
            (6, Some([0, 0])),
        ),
        (json!({"src_port": 0, "dest_port": 0}), (6, None)),
        (json!({"proto": "ICMP", "flow": {"start": at(0)}}), (1, None)),
        (json!({"proto": "Any"}), (0, None)),
    ] {
        let mut engine = engine_of(&[archiving("p", json!({}))]);
        let flow = requested(&mut engine, &alert(0, changes))[0].flow.unwrap();
        assert_eq!((flow.protocol, flow.ports), expected);
    }
}

#[test]
fn export_filter_keeps_the_frames_behind_a_forwarded_address() {
    for (forwarded, port) in [
        ("203.0.113.9", 1000),
        ("203.0.113.9", 0),
        ("10.0.0.2", 1000),
        ("2001:db8::9", 1000),
    ] {
        let event = alert(
            0,
            json!({"src_ip": forwarded, "src_port": port, "http": {"xff": forwarded}}),
        );
        let trawl_events::event::EventKind::Alert { signature, .. } = &event.kind else {
            panic!("no alert")
        };
        let text = flow_filter(event.flow.as_ref().unwrap(), Some(signature)).unwrap();
        let filter = trawl_filter::compile(&text).unwrap();
        let mut engine = engine_of(&[archiving("p", json!({}))]);
        let real = requested(&mut engine, &alert(0, json!({"src_port": port})))[0]
            .flow
            .unwrap();
        for frame in [real, real.reversed()]
            .map(|flow| flow.frames(&[]).unwrap())
            .concat()
        {
            assert!(filter.matches(&frame, frame.len() as u32), "{text}");
        }
    }
}

#[test]
fn flow_history_and_contexts_are_the_default_on_mirror_interfaces() {
    for (on_disk, tap, expected) in [
        (None, MirrorInterface, StoreUse::Optional),
        (Some(false), MirrorInterface, StoreUse::Off),
        (None, NodeInterface, StoreUse::Off),
        (Some(true), NodeInterface, StoreUse::Required),
    ] {
        let spec =
            json!({"flowHistoryOnDisk": on_disk, "trigger": {"suricataAlert": {"severities": [1, 2]}}});
        let published = ArmedPolicies::new(
            vec![&archiving("p", spec)],
            tap,
            Default::default(),
            Duration::ZERO,
        );
        let armed: ArmedPolicies = serde_json::from_value(json!(published)).unwrap();
        assert_eq!(armed.flow_history_use(), expected);
        let mut engine = Engine::default();
        engine.set_policies(armed.valid_policies(&ResolvedTap::on_node(TAP, NODE)));
        let contexts = [1, 2].map(|severity| {
            let event = alert(severity, json!({"alert": {"severity": severity}}));
            requested(&mut engine, &event)[0].context_of_each_host
        });
        assert_eq!(contexts, [expected != StoreUse::Off, false]);
    }
}

/// A sensor of 0.4.0 takes an absent field for false.
#[test]
fn published_policies_state_both_stores() {
    for (stated, expected) in [(None, true), (Some(false), false)] {
        let policy = archiving("p", json!({"archiveFlows": stated, "flowHistoryOnDisk": stated}));
        let armed = json!(ArmedPolicies::new(
            vec![&policy],
            MirrorInterface,
            Default::default(),
            Duration::ZERO
        ));
        let spec = &armed["policies"][0]["spec"];
        assert_eq!([&spec["archiveFlows"], &spec["flowHistoryOnDisk"]], [expected; 2]);
    }
}

#[test]
fn lowest_severity_captures_and_archives_every_lower_priority() {
    for priority in [5, 255] {
        let mut engine = engine_of(&[archiving(
            "p",
            json!({"trigger": {"suricataAlert": {"severities": [4]}}}),
        )]);
        let event = alert(0, json!({"alert": {"severity": priority}}));
        assert_eq!(requested(&mut engine, &event)[0].severity, 4);
        assert_eq!(trigger_snapshot(&event).suricata.unwrap().severity, 4);
        assert_eq!(jobs(&mut engine, &event, at(0)).len(), 1);
    }
}
