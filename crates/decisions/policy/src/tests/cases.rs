//! Single decisions, many of them on recorded events.

use trawl_api::DropPoint;

use super::*;

const EVE: &str = include_str!("../../../../formats/events/tests/data/eve/eve.json");
const FLOWS: &str = include_str!("../../../../formats/events/tests/data/hubble/flows.jsonl");
const SYNTHETIC: &str = include_str!("../../../../formats/events/tests/data/hubble/synthetic.jsonl");
const HOSTS: &str = "host 10.0.0.1 and host 10.0.0.2";

fn line(file: &str, number: usize) -> Event {
    parse(file.lines().nth(number - 1).unwrap()).unwrap()
}

fn for_any_alert(template: &str) -> Engine {
    let trigger = json!({"suricataAlert": {"severities": [1, 2, 3, 4], "categories": []}});
    engine(
        ON_ALERTS,
        json!({"trigger": trigger, "capture": {"filterTemplate": template}}),
    )
}

fn for_any_denial(template: &str) -> Engine {
    let trigger = json!({"hubbleDrop": {"reasons": ["POLICY_DENIED", "181"], "sourceNamespaces": [], "threshold": null}});
    engine(
        ON_DROPS,
        json!({"trigger": trigger, "capture": {"filterTemplate": template}}),
    )
}

#[test]
fn sample_policy_reaches_ten_seconds_before_the_exact_time() {
    let job = json!(
        jobs(
            &mut engine(ON_ALERTS, json!({})),
            &alert(61_234, json!({})),
            at(62_000)
        )[0]
    );
    assert_eq!(job["spec"]["preTrigger"], "10s");
    assert_eq!(job["spec"]["targetNode"], NODE);
    assert_eq!(job["spec"]["trigger"]["eventTime"], "2027-01-15T08:01:01.234Z");
    // Workers of two versions must agree on it.
    assert_eq!(job["metadata"]["name"], "auto-a06e83d914221e92-1800000061");
    assert!(job["metadata"].get("ownerReferences").is_none());
}

#[test]
fn every_list_must_match_and_categories_have_two_names() {
    for (lists, expected) in [
        (
            json!({"categories": ["trojan-activity"], "ruleIDs": [6, 7]}),
            HOSTS,
        ),
        (json!({"categories": ["A Network Trojan was detected"]}), HOSTS),
        (
            json!({"categories": ["attempted-admin", "local"], "ruleIDs": [7]}),
            "not in categories",
        ),
        (json!({"ruleIDs": [8]}), "not in ruleIDs"),
        (json!({"severities": [2]}), "not in severities"),
    ] {
        assert_eq!(
            result(
                &mut engine(ON_ALERTS, json!({"trigger": {"suricataAlert": lists}})),
                &alert(0, json!({}))
            ),
            expected
        );
    }
}

#[test]
fn recorded_alerts_are_rendered_or_fail_with_a_reason() {
    for (number, template, expected) in [
        (7, "host {{source.ip}}", "host 2001:db8::1"),
        (8, "{{protocol}}", "icmp6"),
        (
            8,
            "port {{source.port}}",
            "filterTemplate: the event has no value for {{source.port}}",
        ),
        (
            7,
            "ip and host {{source.ip}}",
            "filterTemplate with the values of the event",
        ),
        (11, "{{protocol}}", "tcp"),
    ] {
        let found = result(&mut for_any_alert(template), &line(EVE, number));
        assert!(found.starts_with(expected), "line {number}: {found}");
    }
    assert_eq!(
        jobs(
            &mut engine(ON_ALERTS, json!({})),
            &line(EVE, 2),
            Timestamp::UNIX_EPOCH
        )
        .len(),
        1
    );
}

#[test]
fn injected_values_never_reach_a_filter() {
    let render = |address| {
        result(
            &mut for_any_denial("host {{source.ip}}"),
            &drop_between(0, address, "10.0.0.2"),
        )
    };
    assert_eq!(render("::ffff:10.0.0.1"), "host 10.0.0.1");
    for address in [
        "fe80::1%eth0",
        "10.0.0.1 or ip",
        "10.0.0.0/8",
        "10",
        "example.org",
        "",
    ] {
        assert_eq!(render(address), "the event has no usable IP addresses");
        assert_eq!(parse(&alert_line(0, json!({"src_ip": address}))), None);
    }
    let odd = alert(
        0,
        json!({"proto": "tcp or udp", "community_id": "$(x)", "alert": {"category": " \u{7}"}}),
    );
    assert!(result(&mut for_any_alert("{{protocol}}"), &odd).contains("no value for {{protocol}}"));
    assert_eq!(
        jobs(&mut for_any_alert("host {{source.ip}}"), &odd, at(0))[0]
            .spec
            .validate(),
        []
    );
}

#[test]
fn recorded_flows_count_once_for_each_denied_packet() {
    let render = |line| {
        parse(line).map_or_else(
            || "-".into(),
            |event| result(&mut for_any_denial("{{protocol}}"), &event),
        )
    };
    let mut expected = vec![
        "-", "tcp", "-", "tcp", "udp", "icmp", "icmp6", "sctp", "tcp", "tcp", "tcp", "tcp", "tcp",
    ];
    expected.extend(
        ["not in reasons", "not in reasons", "icmp6"]
            .iter()
            .chain(&["-"; 10]),
    );
    assert_eq!(FLOWS.lines().map(render).collect::<Vec<_>>(), expected);
    for (number, point) in [
        (2, DropPoint::WithinNode),
        (10, DropPoint::Ingress),
        (13, DropPoint::Egress),
    ] {
        let job = jobs(
            &mut for_any_denial("ip"),
            &line(FLOWS, number),
            Timestamp::UNIX_EPOCH,
        )
        .remove(0);
        assert_eq!(job.spec.trigger.unwrap().hubble.unwrap().drop_point, Some(point));
    }
}

#[test]
fn only_listed_drops_count_towards_the_threshold() {
    let mut engine = engine(ON_DROPS, json!({}));
    let found: Vec<_> = SYNTHETIC
        .lines()
        .filter_map(parse)
        .map(|event| result(&mut engine, &event).replace(" between these hosts", ""))
        .collect();
    assert_eq!(
        found,
        [
            "drop 1 of 5",
            "drop 2 of 5",
            "drop 3 of 5",
            "repeated",
            "not in reasons",
            "not in reasons",
            "not in sourceNamespaces",
            "drop 1 of 5"
        ]
    );
}

#[test]
fn threshold_slides_counts_both_directions_and_ignores_late_drops() {
    let mut engine = engine(
        ON_DROPS,
        json!({"trigger": {"hubbleDrop": {"threshold": {"count": 3}}}}),
    );
    let (a, b) = ("10.0.0.1", "10.0.0.2");
    for _replay in 0..5 {
        engine.select(&drop_between(1000, a, b));
    }
    for (millis, source, destination, expected) in [
        (30_000, b, a, "drop 2 of 3"),
        (30_001, b, "10.0.0.3", "drop 1 of 3"),
        (61_000, a, b, "drop 2 of 3"),
        (500, a, b, "older than threshold.window"),
        (62_000, a, b, HOSTS),
    ] {
        let found = result(&mut engine, &drop_between(millis, source, destination));
        assert!(found.starts_with(expected), "{millis}: {found}");
    }
}

#[test]
fn flood_of_hosts_does_not_reset_a_pair_near_its_threshold() {
    let mut engine = engine(ON_DROPS, json!({}));
    (0..4).for_each(|millis| drop(engine.select(&drop_between(millis, "10.0.0.1", "10.0.0.2"))));
    let mut other = drop_between(5, "10.0.0.1", "10.0.0.2");
    for host in 0..70_000_u32 {
        other.flow.as_mut().unwrap().source.ip = std::net::IpAddr::V4(host.into()).into();
        engine.select(&other);
    }
    assert!(engine.history.thresholds["p"].overflowed_at.is_some());
    assert_eq!(
        result(&mut engine, &drop_between(6, "10.0.0.1", "10.0.0.2")),
        HOSTS
    );
}

#[test]
fn event_needs_an_armed_policy_and_its_own_working_tap() {
    let decide = |object: &CapturePolicy, tap, now| {
        decide(
            &alert(0, json!({})),
            &Policy::new(object, tap).unwrap(),
            &DecisionHistory::default(),
            at(now),
        )
    };
    let (gone, on) = (
        || ResolvedTap::resolve(TAP, None),
        |uid, node| Ok(ResolvedTap::on_node(uid, node)),
    );
    let (armed, mut deleted) = (
        object(ON_ALERTS, "p", json!({})),
        object(ON_ALERTS, "p", json!({})),
    );
    deleted.metadata.deletion_timestamp = serde_json::from_value(json!(at(0))).unwrap();
    for ignoring in [
        deleted,
        object(ON_DROPS, "p", json!({})),
        object(ON_ALERTS, "p", json!({"tapRef": {"name": "other"}})),
    ] {
        assert_eq!(decide(&ignoring, gone(), 0), None);
    }
    assert_eq!(
        decide(&object(ON_ALERTS, "p", json!({"armed": false})), gone(), 0),
        Some(Outcome::Disarmed)
    );
    for (tap, now, words) in [
        (gone(), 0, "does not exist"),
        (on("new", NODE), 0, "re-created"),
        (on(TAP, NODE), 3_600_001, "more than an hour"),
    ] {
        assert!(
            matches!(decide(&armed, tap, now), Some(Outcome::Failed(why)) if why.to_string().contains(words)),
            "{words}"
        );
    }
    assert!(
        matches!(decide(&armed, on(TAP, "elsewhere"), 0), Some(Outcome::Created(job)) if job.spec.target_node.is_none())
    );
}

#[test]
fn steps_apply_in_their_order() {
    let disarmed = |sample, event| result(&mut engine(sample, json!({"armed": false})), &event);
    assert_eq!(
        disarmed(ON_ALERTS, alert(0, json!({"alert": {"severity": 4}}))),
        "not in severities"
    );
    assert!(disarmed(ON_DROPS, drop_between(0, "10.0.0.1", "10.0.0.2")).starts_with("drop 1 of 5"));

    let spec = json!({"rateLimit": {"maxCapturesPerHour": 1}, "capture": {"filterTemplate": "port {{source.port}}"}});
    let mut engine = engine(ON_ALERTS, spec);
    let events = (0..)
        .zip(["ICMP", "TCP", "TCP", "ICMP"])
        .map(|(millis, protocol)| alert(millis, json!({"proto": protocol})));
    let outcomes: Vec<_> = events
        .map(|event| engine.evaluate(&event, at(9)).unwrap()[0].1.name())
        .collect();
    assert_eq!(outcomes, ["Failed", "Created", "Duplicate", "RateLimited"]);
    engine.update_counts();
    assert_eq!(
        json!(engine.counts("p").decisions),
        json!({"matched": 1, "notMatched": 0, "duplicate": 1, "cooldown": 0, "rateLimited": 1, "archiveOnly": 0, "failed": 1})
    );
}

#[test]
fn two_policies_on_one_flow_make_one_job() {
    let mut engine = engine_of(&["b", "a"].map(|name| object(ON_ALERTS, name, json!({}))));
    assert_eq!(jobs(&mut engine, &alert(0, json!({})), at(0)).len(), 1);
    assert_eq!(
        (
            engine.counts("a").decisions.matched,
            engine.counts("b").decisions.duplicate
        ),
        (1, 1)
    );
}

#[test]
fn drill_counts_nowhere_and_needs_its_request() {
    let mut policy = object(ON_ALERTS, "p", json!({"rateLimit": {"maxCapturesPerHour": 1}}));
    policy.metadata.annotations = Some([("trawl.cloud/drill".into(), "now".into())].into());
    let marked = alert(0, json!({"trawl_drill": drill::pending(&policy)}));
    let mut engine = engine_of(&[policy]);
    assert_eq!(
        result(&mut engine, &alert(0, json!({"trawl_drill": "forged"}))),
        "ignored"
    );
    assert_eq!(
        jobs(&mut engine, &marked, at(0))[0]
            .spec
            .effective_retention()
            .as_secs(),
        3600
    );
    engine.update_counts();
    assert_eq!(engine.counts("p"), Counts::default());
    assert_eq!(result(&mut engine, &alert(1, json!({}))), HOSTS);
    assert_eq!(result(&mut engine, &marked), HOSTS);
}

#[test]
fn policy_file_is_refused_with_the_field() {
    for (right, wrong, expected) in [
        (
            "categories",
            "categorys",
            "spec.trigger.suricataAlert.categorys: unknown field",
        ),
        ("5m", "2h", "spec.capture.duration"),
        ("armed: true", "armed: 7", "spec.armed"),
        ("and host", "and hots", "spec.capture.filterTemplate"),
        ("kind: CapturePolicy", "kind: Pod", "contains no CapturePolicy"),
    ] {
        let document = serde_saphyr::from_str(&ON_ALERTS.replace(right, wrong)).unwrap();
        let problem = file::policies(vec![document], &ResolvedTap::on_node(TAP, NODE)).unwrap_err();
        assert!(problem.contains(expected), "{problem}");
    }
}
