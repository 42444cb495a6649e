//! `dev/bench feed`: Suricata on a feed against Suricata on the interface itself, with the configuration of a tap's pod.

use std::fs;
use std::process::{Child, Stdio};
use std::thread::sleep;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde::Serialize;
use serde_json::Value;
use trawl_fixtures::wait::blocking;
use trawl_traffic::frame::{NEEDLE_PORT, Shape};

use crate::daemon::{Daemon, Listen};
use crate::network::{BenchNetwork, RECEIVING_CORE, SENDING_CORE};
use crate::{Arguments, Outcome};

const CONFIGURATION: &str = include_str!("../../../trawl-sensor/config/suricata.yaml");
const FEED: &str = "suricata0";
/// Patterns that match no packet, so that every payload is searched.
const PATTERNS: u64 = 2000;
/// Suricata's ring must not hide that it is too slow.
const MIN_SECONDS: f64 = 3.0;
/// Rules with a regular expression, which no prefilter spares a packet; Suricata's core; and the first rate to try.
const CASES: [(u64, usize, u64); 3] = [
    (40, SENDING_CORE, 20_000),
    (40, RECEIVING_CORE, 20_000),
    (0, SENDING_CORE, 150_000),
];

#[derive(Clone, Copy, Debug, Serialize)]
pub struct Counts {
    sent: u64,
    packets: u64,
    alerts: u64,
}

/// The median runs at one rate.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    suricata_shares_core_with: &'static str,
    expressions: u64,
    bytes: usize,
    rate: u64,
    direct: Counts,
    feed: Counts,
}

struct Case<'a> {
    network: &'a BenchNetwork,
    arguments: &'a Arguments,
    core: usize,
    expressions: u64,
    bytes: usize,
}

/// Measures and prints.
pub fn run(arguments: &Arguments) -> Outcome<Vec<Row>> {
    let (network, mut rows) = (&BenchNetwork::new(1, &arguments.directory)?, Vec::new());
    println!(
        "| expressions | Suricata's core is shared with | bytes | kpps | analyzed directly | packets, feed to direct | alerts |\n|---|---|---|---|---|---|---|"
    );
    for &bytes in arguments.sizes.as_deref().unwrap_or(&[512]) {
        for (expressions, core, first_rate) in CASES {
            let neighbour = if core == SENDING_CORE {
                "the generator"
            } else {
                "captured and the kernel"
            };
            let case = Case {
                network,
                arguments,
                core,
                expressions,
                bytes,
            };
            let lossless = arguments
                .rate
                .map_or_else(|| case.lossless_rate(first_rate), Ok)?;
            for rate in [lossless, 2 * lossless] {
                let [direct, feed] = case.medians(rate)?;
                let ratio = |count: fn(&Counts) -> u64| count(&feed) as f64 / count(&direct) as f64;
                let (kpps, percent) = (
                    direct.sent as f64 / case.seconds() / 1e3,
                    direct.packets * 100 / direct.sent,
                );
                println!(
                    "| {expressions} | {neighbour} | {bytes} | {kpps:.0} | {percent} % | {:.2} | {:.2} |",
                    ratio(|c| c.packets),
                    ratio(|c| c.alerts)
                );
                rows.push(Row {
                    suricata_shares_core_with: neighbour,
                    expressions,
                    bytes,
                    rate,
                    direct,
                    feed,
                });
            }
        }
    }
    Ok(rows)
}

impl Case<'_> {
    fn seconds(&self) -> f64 {
        self.arguments.seconds.max(MIN_SECONDS)
    }

    /// The highest rate at which Suricata alone analyzes 99.9 %, in one of two attempts.
    fn lossless_rate(&self, first: u64) -> Outcome<u64> {
        let keeps_up = |rate| {
            Outcome::Ok(self.measure(rate, false)?.packets as f64 >= 0.999 * rate as f64 * self.seconds())
        };
        let (mut lossless, mut rate) = (None, first);
        while keeps_up(rate)? || keeps_up(rate)? {
            (lossless, rate) = (Some(rate), rate * 5 / 4);
        }
        Ok(lossless.ok_or("Suricata loses packets at the first rate; choose one with --rate")?)
    }

    fn medians(&self, rate: u64) -> Outcome<[Counts; 2]> {
        let mut runs = [Vec::new(), Vec::new()];
        for _ in 0..self.arguments.rounds.max(1) {
            runs[0].push(self.measure(rate, false)?);
            runs[1].push(self.measure(rate, true)?);
        }
        Ok(runs.map(|mut runs| {
            runs.sort_by_key(|counts| counts.packets);
            runs[runs.len() / 2]
        }))
    }

    fn measure(&self, rate: u64, on_feed: bool) -> Outcome<Counts> {
        let network = self.network;
        let daemon = on_feed
            .then(|| Daemon::start(network, &self.arguments.captured, Listen::Mirror, &[]))
            .transpose()?;
        let _feed = daemon
            .as_ref()
            .map(|daemon| daemon.feed(network, FEED))
            .transpose()?;
        network.use_napi();
        let suricata = self.start_suricata(if on_feed { FEED } else { &network.near })?;
        network.schedule_napi_threads(true)?;
        // Interrupt moderation, as on a NIC. Otherwise the kernel's thread preempts all others for each packet.
        let device = format!("/sys/class/net/{}", network.near);
        network.namespace.shell(&format!(
            "echo 2 >{device}/napi_defer_hard_irqs; echo 100000 >{device}/gro_flush_timeout"
        ));
        let shape = Shape {
            flows: 256,
            needle_every: 1000,
            ..Shape::default()
        };
        let sent = network
            .send(
                shape,
                self.bytes,
                Some(rate),
                Duration::from_secs_f64(self.seconds()),
            )?
            .frames;
        sleep(Duration::from_millis(500));
        drop(suricata);

        let mut counts = Counts {
            sent,
            packets: 0,
            alerts: 0,
        };
        for line in fs::read_to_string(network.path("eve.json"))?.lines() {
            let record: Value = serde_json::from_str(line)?;
            counts.alerts += u64::from(record["event_type"] == "alert");
            counts.packets = record["stats"]["decoder"]["udp"]
                .as_u64()
                .unwrap_or(counts.packets);
        }
        eprintln!(
            "{rate:>8}/s, {}: {counts:?}",
            if on_feed { "feed  " } else { "direct" }
        );
        Ok(counts)
    }

    fn start_suricata(&self, interface: &str) -> Outcome<Suricata> {
        let path = |name| self.network.path(name);
        let rule = |sid: u64| {
            format!(
                "alert udp any any -> any any (content:\"{:x}\"; sid:{sid};)\n",
                sid.wrapping_mul(0x9e37_79b9_7f4a_7c15)
            )
        };
        let expression = |n| {
            format!(
                "alert udp any any -> any any (pcre:\"/[a-f]{{9}}={n}/\"; sid:{};)\n",
                PATTERNS + n
            )
        };
        let needle = format!("alert udp any any -> any {NEEDLE_PORT} (content:\"TRWL\"; sid:1;)\n");
        for (name, text) in [
            (
                "suricata.yaml",
                CONFIGURATION.replace("{threads}", "1").replace(FEED, interface),
            ),
            (
                "rule-files.yaml",
                "%YAML 1.1\n---\n{default-rule-path: ., rule-files: [bench.rules]}".into(),
            ),
            ("site.yaml", "%YAML 1.1\n---\nunix-command.enabled: no".into()),
            (
                "bench.rules",
                (2..=PATTERNS)
                    .map(rule)
                    .chain((1..=self.expressions).map(expression))
                    .chain([needle])
                    .collect(),
            ),
            ("eve.json", String::new()),
        ] {
            fs::write(path(name), text)?;
        }
        let mut command = self.network.command_on(self.core);
        command
            .args(["suricata", "-c", "./suricata.yaml", "-l", ".", "--af-packet"])
            .current_dir(path(""));
        let suricata = Suricata(
            command
                .stdout(fs::File::create(path("console"))?)
                .stderr(Stdio::null())
                .spawn()?,
        );
        blocking::until_true("Suricata has started", || {
            fs::read_to_string(path("console")).is_ok_and(|log| log.contains("Engine started"))
        });
        Ok(suricata)
    }
}

/// Terminated when dropped, and so writes its last statistics.
struct Suricata(Child);

impl Drop for Suricata {
    fn drop(&mut self) {
        let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _ = self.0.wait();
    }
}
