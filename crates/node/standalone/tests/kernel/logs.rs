//! The logs as a real Suricata names and rotates them.

use std::collections::BTreeSet;

use super::*;

const RULE: &str = r#"alert udp any any -> any 53 (msg:"marker"; priority:1; sid:1;)"#;
const POLICY: &str = r#"apiVersion: trawl.cloud/v1alpha1
kind: CapturePolicy
metadata: {name: every-flow}
spec:
  tapRef: {name: any}
  armed: true
  trigger: {type: SuricataAlert, suricataAlert: {severities: [1]}}
  capture: {duration: 1s, filterTemplate: "udp port {{source.port}}", maxSize: 1Mi}
  rateLimit: {maxCapturesPerHour: 100, cooldown: 1m}
"#;

impl Machine {
    /// Starts a Suricata with two threads and these settings of its `eve-log`. It logs to the directory `suricata`.
    fn start_suricata(&self, settings: &str) -> Running {
        let configuration = format!(
            "%YAML 1.1\n---\nunix-command: {{enabled: no}}\n\
             af-packet: [{{interface: {NEAR}, threads: 2, cluster-id: 7, cluster-type: cluster_flow, checksum-checks: no}}]\n\
             outputs: [eve-log: {{enabled: yes, {settings}, types: [alert]}}]\n"
        );
        fs::write(self.path("suricata.yaml"), configuration).unwrap();
        fs::write(self.path("rules"), RULE).unwrap();
        fs::write(self.path("policy.yaml"), POLICY).unwrap();
        fs::create_dir(self.path("suricata")).unwrap();
        let output = File::create(self.path("suricata.out")).unwrap();
        let mut command = self.namespace.command("suricata");
        command
            .args([
                "-c",
                "suricata.yaml",
                "-S",
                "rules",
                "-l",
                "suricata",
                "--af-packet",
                "--runmode=workers",
            ])
            .current_dir(self.root.path())
            .stdout(output.try_clone().unwrap())
            .stderr(output);
        let running = Running(command.spawn().unwrap());
        let output = || fs::read_to_string(self.path("suricata.out")).unwrap();
        blocking::until("the start of Suricata", output, |text| {
            text.contains("Engine started")
        });
        running
    }

    fn follow(&self, eve: &str) -> Running {
        let mut command = self.standalone();
        command.args(["--eve", eve]).env("TMPDIR", self.root.path());
        self.start(&mut command)
    }

    /// The files in which Suricata has logged alerts, and the number of these alerts.
    fn logged(&self) -> (BTreeSet<PathBuf>, usize) {
        let (mut files, mut alerts) = (BTreeSet::new(), 0);
        for entry in fs::read_dir(self.path("suricata")).unwrap().flatten() {
            let count = fs::read_to_string(entry.path())
                .unwrap()
                .matches("\"marker\"")
                .count();
            files.extend((count > 0).then(|| entry.path()));
            alerts += count;
        }
        (files, alerts)
    }

    /// Sends one packet of a new flow, and waits for its alert.
    fn send_flow(&self, source_port: u16) {
        let before = self.logged().1;
        self.namespace
            .sender(FAR)
            .send(&frame_from(source_port, 0, 53))
            .unwrap();
        blocking::until("the alert", || self.logged(), |(_, alerts)| *alerts > before);
    }

    /// Sends new flows until Suricata has logged to one more file. Returns their number.
    fn send_until_next_file(&self) -> usize {
        let (files, before) = self.logged();
        while self.logged().0.len() == files.len() {
            let alerts = self.logged().1;
            assert!(alerts < 100, "Suricata writes only {files:?}");
            self.send_flow(1000 + alerts as u16);
            // Not a wait for an event: it only bounds the number of flows before a rotation.
            std::thread::sleep(std::time::Duration::from_millis(400));
        }
        self.logged().1 - before
    }

    /// Fails unless the running program has decided on this many alerts, and every logged alert has its capture.
    fn check_captures(&self, decisions: usize) {
        let (captures, alerts) = (|| self.files("", ".manifest.json").len(), self.logged().1);
        blocking::until("a capture for each alert", captures, |count| *count == alerts);
        let printed = fs::read_to_string(self.path("log")).unwrap();
        assert_eq!(printed.matches("decision").count(), decisions, "{printed}");
        assert!(!printed.contains("LogUnreadable"), "{printed}");
    }
}

#[test]
fn follows_dated_logs_through_rotations_and_a_restart() {
    let machine = Machine::new();
    let _suricata = machine.start_suricata("filename: 'eve-%Y%m%d-%H%M%S.json', rotate-interval: 2s");
    let running = machine.follow("suricata/eve-%Y%m%d-%H%M%S.json");
    machine.check_captures(machine.send_until_next_file() + machine.send_until_next_file());
    drop(running);
    let meanwhile = machine.send_until_next_file();
    let _running = machine.follow("suricata/eve-%Y%m%d-%H%M%S.json");
    machine.check_captures(meanwhile + machine.send_until_next_file());
}

#[test]
fn follows_the_logs_of_all_threads() {
    let machine = Machine::new();
    let _suricata = machine.start_suricata("filename: eve.json, threaded: true");
    let _running = machine.follow("suricata/eve.json");
    machine.check_captures(machine.send_until_next_file() + machine.send_until_next_file());
}

#[test]
fn warns_when_its_log_is_superseded_or_gone() {
    let machine = Machine::new();
    let suricata = machine.start_suricata("filename: 'eve-%s.json', rotate-interval: 2s");
    machine.send_until_next_file();
    let _running = machine.follow(machine.logged().0.first().unwrap().to_str().unwrap());
    machine.send_until_next_file();
    machine.wait_printed("is superseded by the newer");
    drop(suricata);
    fs::remove_dir_all(machine.path("suricata")).unwrap();
    machine.wait_printed("is gone");
}
