//! The highest rate at which each contender raises and stores nearly all alerts.

use std::sync::Arc;

use serde::Serialize;

use super::contender::Contender::{self, PcapLogAlerts, PcapLogBypass, Trawl};
use super::contender::Run;
use super::incidents::Kind;
use super::schedule::Schedule;
use super::{exports, print_goals};
use crate::link::{Setup, at_rate, print_header};
use crate::{Arguments, Outcome};

/// On a whole core.
const ALERTS_PER_SECOND: u32 = 50;
/// A peer, and the least multiple of its rate that Trawl should carry.
const GOALS: [(Contender, f64); 2] = [(PcapLogAlerts, 2.0), (PcapLogBypass, 1.5)];
/// The sender must be able to send this multiple of the rate at which the first peer fills its share of the core.
const SENDER_RESERVE: f64 = 4.0;
/// The search changes the rate by this factor until one has passed and one has failed, and then bisects until they are close.
const SEARCH_FACTOR: f64 = 1.4;
const PRECISION: f64 = 1.1;
const MAX_RUNS: usize = 8;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    rate: u64,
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
    let alerts = arguments.evidence.alerts.unwrap_or(ALERTS_PER_SECOND);
    let probe = Arc::new(Schedule::of_load(alerts, safe_rate, arguments));
    let full_rate = safe_rate as f64 / PcapLogAlerts.run(&probe, arguments)?.0.round.cores;
    let core_share = (sender_rate(arguments)? / (SENDER_RESERVE * full_rate)).min(1.0);
    // Everything happens as on a whole core, only more slowly.
    let schedule = |rate: u64| {
        let mut schedule = Schedule::of_load((f64::from(alerts) * core_share).ceil() as u32, rate, arguments);
        schedule.core_share = Some(core_share).filter(|share| *share < 1.0);
        Arc::new(schedule)
    };
    let contenders = arguments.evidence.contenders(&GOALS.map(|(peer, _)| peer));
    let mut searches = Vec::from_iter(contenders.iter().map(|_| Search::default()));
    let mut rows = vec![];
    // In turns, because the speed of a shared core drifts.
    for _ in 0..MAX_RUNS {
        for (contender, search) in contenders.iter().zip(&mut searches) {
            if let Some(rate) = search.next_rate((full_rate * core_share) as u64) {
                let row = Row::measure(*contender, &schedule(rate), arguments)?;
                search.steps.push((rate, row.has_passed()));
                rows.push(row);
            }
        }
    }
    rows.sort_by_key(|row| (row.contender as u8, row.rate));
    println!("\nEach contender has {core_share:.2} of a core.");
    print(&rows);
    judge(&rows);
    Ok(rows)
}

/// The packets per second that the sender reaches without a pause.
fn sender_rate(arguments: &Arguments) -> Outcome<f64> {
    let mut setup = Setup::without_daemon(1, arguments)?;
    setup.warm_up(crate::link::RATE, 0.1)?;
    let mut plan = at_rate(crate::link::RATE, 4.0);
    plan.rate = None;
    Ok(setup.sender.send(&plan)?.rate())
}

/// The rates that were tried, each with whether it passed.
#[derive(Default)]
struct Search {
    steps: Vec<(u64, bool)>,
}

impl Search {
    fn next_rate(&self, first: u64) -> Option<u64> {
        let rates = |wanted: bool| {
            self.steps
                .iter()
                .filter(move |(_, passed)| *passed == wanted)
                .map(|(rate, _)| *rate as f64)
        };
        let next = match (rates(true).reduce(f64::max), rates(false).reduce(f64::min)) {
            (None, None) => first as f64,
            (Some(passed), None) => passed * SEARCH_FACTOR,
            (None, Some(failed)) => failed / SEARCH_FACTOR,
            (Some(passed), Some(failed)) => {
                (failed / passed > PRECISION).then(|| (passed * failed).sqrt())?
            }
        };
        Some(next as u64)
    }
}

impl Row {
    fn has_passed(&self) -> bool {
        100 * self.stored_outside_bulk >= 99 * self.outside_bulk
    }

    fn measure(contender: Contender, schedule: &Arc<Schedule>, arguments: &Arguments) -> Outcome<Self> {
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
            rate: schedule.rate,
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
        "packets/s",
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
            row.rate,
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
    let highest = |contender| {
        of(contender)
            .filter(|row| row.has_passed())
            .map(|row| row.rate)
            .max()
    };
    let mut goals = Vec::from_iter(GOALS.into_iter().filter_map(|(peer, least)| {
        let (ratio, name) = (highest(Trawl).unwrap_or(0) as f64 / highest(peer)? as f64, peer.name());
        let goal = format!("99 % of the alerts outside bulk are raised and stored at {least} times the rate of {name}: {ratio:.2}");
        Some((goal, ratio >= least))
    }));
    goals.push((
        "no incomplete file claims to be complete".into(),
        of(Trawl).all(|row| row.false_claims == 0),
    ));
    print_goals(&goals);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_ends_just_below_the_limit_from_either_side() {
        for limit in [40_000, 99_000, 101_000, 290_000] {
            let mut search = Search::default();
            for _ in 0..MAX_RUNS {
                let rate = search.next_rate(100_000);
                search.steps.extend(rate.map(|rate| (rate, rate <= limit)));
            }
            let passed = search.steps.iter().filter(|(_, passed)| *passed);
            let found = passed.map(|(rate, _)| *rate).max().unwrap();
            assert!(found as f64 * PRECISION > limit as f64, "{:?}", search.steps);
        }
    }
}
