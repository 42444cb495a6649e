//! A Suricata that the program runs with the code of a cluster's sensor.

use std::os::unix::fs::{MetadataExt, PermissionsExt};

use rustix::process::{Pid, Signal, kill_process};

use super::*;

const ARCHIVED: &str = r#""archived":"#;

pub(super) fn rule(port: u16) -> String {
    format!("alert udp $HOME_NET any -> any {port} (msg:\"marker\"; priority:1; sid:{port};)\n")
}

impl Machine {
    pub(super) fn start_managed(&self, rules: &str, flags: &[&str]) -> Running {
        fs::set_permissions(self.root.path(), PermissionsExt::from_mode(0o755)).unwrap();
        fs::write(self.path("local.rules"), rules).unwrap();
        let mut command = self.standalone();
        command.args([
            "--mirror",
            "--suricata=ids",
            "--rules=local.rules",
            "--home-net=10.9.0.0/24",
        ]);
        let running = self.start(command.args(flags));
        self.wait_printed("AnalyzerStarting has ended");
        running
    }

    fn managed_logs(&self) -> PathBuf {
        self.path("ids/suricata-logs/files")
    }

    fn managed_process(&self) -> String {
        let pattern = format!("^suricata .*-l {}", self.managed_logs().display());
        trawl_testbed::command::output("pgrep", &["-f", &pattern])
            .unwrap()
            .trim()
            .into()
    }

    /// Returns when the flow of a datagram to this port is archived as the alert with this number.
    fn alert_on(&self, port: u16, number: usize) {
        let frame = frame_from(40_000 + number as u16, 0, port);
        self.namespace.sender(FAR).send(&frame).unwrap();
        blocking::until(
            "the alert",
            || self.printed().matches(ARCHIVED).count(),
            |count| *count == number,
        );
    }
}

#[test]
fn managed_suricata_survives_new_rules_bad_rules_rotation_and_a_kill() {
    let machine = Machine::new();
    let running = machine.start_managed(&rule(53), &[]);
    machine.alert_on(53, 1);
    let process = machine.managed_process();
    assert_eq!(fs::metadata(format!("/proc/{process}")).unwrap().uid(), 65530);

    fs::write(machine.path("local.rules"), rule(54)).unwrap();
    machine.wait_printed("rule reload complete");
    machine.alert_on(54, 2);

    let log = machine.managed_logs().join("eve.json");
    let filler = json!({"timestamp": Timestamp::now(), "event_type": "other", "text": "x".repeat(1 << 19)});
    let (mut file, inode) = (
        File::options().append(true).open(&log).unwrap(),
        log.metadata().unwrap().ino(),
    );
    file.write_all(format!("{filler}\n").repeat(17).as_bytes())
        .unwrap();
    blocking::until_true("a new log", || log.metadata().is_ok_and(|new| new.ino() != inode));
    machine.alert_on(54, 3);
    blocking::until_true("the deletion of the old log", || {
        file.metadata().unwrap().nlink() == 0
    });

    fs::write(machine.path("local.rules"), "alert udp nonsense (sid:1;)\n").unwrap();
    machine.wait_printed("running without the newest files of --rules");
    kill_process(Pid::from_raw(process.parse().unwrap()).unwrap(), Signal::KILL).unwrap();
    machine.wait_printed("AnalyzerDown has ended");
    machine.alert_on(54, 4);

    running.terminate();
    assert!(
        !machine.printed().contains("EventsMissed"),
        "{}",
        machine.printed()
    );
    assert!(
        fs::read_to_string(log)
            .unwrap()
            .contains(r#""event_type":"flow""#)
    );
    let copy = fs::read_to_string(machine.path(NEAR).join("suricata.rules")).unwrap();
    assert_eq!(copy.trim(), rule(54).trim());
}

#[test]
fn mute_hides_its_rule_and_never_record_keeps_payload_off_the_disk() {
    let machine = Machine::new();
    trawl_fixtures::stored::copy("mutes-v1", &machine.path(NEAR).join(".state"));
    let running = machine.start_managed(&(rule(53) + &rule(54)), &["--never-record=port 9"]);
    machine.namespace.sender(FAR).send(&frame_from(1, 0, 53)).unwrap();
    machine.alert_on(54, 1);
    running.terminate();
    let printed = machine.printed();
    assert!(
        printed.contains(r#""rule_id":54,"#) && !printed.contains(r#""rule_id":53,"#),
        "{printed}"
    );
    let log = fs::read_to_string(machine.managed_logs().join("eve.json")).unwrap();
    assert!(log.contains(r#""signature_id":53,"#) && log.contains(r#""community_id":"#));
    assert!(!log.contains(r#""packet":"#));
}
