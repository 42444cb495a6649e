//! The program beside a real Suricata with Trawl's configuration, on a link of its own.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use trawl_artifact::Verifier;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::signature::TrustedKeys;
use trawl_artifact::verdict::Verdict;
use trawl_fixtures::evidence;
use trawl_fixtures::wait::blocking;
use trawl_traffic::test_support::{FAR, NEAR, NetworkNamespace};

pub const PROGRAM: &str = env!("CARGO_BIN_EXE_trawl-standalone");
pub const SHIPPED_POLICY: &str = include_str!("../../../../../deploy/samples/capturepolicy-suricata.yaml");

pub fn case(name: &str) -> String {
    fs::read_to_string(evidence::path(name)).unwrap()
}

/// A signed file.
#[derive(Debug)]
pub struct Capture {
    pub file: PathBuf,
    pub manifest: Manifest,
    pub verdict: Verdict,
    pub comments: Vec<String>,
}

impl Capture {
    pub fn names_rule(&self, rule: u64) -> bool {
        let starts = [
            format!("trawl trigger rule {rule} "),
            format!("trawl joined rule {rule} "),
        ];
        self.comments
            .iter()
            .any(|text| starts.iter().any(|start| text.starts_with(start)))
    }
}

pub struct Sensor {
    /// Are ended before their namespace and their directory.
    programs: Vec<(&'static str, Child)>,
    pub namespace: NetworkNamespace,
    root: tempfile::TempDir,
    /// The program and its first arguments.
    pub suricata: Vec<String>,
    pub history: &'static str,
    /// Further flags of the program.
    pub flags: &'static [&'static str],
}

impl Drop for Sensor {
    fn drop(&mut self) {
        for (_, program) in &mut self.programs {
            let _ = program.kill().and_then(|()| program.wait());
        }
        if std::thread::panicking() {
            eprintln!("{}", self.log());
        }
    }
}

impl Sensor {
    pub fn new(policy: &str) -> Self {
        let new = Self {
            programs: Vec::new(),
            namespace: NetworkNamespace::new(),
            root: tempfile::tempdir().unwrap(),
            suricata: vec!["suricata".into()],
            history: "128Mi",
            flags: &[],
        };
        new.namespace.add_veth(&[NEAR], &[FAR]);
        let mut configuration = include_str!("../../../../adapters/analyzer/config/suricata.yaml")
            .replace("suricata0", NEAR)
            .replace("{threads}", "1")
            .replace("{flow-buckets}", "4096")
            .replace("{extra-types}", "");
        for memory in ["stream", "reassembly", "flow", "http", "defrag"] {
            configuration = configuration.replace(&format!("{{{memory}-mib}}"), "64");
        }
        new.append("suricata.yaml", configuration.split("\ninclude:").next().unwrap());
        new.append("policy.yaml", policy);
        new.append("rules", &case("field.rules"));
        new.append("log", "");
        new
    }

    /// Starts the daemon, Suricata and the program.
    pub fn start(mut self) -> Self {
        self.start_daemon();
        self.start_suricata();
        self.start_standalone();
        self
    }

    pub fn start_suricata(&mut self) {
        let mut suricata = self.suricata_command();
        suricata.args(["-l", ".", "--af-packet"]);
        self.spawn("suricata", suricata, "ngine started");
    }

    pub fn start_daemon(&mut self) {
        let program = Path::new(PROGRAM).with_file_name("trawl-captured");
        let mut daemon = self.namespace.command(program.to_str().unwrap());
        daemon.args(["serve", "--socket"]).arg(self.path("captured.sock"));
        daemon.env("TRAWL_ARCHIVE_DIR", self.path("archive"));
        daemon.env("XDG_STATE_HOME", self.path("state"));
        self.spawn("daemon", daemon, "captured.sock");
    }

    pub fn start_standalone(&mut self) {
        let mut command = self.namespace.command(PROGRAM);
        command.args([
            "-f",
            "policy.yaml",
            "-i",
            NEAR,
            "--eve",
            "eve.json",
            "-o",
            "captures",
            "--socket=captured.sock",
            "--history",
            self.history,
        ]);
        let log = self.path("log").metadata().unwrap();
        command.args(self.flags).env("NOTIFY_SOCKET", self.path("notify"));
        command.env("XDG_STATE_HOME", self.path("state"));
        command.env("JOURNAL_STREAM", format!("{}:{}", log.dev(), log.ino()));
        self.spawn("standalone", command, "watching");
    }

    /// Exports all archived flows.
    pub fn export(&self) {
        let mut command = Command::new(PROGRAM);
        command
            .args(["export", "--since=1h", "-o"])
            .arg(self.path("captures"));
        let run = command.output().unwrap();
        assert!(run.status.success(), "{run:?}");
    }

    pub fn spawn(&mut self, name: &'static str, mut command: Command, words_when_ready: &str) {
        let (before, log) = (self.count(words_when_ready), || self.open("log"));
        command.current_dir(self.root.path()).stdout(log()).stderr(log());
        self.programs.push((name, command.spawn().unwrap()));
        self.wait_for(words_when_ready, before + 1);
    }

    pub fn signal(&self, name: &str, signal: Signal) {
        let (_, program) = self.programs.iter().rfind(|(other, _)| *other == name).unwrap();
        kill_process(Pid::from_child(program), signal).unwrap();
    }

    pub fn stop(&mut self, name: &str, signal: Signal) {
        self.signal(name, signal);
        for (_, mut program) in self.programs.extract_if(.., |(other, _)| *other == name) {
            program.wait().unwrap();
        }
    }

    fn suricata_command(&self) -> Command {
        let mut command = self.namespace.command(&self.suricata[0]);
        command
            .args(&self.suricata[1..])
            .args(["-c", "suricata.yaml", "-S", "rules", "-k", "none"])
            .current_dir(self.root.path());
        command
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn open(&self, name: &str) -> File {
        File::options()
            .create(true)
            .append(true)
            .open(self.path(name))
            .unwrap()
    }

    pub fn append(&self, name: &str, text: &str) {
        self.open(name).write_all(text.as_bytes()).unwrap();
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.path("log")).unwrap()
    }

    pub fn count(&self, words: &str) -> usize {
        self.log().matches(words).count()
    }

    pub fn wait_for(&self, words: &str, times: usize) {
        blocking::until(words, || self.count(words), |count| *count >= times);
    }

    /// Sends a pcap of the cases with its pauses.
    pub fn replay(&self, name: &str) {
        let sender = self.namespace.sender(FAR);
        trawl_testbed::capture_files::replay(&evidence::path(name), |frame| Ok(sender.send(frame)?)).unwrap();
    }

    /// Sends 1.4 MB between the hosts of the cases, on a flow that raises no alert.
    pub fn send_bulk(&self) {
        self.send_bulk_to(1);
    }

    /// Sends the same to 198.51.100.`host`.
    pub fn send_bulk_to(&self, host: u8) {
        const LAST_BYTE_OF_DESTINATION: usize = 33;
        let sender = self.namespace.sender(FAR);
        let mut frame = evidence::frames("bulk.pcap").remove(0);
        frame[LAST_BYTE_OF_DESTINATION] = host;
        for _ in 0..1000 {
            sender.send(&frame).unwrap();
            std::thread::sleep(Duration::from_micros(500));
        }
    }

    pub fn files(&self, ending: &str) -> Vec<PathBuf> {
        let paths = fs::read_dir(self.path("captures"))
            .unwrap()
            .map(|entry| entry.unwrap().path());
        paths
            .filter(|path| path.to_str().unwrap().ends_with(ending))
            .collect()
    }

    /// Waits until a running capture has this text, and its state is saved.
    pub fn wait_until_written(&self, text: &str) {
        self.wait_until_written_by(1, text);
    }

    /// Waits for the same in so many captures.
    pub fn wait_until_written_by(&self, captures: usize, text: &str) {
        let has_text = |part: &PathBuf| {
            String::from_utf8_lossy(&fs::read(part).unwrap_or_default()).contains(text)
                && trawl_recorder::run_record_path(part).exists()
        };
        blocking::until(
            text,
            || self.files(".part").into_iter().filter(has_text).count(),
            |count| *count >= captures,
        );
    }

    /// Cancels the captures of a long policy once one has the packet of `one-alert.pcap`.
    pub fn finish_after_mark(&mut self) {
        self.wait_until_written("IMPLANT-MARK");
        self.stop("standalone", Signal::TERM);
    }

    /// Waits for exactly so many files, and verifies them. They are in the order of their starts.
    pub fn captures(&self, count: usize) -> Vec<Capture> {
        let files = blocking::until(
            "the captures",
            || self.files(".pcapng"),
            |files| files.len() >= count,
        );
        assert_eq!(files.len(), count);
        let key = fs::read_to_string(self.path("captures/public-key")).unwrap();
        let mut captures = Vec::from_iter(files.into_iter().map(|file| {
            let manifest =
                Manifest::from_json(&fs::read(file.with_added_extension("manifest.json")).unwrap()).unwrap();
            TrustedKeys::parse(&[key.trim()])
                .unwrap()
                .check(&manifest)
                .unwrap();
            assert!(manifest.size_bytes <= manifest.bounds.max_size_bytes);
            let mut verifier = Verifier::new();
            verifier.push(&fs::read(&file).unwrap());
            let comments = verifier.finish(&manifest).unwrap().file.comments;
            let verdict = Verdict::of_file(&comments, manifest.packet_count, None).unwrap();
            Capture {
                file,
                manifest,
                verdict,
                comments,
            }
        }));
        captures.sort_by_key(|capture| capture.manifest.started_at);
        captures
    }

    /// The rules that fire on a file. As by Suricata's defaults, a connection needs its handshake and both directions.
    pub fn rules_firing_on(&self, capture: &Capture) -> BTreeSet<u64> {
        let output = tempfile::tempdir().unwrap();
        let mut suricata = self.suricata_command();
        suricata.args([
            "--runmode=single",
            "--set=stream.midstream=false",
            "--set=stream.async-oneside=false",
            "-r",
        ]);
        let run = suricata
            .arg(&capture.file)
            .arg("-l")
            .arg(output.path())
            .output()
            .unwrap();
        assert!(run.status.success(), "{run:?}");
        let records = fs::read_to_string(output.path().join("eve.json")).unwrap();
        records
            .lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).unwrap()["alert"]["signature_id"].as_u64())
            .collect()
    }

    #[track_caller]
    pub fn assert_evidence(&self, capture: &Capture, rule: u64) {
        assert!(
            capture.names_rule(rule) && capture.verdict.warning().is_none(),
            "rule {rule}: {capture:?}"
        );
        assert!(
            self.rules_firing_on(capture).contains(&rule),
            "rule {rule} does not fire on {capture:?}"
        );
    }
}
