//! Alerts that get no capture, and are exported from the archive.

use rustix::process::Signal;

use crate::cases::{BODY, IMPLANT};
use crate::sensor::{SHIPPED_POLICY, Sensor};

#[test]
fn rate_limited_alert_fires_again_after_overwriting_and_kill() {
    let policy = SHIPPED_POLICY
        .replace("5m", "1s")
        .replace("PerHour: 10", "PerHour: 1")
        .replace("PerRule: 3", "PerRule: 1")
        .replace("PerSource: 5", "PerSource: 1");
    let mut sensor = Sensor::new(&policy);
    sensor.history = "4Mi";
    let mut sensor = sensor.start();
    sensor.replay("one-alert.pcap");
    sensor.captures(1);
    sensor.replay("idle-connection.pcap");
    sensor.wait_for(r#""outcome":"RateLimited""#, 1);
    // The first alert is on a datagram, which is whole only if the sensor has run for some seconds.
    sensor.wait_for(r#""archived":""#, 2);
    sensor.wait_for(r#""archived":"Whole""#, 1);
    sensor.wait_for_problem("LimitReached", "maxCapturesPerHour (1) is reached");

    (2..6).for_each(|host| sensor.send_bulk_to(host));
    sensor.stop("daemon", Signal::KILL);
    sensor.stop("standalone", Signal::KILL);
    sensor.start_daemon();
    sensor.export();
    let mut exports = sensor.captures(3);
    exports.retain(|capture| capture.manifest.archive.is_some());
    for (rule, packets) in [(IMPLANT, 1), (BODY, 9)] {
        let export = exports.iter().find(|export| export.names_rule(rule)).unwrap();
        assert_eq!(export.manifest.packet_count, packets);
        sensor.assert_evidence(export, rule);
    }
}
