//! The packaged policies leave no payload in clear text, and a lost key deletes nothing.

use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, SystemTime};

use super::*;

const PASSWORD: &str = "PASS planted-4f1d";
const PACKAGED: [&str; 2] = [
    include_str!("../../../../../deploy/samples/capturepolicy-suricata.yaml"),
    include_str!("../../../../../deploy/samples/capturepolicy-low-severity.yaml"),
];

impl Machine {
    fn start_recording(&self) -> Running {
        let running = self.start(self.with_own_daemon().env("TMPDIR", self.root.path()));
        blocking::until_true("the flow history on disk", || {
            self.status_text().contains("flow history on disk: back to")
        });
        running
    }

    /// Waits for a block that is written well after now. A daemon that stops waits only 3 s for its writer, which has a low
    /// priority.
    fn wait_for_flow_history_on_disk(&self) {
        let due = SystemTime::now() + Duration::from_secs(3);
        let is_written = |path: &String| fs::metadata(path).unwrap().modified().unwrap() > due;
        blocking::until_true("a later block of the flow history", || {
            let mut rings = self.files(".state/archive/flows", "").into_iter();
            rings.any(|ring| self.files(&ring, ".segment").iter().any(is_written))
        });
    }

    /// Searches the output directory, the logs and the temporary files.
    fn files_with_password(&self) -> Vec<String> {
        let grep = Command::new("grep")
            .args(["-rlsaF", PASSWORD])
            .arg(self.root.path())
            .output();
        String::from_utf8(grep.unwrap().stdout)
            .unwrap()
            .lines()
            .map(Into::into)
            .collect()
    }

    /// Returns after a restart and an alert, so that the password has passed through the flow history on disk.
    fn with_archived_password() -> Self {
        let machine = Self::with_policy(&PACKAGED.join("---\n"));
        let running = machine.start_recording();
        let mut frame = frame_from(1, 0, 53);
        let end = frame.len();
        frame[end - PASSWORD.len()..].copy_from_slice(PASSWORD.as_bytes());
        machine.namespace.sender(FAR).send(&frame).unwrap();
        machine.wait_for_flow_history_on_disk();
        running.terminate();
        assert_eq!(machine.files_with_password(), [""; 0], "without an alert");

        let running = machine.start_recording();
        // The packet that raises the alert. This severity starts no capture.
        machine.send_from(1, 1..2);
        machine.log_alert_on(1, 3);
        machine.wait_printed(r#""archived":"#);
        assert_eq!(machine.files_with_password(), [""; 0], "after an alert");
        running.terminate();
        machine
    }

    fn check_export_has_password(&self) {
        assert_eq!(self.files_with_password(), [""; 0]);
        self.export("--since 1h", 0, "1 written");
        let exported = self.files("", ".pcapng");
        assert_eq!((exported.len(), self.files_with_password()), (1, exported));
    }
}

#[test]
fn planted_password_is_in_no_file_until_it_is_exported() {
    let machine = Machine::with_archived_password();
    let key = machine.path("state/trawl/archive.key").metadata().unwrap();
    assert_eq!((key.len(), key.permissions().mode() & 0o777), (32, 0o600));
    machine.check_export_has_password();
}

#[test]
fn lost_key_is_named_and_its_return_opens_the_flows() {
    let machine = Machine::with_archived_password();
    let (key, backup) = (machine.path("state/trawl/archive.key"), machine.path("backup"));
    fs::rename(&key, &backup).unwrap();
    let running = machine.start_recording();
    blocking::until_true("the problem", || {
        machine.status_text().contains("ArchiveKeyMissing")
    });
    machine.export("--since 1h", 1, "another key");

    fs::rename(backup, key).unwrap();
    blocking::until_true("the flow", || {
        let mut list = Command::new(PROGRAM);
        list.args(["export", "--since=1h", "--list", "-o"])
            .arg(machine.path(NEAR));
        list.output().unwrap().status.success()
    });
    machine.check_export_has_password();
    running.terminate();
}
