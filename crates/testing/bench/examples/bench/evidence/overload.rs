//! The alerts that each contender raises and stores on a ladder of rates, beginning with the highest lossless one.

use std::sync::Arc;

use serde::Serialize;

use super::contender::Contender::{self, Before, PcapLogAlerts, PcapLogBypass, Trawl};
use super::contender::Run;
use super::incidents::Kind;
use super::schedule::Schedule;
use super::{exports, print_goals};
use crate::link::print_header;
use crate::{Arguments, Outcome};

const ALERTS_PER_SECOND: u32 = 50;
/// Multiples of the lossless rate, in percent.
const STEPS: [u64; 4] = [100, 150, 200, 250];
/// The search for that rate changes it by this factor, in at most so many runs.
const SEARCH_FACTOR: f64 = 1.1;
const SEARCH_RUNS: usize = 8;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    percent: u64,
    contender: Contender,
    run: Run,
    planted: usize,
    alerted: usize,
    outside_bulk: usize,
    /// Those of them that were raised, and whose matching bytes are stored.
    stored_outside_bulk: usize,
    /// The alerted TLS downloads below the limit.
    tls_flows: usize,
    whole_tls_flows: usize,
    false_claims: usize,
}

pub fn run(safe_rate: u64, arguments: &Arguments) -> Outcome<Vec<Row>> {
    let base = arguments.before.as_ref().map_or(Trawl, |_| Before);
    let lossless = lossless_rate(base, safe_rate, arguments)?;
    let mut peers = vec![PcapLogAlerts, PcapLogBypass];
    peers.extend(arguments.before.as_ref().map(|_| Before));
    let mut rows = vec![];
    for percent in STEPS {
        let schedule = schedule(lossless * percent / 100, arguments);
        for contender in arguments.evidence.contenders(&peers) {
            rows.push(Row::measure(percent, contender, &schedule, arguments)?);
        }
    }
    println!("\nThe lossless rate of {} is {lossless} packets/s.", base.name());
    print(&rows);
    judge(&rows);
    Ok(rows)
}

fn schedule(rate: u64, arguments: &Arguments) -> Arc<Schedule> {
    let alerts = arguments.evidence.alerts.unwrap_or(ALERTS_PER_SECOND);
    Arc::new(Schedule::of_load(alerts, rate, arguments))
}

/// Begins with the rate at which the contender would just fill its core.
fn lossless_rate(contender: Contender, safe_rate: u64, arguments: &Arguments) -> Outcome<u64> {
    let run_at = |rate: u64| Outcome::Ok(contender.run(&schedule(rate, arguments), arguments)?.0);
    let mut rate = (safe_rate as f64 / run_at(safe_rate)?.round.cores) as u64;
    let (mut lossless, mut has_lost) = (None, false);
    for _ in 0..SEARCH_RUNS {
        let factor = if run_at(rate)?.not_analyzed == 0 {
            lossless = Some(rate);
            SEARCH_FACTOR
        } else {
            has_lost = true;
            1.0 / SEARCH_FACTOR
        };
        if let Some(rate) = lossless.filter(|_| has_lost) {
            return Ok(rate);
        }
        rate = (rate as f64 * factor) as u64;
    }
    Err(format!(
        "{SEARCH_RUNS} runs found no limit of {}; is the machine busy?",
        contender.name()
    )
    .into())
}

impl Row {
    fn measure(
        percent: u64,
        contender: Contender,
        schedule: &Arc<Schedule>,
        arguments: &Arguments,
    ) -> Outcome<Self> {
        let (run, setup) = contender.run(schedule, arguments)?;
        let flows = exports::stored_flows(contender, &setup.network, &schedule.incidents, arguments)?;
        let alerted = || {
            run.alerted
                .iter()
                .map(|number| (&schedule.incidents[*number], &flows[*number]))
        };
        let tls = || {
            alerted().filter(|(incident, _)| incident.kind == Kind::TlsDownload && incident.is_below_limit())
        };
        let kinds = schedule.incidents.iter().map(|incident| incident.kind);
        Ok(Self {
            percent,
            contender,
            planted: schedule.incidents.len(),
            alerted: run.alerted.len(),
            outside_bulk: kinds.filter(|kind| *kind != Kind::BulkTransfer).count(),
            stored_outside_bulk: alerted()
                .filter(|(incident, flow)| incident.kind != Kind::BulkTransfer && flow.has_match)
                .count(),
            tls_flows: tls().count(),
            whole_tls_flows: tls().filter(|(_, flow)| flow.is_whole).count(),
            false_claims: flows.iter().map(|flow| flow.false_claims).sum(),
            run,
        })
    }
}

fn print(rows: &[Row]) {
    print_header(&[
        "load, %",
        "Gbit/s",
        "contender",
        "cores",
        "alerted",
        "raised and stored, outside bulk",
        "whole TLS flows",
        "shunted",
        "others lost in the ring",
        "packets not analyzed",
        "false claims",
    ]);
    let count = |count: Option<u64>| count.map(|count| count.to_string()).unwrap_or_default();
    for row @ Row { run, .. } in rows {
        println!(
            "| {} | {:.2} | {} | {:.2} | {} of {} | {} of {} | {} of {} | {} | {} | {} | {} |",
            row.percent,
            run.round.sent.gbit_per_second(),
            row.contender.name(),
            run.round.cores,
            row.alerted,
            row.planted,
            row.stored_outside_bulk,
            row.outside_bulk,
            row.whole_tls_flows,
            row.tls_flows,
            count(run.shunted),
            count(
                run.lost_in_ring
                    .map(|lost| lost.saturating_sub(run.shunted.unwrap_or(0)))
            ),
            run.not_analyzed,
            row.false_claims,
        );
    }
}

fn judge(rows: &[Row]) {
    let of = |contender| rows.iter().filter(move |row| row.contender == contender);
    let at = |percent| of(Trawl).filter(move |row| row.percent == percent);
    let mut goals = vec![
        (
            "at the lossless rate, nothing is shed, and every alerted TLS flow within the limit is whole",
            at(100).all(|row| row.run.not_analyzed == 0 && row.whole_tls_flows == row.tls_flows),
        ),
        (
            "at twice that rate, 99 % of the alerts outside bulk are raised and stored",
            at(200).all(|row| 100 * row.stored_outside_bulk >= 99 * row.outside_bulk),
        ),
        (
            "no incomplete file claims to be complete",
            of(Trawl).all(|row| row.false_claims == 0),
        ),
    ];
    if of(PcapLogAlerts).next().is_some() {
        goals.push((
            "no step has fewer alerts than pcap-log alerts",
            of(Trawl)
                .zip(of(PcapLogAlerts))
                .all(|(own, peer)| own.alerted >= peer.alerted),
        ));
    }
    print_goals(&goals);
}
