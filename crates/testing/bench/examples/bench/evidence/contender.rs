//! Runs the same Suricata under each set-up of Trawl, or with its own packet log.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::sync::Arc;

use serde::Serialize;
use serde_json::Value;
use trawl_control::AttachmentStatus;

use super::cpu_throttle::CpuThrottle;
use super::files::{archive_overhead, disk_bytes};
use super::incidents::{Incident, number_of_server};
use super::schedule::Schedule;
use super::sensor::{Sensor, WARM_UP_RATE};
use super::trawl::{CAPTURES, LOG, PACKETS};
use crate::link::{RATE, Round, SETTLING_TIME, Setup, at_rate};
use crate::measure::warm_free_memory;
use crate::resources::peak_bytes;
use crate::{Arguments, Outcome};

/// The peers of the incidents.
pub const PACKET_LOGS: [Contender; 2] = [Contender::PcapLogAlerts, Contender::PcapLogAll];
const PROBE_SECONDS: f64 = 2.0;
/// The share of the core that the mix alone may take. The rest is for alerts and bursts.
const MAX_LOAD: f64 = 0.5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "camelCase")]
pub enum Contender {
    /// On a mirror interface, with Suricata on a feed that has the defaults.
    #[value(skip)]
    Trawl,
    /// The same, but the feed cuts encrypted bulk.
    Cut,
    /// Without --mirror: beside a Suricata that reads the interface itself.
    Package,
    /// The programs of --before, in the same set-up.
    Before,
    #[value(name = "alerts")]
    PcapLogAlerts,
    /// The mode alerts, in a Suricata that bypasses TLS, SSH and QUIC.
    #[value(name = "bypass")]
    PcapLogBypass,
    #[value(name = "all")]
    PcapLogAll,
}

/// What a contender did with a schedule.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    pub round: Round,
    /// The positions in the schedule that passed while Trawl was restarted.
    pub gap: Range<u64>,
    /// Other frames that did not reach the daemon. `None` for pcap-log.
    pub lost_in_ring: Option<u64>,
    /// Those of them that the kernel dropped as bulk. `None` without a shunt.
    pub shunted: Option<u64>,
    /// Bulk that nothing wanted, and that the kernel has only counted.
    pub cut_in_kernel: Option<u64>,
    /// Frames that were neither cut nor reached Suricata, including those of the warm-up.
    pub not_analyzed: u64,
    /// The CPU time that the daemon has spent in its cipher, including the warm-up. `None` for pcap-log and earlier builds.
    pub cipher_ns: Option<u64>,
    /// The highest resident memory of the daemon. `None` for pcap-log.
    pub peak_bytes: Option<u64>,
    pub disk_bytes: u64,
    /// The bytes of the archive for each byte of its distinct frames. `None` for pcap-log.
    pub archive_overhead: Option<f64>,
    /// By all of its programs, including Suricata's log.
    pub written_bytes: u64,
    /// How often trawl-standalone has logged each outcome of the archive.
    pub outcomes: BTreeMap<String, u64>,
    /// The incidents on which Suricata has raised their alert.
    #[serde(skip)]
    pub alerted: BTreeSet<usize>,
}

impl Contender {
    pub fn name(self) -> &'static str {
        match self {
            Self::Trawl => "Trawl",
            Self::Cut => "Trawl with the cut",
            Self::Package => "Trawl on a shared interface",
            Self::Before => "earlier Trawl",
            Self::PcapLogAlerts => "pcap-log alerts",
            Self::PcapLogBypass => "pcap-log alerts with bypass",
            Self::PcapLogAll => "pcap-log all",
        }
    }

    pub fn is_trawl(self) -> bool {
        matches!(self, Self::Trawl | Self::Cut | Self::Package | Self::Before)
    }

    /// Also returns the link, which has the files and Trawl's daemon.
    pub fn run(self, schedule: &Arc<Schedule>, arguments: &Arguments) -> Outcome<(Run, Setup)> {
        let (frames, rate) = (schedule.frames, schedule.rate);
        eprintln!("{}: {} s at {rate} packets/s", self.name(), frames / rate);
        let mut sensor = Sensor::start(self, rate, arguments)?;
        warm_free_memory();
        sensor.setup.sender.plant(schedule.clone().planted());
        let restart_at = schedule.restart_at.filter(|_| self == Self::Trawl);
        let throttle = schedule.core_share.map(CpuThrottle::start).transpose()?;
        let (mut round, mut gap) = (sensor.send(restart_at.unwrap_or(frames), rate)?, 0..0);
        drop(throttle);
        let mut cut = 0;
        if let Some(position) = restart_at {
            cut = cut_frames(&sensor.setup.status()?);
            let skipped = (sensor.restart(arguments)? * rate as f64) as u64;
            sensor.setup.sender.skip(skipped);
            gap = position..position + skipped;
            round = round.and(sensor.send(frames.saturating_sub(gap.end).max(1), rate)?);
        }
        std::thread::sleep(SETTLING_TIME);
        let written_bytes = sensor.written_bytes + sensor.written_by_running()?;
        let status = self.is_trawl().then(|| sensor.setup.status()).transpose()?;
        cut += status.as_ref().map_or(0, cut_frames);
        let network = &sensor.setup.network;
        let log = sensor.suricata.finish(network)?;
        // Suricata raises the alerts of its unfinished flows when it stops.
        std::thread::sleep(SETTLING_TIME);
        drop(sensor.standalone);
        let analyzed = log
            .iter()
            .rev()
            .find_map(|record| record["stats"]["decoder"]["ipv4"].as_u64());
        let trawl_log = fs::read_to_string(network.path(LOG)).unwrap_or_default();
        if self == Self::Trawl {
            fs::write(arguments.output.with_extension(LOG), &trawl_log)?;
        }
        let run = Run {
            round,
            gap,
            lost_in_ring: self.is_trawl().then_some(sensor.lost_in_ring),
            cipher_ns: status
                .as_ref()
                .and_then(|status| status.archive.as_ref()?.cipher_cpu_ns),
            cut_in_kernel: status.as_ref().and_then(|status| status.counters.cut_in_kernel),
            shunted: status.and_then(|status| status.counters.shunted),
            peak_bytes: sensor.setup.daemon_id().map(peak_bytes).transpose()?,
            not_analyzed: sensor
                .setup
                .sender
                .total
                .saturating_sub(analyzed.unwrap_or(0) + cut),
            disk_bytes: disk_bytes(&network.path(PACKETS))? + disk_bytes(&network.path(CAPTURES))?,
            archive_overhead: archive_overhead(&network.path(PACKETS), &network.path("trawl/archive.key"))?,
            written_bytes,
            outcomes: archive_outcomes(&trawl_log),
            alerted: log
                .iter()
                .filter_map(|record| incident_of(record, &schedule.incidents))
                .collect(),
        };
        Ok((run, sensor.setup))
    }
}

fn cut_frames(status: &AttachmentStatus) -> u64 {
    status.feeds.iter().filter_map(|feed| feed.encrypted).sum()
}

/// About 1 Gbit/s, or less if a contender would leave too little of its core.
pub fn highest_rate(arguments: &Arguments) -> Outcome<u64> {
    let mut highest = RATE;
    for contender in arguments.evidence.contenders(&PACKET_LOGS) {
        let (mut sensor, mut rate) = (Sensor::start(contender, highest, arguments)?, WARM_UP_RATE);
        // The cost of a packet depends on the rate, so the second probe corrects the first.
        for _ in 0..2 {
            let Round { sent, cores, .. } = sensor.setup.measure(&at_rate(rate, PROBE_SECONDS))?;
            eprintln!(
                "{}: {cores:.2} cores at {:.0} packets/s",
                contender.name(),
                sent.rate()
            );
            rate = highest.min((sent.rate() * MAX_LOAD / cores) as u64);
        }
        highest = rate;
    }
    Ok(highest)
}

/// The incident whose planted alert this record of Suricata is.
fn incident_of(record: &Value, incidents: &[Incident]) -> Option<usize> {
    let server = |field: &str| number_of_server(record[field].as_str()?.parse().ok()?);
    let number = server("src_ip").or(server("dest_ip"))?;
    (record["alert"]["signature_id"] == incidents.get(number)?.kind.rule_id()).then_some(number)
}

fn archive_outcomes(log: &str) -> BTreeMap<String, u64> {
    let mut outcomes = BTreeMap::new();
    for record in log
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
    {
        if let Some(outcome) = record["archived"].as_str() {
            *outcomes.entry(outcome.into()).or_default() += 1;
        }
    }
    outcomes
}
