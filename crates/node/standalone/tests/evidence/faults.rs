//! Crashes, a link that is down, and a log that lies.

use std::fs;
use std::time::Duration;

use jiff::Timestamp;
use rustix::process::Signal;
use serde_json::json;
use trawl_artifact::omission::OmissionCause;
use trawl_fixtures::wait::blocking;
use trawl_traffic::test_support::FAR;

use crate::cases::{BEACON, IMPLANT};
use crate::sensor::{Capture, Sensor, case};

/// The trigger is the last packet of a running capture, and the alert does not contain it.
fn capturing() -> Sensor {
    capturing_with("")
}

/// The same with further fields of the policy.
fn capturing_with(fields: &str) -> Sensor {
    let sensor = Sensor::new(&(case("policy-long.yaml") + fields));
    let path = sensor.path("suricata.yaml");
    fs::write(
        &path,
        fs::read_to_string(&path)
            .unwrap()
            .replace("packet: yes", "packet: no"),
    )
    .unwrap();
    let sensor = sensor.start();
    sensor.replay("one-alert.pcap");
    sensor.wait_until_written("IMPLANT-MARK");
    sensor
}

fn assert_salvaged(sensor: &Sensor, capture: &Capture) {
    sensor.assert_evidence(capture, IMPLANT);
    assert!(capture.manifest.truncated && capture.verdict.message.contains("salvaged"));
    assert_eq!(
        Some(capture.manifest.covered_until()),
        capture.manifest.last_packet
    );
}

#[test]
fn killed_daemon_leaves_evidence() {
    let mut sensor = capturing();
    sensor.stop("daemon", Signal::KILL);
    assert_salvaged(&sensor, &sensor.captures(1)[0]);
}

#[test]
fn remains_of_two_killed_programs_are_signed_after_the_restart() {
    // Without the stores on disk, only the remains have the packets.
    let mut sensor = capturing_with("  archiveFlows: false\n  flowHistoryOnDisk: false\n");
    sensor.replay("c2.pcap");
    sensor.wait_until_written("BEACON-MARK");
    blocking::until_true("the saved join", || {
        fs::read_to_string(&sensor.files(".run")[0])
            .unwrap()
            .contains("rule 5")
    });
    sensor.signal("standalone", Signal::STOP);
    sensor.stop("daemon", Signal::KILL);
    sensor.stop("standalone", Signal::KILL);
    sensor.start_daemon();
    sensor.start_standalone();
    sensor.wait_for("salvaged after a crash", 1);
    sensor.wait_until_written("trawl");
    sensor.stop("standalone", Signal::TERM);
    let capture = &sensor.captures(1)[0];
    assert_salvaged(&sensor, capture);
    sensor.assert_evidence(capture, BEACON);
}

#[test]
fn time_without_a_link_is_signed_however_short() {
    let mut sensor = capturing();
    sensor.namespace.ip(&["link", "set", FAR, "down"]);
    let down_at = Timestamp::now();
    sensor.namespace.ip(&["link", "set", FAR, "up"]);
    sensor.finish_after_mark();
    let outage = sensor.captures(1).remove(0).manifest.omissions.pop().unwrap();
    assert!(
        outage.cause == OmissionCause::LinkDown && (outage.from..outage.until).contains(&down_at),
        "{outage:?}"
    );
    sensor.wait_for("warning: the link of near0 was down", 1);
}

#[test]
fn impossible_flow_start_gives_a_bounded_window() {
    let sensor = Sensor::new(&case("policy.yaml")).start();
    let (now, year) = (Timestamp::now(), Duration::from_secs(365 * 86_400));
    for (host, start) in [now + year, now - year * 3, now - year * 200]
        .into_iter()
        .enumerate()
    {
        let alert = json!({
            "timestamp": now, "event_type": "alert", "proto": "UDP", "flow": {"start": start},
            "src_ip": format!("192.0.2.{host}"), "src_port": 1, "dest_ip": "198.51.100.1", "dest_port": 2,
            "alert": {"signature_id": 1, "severity": 1},
        });
        sensor.append("eve.json", &format!("{alert}\n"));
    }
    let mut seconds = Vec::from_iter(
        sensor
            .captures(3)
            .iter()
            .map(|capture| capture.manifest.bounds.pre_trigger_ms / 1000),
    );
    seconds.sort_unstable();
    assert_eq!(seconds, [10, 10, 86_400]);
    sensor.wait_for_problem("CapturesIncomplete", "3 of 3");
}

#[test]
fn reached_share_of_the_limit_is_a_problem() {
    let sensor = Sensor::new(crate::sensor::SHIPPED_POLICY).start();
    for (host, rule) in [1, 1, 1, 2, 2, 3, 3, 4].into_iter().enumerate() {
        let alert = json!({
            "timestamp": Timestamp::now(), "event_type": "alert", "proto": "UDP",
            "src_ip": "192.0.2.1", "src_port": 1, "dest_ip": format!("198.51.100.{host}"), "dest_port": 2,
            "alert": {"signature_id": rule, "severity": 1},
        });
        sensor.append("eve.json", &format!("{alert}\n"));
    }
    sensor.wait_for(r#""outcome":"RateLimited""#, 3);
    sensor.wait_for_problem("LimitReached", "maxCapturesPerSource is reached");
}

#[test]
fn captures_that_wait_for_a_slot_do_not_hold_up_later_alerts() {
    let sensor = Sensor::new(&case("policy-sweep.yaml").replace("15s", "10m")).start();
    let raise = |host: u8, port: u16, severity: u8| {
        let alert = json!({
            "timestamp": Timestamp::now(), "event_type": "alert", "proto": "UDP",
            "src_ip": format!("192.0.2.{host}"), "src_port": port, "dest_ip": "198.51.100.1", "dest_port": 2,
            "alert": {"signature_id": severity, "severity": severity},
        });
        sensor.append("eve.json", &format!("{alert}\n"));
    };
    (0..64).for_each(|host| raise(host, 1, 2));
    sensor.wait_until_written_by(64, "trawl");
    // Each second alert may join a capture that cannot start. Waiting for those starts would take 30 s.
    let began = Timestamp::now();
    for host in 64..79 {
        raise(host, 1, 2);
        raise(host, 2, 2);
    }
    raise(200, 1, 1);
    sensor.wait_for(r#""policy":"severe","outcome":"Created""#, 1);
    assert!(Timestamp::now() < began + Duration::from_secs(25));
}
