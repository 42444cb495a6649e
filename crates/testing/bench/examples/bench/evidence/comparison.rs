//! Sends the same incidents to each contender, and counts what its files have of them.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;
use std::sync::Arc;
use std::time::Instant;

use serde::Serialize;

use super::contender::{CAPTURES, Contender, PACKETS, Run, standalone};
use super::files::{files_below, read_frames};
use super::incidents::{Incident, Kind};
use super::schedule::Schedule;
use super::tally::{Claim, StoredFlow, Tally};
use crate::link::print_header;
use crate::network::BenchNetwork;
use crate::{Arguments, Outcome};

const ALERTS_PER_SECOND: u32 = 50;
/// The default of `maxFlowSize`.
const FLOW_LIMIT_BYTES: usize = 4 << 20;
/// `trawl-standalone export` has written files, but not a good one for each alert.
const EXIT_INCOMPLETE: i32 = 4;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    contender: Contender,
    run: Run,
    kinds: BTreeMap<Kind, Counts>,
    total: Counts,
    #[serde(skip)]
    flows: Vec<StoredFlow>,
}

/// Numbers of incidents.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Counts {
    planted: usize,
    alerted: usize,
    matching_bytes_stored: usize,
    /// Their matching bytes are stored here, and not by Trawl.
    only_here: usize,
    below_limit: usize,
    whole_below_limit: usize,
    false_claims: usize,
}

pub fn run(rate: u64, arguments: &Arguments) -> Outcome<Vec<Row>> {
    let alerts = arguments.evidence.alerts.unwrap_or(ALERTS_PER_SECOND);
    let timeout = arguments.evidence.timeout.into();
    let schedule = Arc::new(Schedule::of_all_kinds(alerts, arguments.seconds, timeout, rate));
    let mut rows: Vec<Row> = vec![];
    for contender in Contender::ALL {
        let (run, setup) = contender.run(&schedule, arguments)?;
        let mut tally = Tally::new(&schedule.incidents);
        match contender {
            Contender::Trawl => read_exports(&setup.network, &mut tally, arguments)?,
            _ => read_pcap_log(&setup.network, &mut tally)?,
        }
        rows.push(Row::new(
            contender,
            run,
            &schedule.incidents,
            tally.flows,
            rows.first(),
        ));
    }
    print_counts(&rows);
    print_costs(&rows);
    print_goals(&rows);
    Ok(rows)
}

fn read_exports(network: &BenchNetwork, tally: &mut Tally<'_>, arguments: &Arguments) -> Outcome<()> {
    let (directory, began) = (network.path(CAPTURES), Instant::now());
    let mut command = Command::new(standalone(arguments)?);
    let export = command
        .args(["export", "--since=1d", "-o"])
        .arg(&directory)
        .output()?;
    let log = arguments.output.with_extension("export.log");
    fs::write(&log, [&export.stdout[..], &export.stderr].concat())?;
    if !matches!(export.status.code(), Some(0 | EXIT_INCOMPLETE)) {
        return Err(format!("the export has failed; see {}", log.display()).into());
    }
    let printed = String::from_utf8_lossy(&export.stdout);
    let summary = printed.lines().last().unwrap_or_default();
    println!(
        "exported in {:.1?}: {summary}; see {}",
        began.elapsed(),
        log.display()
    );
    for file in files_below(&directory)? {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        if name.starts_with("alert-") && name.ends_with(".pcapng") {
            let manifest = serde_json::from_slice(&fs::read(file.with_added_extension("manifest.json"))?)?;
            read_frames(&file, |frame| tally.add_frame(frame))?;
            tally.end_file(Claim::of_manifest(&manifest));
        }
    }
    Ok(())
}

/// Its files count as one, since a flow may span several.
fn read_pcap_log(network: &BenchNetwork, tally: &mut Tally<'_>) -> Outcome<()> {
    for file in files_below(&network.path(PACKETS))? {
        read_frames(&file, |frame| tally.add_frame(frame))?;
    }
    tally.end_file(Claim::Nothing);
    Ok(())
}

impl Row {
    fn new(
        contender: Contender,
        run: Run,
        incidents: &[Incident],
        flows: Vec<StoredFlow>,
        trawl: Option<&Self>,
    ) -> Self {
        let (mut kinds, mut total) = (BTreeMap::<_, Counts>::new(), Counts::default());
        for (number, (incident, flow)) in incidents.iter().zip(&flows).enumerate() {
            let is_below_limit = incident.bytes() < FLOW_LIMIT_BYTES;
            let trawl_lacks_it = trawl.is_some_and(|trawl| !trawl.flows[number].has_match);
            let total = (incident.kind != Kind::ScanProbe).then_some(&mut total);
            for counts in total.into_iter().chain([kinds.entry(incident.kind).or_default()]) {
                counts.planted += 1;
                counts.alerted += usize::from(run.alerted.contains(&number));
                counts.matching_bytes_stored += usize::from(flow.has_match);
                counts.only_here += usize::from(flow.has_match && trawl_lacks_it);
                counts.below_limit += usize::from(is_below_limit);
                counts.whole_below_limit += usize::from(is_below_limit && flow.is_whole);
                counts.false_claims += flow.false_claims;
            }
        }
        Self {
            contender,
            run,
            kinds,
            total,
            flows,
        }
    }

    /// Its CPU time, divided by the time of `pcap-log` in the mode `alerts`.
    fn cpu_ratio(&self, rows: &[Self]) -> f64 {
        rows[Contender::PcapLogAlerts as usize]
            .run
            .round
            .gbit_per_cpu_second()
            / self.run.round.gbit_per_cpu_second()
    }
}

fn print_counts(rows: &[Row]) {
    for row in rows {
        let is_trawl = row.contender == Contender::Trawl;
        let last = if is_trawl {
            "incomplete files that claim to be complete"
        } else {
            "matching bytes that Trawl lacks"
        };
        print_header(&[
            row.contender.name(),
            "planted",
            "alerted",
            "matching bytes stored",
            "whole, of the flows below 4 MiB",
            last,
        ]);
        let kinds = row.kinds.iter().map(|(kind, counts)| (kind.name(), counts));
        for (name, counts) in kinds.chain([("total", &row.total)]) {
            println!(
                "| {name} | {} | {} | {} | {} of {} | {} |",
                counts.planted,
                counts.alerted,
                counts.matching_bytes_stored,
                counts.whole_below_limit,
                counts.below_limit,
                if is_trawl {
                    counts.false_claims
                } else {
                    counts.only_here
                },
            );
        }
    }
}

fn print_costs(rows: &[Row]) {
    print_header(&[
        "costs",
        "Gbit/s",
        "packets not analyzed",
        "disk, MiB",
        "cores",
        "ns per packet: daemon",
        "other programs",
        "receive threads",
        "write-back",
        "CPU ratio",
    ]);
    for row in rows {
        let round = row.run.round;
        println!(
            "| {} | {:.2} | {} | {} | {:.2} | {:.0} | {:.0} | {:.0} | {:.0} | {:.2} |",
            row.contender.name(),
            round.sent.gbit_per_second(),
            row.run.not_analyzed,
            row.run.disk_bytes >> 20,
            round.cores,
            round.daemon,
            round.programs,
            round.receiving,
            round.write_back,
            row.cpu_ratio(rows),
        );
    }
}

fn print_goals(rows: &[Row]) {
    let trawl = &rows[Contender::Trawl as usize];
    let total = &trawl.total;
    print_header(&["goal", "result"]);
    for (goal, is_met) in [
        (
            "all matching bytes are stored",
            total.matching_bytes_stored == total.planted,
        ),
        (
            "pcap-log has none that Trawl lacks",
            rows.iter().all(|row| row.total.only_here == 0),
        ),
        (
            "99 % of the flows below the limit are whole",
            100 * total.whole_below_limit >= 99 * total.below_limit,
        ),
        (
            "no incomplete file claims to be complete",
            total.false_claims == 0,
        ),
        ("the CPU ratio is at most 1.1", trawl.cpu_ratio(rows) <= 1.1),
    ] {
        println!("| {goal} | {} |", if is_met { "met" } else { "missed" });
    }
    if rows.iter().any(|row| row.run.not_analyzed > 0) {
        println!(
            "\nA Suricata has lost packets, so the comparison is unequal. Repeat it with a lower --rate."
        );
    }
}
