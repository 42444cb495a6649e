//! The window, the addresses and the interface of alerts.

use std::net::IpAddr;

use etherparse::PacketBuilder;

use super::*;

const OVERWRITTEN: &str = include_str!("../../../../formats/events/tests/data/eve/xff-overwrite.json");
const HOSTS: &str = "host {{source.ip}} and host {{destination.ip}}";

fn engine_with(capture: Value) -> Engine {
    let trigger = json!({"suricataAlert": {"severities": [1, 2, 3, 4], "categories": []}});
    engine(ON_ALERTS, json!({"trigger": trigger, "capture": capture}))
}

fn job(capture: Value, event: &Event) -> CaptureJob {
    jobs(&mut engine_with(capture), event, event.time).remove(0)
}

/// Whether the filter of the job selects a TCP segment between two ends, each written as `ADDRESS PORT`.
fn selects(job: &CaptureJob, from: &str, to: &str) -> bool {
    let [(source, from), (destination, to)] = [from, to].map(|end| {
        let (address, port) = end.split_once(' ').unwrap();
        (address.parse::<IpAddr>().unwrap(), port.parse().unwrap())
    });
    let (mut frame, ethernet) = (Vec::new(), PacketBuilder::ethernet2([2; 6], [4; 6]));
    let ip = match (source, destination) {
        (IpAddr::V4(source), IpAddr::V4(destination)) => {
            ethernet.ipv4(source.octets(), destination.octets(), 9)
        }
        (IpAddr::V6(source), IpAddr::V6(destination)) => {
            ethernet.ipv6(source.octets(), destination.octets(), 9)
        }
        _ => panic!("two families"),
    };
    ip.tcp(from, to, 1, 1).write(&mut frame, &[]).unwrap();
    let filter = trawl_filter::compile(job.spec.filter.as_ref().unwrap()).unwrap();
    filter.matches(&frame, frame.len() as u32)
}

/// An alert `age` milliseconds after the start of its flow.
fn of_flow(age: u64, source: &str) -> Event {
    alert(age, json!({"pkt_src": source, "flow": {"start": at(0)}}))
}

fn pre_trigger(capture: Value, event: &Event) -> String {
    job(capture, event).spec.pre_trigger.unwrap().to_string()
}

#[test]
fn late_alert_reaches_back_to_the_start_of_its_flow() {
    for (age, source, expected) in [
        (63_000, "stream (flow timeout)", "64s"),
        (604_700, "stream (flow timeout)", "606s"),
        (63_000, "shutdown flush", "64s"),
        (3_000, "stream (flow timeout)", "10s"),
        (200_000_000, "stream (flow timeout)", "86400s"),
        (63_000, "wire/pcap", "64s"),
    ] {
        assert_eq!(pre_trigger(json!({}), &of_flow(age, source)), expected);
    }
    let late = json!(
        job(json!({}), &of_flow(63_000, "stream (flow timeout)"))
            .spec
            .trigger
    );
    assert_eq!(
        [&late["suricata"]["late"], &late["suricata"]["flowStart"]],
        [&json!(true), &json!(at(0))]
    );
}

#[test]
fn whole_flow_reaches_back_to_the_start_of_any_flow() {
    let whole = || json!({"wholeFlow": true});
    assert_eq!(pre_trigger(whole(), &of_flow(63_000, "wire/pcap")), "64s");
    assert_eq!(pre_trigger(whole(), &of_flow(3_000, "wire/pcap")), "10s");
    for start in [Value::Null, json!(at(99_000)), json!("yesterday")] {
        assert_eq!(
            pre_trigger(whole(), &alert(63_000, json!({"flow": {"start": start}}))),
            "10s"
        );
    }
}

#[test]
fn overwritten_address_leads_to_the_real_packets_only() {
    for (line, has_packet) in OVERWRITTEN.lines().flat_map(|line| [(line, true), (line, false)]) {
        let mut record: Value = serde_json::from_str(line).unwrap();
        record["alert"]["severity"] = 1.into();
        if !has_packet {
            record["packet"].take();
        }
        let job = job(
            json!({"filterTemplate": HOSTS}),
            &parse(&record.to_string()).unwrap(),
        );
        let (client, server) = (
            format!("192.0.2.1 {}", record["flow"]["src_port"]),
            "198.51.100.1 80",
        );
        assert!(
            selects(&job, &client, server) && selects(&job, server, &client),
            "{record}"
        );
        assert!(!selects(
            &job,
            &client.replace("192.0.2.1 ", "192.0.2.2 9"),
            server
        ));
        assert!(!selects(&job, &client, "198.51.100.2 80"));
        let alert = job.spec.trigger.unwrap().suricata.unwrap();
        assert_eq!(alert.unverified_ip.is_none(), has_packet);
    }
}

#[test]
fn unverified_address_keeps_the_exclusions_of_the_template() {
    let event = alert(0, json!({"src_port": 443, "http": {"xff": "10.0.0.1"}}));
    let job = job(
        json!({"filterTemplate": "host {{source.ip}} and not host 10.0.0.8"}),
        &event,
    );
    assert!(selects(&job, "10.0.0.7 443", "10.0.0.2 443"));
    assert!(
        selects(&job, "10.0.0.1 5", "10.0.0.9 5"),
        "the header may name the sender itself"
    );
    assert!(!selects(&job, "10.0.0.8 443", "10.0.0.2 443"));
    assert!(
        !selects(&job, "10.0.0.7 1000", "10.0.0.2 443"),
        "the client's port selects no other flow"
    );
}

#[test]
fn mapped_addresses_select_packets_of_both_families() {
    let event = alert(
        0,
        json!({"src_ip": "::ffff:10.0.0.1", "dest_ip": "0:0:0:0:0:ffff:0a00:0002"}),
    );
    for (template, expected) in [
        (HOSTS, [true, true]),
        ("host {{source.ip}} and {{destination.ip}}", [true, true]),
        (
            "src host {{source.ip}} and {{protocol}} dst port {{destination.port}}",
            [true, true],
        ),
        ("not host {{source.ip}}", [false, false]),
        ("ip host {{source.ip}}", [true, false]),
        ("ip6 host {{source.ip}}", [false, true]),
    ] {
        let job = job(json!({"filterTemplate": template}), &event);
        let selected = |host| {
            ["", "::ffff:"].map(|prefix| {
                selects(
                    &job,
                    &format!("{prefix}{host} 1000"),
                    &format!("{prefix}10.0.0.2 443"),
                )
            })
        };
        assert_eq!(selected("10.0.0.1"), expected, "{template}");
        assert_eq!(
            selected("10.0.0.3"),
            [template.starts_with("not"); 2],
            "{template}"
        );
    }
    let mixed = job(
        json!({}),
        &alert(0, json!({"src_ip": "::ffff:10.0.0.1", "dest_ip": "2001:db8::1"})),
    );
    assert!(selects(&mixed, "::ffff:10.0.0.1 1000", "2001:db8::1 443"));
}

#[test]
fn alert_of_another_interface_is_counted_and_starts_no_cooldown() {
    let mut engine = engine_with(json!({}));
    engine.set_other_interfaces(["eth9".into()].into());
    assert_eq!(
        result(&mut engine, &alert(0, json!({"in_iface": "eth9"}))),
        "from interface eth9, which carries other traffic than the tap"
    );
    for (host, interface) in (1..).zip([json!("any"), json!("trawl0"), json!("eth0"), Value::Null]) {
        let event = alert(
            1,
            json!({"in_iface": interface, "dest_ip": format!("10.0.1.{host}")}),
        );
        assert!(result(&mut engine, &event).starts_with("host "), "{interface}");
    }
    engine.update_counts();
    let decisions = engine.counts("p").decisions;
    assert_eq!((decisions.not_matched, decisions.matched), (1, 4));
}

#[test]
fn priority_above_4_does_not_match_higher_severities() {
    let mut engine = engine(
        ON_ALERTS,
        json!({"trigger": {"suricataAlert": {"severities": [1, 2, 3]}}}),
    );
    for severity in [5, 255, 257] {
        let event = alert(0, json!({"alert": {"severity": severity}}));
        assert_eq!(result(&mut engine, &event), "not in severities");
    }
    engine.update_counts();
    assert_eq!(engine.counts("p").decisions.not_matched, 3);
}

#[test]
fn stored_decision_has_the_reasons_of_a_bounded_number_of_policies() {
    let stored = |others: usize| {
        let minor = json!({"trigger": {"suricataAlert": {"severities": [3]}}});
        let mut objects =
            Vec::from_iter((0..others).map(|n| object(ON_ALERTS, &format!("p{n:03}"), minor.clone())));
        objects.push(object(ON_ALERTS, "selects", json!({"armed": false})));
        objects.push(object(ON_DROPS, "of-drops", json!({})));
        let (mut engine, event) = (engine_of(&objects), alert(0, json!({})));
        let outcomes = engine.evaluate(&event, at(0)).unwrap();
        engine.stored_decision(&event, &outcomes, at(0))
    };
    let (few, many) = (stored(1), stored(500));
    let lines = (few.outcomes.iter()).map(|found| [found.policy.as_str(), found.message.as_str()].join(": "));
    assert_eq!(
        Vec::from_iter(lines),
        ["selects: the policy is not armed", "p000: not in severities"]
    );
    assert_eq!(
        (few.not_matched, many.outcomes.len(), many.not_matched),
        (0, 17, 484)
    );
}

#[test]
fn single_port_0_is_a_value_for_the_template() {
    let capture = json!({"filterTemplate": "port {{source.port}} and port {{destination.port}}"});
    for (changes, expected) in [
        (json!({"src_port": 0}), "port 0 and port 443"),
        (json!({"dest_port": 0, "proto": "UDP"}), "port 1000 and port 0"),
        (
            json!({"src_port": 0, "dest_port": 0}),
            "no value for {{source.port}}",
        ),
        (
            json!({"src_port": 0, "proto": "ICMP"}),
            "no value for {{source.port}}",
        ),
    ] {
        let found = result(
            &mut engine(ON_ALERTS, json!({"capture": capture})),
            &alert(0, changes),
        );
        assert!(found.contains(expected), "{found}");
    }
}

#[test]
fn unverified_address_with_port_0_selects_its_flow() {
    let event = alert(0, json!({"src_port": 0, "http": {"xff": "10.0.0.1"}}));
    let job = job(json!({"filterTemplate": "host {{source.ip}}"}), &event);
    assert!(selects(&job, "10.0.0.7 0", "10.0.0.2 443"));
    assert!(!selects(&job, "10.0.0.7 1000", "10.0.0.2 443"));
}
