//! Rules on each part of an HTTP exchange, on each kind of connection, between Python's HTTP client and server.

use trawl_artifact::omission::OmissionCause;
use trawl_traffic::test_support::{FAR, NEAR, NetworkNamespace};

use crate::sensor::{SHIPPED_POLICY, Sensor};

const PEERS: &str = include_str!("http_peers.py");
const PARTS: [(&str, &str); 4] = [
    ("uri", "to_server; http.uri"),
    ("header", "to_server; http.header"),
    ("request", "to_server; http.request_body"),
    ("response", "to_client; file.data"),
];
const CONNECTIONS: [&str; 4] = ["short", "idle", "slow", "bulk"];

fn check(suricata: &str, version: &str) {
    let policy = SHIPPED_POLICY
        .replace("5m", "2s")
        .replace("100Mi", "2Mi")
        .replace("maxCapturesPerHour: 10", "maxCapturesPerHour: 100");
    let (mut sensor, clients) = (Sensor::new(&policy), NetworkNamespace::new());
    sensor.suricata = vec![suricata.into()];
    sensor
        .namespace
        .ip(&["link", "set", FAR, "netns", clients.name()]);
    sensor.namespace.shell(&format!(
        "ip address add 192.0.2.1/24 dev {NEAR}; ethtool -K {NEAR} tx off gso off"
    ));
    clients.shell(&format!("ip link set {FAR} up; ethtool -K {FAR} tx off gso off"));
    let mut client = clients.command("python3");
    client.args(["-c", PEERS]);
    let cases = Vec::from_iter(
        (100..).zip(
            CONNECTIONS
                .iter()
                .flat_map(|connection| PARTS.map(|part| (connection, part))),
        ),
    );
    for (rule, (connection, (part, buffer))) in &cases {
        let mark = format!("MARK-{connection}-{part}");
        sensor.append("rules", &format!("alert http any any -> any any (msg:\"{mark}\"; flow:established,{buffer}; content:\"{mark}\"; priority:1; sid:{rule};)\n"));
        clients.ip(&["address", "add", &format!("192.0.2.{rule}/24"), "dev", FAR]);
        client.arg(format!("192.0.2.{rule},{connection},{part}"));
    }
    let mut sensor = sensor.start();
    assert!(sensor.log().contains(&format!("Suricata version {version}.")));
    let mut server = sensor.namespace.command("python3");
    server.args(["-c", PEERS]);
    sensor.spawn("server", server, "serving HTTP");
    assert!(client.status().unwrap().success());

    let captures = sensor.captures(cases.len());
    for (rule, (connection, _)) in cases {
        let capture = captures.iter().find(|capture| capture.names_rule(rule)).unwrap();
        sensor.assert_evidence(capture, rule);
        let has_given_way = capture
            .manifest
            .omissions
            .iter()
            .any(|omission| omission.cause == OmissionCause::NoRoomForOtherFlows);
        assert_eq!(has_given_way, *connection == "bulk", "{capture:?}");
    }
}

#[test]
fn every_http_rule_fires_again_with_suricata_7() {
    check("suricata", "7");
}

#[test]
fn every_http_rule_fires_again_with_suricata_8() {
    check(
        &std::env::var("TRAWL_SURICATA_8").expect("run dev/test evidence"),
        "8",
    );
}
