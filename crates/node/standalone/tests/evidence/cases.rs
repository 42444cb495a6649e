//! The pcaps and policies of `trawl_fixtures::evidence`.

use rustix::process::Signal;
use trawl_artifact::omission::OmissionCause;
use trawl_artifact::outcome::StopReason;
use trawl_artifact::verdict::Finding;

use crate::sensor::{SHIPPED_POLICY, Sensor, case};

/// The rules of `field.rules`.
pub const BODY: u64 = 1;
const PROBE: u64 = 2;
pub const IMPLANT: u64 = 3;
pub const BEACON: u64 = 5;
const LISTED_HOST: u64 = 6;

fn replayed(policy: &str, pcap: &str) -> Sensor {
    let sensor = Sensor::new(policy).start();
    sensor.replay(pcap);
    sensor
}

#[test]
fn idle_connection_is_captured_from_its_start_without_other_flows() {
    let sensor = Sensor::new(&case("policy.yaml")).start();
    std::thread::scope(|scope| {
        scope.spawn(|| sensor.send_bulk());
        sensor.replay("idle-connection.pcap");
    });
    let capture = &sensor.captures(1)[0];
    sensor.assert_evidence(capture, BODY);
    assert_eq!(capture.manifest.packet_count, 9);
    assert_eq!(capture.manifest.bounds.other_flows_pre_trigger_ms, Some(10_000));
}

#[test]
fn idle_connection_is_captured_after_bulk_has_overwritten_the_history() {
    let mut sensor = Sensor::new(&case("policy.yaml"));
    sensor.history = "8Mi";
    let sensor = sensor.start();
    std::thread::scope(|scope| {
        for host in [2, 3, 4] {
            let sensor = &sensor;
            scope.spawn(move || (0..5).for_each(|_| sensor.send_bulk_to(host)));
        }
        sensor.replay("idle-connection.pcap");
    });
    let capture = &sensor.captures(1)[0];
    sensor.assert_evidence(capture, BODY);
    assert_eq!(capture.manifest.packet_count, 9);
}

#[test]
fn policy_that_forbids_the_whole_flow_gets_a_warning() {
    let policy = case("policy.yaml").replace("duration:", "wholeFlow: false, duration:");
    let sensor = replayed(&policy, "idle-connection.pcap");
    let capture = &sensor.captures(1)[0];
    assert_eq!(
        (capture.manifest.packet_count, capture.verdict.finding),
        (3, Finding::HistoryTooShort)
    );
    sensor.wait_for("s before the file", 1);
}

#[test]
fn ended_capture_suppresses_only_repeats_of_its_rule() {
    let sensor = replayed(&case("policy.yaml"), "second-alert.pcap");
    sensor.assert_evidence(&sensor.captures(2)[1], IMPLANT);
    sensor.replay("one-alert.pcap");
    sensor.wait_for(r#""outcome":"Cooldown""#, 1);
}

#[test]
fn full_capture_suppresses_no_alert() {
    let mut sensor = replayed(&case("policy-long.yaml"), "c2.pcap");
    sensor.wait_for("capturing", 1);
    sensor.send_bulk();
    sensor.replay("one-alert.pcap");
    sensor.finish_after_mark();
    let captures = sensor.captures(2);
    assert_eq!(captures[0].manifest.stop_reason, StopReason::Size);
    sensor.assert_evidence(&captures[1], IMPLANT);
}

#[test]
fn cancelled_capture_suppresses_no_alert() {
    let mut sensor = replayed(&case("policy-long.yaml"), "c2.pcap");
    sensor.wait_until_written("BEACON-MARK");
    sensor.stop("standalone", Signal::TERM);
    sensor.start_standalone();
    sensor.replay("c2.pcap");
    sensor.replay("one-alert.pcap");
    // Both alerts join the file that continues the capture.
    sensor.wait_for(r#""outcome":"Duplicate""#, 2);
    sensor.finish_after_mark();
    let second = &sensor.captures(2)[1];
    sensor.assert_evidence(second, BEACON);
    sensor.assert_evidence(second, IMPLANT);
}

#[test]
fn capture_that_filters_by_length_suppresses_no_alert() {
    let policy = case("policy-long.yaml").replace("{{destination.ip}}", "{{destination.ip}} and less 1500");
    let sensor = replayed(&policy, "c2.pcap");
    sensor.wait_until_written("BEACON-MARK");
    sensor.replay("one-alert.pcap");
    sensor.wait_for(r#""outcome":"Created""#, 2);
}

#[test]
fn capture_of_headers_suppresses_no_full_capture() {
    let sensor = replayed(&case("policy-two.yaml"), "one-alert.pcap");
    let mut captures = sensor.captures(2);
    captures.sort_by_key(|capture| capture.manifest.snaplen);
    sensor.assert_evidence(&captures[0], IMPLANT);
    assert!(captures[1].verdict.message.contains("cut short"));
}

#[test]
fn same_addresses_in_another_vlan_get_a_capture() {
    let sensor = replayed(&case("policy.yaml"), "two-vlans.pcap");
    for capture in sensor.captures(2) {
        sensor.assert_evidence(&capture, IMPLANT);
    }
}

#[test]
fn scan_gets_one_file_that_names_all_its_alerts() {
    let sensor = replayed(&case("policy.yaml"), "scan.pcap");
    let captures = sensor.captures(2);
    let joined = captures[0]
        .comments
        .iter()
        .filter(|text| text.starts_with("trawl joined rule 2 "));
    assert_eq!((captures[0].manifest.packet_count, joined.count()), (12, 11));
    trawl_testbed::capture_files::wireshark_accepts(&captures[0].file).unwrap();
    sensor.assert_evidence(&captures[0], PROBE);
    sensor.assert_evidence(&captures[1], IMPLANT);
}

#[test]
fn severe_alert_waits_for_a_slot_during_a_sweep() {
    // The 70 captures of the sweep outlast the test, so a slot becomes free only when a bulk transfer fills a file.
    let sensor = replayed(&case("policy-sweep.yaml").replace("15s", "10m"), "sweep.pcap");
    sensor.wait_for("waits for one of the 64 slots", 7);
    sensor.wait_until_written_by(64, "SWEEP-MARK");

    // The severe alert came last, and gets the first free slot.
    sensor.send_bulk();
    let severe = &sensor.captures(2)[1];
    assert_eq!(severe.manifest.packet_count, 1);
    sensor.assert_evidence(severe, IMPLANT);

    // The other six get its slot and five more, and still have their packet.
    (2..=6).for_each(|host| sensor.send_bulk_to(host));
    sensor.captures(7);
    sensor.wait_until_written_by(64, "SWEEP-MARK");
}

#[test]
fn shipped_policy_captures_command_and_control_after_a_severe_sweep() {
    let sensor = Sensor::new(&SHIPPED_POLICY.replace("5m", "2s"));
    std::fs::write(
        sensor.path("rules"),
        case("field.rules").replace("attempted-recon", "attempted-admin"),
    )
    .unwrap();
    let sensor = sensor.start();
    sensor.replay("sweep.pcap");
    sensor.replay("c2.pcap");
    let captures = sensor.captures(5);
    for rule in [IMPLANT, BEACON] {
        sensor.assert_evidence(
            captures.iter().find(|capture| capture.names_rule(rule)).unwrap(),
            rule,
        );
    }
    sensor.wait_for_problem("LimitReached", "maxCapturesPerRule is reached for rule 4");
}

#[test]
fn bulk_transfer_gives_way_to_the_alert_and_what_follows() {
    let sensor = Sensor::new(&case("policy.yaml")).start();
    sensor.send_bulk();
    sensor.replay("one-alert.pcap");
    sensor.replay("c2.pcap");
    let capture = &sensor.captures(1)[0];
    sensor.assert_evidence(capture, IMPLANT);
    sensor.assert_evidence(capture, BEACON);
    let omitted = capture
        .manifest
        .omissions
        .iter()
        .find(|omission| omission.cause == OmissionCause::NoRoomForOtherFlows);
    assert_eq!(
        omitted.unwrap().packets,
        Some(1002 - capture.manifest.packet_count)
    );
    assert_eq!(capture.manifest.stop_reason, StopReason::Duration);
    assert!(capture.verdict.message.contains("other flows were left out"));
}

#[test]
fn alert_that_names_its_tunnel_needs_no_configuration() {
    let mut sensor = Sensor::new(&case("policy.yaml"));
    sensor.suricata.extend(
        [
            "--set=decoder.vxlan.enabled=true",
            "--set=decoder.vxlan.ports=10800",
        ]
        .map(String::from),
    );
    let sensor = sensor.start();
    sensor.replay("vxlan-10800.pcap");
    let capture = &sensor.captures(1)[0];
    assert_eq!(capture.manifest.packet_count, 8);
    sensor.assert_evidence(capture, IMPLANT);
}

#[test]
fn alerts_on_erspan_and_esp_get_their_packet() {
    for (policy, pcap) in [
        ("policy.yaml", "erspan-outer.pcap"),
        ("policy-protocol.yaml", "esp.pcap"),
    ] {
        let sensor = replayed(&case(policy), pcap);
        let capture = &sensor.captures(1)[0];
        assert_eq!(capture.manifest.packet_count, 1);
        sensor.assert_evidence(capture, LISTED_HOST);
    }
}
