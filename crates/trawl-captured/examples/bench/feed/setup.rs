//! One Suricata with its link, and the CPU time that a burst takes.

use std::fs;
use std::process::{Child, Stdio};
use std::thread::sleep;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde::Serialize;
use serde_json::Value;
use trawl_fixtures::wait::blocking;

use super::{Case, workload};
use crate::daemon::{Daemon, Listen};
use crate::measure::run_time_ns;
use crate::network::BenchNetwork;
use crate::{Arguments, Outcome};

const CONFIGURATION: &str = include_str!("../../../../trawl-sensor/config/suricata.yaml");
/// What the sensor fills in for one CPU and 2 GiB.
const SETTINGS: [(&str, &str); 7] = [
    ("{threads}", "1"),
    ("{flow-mib}", "320"),
    ("{stream-mib}", "320"),
    ("{reassembly-mib}", "448"),
    ("{defrag-mib}", "64"),
    ("{flow-buckets}", "163840"),
    ("{extra-types}", ""),
];
/// Time after a burst for the packets that are still in a ring.
const DRAIN: Duration = Duration::from_millis(100);

/// Nanoseconds for each packet.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Cpu {
    pub kernel: f64,
    pub daemon: f64,
    pub suricata: f64,
}

impl Cpu {
    pub fn total(&self) -> f64 {
        self.kernel + self.daemon + self.suricata
    }
}

/// Of all bursts.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Counts {
    pub packets: u64,
    pub cut_off: u64,
    pub alerts: u64,
}

/// Terminated when dropped. Suricata then writes its last statistics.
struct Program(Child);

impl Drop for Program {
    fn drop(&mut self) {
        let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _ = self.0.wait();
    }
}

pub struct Setup {
    /// Suricata, or `trawl-captured feed` with Suricata as its child.
    program: Program,
    suricata: u32,
    daemon: Option<Daemon>,
    network: BenchNetwork,
}

impl Setup {
    pub fn direct(case: Case, arguments: &Arguments) -> Outcome<Self> {
        let network = BenchNetwork::new(1, &arguments.directory)?;
        Self::start(case, network, None, &[], &["--af-packet"])
    }

    pub fn behind_trawl(case: Case, arguments: &Arguments, cut_off: Option<&str>) -> Outcome<Self> {
        let network = BenchNetwork::new(1, &arguments.directory)?;
        let daemon = Daemon::start(&network, &arguments.captured, Listen::Mirror, &[])?;
        let (captured, near) = (arguments.captured.display().to_string(), network.near.clone());
        let mut feed = vec![&captured[..], "feed", "--socket=captured.sock", "-i", &near];
        feed.extend(
            cut_off
                .into_iter()
                .flat_map(|size| ["--cut-off", size])
                .chain(["--"]),
        );
        Self::start(
            case,
            network,
            Some(daemon),
            &feed,
            &["--pcap=trawl0", "--set=default-packet-size=1522"],
        )
    }

    fn start(
        case: Case,
        network: BenchNetwork,
        daemon: Option<Daemon>,
        wrapper: &[&str],
        source: &[&str],
    ) -> Outcome<Self> {
        let settings = SETTINGS.into_iter().chain([("suricata0", &network.near[..])]);
        let configuration = settings.fold(CONFIGURATION.to_owned(), |text, (name, value)| {
            text.replace(name, value)
        });
        for (name, text) in [
            ("suricata.yaml", configuration),
            (
                "rule-files.yaml",
                "%YAML 1.1\n---\n{default-rule-path: ., rule-files: [bench.rules]}".into(),
            ),
            ("site.yaml", "%YAML 1.1\n---\nunix-command.enabled: no".into()),
            ("bench.rules", workload::rules(case)),
        ] {
            fs::write(network.path(name), text)?;
        }
        let mut command = network.command();
        command
            .args(wrapper)
            .args(["suricata", "-c", "./suricata.yaml", "-l", ".", "--pidfile", "pid"])
            .args(source);
        command.current_dir(network.path("")).stderr(Stdio::null());
        let program = Program(
            command
                .stdout(fs::File::create(network.path("console"))?)
                .spawn()?,
        );
        blocking::until_true("Suricata has started", || {
            fs::read_to_string(network.path("console")).is_ok_and(|log| log.contains("Engine started"))
        });
        Ok(Self {
            suricata: fs::read_to_string(network.path("pid"))?.trim().parse()?,
            program,
            daemon,
            network,
        })
    }

    /// Sends the frames. Returns their cost, and the rate that the generator has reached.
    pub fn analyze(&self, frames: &[Vec<u8>], rate: u64) -> Outcome<(Cpu, u64)> {
        let network = &self.network;
        // Each time, because the kernel replaces its threads when the daemon opens the interface in another way.
        network.use_napi();
        let napi = network.schedule_napi_threads(true)?;
        // Interrupt moderation, as on a NIC. Otherwise the kernel's thread preempts all others for each packet.
        let device = format!("/sys/class/net/{}", network.near);
        network.namespace.shell(&format!(
            "echo 2 >{device}/napi_defer_hard_irqs; echo 100000 >{device}/gro_flush_timeout"
        ));
        let kernel: Vec<_> = napi
            .iter()
            .map(|thread| thread.as_raw_nonzero().get() as u32)
            .collect();
        let trawl: Vec<_> = self
            .daemon
            .iter()
            .flat_map(|daemon| [daemon.child.id(), self.program.0.id()])
            .collect();
        let times = || {
            let sum = |processes: &[u32]| {
                processes
                    .iter()
                    .map(|pid| run_time_ns(*pid))
                    .sum::<Outcome<u64>>()
            };
            Outcome::Ok([sum(&kernel)?, sum(&trawl)?, sum(&[self.suricata])?])
        };
        let before = times()?;
        let sent = network.send_frames(frames, rate)?;
        sleep(DRAIN);
        let after = times()?;
        let [kernel, daemon, suricata] =
            [0, 1, 2].map(|n| after[n].saturating_sub(before[n]) as f64 / frames.len() as f64);
        let achieved = sent.frames as f64 / sent.took.as_secs_f64();
        Ok((
            Cpu {
                kernel,
                daemon,
                suricata,
            },
            achieved as u64,
        ))
    }

    pub fn finish(self) -> Outcome<Counts> {
        let mut counts = Counts::default();
        if let Some(daemon) = &self.daemon {
            counts.cut_off = daemon
                .status()?
                .feeds
                .iter()
                .filter_map(|feed| feed.cut_off)
                .sum();
        }
        drop(self.program);
        for line in fs::read_to_string(self.network.path("eve.json"))?.lines() {
            let record: Value = serde_json::from_str(line)?;
            counts.alerts += u64::from(record["event_type"] == "alert");
            counts.packets = record["stats"]["decoder"]["ipv4"]
                .as_u64()
                .unwrap_or(counts.packets);
        }
        Ok(counts)
    }
}
