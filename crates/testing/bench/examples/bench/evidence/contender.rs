//! Runs the same Suricata under Trawl, or with its own packet log.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use serde::Serialize;
use serde_json::Value;
use trawl_traffic::pace::Plan;

use super::files::{archive_overhead, disk_bytes, wait_until, written_bytes};
use super::incidents::{Incident, Kind, number_of_server};
use super::schedule::{CLOSED_TIMEOUT, Schedule};
use super::trawl::{self, CAPTURES, LOG, PACKETS};
use crate::link::{RATE, Round, SETTLING_TIME, Setup, at_rate, background_rules};
use crate::measure::warm_free_memory;
use crate::suricata::{ON_FEED, Program, Suricata};
use crate::{Arguments, Outcome};

const PCAP_LOG_FILES: u64 = 32;
/// With its default timeouts, Suricata fills a tap's caps within minutes of the mix, and then misses alerts.
const MEMORY_CAPS: [&str; 4] = [
    "--set=stream.reassembly.memcap=4gb",
    "--set=stream.memcap=2gb",
    "--set=flow.memcap=2gb",
    "--set=app-layer.protocols.http.memcap=0",
];
/// New connections cost Suricata more than the mix.
const WARM_UP_RATE: u64 = 50_000;
const PROBE_SECONDS: f64 = 2.0;
/// The share of the core that the mix alone may take. The rest is for alerts and bursts.
const MAX_LOAD: f64 = 0.5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "camelCase")]
pub enum Contender {
    #[value(skip)]
    Trawl,
    #[value(name = "alerts")]
    PcapLogAlerts,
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
    /// Frames that did not reach Suricata, including those of the warm-up.
    pub not_analyzed: u64,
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

/// The programs end before their link.
pub struct Sensor {
    suricata: Suricata,
    standalone: Option<Program>,
    pub setup: Setup,
    lost_in_ring: u64,
    /// By programs that have ended.
    written_bytes: u64,
}

impl Contender {
    pub fn name(self) -> &'static str {
        match self {
            Self::Trawl => "Trawl",
            Self::PcapLogAlerts => "pcap-log alerts",
            Self::PcapLogAll => "pcap-log all",
        }
    }

    /// Also returns the link, which has the files and Trawl's daemon.
    pub fn run(self, schedule: &Arc<Schedule>, arguments: &Arguments) -> Outcome<(Run, Setup)> {
        let (frames, rate) = (schedule.frames, schedule.rate);
        eprintln!("{}: {} s at {rate} packets/s", self.name(), frames / rate);
        let mut sensor = self.start(rate, arguments)?;
        warm_free_memory();
        sensor.setup.sender.plant(schedule.clone().planted());
        let restart_at = schedule.restart_at.filter(|_| self == Self::Trawl);
        let (mut round, mut gap) = (sensor.send(restart_at.unwrap_or(frames), rate)?, 0..0);
        if let Some(position) = restart_at {
            let skipped = (sensor.restart(arguments)? * rate as f64) as u64;
            sensor.setup.sender.skip(skipped);
            gap = position..position + skipped;
            round = round.and(sensor.send(frames.saturating_sub(gap.end).max(1), rate)?);
        }
        std::thread::sleep(SETTLING_TIME);
        let written_bytes = sensor.written_bytes + sensor.written_by_running()?;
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
            lost_in_ring: (self == Self::Trawl).then_some(sensor.lost_in_ring),
            not_analyzed: sensor.setup.sender.total.saturating_sub(analyzed.unwrap_or(0)),
            disk_bytes: disk_bytes(&network.path(PACKETS))? + disk_bytes(&network.path(CAPTURES))?,
            archive_overhead: archive_overhead(&network.path(PACKETS))?,
            written_bytes,
            outcomes: archive_outcomes(&trawl_log),
            alerted: log
                .iter()
                .filter_map(|record| incident_of(record, &schedule.incidents))
                .collect(),
        };
        Ok((run, sensor.setup))
    }

    fn start(self, rate: u64, arguments: &Arguments) -> Outcome<Sensor> {
        match self {
            Self::Trawl => Sensor::with_trawl(&arguments.captured, rate, arguments),
            Self::PcapLogAlerts => Sensor::with_pcap_log("alerts", rate, arguments),
            Self::PcapLogAll => Sensor::with_pcap_log("all", rate, arguments),
        }
    }
}

impl Sensor {
    /// Suricata has a feed of its own, so that it keeps its flows while Trawl restarts.
    pub fn with_trawl(daemon: &Path, rate: u64, arguments: &Arguments) -> Outcome<Self> {
        let sizes = trawl::sizes(daemon == arguments.captured, arguments);
        let setup = Setup::served_by(|network| trawl::serve(network, daemon, &sizes), arguments)?;
        let standalone = trawl::start_standalone(&setup.network, arguments)?;
        let captured = std::path::absolute(&arguments.captured)?.display().to_string();
        let near = setup.network.near.clone();
        let feed = [&captured, "feed", "--socket=captured.sock", "-i", &near, "--"];
        let suricata = start_suricata(&setup, [&feed, &ON_FEED], None, arguments)?;
        Self::warmed_up(suricata, Some(standalone), setup, rate)
    }

    fn with_pcap_log(mode: &str, rate: u64, arguments: &Arguments) -> Outcome<Self> {
        let setup = Setup::without_daemon(1, arguments)?;
        fs::create_dir(setup.network.path(PACKETS))?;
        let limit = arguments.evidence.disk / PCAP_LOG_FILES;
        // With whole seconds in their names, small files would overwrite each other.
        let files = format!(
            "dir: {PACKETS}, filename: log.pcap, ts-format: usec, limit: {limit}mb, max-files: {PCAP_LOG_FILES}"
        );
        let log = format!("pcap-log: {{enabled: yes, {files}, conditional: {mode}}}");
        let suricata = start_suricata(&setup, [&[], &["--af-packet"]], Some(&log), arguments)?;
        Self::warmed_up(suricata, None, setup, rate)
    }

    fn warmed_up(suricata: Suricata, standalone: Option<Program>, setup: Setup, rate: u64) -> Outcome<Self> {
        let mut sensor = Self {
            suricata,
            standalone,
            setup,
            lost_in_ring: 0,
            written_bytes: 0,
        };
        sensor.list_programs()?;
        sensor.setup.warm_up(rate.min(WARM_UP_RATE), 1.0)?;
        Ok(sensor)
    }

    fn list_programs(&mut self) -> Outcome<()> {
        self.setup.programs = self.suricata.processes()?;
        self.setup
            .programs
            .extend(self.standalone.as_ref().map(|program| program.0.id()));
        Ok(())
    }

    fn written_by_running(&self) -> Outcome<u64> {
        let all = self.setup.programs.iter().copied().chain(self.setup.daemon_id());
        all.map(written_bytes).sum()
    }

    pub fn send(&mut self, frames: u64, rate: u64) -> Outcome<Round> {
        let received = |setup: &Setup| setup.daemon_id().map(|_| setup.status()).transpose();
        let before = received(&self.setup)?;
        let round = self.setup.measure(&Plan {
            count: Some(frames),
            rate: Some(rate),
            duration: None,
        })?;
        if let Some((before, after)) = before.zip(received(&self.setup)?) {
            self.lost_in_ring += frames.saturating_sub(after.counters.packets - before.counters.packets);
        }
        Ok(round)
    }

    pub fn lost_in_ring(&self) -> u64 {
        self.lost_in_ring
    }

    /// Stops and starts both programs, as an upgrade does. Returns the seconds until Suricata has its feed again.
    fn restart(&mut self, arguments: &Arguments) -> Outcome<f64> {
        let own = self.standalone.iter().map(|program| program.0.id());
        self.written_bytes += own
            .chain(self.setup.daemon_id())
            .map(written_bytes)
            .sum::<Outcome<u64>>()?;
        let (began, sizes) = (Instant::now(), trawl::sizes(true, arguments));
        self.standalone = None;
        self.setup
            .replace_daemon(|network| trawl::serve(network, &arguments.captured, &sizes))?;
        self.standalone = Some(trawl::start_standalone(&self.setup.network, arguments)?);
        wait_until("the feed", || Ok(!self.setup.status()?.feeds.is_empty()))?;
        let seconds = began.elapsed().as_secs_f64();
        self.list_programs()?;
        self.setup.schedule_receive_threads()?;
        Ok(seconds)
    }
}

/// `around` has the words before Suricata, and its options for capturing.
fn start_suricata(
    setup: &Setup,
    around: [&[&str]; 2],
    output: Option<&str>,
    arguments: &Arguments,
) -> Outcome<Suricata> {
    let rules = String::from_iter(Kind::with_rule().map(Kind::rule)) + &background_rules(arguments)?;
    // Trawl's configuration has shorter timeouts than Suricata's defaults.
    let timeouts = [
        ("tcp.new", 60),
        ("tcp.established", u32::MAX),
        ("tcp.closed", CLOSED_TIMEOUT),
        ("udp.new", 30),
        ("udp.established", 300),
    ];
    let timeouts = timeouts.map(|(name, seconds)| {
        format!(
            "--set=flow-timeouts.{name}={}",
            seconds.min(arguments.evidence.timeout)
        )
    });
    let timeouts = timeouts.each_ref().map(String::as_str);
    let words = [
        around[0],
        &[&arguments.suricata],
        &timeouts,
        &MEMORY_CAPS,
        around[1],
    ]
    .concat();
    Suricata::start(&setup.network, &words, &rules, output)
}

/// About 1 Gbit/s, or less if a contender would leave too little of its core.
pub fn highest_rate(arguments: &Arguments) -> Outcome<u64> {
    let mut highest = RATE;
    for contender in arguments.evidence.contenders() {
        let (mut sensor, mut rate) = (contender.start(highest, arguments)?, WARM_UP_RATE);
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
