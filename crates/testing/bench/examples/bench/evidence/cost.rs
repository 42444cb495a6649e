//! The CPU time of whole sensors on the same traffic, with many alerts and with few.

use std::sync::Arc;

use serde::Serialize;

use super::contender::Contender::{self, Before, PcapLogAlerts, PcapLogBypass, Trawl};
use super::contender::Run;
use super::print_goals;
use super::schedule::Schedule;
use crate::link::{Round, print_header};
use crate::{Arguments, Outcome};

const ALERTS_PER_SECOND: [u32; 2] = [50, 2];
/// Alerts per second, a peer, and the least speed that Trawl should have beside it.
const GOALS: [(u32, Contender, f64); 4] = [
    (50, PcapLogAlerts, 1.15),
    (2, PcapLogAlerts, 1.4),
    (50, PcapLogBypass, 1.0),
    (2, PcapLogBypass, 1.25),
];
/// The most that the daemon may take of the CPU time of the earlier one.
const MAX_DAEMON_SHARE: f64 = 0.5;
/// The most that encryption may add to the CPU time of a sensor.
const MAX_CIPHER_SHARE: f64 = 0.03;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    alerts_per_second: u32,
    contender: Contender,
    planted: usize,
    runs: Vec<Run>,
}

impl Row {
    fn mean(&self, figure: impl Fn(&Round) -> f64) -> f64 {
        self.runs.iter().map(|run| figure(&run.round)).sum::<f64>() / self.runs.len() as f64
    }

    /// What encryption adds to the CPU time of the rest.
    fn cipher_share(&self) -> Option<f64> {
        let cipher_ns = self.runs.iter().map(|run| run.cipher_ns).sum::<Option<u64>>()? as f64;
        let each = self
            .runs
            .iter()
            .map(|run| run.round.ns() * run.round.sent.frames as f64);
        Some(cipher_ns / (each.sum::<f64>() - cipher_ns))
    }

    /// The median of the rounds.
    fn share_of(&self, other: &Self, figure: fn(&Round) -> f64) -> f64 {
        let pairs = self.runs.iter().zip(&other.runs);
        let mut shares = Vec::from_iter(pairs.map(|(own, other)| figure(&own.round) / figure(&other.round)));
        shares.sort_by(f64::total_cmp);
        shares[(shares.len() - 1) / 2].midpoint(shares[shares.len() / 2])
    }
}

pub fn run(rate: u64, arguments: &Arguments) -> Outcome<Vec<Row>> {
    let mut peers = Vec::from_iter(arguments.before.as_ref().map(|_| Before));
    peers.extend([PcapLogAlerts, PcapLogBypass]);
    let alerts = arguments.evidence.alerts;
    let mut all = vec![];
    for alerts_per_second in alerts.map_or(ALERTS_PER_SECOND.into(), |only| vec![only]) {
        let schedule = Arc::new(Schedule::of_load(alerts_per_second, rate, arguments));
        let mut rows = Vec::from_iter(
            arguments
                .evidence
                .contenders(&peers)
                .into_iter()
                .map(|contender| Row {
                    alerts_per_second,
                    contender,
                    planted: schedule.incidents.len(),
                    runs: vec![],
                }),
        );
        for pass in 0..arguments.rounds {
            let mut due = Vec::from_iter(&mut rows);
            // There and back, so that a steady drift of the core's speed cancels out.
            if pass % 2 == 1 {
                due.reverse();
            }
            for row in due {
                row.runs.push(row.contender.run(&schedule, arguments)?.0);
            }
        }
        print(&rows);
        all.extend(rows);
    }
    let row = |alerts, contender| {
        let mut rows = all.iter();
        rows.find(|row| (row.alerts_per_second, row.contender) == (alerts, contender))
    };
    let goals = GOALS.into_iter().filter_map(|(alerts, peer, least)| {
        let (speed, name) = (
            row(alerts, peer)?.share_of(row(alerts, Trawl)?, Round::ns),
            peer.name(),
        );
        let goal = format!("with {alerts} alerts a second, {least} times the speed of {name}: {speed:.2}");
        Some((goal, speed >= least))
    });
    let of_daemon = ALERTS_PER_SECOND.into_iter().filter_map(|alerts| {
        let share = row(alerts, Trawl)?.share_of(row(alerts, Before)?, |round| round.daemon);
        let goal = format!("with {alerts} alerts a second, at most {MAX_DAEMON_SHARE} of the earlier daemon's CPU time: {share:.2}");
        Some((goal, share <= MAX_DAEMON_SHARE))
    });
    let of_cipher = all.iter().filter(|row| row.contender == Trawl).filter_map(|row| {
        let (alerts, share) = (row.alerts_per_second, row.cipher_share()?);
        let goal = format!("with {alerts} alerts a second, encryption adds at most {MAX_CIPHER_SHARE} to the CPU time: {share:.4}");
        Some((goal, share <= MAX_CIPHER_SHARE))
    });
    print_goals(&Vec::from_iter(goals.chain(of_daemon).chain(of_cipher)));
    Ok(all)
}

/// The first row is that of Trawl.
fn print(rows: &[Row]) {
    print_header(&[
        &format!("{} alerts a second", rows[0].alerts_per_second),
        "Gbit/s",
        "alerted",
        "packets not analyzed",
        "ns per packet: each run",
        "daemon",
        "other programs",
        "receive threads",
        "write-back",
        "Trawl's speed beside it",
    ]);
    for row in rows {
        let each = Vec::from_iter(row.runs.iter().map(|run| format!("{:.0}", run.round.ns())));
        println!(
            "| {} | {:.2} | {} of {} | {} | {} | {:.0} | {:.0} | {:.0} | {:.0} | {:.2} |",
            row.contender.name(),
            row.mean(|round| round.sent.gbit_per_second()),
            row.runs.iter().map(|run| run.alerted.len()).min().unwrap_or(0),
            row.planted,
            row.runs.iter().map(|run| run.not_analyzed).sum::<u64>(),
            each.join(", "),
            row.mean(|round| round.daemon),
            row.mean(|round| round.programs),
            row.mean(|round| round.receiving),
            row.mean(|round| round.write_back),
            row.share_of(&rows[0], Round::ns),
        );
    }
}
