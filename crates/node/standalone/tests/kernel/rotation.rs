//! Debian's rule for Suricata's logs, with the real logrotate and a real Suricata under a steady stream of alerts.

use std::ops::Range;
use std::time::Duration;

use trawl_testbed::command::output;

use super::*;

const RULE: &str = r#"alert udp any any -> any 53 (msg:"marker"; priority:3; sid:1;)"#;
const DERIVE_RULE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../../deploy/systemd/suricata-rotation"
);
const FLOWS_PER_ROTATION: u16 = 60;

impl Machine {
    /// Starts a Suricata with Debian's settings, whose rule for logrotate has `method` for its copytruncate.
    fn start_rotated_suricata(&self, method: &str) -> Running {
        let root = self.root.path().display();
        let rule = fs::read_to_string("/etc/logrotate.d/suricata")
            .unwrap()
            .replace("copytruncate", method);
        let rule = rule
            .replace("/var/log/suricata", &root.to_string())
            .replace("/var/run", &root.to_string());
        fs::create_dir_all(self.path("etc/logrotate.d")).unwrap();
        for (name, text) in [
            ("etc/logrotate.d/suricata", &*rule),
            (
                "etc/logrotate.conf",
                &format!("su root root\ninclude {root}/etc/logrotate.d\n"),
            ),
            ("rules", RULE),
            (
                "policy.yaml",
                include_str!("../../../../../deploy/samples/capturepolicy-low-severity.yaml"),
            ),
        ] {
            fs::write(self.path(name), text).unwrap();
        }
        let mut command = self.namespace.command("suricata");
        command.args([
            "-S",
            "rules",
            "-l",
            ".",
            "--pidfile=suricata.pid",
            "--runmode=single",
            "-knone",
        ]);
        command.args(["--set=unix-command.enabled=no", &format!("--af-packet={NEAR}")]);
        let running = Running(command.current_dir(self.root.path()).spawn().unwrap());
        let log = || fs::read_to_string(self.path("suricata.log")).unwrap_or_default();
        blocking::until("the start of Suricata", log, |text| {
            text.contains("Engine started")
        });
        running
    }

    /// Rotates once for each number, while new flows raise alerts.
    fn rotate_under_alerts(&self, rotations: Range<u16>) {
        let sender = self.namespace.sender(FAR);
        let send = |ports: Range<u16>| {
            for port in ports {
                sender.send(&frame_from(1000 + port, 0, 53)).unwrap();
                std::thread::sleep(Duration::from_millis(2));
            }
        };
        for first in rotations.map(|rotation| rotation * FLOWS_PER_ROTATION) {
            send(first..first + 20);
            let mut logrotate = Command::new("/usr/sbin/logrotate");
            logrotate.args(["--force", "--state=etc/state", "etc/logrotate.conf"]);
            let mut logrotate = logrotate.current_dir(self.root.path()).spawn().unwrap();
            send(first + 20..first + FLOWS_PER_ROTATION);
            assert!(logrotate.wait().unwrap().success());
            // Suricata handles SIGHUP up to 10 ms later, and a block of packets waits as long.
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    fn alerts_in_all_generations(&self) -> usize {
        let script = format!("zcat -f {}/eve.json*", self.root.path().display());
        output("sh", &["-c", &script])
            .unwrap()
            .matches(r#""marker""#)
            .count()
    }

    /// Fails unless the program has handled so many alerts, each once. Returns its status.
    fn finish_after(&self, running: Running, alerts: impl Fn() -> usize) -> String {
        let handled = || self.printed().matches(r#""archived":"#).count();
        blocking::until(
            "the alerts",
            || (handled(), alerts()),
            |(handled, logged)| handled >= logged,
        );
        // A repetition or a loss shows within two searches.
        std::thread::sleep(Duration::from_secs(4));
        let status = Command::new(PROGRAM)
            .args(["status", "-o"])
            .arg(self.path(NEAR))
            .output();
        running.terminate();
        assert_eq!(handled(), alerts());
        String::from_utf8(status.unwrap().stdout).unwrap()
    }

    /// Rotates six times while the program runs, and four times while it is stopped. Returns the number of alerts that are
    /// in the files, and the statuses of both runs.
    fn check_rotations(&self) -> (usize, [String; 2]) {
        let (_daemon, mut command) = self.service();
        let running = self.start(&mut command);
        self.rotate_under_alerts(0..6);
        let first = self.finish_after(running, || self.alerts_in_all_generations());
        let before = self.alerts_in_all_generations();
        self.rotate_under_alerts(6..10);
        let second = self.finish_after(self.start(&mut command), || {
            self.alerts_in_all_generations() - before
        });
        (self.alerts_in_all_generations(), [first, second])
    }
}

#[test]
fn rotation_of_the_package_loses_no_alert() {
    let machine = Machine::new();
    let _suricata = machine.start_rotated_suricata("copytruncate");
    assert!(
        Command::new(DERIVE_RULE)
            .env("DPKG_ROOT", machine.root.path())
            .status()
            .unwrap()
            .success()
    );
    let (logged, statuses) = machine.check_rotations();
    assert_eq!(logged, usize::from(10 * FLOWS_PER_ROTATION));
    assert!(!statuses.concat().contains("EventsMissed"), "{statuses:?}");
}

#[test]
fn create_with_compress_loses_no_logged_alert() {
    let machine = Machine::new();
    let _suricata = machine.start_rotated_suricata("create");
    let (_daemon, mut command) = machine.service();
    machine.start(&mut command).terminate();
    machine.rotate_under_alerts(0..4);
    let status = machine.finish_after(machine.start(&mut command), || {
        machine.alerts_in_all_generations()
    });
    assert!(!status.contains("EventsMissed"), "{status}");
}

#[test]
fn copytruncate_is_read_from_its_copies_and_reported() {
    let machine = Machine::new();
    let _suricata = machine.start_rotated_suricata("copytruncate");
    let (_daemon, mut command) = machine.service();
    machine.start(&mut command).terminate();
    machine.rotate_under_alerts(0..4);
    let status = machine.finish_after(machine.start(&mut command), || {
        machine.alerts_in_all_generations()
    });
    assert!(
        status.contains("EventsMissed") && status.contains("was truncated"),
        "{status}"
    );
}
