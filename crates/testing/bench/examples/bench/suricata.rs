//! Runs Suricata with the configuration of a tap.

use std::fs;
use std::process::Child;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::Outcome;
use crate::network::BenchNetwork;

/// The options that make it read a feed.
pub const ON_FEED: [&str; 2] = ["--pcap=trawl0", "--set=default-packet-size=1664"];
const CONFIGURATION: &str = include_str!("../../../../adapters/analyzer/config/suricata.yaml");
/// What the sensor fills in for one CPU and 2 GiB.
const SETTINGS: [(&str, &str); 8] = [
    ("{threads}", "1"),
    ("{flow-mib}", "102"),
    ("{stream-mib}", "112"),
    ("{reassembly-mib}", "184"),
    ("{http-mib}", "245"),
    ("{defrag-mib}", "32"),
    ("{flow-buckets}", "65536"),
    ("{extra-types}", ""),
];
/// A large rule set takes minutes to load.
const START_TIMEOUT: Duration = Duration::from_secs(600);

/// Terminated when dropped. Suricata then writes its last statistics.
pub struct Program(pub Child);

impl Drop for Program {
    fn drop(&mut self) {
        let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _ = self.0.wait();
    }
}

pub struct Suricata {
    /// Suricata, or the program that runs it on a feed.
    program: Program,
    pub id: u32,
}

impl Suricata {
    /// Starts the command and waits until it analyzes packets. `output` is a further entry of `outputs`.
    pub fn start(network: &BenchNetwork, words: &[&str], rules: &str, output: Option<&str>) -> Outcome<Self> {
        let outputs = output.map(|output| format!("\noutputs:\n  - {output}"));
        let settings = SETTINGS
            .into_iter()
            .chain([("suricata0", &network.near[..])])
            .chain(outputs.as_deref().map(|outputs| ("\noutputs:", outputs)));
        let configuration = settings.fold(CONFIGURATION.to_owned(), |text, (name, value)| {
            text.replace(name, value)
        });
        for (name, text) in [
            ("suricata.yaml", configuration.as_str()),
            (
                "rule-files.yaml",
                "%YAML 1.1\n---\n{default-rule-path: ., rule-files: [bench.rules]}",
            ),
            ("site.yaml", "%YAML 1.1\n---\nunix-command.enabled: no"),
            ("bench.rules", rules),
        ] {
            fs::write(network.path(name), text)?;
        }
        let (mut command, console) = (network.command(), fs::File::create(network.path("console"))?);
        command
            .args(words)
            .args(["-c", "./suricata.yaml", "-l", ".", "--pidfile", "pid"]);
        command
            .current_dir(network.path(""))
            .stderr(console.try_clone()?)
            .stdout(console);
        let (mut program, began) = (Program(command.spawn()?), Instant::now());
        loop {
            let has_ended = program.0.try_wait()?.is_some();
            let log = String::from_utf8_lossy(&fs::read(network.path("console"))?).into_owned();
            if log.contains("Engine started") {
                let id = fs::read_to_string(network.path("pid"))?.trim().parse()?;
                return Ok(Self { program, id });
            }
            if has_ended || began.elapsed() > START_TIMEOUT {
                return Err(format!("Suricata has not started: {log}").into());
            }
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// The process of the command, which on a feed is not Suricata itself.
    pub fn command_id(&self) -> u32 {
        self.program.0.id()
    }

    /// Suricata, and its ancestors up to the process of the command.
    pub fn processes(&self) -> Outcome<Vec<u32>> {
        let (mut processes, mut id) = (vec![self.id], self.id);
        while id != self.command_id() {
            let status = fs::read_to_string(format!("/proc/{id}/status"))?;
            let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"));
            id = parent.unwrap_or_default().trim().parse()?;
            processes.push(id);
        }
        Ok(processes)
    }

    /// Waits until it has read its file.
    pub fn wait(mut self) -> Outcome<()> {
        let status = self.program.0.wait()?;
        // Its process ID may be another's now.
        std::mem::forget(self.program);
        status
            .success()
            .then_some(())
            .ok_or_else(|| format!("Suricata has ended with {status}").into())
    }

    /// Stops it, and returns the records of its EVE log.
    pub fn finish(self, network: &BenchNetwork) -> Outcome<Vec<Value>> {
        drop(self.program);
        let log = fs::read_to_string(network.path("eve.json"))?;
        Ok(log.lines().map(serde_json::from_str).collect::<Result<_, _>>()?)
    }
}
