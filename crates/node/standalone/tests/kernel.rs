//! The program with a real captured on a link of its own.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use jiff::Timestamp;
use serde_json::{Value, json};
use trawl_artifact::manifest::Manifest;
use trawl_artifact::signature::TrustedKeys;
use trawl_fixtures::wait::blocking;
use trawl_testbed::capture_files::numbers;
use trawl_testbed::policy::frame_from;
use trawl_traffic::test_support::{FAR, NEAR, NetworkNamespace};

#[path = "kernel/alerts.rs"]
mod alerts;
#[path = "kernel/archive.rs"]
mod archive;
#[path = "kernel/defaults.rs"]
mod defaults;
#[path = "kernel/encryption.rs"]
mod encryption;
#[path = "kernel/hunts.rs"]
mod hunts;
#[path = "kernel/logs.rs"]
mod logs;
#[path = "kernel/managed.rs"]
mod managed;
#[path = "kernel/notifications.rs"]
mod notifications;
#[path = "kernel/own_suricata.rs"]
mod own_suricata;
#[path = "kernel/pages.rs"]
mod pages;
#[path = "kernel/passive_tap.rs"]
mod passive_tap;
#[path = "kernel/period.rs"]
mod period;
#[path = "kernel/records.rs"]
mod records;
#[path = "kernel/rotation.rs"]
mod rotation;
#[path = "support/small_disk.rs"]
mod small_disk;
#[path = "kernel/trawlctl.rs"]
mod trawlctl;
#[path = "kernel/verdicts.rs"]
mod verdicts;

const PROGRAM: &str = env!("CARGO_BIN_EXE_trawl-standalone");
const USER: u32 = 65532;

struct Machine {
    namespace: NetworkNamespace,
    root: tempfile::TempDir,
}

/// Killed when it is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

impl Machine {
    fn new() -> Self {
        Self::with_link(&[])
    }

    /// Both ends of the link get these arguments of `ip link add`.
    fn with_link(arguments: &[&str]) -> Self {
        let new = Self {
            namespace: NetworkNamespace::new(),
            root: tempfile::tempdir().unwrap(),
        };
        new.namespace
            .add_veth(&[&[NEAR], arguments].concat(), &[&[FAR], arguments].concat());
        let sample = include_str!("../../../../deploy/samples/capturepolicy-suricata.yaml");
        fs::write(new.path("policy.yaml"), sample.replace("5m", "2s")).unwrap();
        new.log_alert(9);
        new
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    /// The program with the policy, on the near end.
    fn standalone(&self) -> Command {
        let mut command = self.namespace.command(PROGRAM);
        command.args(["-f", "policy.yaml", "-i", NEAR, "-o", NEAR]);
        command
    }

    fn start(&self, command: &mut Command) -> Running {
        let log = File::create(self.path("log")).unwrap();
        let running = Running(
            command
                .current_dir(self.root.path())
                .env("XDG_STATE_HOME", self.path("state"))
                .stdout(log.try_clone().unwrap())
                .stderr(log)
                .spawn()
                .unwrap(),
        );
        self.wait_printed("watching");
        running
    }

    /// Starts a separate daemon. Also returns the command of the systemd unit, which has no privileges.
    fn service(&self) -> (Running, Command) {
        fs::set_permissions(
            self.root.path(),
            std::os::unix::fs::PermissionsExt::from_mode(0o777),
        )
        .unwrap();
        let mut daemon = self.namespace.command(
            Path::new(PROGRAM)
                .with_file_name("trawl-captured")
                .to_str()
                .unwrap(),
        );
        let daemon = Running(
            daemon
                .args(["serve", "--log-level=warn", "--socket"])
                .arg(self.path("captured.sock"))
                .env("TRAWL_ARCHIVE_DIR", self.path("archive"))
                .env("XDG_STATE_HOME", self.path("daemon-state"))
                .spawn()
                .unwrap(),
        );
        // By another process, so that no child of this one inherits the file while it is open for writing.
        assert!(
            Command::new("cp")
                .arg(PROGRAM)
                .arg(self.root.path())
                .status()
                .unwrap()
                .success()
        );
        let unit = include_str!("../../../../deploy/systemd/trawl-standalone@.service")
            .replace("%i", NEAR)
            .replace("$SETUP_OPTIONS $OPTIONS", "--eve eve.json");
        let line = unit
            .lines()
            .find_map(|line| line.strip_prefix("ExecStart="))
            .unwrap();
        let mut words = line.split(' ').map(|word| word.rsplit('/').next().unwrap());
        let mut command = Command::new(self.path(words.next().unwrap()));
        command.args(words).uid(USER).gid(USER);
        (daemon, command)
    }

    fn wait_printed(&self, words: &str) {
        blocking::until_true(words, || {
            fs::read_to_string(self.path("log")).unwrap().contains(words)
        });
    }

    /// Sends frames 0 to 9 of a flow, and logs an alert about it.
    fn raise_alert(&self, source_port: u16) {
        let sender = self.namespace.sender(FAR);
        (0..10).for_each(|number| sender.send(&frame_from(source_port, number, 53)).unwrap());
        self.log_alert(source_port);
    }

    fn log_alert(&self, source_port: u16) {
        let line = json!({
            "timestamp": Timestamp::now(), "event_type": "alert", "proto": "UDP",
            "src_ip": "10.9.0.1", "src_port": source_port, "dest_ip": "10.9.0.2", "dest_port": 53,
            "alert": {"signature_id": 1, "severity": 1, "category": "A Network Trojan was detected"},
        });
        let mut log = File::options()
            .create(true)
            .append(true)
            .open(self.path("eve.json"))
            .unwrap();
        log.write_all(format!("{line}\n").as_bytes()).unwrap();
    }

    fn files(&self, directory: &str, ending: &str) -> Vec<String> {
        let paths = fs::read_dir(self.path(NEAR).join(directory))
            .unwrap()
            .map(|entry| entry.unwrap().path().display().to_string());
        paths.filter(|path| path.ends_with(ending)).collect()
    }

    /// Fails unless there is one capture, which is signed and has the frames of [`Self::raise_alert`].
    fn check_only_capture(&self) {
        let [path] = &self.files("", ".manifest.json")[..] else {
            panic!("{:?}", self.files("", ""))
        };
        let (manifest, file) = (
            Manifest::from_json(&fs::read(path).unwrap()).unwrap(),
            path.replace(".manifest.json", ""),
        );
        let key = fs::read_to_string(self.path(NEAR).join("public-key")).unwrap();
        TrustedKeys::parse(&[key.trim()])
            .unwrap()
            .check(&manifest)
            .unwrap();
        let mut verifier = trawl_artifact::Verifier::new();
        verifier.push(&fs::read(&file).unwrap());
        trawl_artifact::verify::compare(&manifest, verifier.measure()).unwrap();
        assert_eq!(numbers(file.as_ref()).unwrap().numbers, Vec::from_iter(0..10));
    }
}

#[test]
fn one_command_captures_through_rotation_and_enforces_retention() {
    let machine = Machine::new();
    let mut command = machine.standalone();
    command
        .args(["--eve", "eve.json"])
        .env("TMPDIR", machine.root.path());
    let running = machine.start(&mut command);
    fs::rename(machine.path("eve.json"), machine.path("eve.json.1")).unwrap();
    machine.raise_alert(1);
    machine.wait_printed("completed");
    machine.check_only_capture();
    machine.wait_printed(r#""rule_id":1,"#);
    let daemons =
        || trawl_testbed::node::processes("trawl-captured", machine.root.path().to_str().unwrap()).len();
    assert_eq!(daemons(), 1);
    drop(running);
    blocking::until_true("the end of its daemon", || daemons() == 0);

    let path = machine.files(".state/jobs", ".json").remove(0);
    let mut job: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    job["status"]["completedAt"] = json!(Timestamp::now() - jiff::SignedDuration::from_hours(30 * 24));
    fs::write(path, job.to_string()).unwrap();
    let _running = machine.start(&mut command);
    machine.wait_printed("deleted after its retention");
    assert_eq!(
        [machine.files("", ".pcapng"), machine.files("", ".manifest.json")].concat(),
        [""; 0]
    );
    assert!(machine.path("eve.json.1").exists());
}

#[test]
fn records_its_public_key_unless_another_user_has_the_private_one() {
    let machine = Machine::new();
    let mut command = machine.standalone();
    command
        .args(["--eve", "eve.json"])
        .env("TMPDIR", machine.root.path());
    drop(machine.start(&mut command));
    let keys = machine.path("state/trawl/public-keys");
    let recorded = fs::read_dir(&keys)
        .unwrap()
        .map(|file| fs::read(file.unwrap().path()).unwrap());
    assert_eq!(
        Vec::from_iter(recorded),
        [fs::read(machine.path(NEAR).join("public-key")).unwrap()]
    );

    fs::remove_dir_all(&keys).unwrap();
    std::os::unix::fs::chown(
        machine.path(NEAR).join(".state/private-key.pem"),
        Some(USER),
        None,
    )
    .unwrap();
    let _running = machine.start(&mut command);
    machine.wait_printed("cannot record the public key");
    assert!(!keys.exists());
}

#[test]
fn program_that_does_not_write_the_log_is_reported() {
    let machine = Machine::new();
    let script = "until [ -e go ]; do sleep 0.1; done; exec sleep 100 >>eve.json";
    let mut command = machine.standalone();
    command
        .args(["--eve", "eve.json"])
        .args(["--mirror", "--user=root", "--", "sh", "-c", script])
        .env("TMPDIR", machine.root.path());
    let running = machine.start(&mut command);
    machine.wait_printed("AnalyzerDown since");
    fs::write(machine.path("go"), "").unwrap();
    machine.wait_printed("AnalyzerDown has ended");
    drop(running);
    blocking::until_true("the end of its daemon", || {
        trawl_testbed::node::processes("trawl-captured", machine.root.path().to_str().unwrap()).is_empty()
    });
}

#[test]
fn unit_without_privileges_survives_kill_with_one_capture() {
    let machine = Machine::new();
    let (_daemon, mut command) = machine.service();
    let running = machine.start(&mut command);
    machine.raise_alert(1);
    machine.wait_printed("capturing");
    drop(running);
    machine.log_alert(1);
    let _running = machine.start(&mut command);
    machine.wait_printed("Duplicate");
    machine.wait_printed("completed");
    machine.check_only_capture();
}
