//! One Suricata with its link, and the CPU time that a burst takes.

use std::thread::sleep;
use std::time::Duration;

use serde::Serialize;

use super::{Case, workload};
use crate::daemon::{Daemon, Listen};
use crate::measure::run_time_ns;
use crate::network::BenchNetwork;
use crate::suricata::{self, Suricata};
use crate::{Arguments, Outcome};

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

pub struct Setup {
    suricata: Suricata,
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
        let mut feed = vec![
            &captured[..],
            "feed",
            "--user=root",
            "--socket=captured.sock",
            "-i",
            &near,
        ];
        feed.extend(
            cut_off
                .into_iter()
                .flat_map(|size| ["--cut-off", size])
                .chain(["--"]),
        );
        Self::start(case, network, Some(daemon), &feed, &suricata::ON_FEED)
    }

    fn start(
        case: Case,
        network: BenchNetwork,
        daemon: Option<Daemon>,
        wrapper: &[&str],
        source: &[&str],
    ) -> Outcome<Self> {
        let command = [wrapper, &["suricata"], source].concat();
        Ok(Self {
            suricata: Suricata::start(&network, &command, &workload::rules(case), None)?,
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
        network.moderate_interrupts(Duration::from_micros(100));
        let kernel: Vec<_> = napi
            .iter()
            .map(|thread| thread.as_raw_nonzero().get() as u32)
            .collect();
        let trawl: Vec<_> = self
            .daemon
            .iter()
            .flat_map(|daemon| [daemon.child.id(), self.suricata.command_id()])
            .collect();
        let times = || {
            let sum = |processes: &[u32]| {
                processes
                    .iter()
                    .map(|pid| run_time_ns(*pid))
                    .sum::<Outcome<u64>>()
            };
            Outcome::Ok([sum(&kernel)?, sum(&trawl)?, sum(&[self.suricata.id])?])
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
        for record in self.suricata.finish(&self.network)? {
            counts.alerts += u64::from(record["event_type"] == "alert");
            counts.packets = record["stats"]["decoder"]["ipv4"]
                .as_u64()
                .unwrap_or(counts.packets);
        }
        Ok(counts)
    }
}
