//! Alerts of a real Suricata get their packets in every encapsulation, and a capture without them says so.

use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;

use jiff::Timestamp;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use trawl_artifact::Verifier;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::verdict::{Finding, Verdict};
use trawl_fixtures::encapsulations::{Conversation, Encapsulation};
use trawl_fixtures::wait::blocking;
use trawl_testbed::encapsulations;
use trawl_traffic::test_support::{FAR, NEAR, NetworkNamespace};

struct Machine {
    /// Are ended before their namespace and their directory.
    programs: Vec<Child>,
    namespace: NetworkNamespace,
    root: tempfile::TempDir,
}

impl Drop for Machine {
    fn drop(&mut self) {
        for program in &mut self.programs {
            let _ = kill_process(Pid::from_child(program), Signal::TERM);
            let _ = program.wait();
        }
        if std::thread::panicking() {
            eprintln!("{}", self.log());
        }
    }
}

impl Machine {
    /// With a sample policy, whose captures are shorter and more frequent.
    fn new() -> Self {
        let new = Self {
            programs: Vec::new(),
            namespace: NetworkNamespace::new(),
            root: tempfile::tempdir().unwrap(),
        };
        new.namespace.add_veth(&[NEAR], &[FAR]);
        let policy = include_str!("../../../../../deploy/samples/capturepolicy-categories.yaml")
            .replace("5m", "3s")
            .replace("maxCapturesPerHour: 10", "maxCapturesPerHour: 100");
        for (name, text) in [("policy.yaml", policy.as_str()), ("eve.json", ""), ("log", "")] {
            fs::write(new.path(name), text).unwrap();
        }
        let analyzers = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../../dev/analyzers");
        for name in ["suricata.yaml", "local.rules"] {
            fs::copy(analyzers.join(name), new.path(name)).unwrap();
        }
        new
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn append_to(&self, name: &str) -> File {
        File::options().append(true).open(self.path(name)).unwrap()
    }

    fn log(&self) -> String {
        fs::read_to_string(self.path("log")).unwrap()
    }

    fn start(&mut self, mut command: Command, words_when_ready: &str) {
        command
            .current_dir(self.root.path())
            .env("TMPDIR", self.root.path())
            .stdout(self.append_to("log"))
            .stderr(self.append_to("log"));
        self.programs.push(command.spawn().unwrap());
        blocking::until_true(words_when_ready, || self.log().contains(words_when_ready));
    }

    fn standalone(&self) -> Command {
        let mut command = self.namespace.command(env!("CARGO_BIN_EXE_trawl-standalone"));
        command.args([
            "-f",
            "policy.yaml",
            "-i",
            NEAR,
            "--eve",
            "eve.json",
            "-o",
            "captures",
        ]);
        command
    }

    /// Waits for so many captures. Returns the source of the alert, the file and the verdict of each.
    fn captures(&self, count: usize) -> Vec<(String, PathBuf, Verdict)> {
        blocking::until(
            "all captures",
            || self.log().matches(".pcapng\n").count(),
            |ended| *ended >= count,
        );
        let read = |job: PathBuf| {
            let job: Value = serde_json::from_slice(&fs::read(job).unwrap()).unwrap();
            let file = self.path(&format!(
                "captures/{}.pcapng",
                job["metadata"]["name"].as_str().unwrap()
            ));
            let manifest = fs::read(file.with_extension("pcapng.manifest.json")).unwrap();
            let mut verifier = Verifier::new();
            verifier.push(&fs::read(&file).unwrap());
            let report = verifier.finish(&Manifest::from_json(&manifest).unwrap()).unwrap();
            let verdict = Verdict::of_file(&report.file.comments, report.packet_count, None).unwrap();
            let source = job["spec"]["trigger"]["flow"]["sourceIP"].as_str().unwrap();
            (source.to_owned(), file, verdict)
        };
        let jobs = fs::read_dir(self.path("captures/.state/jobs")).unwrap();
        jobs.map(|entry| read(entry.unwrap().path())).collect()
    }

    fn check_every_encapsulation(&self, left_out: &[Encapsulation]) {
        let mut conversations = encapsulations::from_files();
        conversations.extend(encapsulations::generated(left_out));
        let sender = self.namespace.sender(FAR);
        for frame in conversations.iter().flat_map(|conversation| &conversation.frames) {
            sender.send(frame).unwrap();
            std::thread::sleep(Duration::from_millis(1));
        }
        let captures = self.captures(conversations.len());
        for conversation in &conversations {
            let found = captures
                .iter()
                .find(|(source, ..)| source.parse() == Ok(conversation.client));
            let (_, file, verdict) = found.expect(&conversation.name);
            conversation.check(file).unwrap();
            assert_eq!(
                verdict.finding,
                Finding::TriggerPacketFound,
                "{}",
                conversation.name
            );
        }
        assert!(!self.log().contains(": warning: "));
    }

    /// Logs an alert about the conversation of the fixtures, as from this source, with the fields of `more`.
    fn log_alert(&self, source: &str, more: Value) {
        let mut line = json!({
            "timestamp": Timestamp::now(), "event_type": "alert", "proto": "TCP",
            "src_ip": source, "src_port": 40_000, "dest_ip": "198.51.100.1", "dest_port": 7000,
            "alert": {"signature_id": 1, "severity": 1, "category": "A Network Trojan was detected"},
        });
        line.as_object_mut()
            .unwrap()
            .extend(more.as_object().unwrap().clone());
        self.append_to("eve.json")
            .write_all(format!("{line}\n").as_bytes())
            .unwrap();
    }
}

const SURICATA: [&str; 9] = [
    "--runmode=single",
    "-k",
    "none",
    "-l",
    ".",
    "-c",
    "suricata.yaml",
    "-S",
    "local.rules",
];

#[test]
fn every_encapsulation_is_captured_beside_suricata() {
    let mut machine = Machine::new();
    machine.start(machine.standalone(), "watching");
    let mut suricata = machine.namespace.command("suricata");
    suricata.arg(format!("--af-packet={NEAR}")).args(SURICATA);
    let socket = format!("af-packet: [{{interface: {NEAR}, cluster-id: 1, cluster-type: cluster_flow}}]\n");
    machine
        .append_to("suricata.yaml")
        .write_all(socket.as_bytes())
        .unwrap();
    machine.start(suricata, "ngine started");
    machine.check_every_encapsulation(&encapsulations::NOT_DECODED);
}

#[test]
fn every_encapsulation_is_captured_with_suricata_on_a_feed() {
    let mut machine = Machine::new();
    let mut command = machine.standalone();
    command
        .args(["--mirror", "--user=root", "--", "suricata", "--pcap=trawl0"])
        .args(SURICATA);
    machine.start(command, "ngine started");
    machine.check_every_encapsulation(&[]);
}

#[test]
fn capture_without_its_flow_warns_with_the_cause() {
    let mut machine = Machine::new();
    machine.start(machine.standalone(), "watching");
    std::thread::sleep(Duration::from_secs(1));
    machine.log_alert("192.0.2.2", json!({}));
    machine.captures(1);

    let (flow_start, sender) = (Timestamp::now(), machine.namespace.sender(FAR));
    for frame in Conversation::IP4.frames(&[]) {
        sender.send(&frame).unwrap();
    }
    machine.log_alert("192.0.2.3", json!({}));
    let before_the_history = flow_start - Duration::from_secs(60);
    machine.log_alert("192.0.2.4", json!({"timestamp": before_the_history}));
    std::thread::sleep(Duration::from_secs(3));
    machine.log_alert(
        "192.0.2.1",
        json!({"pkt_src": "stream (flow timeout)", "flow": {"start": flow_start}}),
    );

    let mut captures = machine.captures(4);
    captures.sort_by(|a, b| a.0.cmp(&b.0));
    let expected = [
        Finding::FlowFound,
        Finding::NoPacketsObserved,
        Finding::FlowNotOnTap,
        Finding::HistoryTooShort,
    ];
    assert_eq!(
        Vec::from_iter(captures.iter().map(|(.., verdict)| verdict.finding)),
        expected
    );
    for (_, file, verdict) in &captures {
        let line = format!("{}: warning: {verdict}", file.file_stem().unwrap().display());
        assert_eq!(
            machine.log().contains(&line),
            verdict.finding != Finding::FlowFound,
            "{line}"
        );
    }
}
