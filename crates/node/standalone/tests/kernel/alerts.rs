//! Alerts of a real Suricata whose time, addresses or interface are not those of their packets.

use etherparse::PacketBuilder;
use trawl_testbed::capture_files::packets;

use super::*;

const RULE: &str = r#"alert http any any -> any any (msg:"marker"; http.uri; content:"FIELD-MARK"; sid:1;)"#;
const REQUEST: &[u8] = b"GET /FIELD-MARK HTTP/1.1\r\nHost: x\r\nX-Forwarded-For: 203.0.113.9\r\n\r\n";
const RESPONSE: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
const POLICY: &str = "apiVersion: trawl.cloud/v1alpha1
kind: CapturePolicy
metadata: {name: p}
spec:
  tapRef: {name: t}
  armed: true
  trigger: {type: SuricataAlert, suricataAlert: {severities: [3]}}
  capture: {preTrigger: 1s, duration: 2s, filterTemplate: 'host {{source.ip}} and host {{destination.ip}}', maxSize: 1Mi}
  rateLimit: {maxCapturesPerHour: 100, cooldown: 1m}
";

/// An HTTP exchange of 8 packets. The fourth is the request.
fn conversation(client_port: u16) -> Vec<Vec<u8>> {
    let (mut sequences, addresses) = ([100_u32, 500], [[192, 0, 2, 1], [198, 51, 100, 1]]);
    let ports = [client_port, 80];
    let steps: [(usize, &str, &[u8]); 8] = [
        (0, "S", b""),
        (1, "SA", b""),
        (0, "A", b""),
        (0, "A", REQUEST),
        (1, "A", RESPONSE),
        (0, "FA", b""),
        (1, "FA", b""),
        (0, "A", b""),
    ];
    let frame = |(from, flags, payload): (usize, &str, &[u8])| {
        let to = 1 - from;
        let ip = PacketBuilder::ethernet2([2; 6], [4; 6]).ipv4(addresses[from], addresses[to], 9);
        let mut segment = ip.tcp(ports[from], ports[to], sequences[from], 60_000);
        for flag in flags.chars() {
            segment = match flag {
                'S' => segment.syn(),
                'F' => segment.fin(),
                _ => segment.ack(sequences[to]),
            };
        }
        sequences[from] += payload.len() as u32 + u32::from(flags != "A");
        let mut frame = Vec::new();
        segment.write(&mut frame, payload).unwrap();
        frame
    };
    steps.map(frame).into()
}

impl Machine {
    /// Starts Suricata on `interfaces`, and the program on [`NEAR`]. `alert` holds the options of Suricata's alerts.
    fn start_with_suricata(&self, interfaces: &[&str], alert: &str) -> [Running; 2] {
        let listed: Vec<_> = (1..)
            .zip(interfaces)
            .map(|(id, name)| json!({"interface": name, "threads": 1, "cluster-id": id}))
            .collect();
        let configuration = format!(
            "%YAML 1.1\n---\naf-packet: {}\nflow-timeouts: {{tcp: {{established: 4}}}}\n\
             app-layer: {{protocols: {{http: {{enabled: yes}}}}}}\n\
             outputs: [eve-log: {{enabled: yes, filename: eve.json, types: [alert: {{{alert}}}]}}]\n",
            json!(listed)
        );
        for (name, text) in [
            ("suricata.yaml", &*configuration),
            ("rules", RULE),
            ("policy.yaml", POLICY),
        ] {
            fs::write(self.path(name), text).unwrap();
        }
        let log = File::create(self.path("suricata.out")).unwrap();
        let mut suricata = self.namespace.command("suricata");
        suricata
            .args([
                "-c",
                "suricata.yaml",
                "-S",
                "rules",
                "-l",
                ".",
                "--af-packet",
                "--runmode=workers",
            ])
            .current_dir(self.root.path())
            .stdout(log.try_clone().unwrap())
            .stderr(log);
        let suricata = Running(suricata.spawn().unwrap());
        let printed = || fs::read_to_string(self.path("suricata.out")).unwrap();
        blocking::until("Suricata", printed, |text| text.contains("Engine started"));
        let mut command = self.standalone();
        command
            .args(["--eve", "eve.json", "--history=8Mi"])
            .env("TMPDIR", self.root.path());
        [self.start(&mut command), suricata]
    }

    fn send_frames(&self, interface: &str, frames: &[Vec<u8>]) {
        let sender = self.namespace.sender(interface);
        for frame in frames {
            sender.send(frame).unwrap();
        }
    }

    /// Waits for the only capture. Fails unless it has `frames`, and nothing warns of it.
    fn check_frames(&self, frames: &[Vec<u8>]) {
        self.wait_printed("completed");
        let (files, log) = (
            self.files("", ".pcapng"),
            fs::read_to_string(self.path("log")).unwrap(),
        );
        assert_eq!(files.len(), 1, "{log}");
        assert_eq!(packets(files[0].as_ref()).unwrap(), frames, "{log}");
        assert!(!log.contains("warning:"), "{log}");
    }

    fn logged_alerts(&self) -> String {
        fs::read_to_string(self.path("eve.json")).unwrap()
    }
}

#[test]
fn alert_at_the_timeout_of_a_flow_captures_that_flow() {
    let machine = Machine::new();
    let _running = machine.start_with_suricata(&[NEAR], "packet: yes");
    let unanswered = &conversation(40_000)[..4];
    machine.send_frames(FAR, unanswered);
    machine.check_frames(unanswered);
    assert!(machine.logged_alerts().contains("stream (flow timeout)"));
}

#[test]
fn overwritten_address_captures_the_real_packets() {
    for packet in ["yes", "no"] {
        let machine = Machine::new();
        let options = format!(
            "packet: {packet}, xff: {{enabled: yes, mode: overwrite, deployment: reverse, header: X-Forwarded-For}}"
        );
        let _running = machine.start_with_suricata(&[NEAR], &options);
        machine.send_frames(FAR, &conversation(40_000));
        machine.check_frames(&conversation(40_000));
        assert!(machine.logged_alerts().contains(r#""src_ip":"203.0.113.9""#));
    }
}

#[test]
fn alert_of_another_interface_is_counted_and_not_captured() {
    let machine = Machine::new();
    machine.namespace.add_veth(&["near1"], &["far1"]);
    let _running = machine.start_with_suricata(&[NEAR, "near1"], "packet: yes");
    machine.send_frames("far1", &conversation(40_001));
    machine.wait_printed("from interface near1, which carries other traffic");
    machine.wait_printed("an alert was not captured: its interface carries other traffic");
    assert_eq!(machine.files(".state/jobs", ".json"), [""; 0]);
    machine.send_frames(FAR, &conversation(40_000));
    machine.check_frames(&conversation(40_000));
}

#[test]
fn alert_of_the_bridge_above_the_interface_is_captured() {
    let machine = Machine::new();
    machine.namespace.shell(&format!(
        "ip link add br0 up type bridge mcast_snooping 0; ip link set {NEAR} master br0"
    ));
    let _running = machine.start_with_suricata(&["br0"], "packet: yes");
    machine.send_frames(FAR, &conversation(40_000));
    machine.check_frames(&conversation(40_000));
    assert!(machine.logged_alerts().contains(r#""in_iface":"br0""#));
}
