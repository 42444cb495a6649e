//! The CPU time of whole sensors on the same traffic, with many alerts and with few.

use std::sync::Arc;

use serde::Serialize;

use super::contender::Contender::{self, Before, Package, PcapLogAlerts, PcapLogBypass, Trawl, Uncut};
use super::contender::Run;
use super::print_goals;
use super::schedule::Schedule;
use crate::link::{Round, print_header};
use crate::{Arguments, Outcome};

/// Alerts per second, the contender that Trawl is then compared with, and the most that it may take of that one's CPU time.
const GOALS: [(u32, Contender, f64); 2] = [(50, Before, 1.0), (2, PcapLogAlerts, 0.95)];
/// The most that encryption may add to the CPU time of a sensor.
const MAX_CIPHER_SHARE: f64 = 0.03;
/// The runs of Trawl and of the goal's contender. The others get two.
const PASSES: usize = 4;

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

    /// The median of the passes that both have run in.
    fn share_of(&self, other: &Self) -> f64 {
        let pairs = self.runs.iter().zip(&other.runs);
        let mut shares = Vec::from_iter(pairs.map(|(own, other)| own.round.ns() / other.round.ns()));
        shares.sort_by(f64::total_cmp);
        shares[(shares.len() - 1) / 2].midpoint(shares[shares.len() / 2])
    }
}

pub fn run(rate: u64, arguments: &Arguments) -> Outcome<Vec<Row>> {
    let mut peers = Vec::from_iter(arguments.before.as_ref().map(|_| Before));
    peers.extend([PcapLogAlerts, PcapLogBypass, Uncut, Package]);
    let alerts = arguments.evidence.alerts;
    let mut all = vec![];
    for alerts_per_second in alerts.map_or(GOALS.map(|(alerts, ..)| alerts).into(), |only| vec![only]) {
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
        let goal = GOALS.iter().find(|(alerts, ..)| *alerts == alerts_per_second);
        let has_goal =
            |row: &Row| row.contender == Trawl || goal.is_some_and(|(_, peer, _)| *peer == row.contender);
        rows.sort_by_key(|row| !has_goal(row));
        for pass in 0..PASSES {
            let mut due = Vec::from_iter(rows.iter_mut().filter(|row| pass < 2 || has_goal(row)));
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
    let goals = GOALS.into_iter().filter_map(|(alerts, peer, most)| {
        let row = |contender| {
            all.iter()
                .find(|row| (row.alerts_per_second, row.contender) == (alerts, contender))
        };
        let (ratio, name) = (row(Trawl)?.share_of(row(peer)?), peer.name());
        let goal =
            format!("with {alerts} alerts a second, at most {most} of the CPU time of {name}: {ratio:.2}");
        Some((goal, ratio <= most))
    });
    let of_cipher = all.iter().filter(|row| row.contender == Trawl).filter_map(|row| {
        let (alerts, share) = (row.alerts_per_second, row.cipher_share()?);
        let goal = format!("with {alerts} alerts a second, encryption adds at most {MAX_CIPHER_SHARE} to the CPU time: {share:.4}");
        Some((goal, share <= MAX_CIPHER_SHARE))
    });
    print_goals(&Vec::from_iter(goals.chain(of_cipher)));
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
        "Trawl's share of it",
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
            rows[0].share_of(row),
        );
    }
}
