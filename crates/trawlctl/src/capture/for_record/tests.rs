use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};
use trawl_fixtures::observations::{alert, observation};

use super::*;
use crate::search::fixture::{ago, context, tap};

/// A connection that began and ended so many seconds ago.
fn ended(start: i64, end: i64) -> Value {
    observation(
        2,
        ago(start),
        json!({"connection": {"duration_seconds": start - end}}),
    )
}

fn planned(record: Value, related: &[Value], report: Value) -> Plan {
    plan(&context(record, related), &tap(report), ago(0)).unwrap()
}

fn filter_of(record: Value) -> String {
    let spec = planned(record, &[], json!({})).job.spec;
    assert_eq!(spec.validate(), []);
    spec.filter.unwrap()
}

#[test]
fn job_selects_both_directions_from_the_start_of_the_connection() {
    let job = planned(alert(1, ago(100)), &[ended(300, 90)], json!({})).job;
    let filter = "tcp and ((src host 192.168.1.50 and src port 44321 and dst host 203.0.113.10 and dst port 443) \
                  or (src host 203.0.113.10 and src port 443 and dst host 192.168.1.50 and dst port 44321))";
    assert_eq!(
        json!(job.spec),
        json!({"requestType": "Manual", "tapRef": {"name": "north-south"}, "targetNode": "sensor-01", "filter": filter,
            "filterTunnels": true, "duration": "1s", "snaplen": 0, "maxSize": "50Mi", "preTrigger": "310s"})
    );
    assert_eq!(job.annotations()[OBSERVATION_ANNOTATION], format!("{:032x}", 1));
}

#[test]
fn pre_trigger_follows_what_is_known_of_the_start() {
    let mut with_start = alert(1, ago(100));
    with_start["details"]["signature"]["flow_start"] = json!(ago(200));
    for (record, report, seconds) in [
        (with_start, json!({}), 210),
        (alert(1, ago(100)), json!({}), 160),
        (ended(200_000, 5), json!({}), 86_400),
        (ended(-500, -500), json!({}), 10),
        // The clock of this machine is 40 s behind.
        (ended(100, 90), json!({"heartbeatTime": ago(-40)}), 150),
    ] {
        let spec = planned(record, &[], report).job.spec;
        assert_eq!(spec.effective_pre_trigger().as_secs(), seconds);
    }
}

#[test]
fn filter_tests_ports_only_where_the_protocol_has_them() {
    for (protocol, has_ports, begins) in [
        (json!("udp"), true, "udp and"),
        (json!("icmp"), false, "icmp and"),
        (json!("gre) or (ip"), false, "(src host"),
        (Value::Null, true, "(src host"),
    ] {
        let mut record = ended(9, 8);
        record["flow"]["protocol"] = protocol;
        let filter = filter_of(record);
        assert!(filter.starts_with(begins) && !filter.contains("gre"), "{filter}");
        assert_eq!(filter.contains("port"), has_ports, "{filter}");
    }
}

#[test]
fn filter_covers_mapped_and_unverified_addresses() {
    let mut mapped = alert(1, ago(9));
    mapped["details"]["signature"]["ipv4_mapped"] = true.into();
    assert!(filter_of(mapped).contains("src host (192.168.1.50 or ::ffff:c0a8:132)"));
    let long = [
        "2001:1db8:1111:2222:3333:4444:5555:6666",
        "2001:1db8:1111:2222:3333:4444:5555:7777",
    ];
    let mut proxied = alert(1, ago(9));
    (
        proxied["flow"]["source"]["ip"],
        proxied["flow"]["destination"]["ip"],
    ) = long.map(Value::from).into();
    proxied["details"]["signature"]["unverified_ip"] = long[0].into();
    assert!(filter_of(proxied).contains("(src port 44321 and src port 44321 and dst host"));
}

#[test]
fn size_limit_grows_with_the_connection() {
    for (bytes, limit) in [(1000, 50 << 20), (100 << 20, 200 << 20), (u64::MAX, MAX_SIZE)] {
        let record = observation(2, ago(9), json!({"connection": {"destination_bytes": bytes}}));
        assert_eq!(planned(record, &[], json!({})).job.spec.max_size.bytes(), limit);
    }
}

#[test]
fn verdict_follows_the_history() {
    let from = |seconds| json!({"historyFrom": ago(seconds)});
    let full =
        |seconds, reach: i64| json!({"historyFrom": ago(seconds), "historyReachMilliseconds": reach * 1000});
    let stale = |seconds| json!({"historyFrom": ago(seconds), "heartbeatTime": ago(95)});
    for (record, report, expected) in [
        (ended(300, 200), from(301), Reach::Whole),
        (ended(300, 200), from(250), Reach::Part),
        (ended(300, 200), from(190), Reach::Gone),
        (alert(1, ago(300)), from(290), Reach::Gone),
        // A full history has moved on since the report.
        (ended(300, 200), full(305, 295), Reach::Part),
        (ended(300, 200), full(330, 320), Reach::Whole),
        (ended(9, 8), full(13, 3), Reach::Gone),
        // A burst has just begun, and has overwritten an eighth of the hour.
        (ended(300, 200), full(3600, 100), Reach::Whole),
        (ended(300, 200), json!({"historyFrom": null}), Reach::Unknown),
        (ended(300, 200), json!({"nodeName": "other"}), Reach::Unknown),
        (ended(300, 200), stale(400), Reach::Unknown),
        (ended(300, 200), stale(100), Reach::Gone),
        (ended(90_000, 200), from(200_000), Reach::Part),
        (ended(90_000, 89_000), from(200_000), Reach::Gone),
    ] {
        let plan = planned(record, &[], report.clone());
        assert_eq!(plan.reach, expected, "{report}: {}", plan.verdict);
    }
}

#[test]
fn verdict_is_unknown_for_a_tap_that_was_created_again() {
    let mut record = ended(9, 8);
    record["tap"]["uid"] = "earlier".into();
    let plan = planned(record, &[], json!({}));
    assert_eq!(plan.reach, Reach::Unknown);
    assert!(plan.verdict.contains("created again"), "{}", plan.verdict);
}

#[test]
fn refuses_a_record_without_a_flow() {
    let mut record = observation(1, ago(9), json!({"certificate": {"fingerprint": "ab"}}));
    record["flow"] = Value::Null;
    let failure = plan(&context(record, &[]), &tap(json!({})), ago(0)).unwrap_err();
    assert!(
        failure.to_string().contains("certificate record names no flow"),
        "{failure}"
    );
}

#[test]
fn drop_takes_the_only_tap_on_its_node() {
    let mut record = observation(1, ago(9), json!({"cluster_flow": {"verdict": "DROPPED"}}));
    record["tap"] = json!({"namespace": "n", "name": "", "uid": ""});
    let context = context(record, &[]);
    let mut taps = [tap(json!({"nodeName": "other"})), tap(json!({})), tap(json!({}))];
    (taps[1].metadata.name, taps[2].metadata.name) = (Some("a".into()), Some("b".into()));
    let chosen =
        |count, named| choose_tap(&context.observation, &taps[..count], named).map(ResourceExt::name_any);
    assert!(
        chosen(1, None)
            .unwrap_err()
            .to_string()
            .contains("no tap is on its node")
    );
    assert_eq!(chosen(2, None).unwrap(), "a");
    assert_eq!(
        chosen(3, None).unwrap_err().advice(),
        Some("choose one with --tap: a, b")
    );
    assert_eq!(chosen(3, Some("b")).unwrap(), "b");
    assert_eq!(plan(&context, &taps[1], ago(0)).unwrap().reach, Reach::Unknown);
}

#[test]
fn warns_of_a_late_creation_and_of_a_dropped_field() {
    let plan = planned(ended(100, 90), &[], json!({}));
    let mut created = plan.job.clone();
    created.metadata.creation_timestamp = Some(Time(ago(-2)));
    assert_eq!(plan.warnings(&created), [""; 0]);
    created.metadata.creation_timestamp = Some(Time(ago(-30)));
    created.spec.filter_tunnels = None;
    let warnings = plan.warnings(&created);
    assert!(
        warnings[0].contains("after the flow") && warnings[1].contains("filterTunnels"),
        "{warnings:?}"
    );
}
