use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};
use trawl_api::limits::MAX_SIZE;
use trawl_fixtures::observations::{alert, observation};

use super::*;
use trawl_testbed::reports::{ago, context, tap};

/// A connection that began and ended the given numbers of seconds ago.
fn ended(start: i64, end: i64) -> Value {
    observation(
        2,
        ago(start),
        json!({"connection": {"duration_seconds": start - end, "source_bytes": 100}}),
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
    let mut job = planned(alert(1, ago(100)), &[ended(300, 90)], json!({})).job;
    assert_eq!(job.spec.for_event.take().unwrap().event_time.0, ago(100));
    let filter = "tcp and ((src host 192.168.1.50 and src port 44321 and dst host 203.0.113.10 and dst port 443) \
                  or (src host 203.0.113.10 and src port 443 and dst host 192.168.1.50 and dst port 44321))";
    assert_eq!(
        json!(job.spec),
        json!({"requestType": "Manual", "tapRef": {"name": "north-south"}, "targetNode": "sensor-01", "filter": filter,
            "filterTunnels": true, "duration": "1s", "snaplen": 0, "maxSize": "50Mi", "preTrigger": "310s"})
    );
    assert_eq!(job.annotations()[OBSERVATION_ANNOTATION], format!("{:032x}", 1));
    assert!(job.annotations()[FLOW_ANNOTATION].starts_with("tcp "));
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
fn flow_of_unknown_size_gets_the_largest_limit() {
    let plan = planned(alert(1, ago(9)), &[], json!({}));
    assert_eq!(plan.job.spec.max_size.bytes(), MAX_SIZE);
    assert_eq!(plan.caveats, [""; 0]);
}

fn of_size(bytes: Option<u64>) -> Value {
    observation(2, ago(100), json!({"connection": {"destination_bytes": bytes}}))
}

#[test]
fn names_a_flow_that_exceeds_the_size_limit() {
    let caveats = |bytes, max_size| {
        let overrides = Overrides {
            max_size,
            ..Overrides::default()
        };
        let plan = plan_with(
            &context(of_size(Some(bytes)), &[]),
            &tap(json!({})),
            overrides,
            ago(0),
        );
        plan.unwrap().warnings_beforehand().concat()
    };
    let small = ByteSize::parse("2Mi").unwrap();
    assert_eq!(caveats(3 << 20, None), "");
    assert!(caveats(3 << 20, Some(&small)).contains("size limit of 2.0 MiB"));
    assert!(caveats(3 << 30, None).contains("at least 3.0 GiB,"));
}

#[test]
fn verdict_follows_the_cut_off_of_the_disk() {
    let report =
        json!({"diskHistory": {"bytes": 1, "limitBytes": 2, "lostPackets": 0, "cutOffBytes": 65_536}});
    for (bytes, expected) in [
        (Some(1000), Reach::Whole),
        (Some(60_000), Reach::Unknown),
        (Some(1 << 20), Reach::Part),
        (None, Reach::Unknown),
    ] {
        let plan = planned(of_size(bytes), &[], report.clone());
        assert_eq!(plan.reach, expected, "{}", plan.verdict);
        assert_eq!(
            plan.warnings_beforehand()
                .concat()
                .contains("unless it is still in memory"),
            expected != Reach::Whole
        );
    }
}

#[test]
fn warns_when_the_disk_cuts_encrypted_bulk() {
    let report =
        json!({"diskHistory": {"bytes": 1, "limitBytes": 2, "lostPackets": 0, "packetsCutEncrypted": 0}});
    for (bytes, expected) in [
        (Some(100), Reach::Whole),
        (Some(60_000), Reach::Unknown),
        (None, Reach::Unknown),
    ] {
        let plan = planned(of_size(bytes), &[], report.clone());
        assert_eq!(plan.reach, expected, "{}", plan.verdict);
        assert_eq!(plan.verdict.contains("TLS"), expected != Reach::Whole);
    }
}

#[test]
fn flow_in_the_flow_history_is_neither_gone_nor_whole() {
    let report =
        json!({"historyFrom": ago(50), "flowHistory": {"from": ago(200), "openFlowsFrom": ago(400)}});
    for (record, expected) in [
        (ended(30, 20), Reach::Whole),
        (ended(150, 20), Reach::Unknown),
        (ended(150, 100), Reach::Unknown),
        (ended(300, 100), Reach::Unknown),
        (ended(500, 100), Reach::Part),
        (ended(300, 250), Reach::Gone),
        (alert(1, ago(300)), Reach::Unknown),
        (alert(1, ago(500)), Reach::Gone),
    ] {
        let plan = planned(record, &[], report.clone());
        assert_eq!(plan.reach, expected, "{}", plan.verdict);
    }
}

#[test]
fn says_when_other_packets_are_likely() {
    let caveats = |protocol: &str, port: Option<u16>, seconds: i64| {
        let mut record = ended(seconds + 1, seconds);
        record["flow"]["protocol"] = protocol.into();
        record["flow"]["source"]["port"] = json!(port);
        planned(record, &[], json!({})).caveats.concat()
    };
    assert_eq!(caveats("tcp", Some(44_321), 60), "");
    for (found, words) in [
        (caveats("icmp", Some(8), 60), "all icmp packets between"),
        (caveats("tcp", None, 60), "all tcp packets between"),
        (caveats("gre", None, 60), "all gre packets between"),
        (caveats("udp", Some(443), 60), "seem to be fixed"),
        (caveats("udp", Some(68), 60), "seem to be fixed"),
        (caveats("tcp", Some(44_321), 7200), "was last seen"),
    ] {
        assert!(found.contains(words), "{words}: {found}");
    }
}

#[test]
fn response_from_a_server_port_has_no_caveat() {
    let mut record = ended(61, 60);
    record["flow"]["source"]["port"] = 80.into();
    record["flow"]["destination"]["port"] = 44_321.into();
    assert_eq!(planned(record, &[], json!({})).caveats.concat(), "");
}

#[test]
fn another_tap_is_on_the_node_of_the_record_only_if_it_reports_from_there() {
    let record = context(ended(9, 8), &[]).observation;
    for (name, node, expected) in [
        ("north-south", "elsewhere", true),
        ("other", "sensor-01", true),
        ("other", "elsewhere", false),
    ] {
        let mut tap = tap(json!({"nodeName": node}));
        tap.metadata.name = Some(name.into());
        assert_eq!(is_on_node_of(&tap, &record), expected, "{name} on {node}");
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
        // No record says when the flow began.
        (alert(1, ago(100)), from(3600), Reach::Unknown),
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
fn warns_of_a_late_creation() {
    let plan = planned(ended(100, 90), &[], json!({}));
    let mut created = plan.job.clone();
    created.metadata.creation_timestamp = Some(Time(ago(-2)));
    assert_eq!(plan.warnings(&created), [""; 0]);
    created.metadata.creation_timestamp = Some(Time(ago(-30)));
    let warnings = plan.warnings(&created);
    assert!(warnings[0].contains("after the flow"), "{warnings:?}");
}

#[test]
fn verdict_explains_a_history_that_begins_just_before_the_flow() {
    for (seconds, is_explained) in [(305, true), (320, false)] {
        let plan = planned(ended(300, 200), &[], json!({"historyFrom": ago(seconds)}));
        assert_eq!(
            (plan.reach, plan.verdict.contains("HistoryTooShort")),
            (Reach::Whole, is_explained)
        );
    }
}

#[test]
fn deleted_tap_differs_from_a_wrong_name() {
    let record = context(ended(9, 8), &[]).observation;
    let failure = |named| choose_tap(&record, &[], named).unwrap_err().to_string();
    assert!(failure(None).contains("no longer exists"));
    assert!(failure(Some("typo")).contains("there is no tap"));
}

#[test]
fn tap_that_is_newer_than_the_flow_never_had_it() {
    let mut record = ended(5000, 4900);
    record["tap"]["uid"] = "earlier".into();
    let plan = planned(record, &[], json!({}));
    assert_eq!(plan.reach, Reach::Gone);
    assert!(plan.verdict.contains("began after the flow"), "{}", plan.verdict);
}

#[test]
fn job_names_alerts_and_drops_without_their_invalid_fields() {
    let dropped = |reason| {
        let flow = json!({"verdict": "DROPPED", "drop_reason": reason, "source_namespace": "No Name"});
        observation(1, ago(9), json!({"cluster_flow": flow}))
    };
    let mut odd = alert(1, ago(9));
    odd["details"]["signature"]["category"] = "é".into();
    for (record, is_named, warns) in [
        (odd, true, false),
        (dropped("POLICY_DENIED"), true, false),
        (dropped(""), false, true),
        (ended(9, 8), false, false),
    ] {
        let plan = planned(record, &[], json!({}));
        assert_eq!(plan.job.spec.validate(), []);
        assert_eq!(plan.job.spec.for_event.is_some(), is_named);
        assert_eq!(plan.caveats.concat().contains("not name the event"), warns);
    }
}
