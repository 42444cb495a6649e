//! Alerts that do not name their flow by its innermost addresses and ports, and rules that need several flows.

use std::fs;

use jiff::Timestamp;
use rustix::process::Signal;
use serde_json::json;
use trawl_artifact::omission::OmissionCause;
use trawl_traffic::test_support::NEAR;

use crate::sensor::{SHIPPED_POLICY, Sensor, case};

/// The name of a pcap, the packets in the file of each of its alerts, and whether its rule needs other flows.
const CASES: [(&str, &[u64], bool); 16] = [
    ("bad-tcp-length", &[1], false),
    ("bad-udp-length", &[1], false),
    ("cut-ip", &[1], false),
    ("forwarded", &[8], false),
    ("fragment", &[2; 3], false),
    ("ftp-data", &[8], true),
    ("gre-outer", &[8; 8], false),
    ("gtp", &[8], false),
    ("port-zero", &[1, 1, 8], false),
    ("pptp-outer", &[9], false),
    ("protocol-99", &[1], false),
    ("tftp", &[1], true),
    ("threshold", &[8], true),
    ("vxlan-8472", &[8], false),
    ("vxlan-outer", &[9], false),
    ("xbits", &[8], true),
];
/// A datagram from 192.0.2.18:0 to 198.51.100.18:7000.
const PACKET: &str = "AgAAAAACAgAAAAABCABFAAAgAAEAAEARjnTAAAISxjNkEgAAG1gADFiZTUFSSw==";

fn archiving() -> Sensor {
    Sensor::new(&(SHIPPED_POLICY.replace("[1]", "[3]") + "  createJobs: false\n"))
}

impl Sensor {
    fn assert_archive_works(&self) {
        assert!(!self.status(&[]).1.contains("ArchiveFailing"));
        assert_eq!(self.count("ArchiveFailing") + self.count(PACKET), 0);
    }
}

#[test]
fn every_alert_gets_its_frames_with_or_without_its_packet() {
    for logs_packet in ["yes", "no"] {
        let sensor = archiving();
        let path = sensor.path("suricata.yaml");
        let settings = format!("packet: {logs_packet}\n            xff: {{enabled: yes, mode: overwrite}}");
        let configuration = fs::read_to_string(&path)
            .unwrap()
            .replace("packet: yes", &settings);
        fs::write(path, configuration.replace("defrag: yes", "defrag: no")).unwrap();
        fs::write(sensor.path("rules"), case("odd-alerts/test.rules")).unwrap();
        let mut sensor = sensor.start();
        for (name, ..) in CASES {
            sensor.replay(&format!("odd-alerts/{name}.pcap"));
        }
        let alerts = CASES.iter().map(|(_, files, _)| files.len()).sum();
        sensor.wait_for(r#""archived":"#, alerts);
        sensor.assert_archive_works();
        // A daemon that stops stores the rest of each flow.
        sensor.stop("standalone", Signal::TERM);
        sensor.stop("daemon", Signal::TERM);
        sensor.start_daemon();
        sensor.export();

        let files = sensor.captures(alerts);
        for (name, expected, needs_other_flows) in CASES {
            let (message, mut packets) = (format!("trawl trigger message {name}"), Vec::new());
            for file in files.iter().filter(|file| file.comments.contains(&message)) {
                packets.push(file.manifest.packet_count);
                let mut causes = file.manifest.omissions.iter().map(|omission| omission.cause);
                assert!(
                    causes.all(|cause| cause != OmissionCause::OnlyLoggedPacket),
                    "{file:?}"
                );
                assert_eq!(
                    file.verdict.message.contains("other flows"),
                    needs_other_flows,
                    "{file:?}"
                );
            }
            packets.sort_unstable();
            assert_eq!(packets, expected, "{name} with packet: {logs_packet}");
        }
    }
}

#[test]
fn alerts_that_the_tap_lacks_get_their_copy_and_become_visible() {
    let sensor = archiving().start();
    let log_alert = || {
        let alert = json!({"timestamp": Timestamp::now(), "event_type": "alert", "proto": "UDP", "packet": PACKET,
            "src_ip": "192.0.2.18", "src_port": 0, "dest_ip": "198.51.100.18", "dest_port": 7000, "in_iface": NEAR,
            "alert": {"signature_id": 1, "severity": 3}});
        sensor.append("eve.json", &format!("{alert}\n"));
    };
    // The history must cover the time in which the packet could have arrived.
    std::thread::sleep(2 * trawl_artifact::trigger_packet::EVENT_DELAY);
    log_alert();
    sensor.wait_for(r#""archived":"Partial""#, 1);
    sensor.export();
    let bytes = fs::read(&sensor.captures(1)[0].file).unwrap();
    let text = String::from_utf8_lossy(&bytes);
    assert!(text.contains("MARK") && text.contains("trawl trigger packet: the copy in the alert"));
    sensor.assert_archive_works();
    (0..20).for_each(|_| log_alert());
    sensor.wait_for_problem("ArchiveFailing", "check the interface");
}
