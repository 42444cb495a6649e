//! What a policy keeps that names neither the archive nor the flow history on disk.

use super::*;

const EXAMPLE: &str = include_str!("../../../../../deploy/samples/capturepolicy-categories.yaml");

impl Machine {
    pub(super) fn with_policy(policy: &str) -> Self {
        let machine = Self::new();
        fs::write(machine.path("policy.yaml"), policy).unwrap();
        machine
    }

    /// Sends numbered frames from 10.9.0.`host`.
    pub(super) fn send_from(&self, host: u8, numbers: std::ops::Range<u64>) {
        const LAST_BYTE_OF_SOURCE: usize = 29;
        let sender = self.namespace.sender(FAR);
        for number in numbers {
            let mut frame = frame_from(1, number, 53);
            frame[LAST_BYTE_OF_SOURCE] = host;
            sender.send(&frame).unwrap();
        }
    }

    pub(super) fn log_alert_on(&self, host: u8, priority: u8) {
        let line = json!({
            "timestamp": Timestamp::now(), "event_type": "alert", "proto": "UDP",
            "src_ip": format!("10.9.0.{host}"), "src_port": 1, "dest_ip": "10.9.0.2", "dest_port": 53,
            "alert": {"signature_id": 1, "severity": priority, "category": "A Network Trojan was detected"},
        });
        let mut log = File::options().append(true).open(self.path("eve.json")).unwrap();
        log.write_all(format!("{line}\n").as_bytes()).unwrap();
    }

    pub(super) fn status_text(&self) -> String {
        let mut command = Command::new(PROGRAM);
        command.args(["status", "-o"]).arg(self.path(NEAR));
        String::from_utf8(command.output().unwrap().stdout).unwrap()
    }

    /// The numbers of the frames in the archived flow from 10.9.0.`host`.
    fn archived_numbers(&self, host: u8) -> Vec<u64> {
        let source = format!("udp 10.9.0.{host}:1 ");
        let listed = self.export("--since 1h --list", 0, &source);
        let id = &listed.lines().find(|line| line.contains(&source)).unwrap()[..32];
        self.export(&format!("--for {id}"), 0, "");
        let file = self.files("", &format!("alert-{id}.pcapng")).remove(0);
        numbers(file.as_ref()).unwrap().numbers
    }
}

#[test]
fn eleventh_alert_of_an_hour_keeps_its_packets() {
    let machine = Machine::with_policy(EXAMPLE);
    let running = machine.start(&mut machine.with_own_daemon());
    for host in 101..=111 {
        machine.send_from(host, 0..10);
        machine.log_alert_on(host, 1);
    }
    machine.wait_printed(r#""outcome":"RateLimited""#);
    running.terminate();
    assert_eq!(machine.archived_numbers(111), Vec::from_iter(0..10));
}

#[test]
fn start_of_a_flow_survives_a_restart_of_the_daemon() {
    let machine = Machine::with_policy(EXAMPLE);
    let running = machine.start(&mut machine.with_own_daemon());
    blocking::until_true("the flow history on disk", || {
        machine.status_text().contains("flow history on disk: back to")
    });
    machine.send_from(1, 0..5);
    running.terminate();

    let running = machine.start(&mut machine.with_own_daemon());
    machine.send_from(1, 5..10);
    machine.log_alert_on(1, 1);
    machine.wait_printed("capturing");
    machine.wait_printed(r#""archived":"#);
    running.terminate();
    machine.check_only_capture();
}

#[test]
fn packaged_policy_archives_an_alert_of_priority_5() {
    let machine = Machine::with_policy(include_str!(
        "../../../../../deploy/samples/capturepolicy-low-severity.yaml"
    ));
    let running = machine.start(&mut machine.with_own_daemon());
    machine.send_from(1, 0..10);
    machine.log_alert_on(1, 5);
    machine.wait_printed(r#""archived":"#);
    running.terminate();
    assert_eq!(machine.archived_numbers(1), Vec::from_iter(0..10));
}

#[test]
fn false_turns_off_both_stores() {
    let machine = Machine::with_policy(&format!(
        "{EXAMPLE}  archiveFlows: false\n  flowHistoryOnDisk: false\n"
    ));
    let running = machine.start(&mut machine.with_own_daemon());
    machine.raise_alert(1);
    machine.wait_printed("capturing");
    running.terminate();
    assert!(!machine.printed().contains(r#""archived":"#));
    assert!(!machine.path(NEAR).join(".state/archive/flows").exists());
}

#[test]
fn archive_of_size_0_fails_only_a_policy_that_asks_for_it() {
    let start = |fields: &str| {
        let machine = Machine::with_policy(&format!("{EXAMPLE}{fields}"));
        let running = machine.start(machine.with_own_daemon().env("TRAWL_ARCHIVE_SIZE", "0"));
        machine.raise_alert(1);
        machine.wait_printed("NotStored");
        (running, machine)
    };
    // This one starts first, so it has had as long to find a problem.
    let (_running, silent) = start("");
    let (_running, asking) = start("  archiveFlows: true\n  flowHistoryOnDisk: true\n");
    for kind in ["ArchiveFailing", "HistoryFailing"] {
        blocking::until_true(kind, || asking.status_text().contains(kind));
    }
    let status = silent.status_text();
    assert!(!status.contains("Failing"), "{status}");
}
