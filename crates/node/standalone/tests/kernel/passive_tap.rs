//! A network TAP, which delivers each direction on its own NIC, and the size of the history.

use trawl_traffic::conversation::{Connection, Packet, Side, ethernet};

use super::*;

/// The pattern spans two segments and needs the handshake, so it matches only when one thread gets both directions in order.
const RULE: &str =
    r#"alert tcp any any -> any 80 (flow:established,only_stream; content:"FIELD-MARK"; priority:1; sid:1;)"#;
const SURICATA: &str = "%YAML 1.1
---
stream: {checksum-validation: no}
unix-command: {enabled: no}
pcap: [{interface: trawl0, threads: 2, checksum-checks: no}]
outputs: [eve-log: {enabled: yes, filename: eve.json, types: [alert: {packet: yes}]}]
";

fn command(machine: &Machine, arguments: &[&str]) -> Command {
    let mut command = machine.standalone();
    command
        .args(["--eve", "eve.json"])
        .args(arguments)
        .env("TMPDIR", machine.root.path());
    command
}

/// Eight packets that match the rule.
fn conversation(number: u32) -> Vec<Packet> {
    let mut connection = Connection::new(number);
    let mut packets = connection.open().to_vec();
    packets.push(connection.send(Side::Client, b"GET /FIELD-"));
    packets.push(connection.send(Side::Client, b"MARK HTTP/1.1\r\nHost: a\r\n\r\n"));
    packets.extend([
        connection.acknowledge(Side::Server),
        connection.send(Side::Server, b"HTTP/1.1 200 OK\r\n\r\n"),
    ]);
    packets.push(connection.acknowledge(Side::Client));
    packets
}

#[test]
fn alert_of_suricata_gets_both_directions_in_order() {
    let machine = Machine::new();
    machine.namespace.add_veth(&["near1"], &["far1"]);
    for (name, text) in [("a.rules", RULE), ("suricata.yaml", SURICATA)] {
        fs::write(machine.path(name), text).unwrap();
    }
    let mut command = command(
        &machine,
        &["-i", "near1", "--mirror", "--threads=2", "--user=root", "--"],
    );
    command.args([
        "suricata",
        "-c",
        "suricata.yaml",
        "-S",
        "a.rules",
        "-l",
        ".",
        "--pcap=trawl0",
        "--runmode=workers",
    ]);
    let _running = machine.start(&mut command);
    machine.wait_printed("Engine started");

    let packets = conversation(1);
    let senders = [FAR, "far1"].map(|far| machine.namespace.sender(far));
    for (side, packet) in &packets {
        senders[*side as usize].send(&ethernet(packet)).unwrap();
    }
    machine.wait_printed("completed");
    let captured = trawl_testbed::capture_files::packets(machine.files("", ".pcapng")[0].as_ref()).unwrap();
    assert_eq!(
        captured,
        Vec::from_iter(packets.iter().map(|(_, packet)| ethernet(packet)))
    );

    machine.namespace.ip(&["link", "set", "far1", "down"]);
    machine.wait_printed("InterfaceDown since");
    machine.wait_printed("link of near1 is down");
    // Over the link that is left, so that Suricata raises an alert.
    for (_, packet) in &conversation(2) {
        senders[0].send(&ethernet(packet)).unwrap();
    }
    machine.wait_printed("PacketsLost: the file may lack one direction of the flow");
}

#[test]
fn history_that_is_shorter_than_a_pre_trigger_is_reported() {
    let machine = Machine::new();
    let running = machine.start(&mut command(&machine, &["--history=8Mi", "--history-time=9s"]));
    machine.wait_printed("reaches only 9.0 s back");
    drop(running);
    let _running = machine.start(&mut command(&machine, &["--history=8Mi"]));
    let (far, frame) = (
        machine.namespace.sender(FAR),
        trawl_testbed::traffic::frame(0, 7, 1400),
    );
    blocking::until_true("it warns", || {
        (0..500).for_each(|_| far.send(&frame).unwrap());
        fs::read_to_string(machine.path("log"))
            .unwrap()
            .contains("HistoryTooShort since")
    });
}
