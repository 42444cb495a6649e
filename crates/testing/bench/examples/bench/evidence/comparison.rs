//! Sends the same incidents to each contender, and counts what its files have of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::Serialize;

use super::contender::{Contender, PACKET_LOGS, Run};
use super::exports;
use super::incidents::{Incident, Kind};
use super::schedule::Schedule;
use super::tally::StoredFlow;
use crate::link::print_header;
use crate::{Arguments, Outcome};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    contender: Contender,
    run: Run,
    kinds: BTreeMap<Kind, Counts>,
    total: Counts,
    intrusions: usize,
    intrusions_with_all_steps: usize,
    #[serde(skip)]
    flows: Vec<StoredFlow>,
}

/// Numbers of incidents. Those with a frame in the gap of Trawl's restart count only as that, and for false claims.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Counts {
    in_gap: usize,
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
    let schedule = Arc::new(Schedule::of_all_kinds(rate, arguments)?);
    let mut rows: Vec<Row> = vec![];
    for contender in arguments.evidence.contenders(&PACKET_LOGS) {
        let (run, setup) = contender.run(&schedule, arguments)?;
        let flows = exports::stored_flows(contender, &setup.network, &schedule.incidents, arguments)?;
        let in_gap = schedule.incidents_within(&rows.first().map_or(&run, |trawl| &trawl.run).gap);
        let row = Row::new(contender, run, &schedule.incidents, &in_gap, flows, rows.first());
        print_counts(&row, rate);
        rows.push(row);
    }
    print_costs(&rows);
    print_goals(&rows);
    Ok(rows)
}

impl Row {
    fn new(
        contender: Contender,
        run: Run,
        incidents: &[Incident],
        in_gap: &BTreeSet<usize>,
        flows: Vec<StoredFlow>,
        trawl: Option<&Self>,
    ) -> Self {
        let (mut kinds, mut total) = (BTreeMap::<_, Counts>::new(), Counts::default());
        for (number, (incident, flow)) in incidents.iter().zip(&flows).enumerate() {
            let is_below_limit = incident.is_below_limit();
            let trawl_lacks_it = trawl.is_some_and(|trawl| !trawl.flows[number].has_match);
            let total = incident.kind.is_in_total().then_some(&mut total);
            for counts in total.into_iter().chain([kinds.entry(incident.kind).or_default()]) {
                counts.false_claims += flow.false_claims;
                if in_gap.contains(&number) {
                    counts.in_gap += 1;
                    continue;
                }
                counts.planted += 1;
                counts.alerted += usize::from(run.alerted.contains(&number));
                counts.matching_bytes_stored += usize::from(flow.has_match);
                counts.only_here += usize::from(flow.has_match && trawl_lacks_it);
                counts.below_limit += usize::from(is_below_limit);
                counts.whole_below_limit += usize::from(is_below_limit && flow.is_whole);
            }
        }
        let intrusions = Vec::from_iter((0..incidents.len()).filter(|&first| {
            incidents[first].kind == Kind::INTRUSION[0]
                && in_gap
                    .range(first..first + Kind::INTRUSION.len())
                    .next()
                    .is_none()
        }));
        Self {
            intrusions: intrusions.len(),
            intrusions_with_all_steps: intrusions
                .iter()
                .filter(|first| flows[**first].has_all_steps)
                .count(),
            contender,
            run,
            kinds,
            total,
            flows,
        }
    }

    /// Its CPU time, divided by that of the first peer.
    fn cpu_ratio(&self, rows: &[Self]) -> f64 {
        rows.get(1).unwrap_or(self).run.round.gbit_per_cpu_second() / self.run.round.gbit_per_cpu_second()
    }
}

fn print_counts(row: &Row, rate: u64) {
    let is_trawl = row.contender.is_trawl();
    let last = if is_trawl {
        "incomplete files that claim to be complete"
    } else {
        "matching bytes that Trawl lacks"
    };
    print_header(&[
        row.contender.name(),
        "in the gap",
        "others",
        "alerted",
        "matching bytes stored",
        "whole, of the flows below 4 MiB",
        last,
    ]);
    let kinds = row.kinds.iter().map(|(kind, counts)| (kind.name(), counts));
    for (name, counts) in kinds.chain([("total", &row.total)]) {
        println!(
            "| {name} | {} | {} | {} | {} | {} of {} | {} |",
            counts.in_gap,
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
    println!(
        "\n{} of {} intrusions have all four steps.",
        row.intrusions_with_all_steps, row.intrusions
    );
    if let Some(lost) = row.run.lost_in_ring {
        let seconds = (row.run.gap.end - row.run.gap.start) as f64 / rate as f64;
        println!(
            "The restart took {seconds:.1} s, and the ring lost {lost} other packets. Outcomes: {:?}",
            row.run.outcomes
        );
    }
}

fn print_costs(rows: &[Row]) {
    print_header(&[
        "costs",
        "Gbit/s",
        "packets not analyzed",
        "disk, MiB",
        "written, MiB",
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
            "| {} | {:.2} | {} | {} | {} | {:.2} | {:.0} | {:.0} | {:.0} | {:.0} | {:.2} |",
            row.contender.name(),
            round.sent.gbit_per_second(),
            row.run.not_analyzed,
            row.run.disk_bytes >> 20,
            row.run.written_bytes >> 20,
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
    let trawl = &rows[0];
    let total = &trawl.total;
    super::print_goals(&[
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
        (
            "99 % of the intrusions have all four steps",
            100 * trawl.intrusions_with_all_steps >= 99 * trawl.intrusions,
        ),
        ("the ring loses no packet", trawl.run.lost_in_ring == Some(0)),
        (
            "the archive takes at most 1.5 times its frames",
            trawl.run.archive_overhead.is_some_and(|ratio| ratio <= 1.5),
        ),
    ]);
    if rows.iter().any(|row| row.run.not_analyzed > 0) {
        println!(
            "\nA Suricata has lost packets, so the comparison is unequal. Repeat it with a lower --rate."
        );
    }
}
