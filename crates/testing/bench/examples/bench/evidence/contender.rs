//! Runs the same Suricata under Trawl, or with its own packet log.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use serde::Serialize;
use serde_json::Value;
use trawl_traffic::pace::Plan;

use super::files::disk_bytes;
use super::incidents::{Incident, Kind, number_of_server};
use super::schedule::Schedule;
use crate::daemon::Daemon;
use crate::link::{RATE, Round, SETTLING_TIME, Setup, at_rate, background_rules};
use crate::measure::warm_free_memory;
use crate::network::BenchNetwork;
use crate::suricata::{ON_FEED, Suricata};
use crate::{Arguments, Outcome};

/// What the Debian package installs.
const POLICIES: [&str; 2] = [
    include_str!("../../../../../../deploy/samples/capturepolicy-suricata.yaml"),
    include_str!("../../../../../../deploy/samples/capturepolicy-low-severity.yaml"),
];
const UNIT: &str = include_str!("../../../../../../deploy/systemd/trawl-captured.service");
/// The directory of the archive, or of the packet log.
pub const PACKETS: &str = "packets";
/// The output directory of trawl-standalone.
pub const CAPTURES: &str = "captures";
const PCAP_LOG_FILES: u64 = 32;
/// New connections cost Suricata more than the mix.
const WARM_UP_RATE: u64 = 50_000;
const PROBE_SECONDS: f64 = 2.0;
/// The share of the core that the mix alone may take. The rest is for alerts and bursts.
const MAX_LOAD: f64 = 0.7;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Contender {
    Trawl,
    PcapLogAlerts,
    PcapLogAll,
}

/// What a contender did with a schedule.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    pub round: Round,
    /// Frames that did not reach the daemon. `None` for pcap-log.
    pub lost_in_ring: Option<u64>,
    /// Frames that did not reach Suricata, including those of the warm-up.
    pub not_analyzed: u64,
    pub disk_bytes: u64,
    /// How often trawl-standalone has logged each outcome of the archive.
    pub outcomes: BTreeMap<String, u64>,
    /// The incidents on which Suricata has raised their alert.
    #[serde(skip)]
    pub alerted: BTreeSet<usize>,
}

/// Suricata ends before its link.
struct Sensor {
    suricata: Suricata,
    setup: Setup,
}

impl Contender {
    pub const ALL: [Self; 3] = [Self::Trawl, Self::PcapLogAlerts, Self::PcapLogAll];

    pub fn name(self) -> &'static str {
        match self {
            Self::Trawl => "Trawl",
            Self::PcapLogAlerts => "pcap-log alerts",
            Self::PcapLogAll => "pcap-log all",
        }
    }

    /// Also returns the link, which has the files and Trawl's daemon.
    pub fn run(self, schedule: &Arc<Schedule>, arguments: &Arguments) -> Outcome<(Run, Setup)> {
        eprintln!(
            "{}: {} s at {} packets/s",
            self.name(),
            schedule.frames / schedule.rate,
            schedule.rate
        );
        let mut sensor = self.start(schedule.rate, arguments)?;
        let lost = |setup: &Setup| (self == Self::Trawl).then(|| setup.lost()).transpose();
        let lost_before = lost(&sensor.setup)?.unwrap_or(0);
        warm_free_memory();
        sensor.setup.sender.plant(schedule.clone().planted());
        let round = sensor.setup.measure(&Plan {
            count: Some(schedule.frames),
            rate: Some(schedule.rate),
            duration: None,
        })?;
        std::thread::sleep(SETTLING_TIME);
        let lost_in_ring = lost(&sensor.setup)?.map(|lost| lost.saturating_sub(lost_before));
        let network = &sensor.setup.network;
        let log = sensor.suricata.finish(network)?;
        let analyzed = log
            .iter()
            .rev()
            .find_map(|record| record["stats"]["decoder"]["ipv4"].as_u64());
        let run = Run {
            round,
            lost_in_ring,
            not_analyzed: sensor.setup.sender.total.saturating_sub(analyzed.unwrap_or(0)),
            disk_bytes: disk_bytes(&network.path(PACKETS))? + disk_bytes(&network.path(CAPTURES))?,
            outcomes: archive_outcomes(&fs::read_to_string(network.path("console"))?),
            alerted: log
                .iter()
                .filter_map(|record| incident_of(record, &schedule.incidents))
                .collect(),
        };
        Ok((run, sensor.setup))
    }

    fn start(self, rate: u64, arguments: &Arguments) -> Outcome<Sensor> {
        let rules = Kind::ALL.map(Kind::rule).concat() + &background_rules(arguments)?;
        let timeout = format!(
            "--set=flow-timeouts.tcp.established={}",
            arguments.evidence.timeout
        );
        let suricata = [arguments.suricata.as_str(), &timeout];
        let mut sensor = match self {
            Self::Trawl => with_trawl(&suricata, &rules, arguments),
            Self::PcapLogAlerts => with_pcap_log("alerts", &suricata, &rules, arguments),
            Self::PcapLogAll => with_pcap_log("all", &suricata, &rules, arguments),
        }?;
        sensor.setup.programs.extend(sensor.suricata.processes()?);
        sensor.setup.warm_up(rate.min(WARM_UP_RATE), 1.0)?;
        Ok(sensor)
    }
}

/// About 1 Gbit/s, or less if Trawl or the full packet log would leave too little of their core.
pub fn highest_rate(arguments: &Arguments) -> Outcome<u64> {
    let mut highest = RATE;
    for contender in [Contender::Trawl, Contender::PcapLogAll] {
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

pub fn standalone(arguments: &Arguments) -> std::io::Result<PathBuf> {
    std::path::absolute(arguments.captured.with_file_name("trawl-standalone"))
}

/// Starts the daemon with the history of the Debian package, and an archive of so many MiB.
pub fn serve(network: &BenchNetwork, archive_mib: u64, arguments: &Arguments) -> Outcome<Daemon> {
    let history = UNIT
        .lines()
        .find_map(|line| line.strip_prefix("Environment=TRAWL_HISTORY="));
    let options = [
        format!("--history={}", history.ok_or("the systemd unit sets no history")?),
        format!("--archive-dir={}", network.path(PACKETS).display()),
        format!("--archive-size={archive_mib}Mi"),
        // A daemon that compares its backends reopens the interface during the measurement.
        "--backend=af-xdp".into(),
    ];
    Daemon::serve(network, &arguments.captured, &options)
}

fn with_trawl(suricata: &[&str], rules: &str, arguments: &Arguments) -> Outcome<Sensor> {
    let setup = Setup::served_by(
        |network| serve(network, arguments.evidence.disk, arguments),
        arguments,
    )?;
    fs::write(setup.network.path("policy.yaml"), POLICIES.join("---\n"))?;
    let program = standalone(arguments)?.display().to_string();
    let mut command = vec![program.as_str(), "-i", &setup.network.near, "-o", CAPTURES];
    command.extend("--policy=policy.yaml --eve=eve.json --socket=captured.sock --mirror --".split(' '));
    command.extend(suricata.iter().chain(&ON_FEED));
    let suricata = Suricata::start(&setup.network, &command, rules, None)?;
    Ok(Sensor { suricata, setup })
}

fn with_pcap_log(mode: &str, suricata: &[&str], rules: &str, arguments: &Arguments) -> Outcome<Sensor> {
    let setup = Setup::without_daemon(1, arguments)?;
    fs::create_dir(setup.network.path(PACKETS))?;
    let limit = arguments.evidence.disk / PCAP_LOG_FILES;
    // With whole seconds in their names, small files would overwrite each other.
    let files = format!(
        "dir: {PACKETS}, filename: log.pcap, ts-format: usec, limit: {limit}mb, max-files: {PCAP_LOG_FILES}"
    );
    let log = format!("pcap-log: {{enabled: yes, {files}, conditional: {mode}}}");
    let suricata = Suricata::start(
        &setup.network,
        &[suricata, &["--af-packet"]].concat(),
        rules,
        Some(&log),
    )?;
    Ok(Sensor { suricata, setup })
}

/// The incident whose planted alert this record of Suricata is.
fn incident_of(record: &Value, incidents: &[Incident]) -> Option<usize> {
    let server = |field: &str| number_of_server(record[field].as_str()?.parse().ok()?);
    let number = server("src_ip").or(server("dest_ip"))?;
    (record["alert"]["signature_id"] == incidents.get(number)?.kind.rule_id()).then_some(number)
}

fn archive_outcomes(console: &str) -> BTreeMap<String, u64> {
    let mut outcomes = BTreeMap::new();
    for record in console
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
    {
        if let Some(outcome) = record["archived"].as_str() {
            *outcomes.entry(outcome.into()).or_default() += 1;
        }
    }
    outcomes
}
