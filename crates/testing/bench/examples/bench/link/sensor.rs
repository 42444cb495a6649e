//! Compares Suricata on a feed and the history on disk with Suricata and its own packet log.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;
use trawl_traffic::mix::{NEEDLE_NAME, NEEDLE_PATH};

use super::DISK;
use super::results::{Goal, Ratio, Results, Round, Row, print_header};
use super::rounds::interleave;
use super::sender::Traffic;
use super::setup::Setup;
use crate::suricata::{ON_FEED, Suricata};
use crate::{Arguments, Outcome};

/// Low enough for Suricata on one core, since a lost packet can change the alerts.
const RATE: u64 = 50_000;
const GENERATED_RULES: u64 = 2000;
/// The protocol and the buffer of a rule.
const HTTP: (&str, &str) = ("http", "http.uri; ");
const DNS: (&str, &str) = ("dns", "dns.query; ");
const BYPASS: [&str; 3] = [
    "--set=stream.bypass=yes",
    "--set=app-layer.protocols.tls.encryption-handling=bypass",
    "--set=app-layer.protocols.ssh.encryption-handling=bypass",
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Sensor {
    Defaults,
    Bypass,
    Trawl,
    /// Also cuts plain text at Suricata's stream depth, as `Bypass` does.
    TrawlWithCutOff,
}

const SENSORS: [(Sensor, &str); 4] = [
    (Sensor::Defaults, "pcap-log with its defaults"),
    (Sensor::Bypass, "pcap-log with bypass and stream depth"),
    (Sensor::Trawl, "Trawl"),
    (Sensor::TrawlWithCutOff, "Trawl with a cut-off of 1 MiB"),
];

/// What one Suricata has logged.
#[derive(Debug, Default, Serialize)]
pub struct Analysis {
    name: &'static str,
    packets: u64,
    bypassed: u64,
    /// Anomalies, and errors of its protocol parsers.
    anomalies: u64,
    /// The count for each rule and flow.
    alerts: BTreeMap<String, u64>,
}

pub fn run(arguments: &Arguments, results: &mut Results) -> Outcome<()> {
    let rules = [
        rule(HTTP, NEEDLE_PATH, 0),
        rule(DNS, NEEDLE_NAME, 1),
        background_rules(arguments)?,
    ]
    .concat();
    let started = SENSORS
        .iter()
        .map(|(sensor, _)| start(*sensor, &rules, arguments));
    let (mut setups, suricatas): (Vec<_>, Vec<_>) = started.collect::<Outcome<_>>()?;
    let rounds = interleave(&mut setups, RATE, arguments)?;
    let (mut rows, mut analyses) = (vec![], vec![]);
    for (at, (suricata, rounds)) in suricatas.into_iter().zip(rounds).enumerate() {
        let ((sensor, name), setup) = (SENSORS[at], &setups[at]);
        let (mut cut, mut lost) = (0, 0);
        if matches!(sensor, Sensor::Trawl | Sensor::TrawlWithCutOff) {
            let feeds = setup.status()?.feeds;
            cut = feeds
                .iter()
                .flat_map(|feed| [feed.cut_off, feed.encrypted])
                .flatten()
                .sum();
            [_, lost] = setup.losses()?;
        }
        let analysis = Analysis::of(name, &suricata.finish(&setup.network)?);
        lost += setup.sender.total.saturating_sub(analysis.packets + cut);
        rows.push(Row {
            name: name.into(),
            rounds,
            lost,
        });
        analyses.push(analysis);
    }
    for (ours, theirs, goal) in [
        (Sensor::Trawl, Sensor::Defaults, Goal::AtLeast(2.0)),
        (Sensor::Trawl, Sensor::Bypass, Goal::AtLeast(1.2)),
        (Sensor::TrawlWithCutOff, Sensor::Bypass, Goal::None),
    ] {
        let pair = [&rows[ours as usize], &rows[theirs as usize]];
        let work = format!(
            "bits per CPU second of the sensor: {} against {}",
            pair[0].name, pair[1].name
        );
        let mut ratio = Ratio::of(work, pair, Round::gbit_per_cpu_second, goal);
        if analyses[ours as usize].alerts != analyses[theirs as usize].alerts {
            ratio.caveats.push("the alerts differ".into());
        }
        results.ratios.push(ratio);
    }
    results.add_costs("the whole sensor".into(), rows);
    print(&analyses);
    results.analyses = analyses;
    Ok(())
}

fn rule((protocol, buffer): (&str, &str), content: &str, number: u64) -> String {
    let sid = 1_900_000 + number;
    format!("alert {protocol} any any -> any any ({buffer}content:\"{content}\"; sid:{sid};)\n")
}

/// `--rules`, or patterns that match nothing.
pub fn background_rules(arguments: &Arguments) -> Outcome<String> {
    let kinds = [HTTP, DNS, ("tls", "tls.sni; "), ("tcp", ""), ("udp", "")];
    let pattern = |number: u64| format!("{:x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    Ok(match &arguments.rules {
        Some(file) => std::fs::read_to_string(file)
            .map_err(|error| format!("cannot read {}: {error}", file.display()))?,
        None => (2..GENERATED_RULES)
            .map(|number| rule(kinds[number as usize % kinds.len()], &pattern(number), number))
            .collect(),
    })
}

fn start(sensor: Sensor, rules: &str, arguments: &Arguments) -> Outcome<(Setup, Suricata)> {
    match sensor {
        Sensor::Defaults => alone(false, rules, arguments),
        Sensor::Bypass => alone(true, rules, arguments),
        Sensor::Trawl => on_feed(false, rules, arguments),
        Sensor::TrawlWithCutOff => on_feed(true, rules, arguments),
    }
}

fn alone(bypasses: bool, rules: &str, arguments: &Arguments) -> Outcome<(Setup, Suricata)> {
    let mut setup = Setup::without_daemon(1, arguments)?;
    let mut command = vec![arguments.suricata.as_str(), "--af-packet"];
    if bypasses {
        command.extend(BYPASS);
    }
    let files = "filename: log.pcap, limit: 1000mb, max-files: 2000";
    let log = format!("pcap-log: {{enabled: yes, {files}, use-stream-depth: {bypasses}}}");
    let suricata = Suricata::start(&setup.network, &command, rules, Some(&log))?;
    setup.programs.push(suricata.id);
    Ok((setup, suricata))
}

fn on_feed(has_cut_off: bool, rules: &str, arguments: &Arguments) -> Outcome<(Setup, Suricata)> {
    let mut options = vec![DISK, "--disk-history-cut-encrypted"];
    options.extend(has_cut_off.then_some("--disk-history-cut-off=1Mi"));
    let mut setup = Setup::with_daemon(&arguments.captured, &options, 1, Traffic::Mix, arguments)?;
    let captured = std::path::absolute(&arguments.captured)?.display().to_string();
    let mut command = vec![
        captured.as_str(),
        "feed",
        "--user=root",
        "--socket=captured.sock",
        "--cut-encrypted",
    ];
    command.extend(has_cut_off.then_some("--cut-off=1Mi"));
    command.extend(["-i", &setup.network.near, "--", &arguments.suricata]);
    command.extend(ON_FEED);
    let suricata = Suricata::start(&setup.network, &command, rules, None)?;
    setup.programs.extend(suricata.processes()?);
    Ok((setup, suricata))
}

impl Analysis {
    fn of(name: &'static str, log: &[Value]) -> Self {
        let records = |kind: &'static str| log.iter().filter(move |record| record["event_type"] == kind);
        let stats = records("stats")
            .next_back()
            .map_or(&Value::Null, |record| &record["stats"]);
        let count = |value: &Value| value.as_u64().unwrap_or(0);
        let errors = ["http", "tls", "quic", "dns_udp"]
            .map(|protocol| count(&stats["app_layer"]["error"][protocol]["parser"]));
        let mut alerts = BTreeMap::new();
        for record in records("alert") {
            let flow = ["src_ip", "src_port", "dest_ip", "dest_port"].map(|key| record[key].to_string());
            let key = format!("{} {}", record["alert"]["signature_id"], flow.join(" "));
            *alerts.entry(key.replace('"', "")).or_default() += 1;
        }
        Self {
            name,
            packets: count(&stats["decoder"]["ipv4"]),
            bypassed: count(&stats["flow_bypassed"]["local_pkts"]),
            anomalies: records("anomaly").count() as u64 + errors.iter().sum::<u64>(),
            alerts,
        }
    }

    fn alerts_absent_from(&self, other: &Self) -> u64 {
        self.alerts
            .iter()
            .map(|(key, count)| count.saturating_sub(*other.alerts.get(key).unwrap_or(&0)))
            .sum()
    }
}

/// Compares the alerts with the first analysis.
fn print(analyses: &[Analysis]) {
    print_header(&[
        "Suricata's log",
        "packets",
        "bypassed",
        "anomalies",
        "alerts",
        "missing",
        "additional",
    ]);
    for analysis in analyses {
        println!(
            "| {} | {} | {} | {} | {} | {} | {} |",
            analysis.name,
            analysis.packets,
            analysis.bypassed,
            analysis.anomalies,
            analysis.alerts.values().sum::<u64>(),
            analyses[0].alerts_absent_from(analysis),
            analysis.alerts_absent_from(&analyses[0]),
        );
    }
}
