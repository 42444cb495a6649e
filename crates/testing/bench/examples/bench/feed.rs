//! `dev/bench feed`: Suricata behind Trawl against Suricata on the interface itself, with the configuration of a tap's pod.
//!
//! Each has a link of its own, and both stay up. They get the same bursts in turn. The kernel's receiving thread, the
//! capture daemon and Suricata share one core, and the ratio is that of their CPU time for the same packets.

mod hand_over;
mod setup;
mod workload;

use serde::Serialize;

use crate::{Arguments, Outcome};
use setup::{Counts, Cpu, Setup};
use workload::{Mix, Workload};

/// The share of its core that Suricata on the interface gets to use, so that neither side loses packets.
const LOAD: f64 = 0.6;
const CALIBRATION_RATE: u64 = 20_000;
const CUT_OFF: &str = "16Ki";

#[derive(Clone, Copy, Debug)]
pub struct Case {
    mix: Mix,
    bytes: usize,
    /// Whether it has rules with a regular expression, which no prefilter spares a packet.
    is_heavy: bool,
}

impl Case {
    fn name(&self) -> String {
        let rules = if self.is_heavy { "heavy" } else { "light" };
        format!("{}-{}-{rules}", self.mix.name(), self.bytes)
    }
}

/// One side of a comparison.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Side {
    /// For each packet that was sent.
    cpu_ns: Cpu,
    #[serde(flatten)]
    counts: Counts,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    name: String,
    /// Packets for each second of CPU behind Trawl, to those on the interface: the median of the rounds. For the hand-over,
    /// to 5 million.
    ratio: f64,
    quartiles: [f64; 2],
    packets_per_second: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    direct: Option<Side>,
    #[serde(skip_serializing_if = "Option::is_none")]
    feed: Option<Side>,
}

impl Row {
    fn new(name: String, mut ratios: Vec<f64>, packets_per_second: u64) -> Self {
        ratios.sort_by(f64::total_cmp);
        let quartile = |number: usize| ratios[number * ratios.len() / 4];
        Self {
            name,
            ratio: quartile(2),
            quartiles: [quartile(1), quartile(3)],
            packets_per_second,
            ..Self::default()
        }
    }

    fn print(&self) {
        let side = |side: &Option<Side>| {
            side.as_ref().map_or_else(String::new, |Side { cpu_ns, counts }| {
                format!(
                    "{:.0} + {:.0} + {:.0}, {} alerts",
                    cpu_ns.kernel, cpu_ns.daemon, cpu_ns.suricata, counts.alerts
                )
            })
        };
        let (Self { name, ratio, .. }, [low, high]) = (self, self.quartiles);
        let (kpps, direct, feed) = (
            self.packets_per_second / 1000,
            side(&self.direct),
            side(&self.feed),
        );
        println!("| {name} | {kpps} | {direct} | {feed} | {ratio:.2} ({low:.2} to {high:.2}) |");
    }
}

/// Measures and prints.
pub fn run(arguments: &Arguments) -> Outcome<Vec<Row>> {
    println!(
        "| case | kpps | direct: ns of kernel + daemon + Suricata | behind Trawl | ratio (quartiles) |\n|---|---|---|---|---|"
    );
    let sizes = arguments.sizes.as_deref().unwrap_or(&[60, 512, 1500]);
    let mixes = sizes
        .iter()
        .flat_map(|&bytes| [(Mix::Udp, bytes), (Mix::Tcp, bytes)]);
    let mixes = mixes.chain(sizes.contains(&1500).then_some((Mix::CutOff, 1500)));
    let mut rows = Vec::new();
    for (mix, bytes) in mixes {
        for is_heavy in [false, true] {
            let row = compare(Case { mix, bytes, is_heavy }, arguments)?;
            row.print();
            rows.push(row);
        }
    }
    for &bytes in sizes {
        let row = hand_over::measure(bytes, arguments.rounds.max(1))?;
        row.print();
        rows.push(row);
    }
    Ok(rows)
}

fn compare(case: Case, arguments: &Arguments) -> Outcome<Row> {
    let cut_off = (case.mix == Mix::CutOff).then_some(CUT_OFF);
    let setups = [
        Setup::direct(case, arguments)?,
        Setup::behind_trawl(case, arguments, cut_off)?,
    ];
    let mut workload = Workload::new(case.mix, case.bytes)?;
    let mut burst = |rate: u64, seconds: f64, order: [usize; 2]| {
        let frames = workload.next((rate as f64 * seconds) as usize);
        let mut cpu = [Cpu::default(); 2];
        let mut achieved = rate;
        for side in order {
            (cpu[side], achieved) = setups[side].analyze(&frames, rate)?;
        }
        Outcome::Ok((cpu, achieved, frames.len() as u64))
    };
    // A packet costs less at a higher rate, so the rate is found in steps. They also warm both sides up.
    let (mut rate, mut sent) = (arguments.rate.unwrap_or(CALIBRATION_RATE), 0);
    for _ in 0..3 {
        let (cpu, _, count) = burst(rate, arguments.seconds / 2.0, [1, 0])?;
        rate = arguments.rate.unwrap_or((LOAD * 1e9 / cpu[0].total()) as u64);
        sent += count;
    }
    let (mut rounds, mut achieved) = (Vec::new(), rate);
    for round in 0..arguments.rounds.max(1) {
        let (cpu, count);
        (cpu, achieved, count) = burst(rate, arguments.seconds, [round % 2, 1 - round % 2])?;
        rounds.push(cpu);
        sent += count;
    }
    let [direct, feed] = setups.map(Setup::finish);
    let counts = [direct?, feed?];
    // A side that has lost packets has not paid for them.
    let [direct_share, feed_share] =
        counts.map(|counts| (counts.packets + counts.cut_off) as f64 / sent as f64);
    if direct_share.min(feed_share) < 0.99 {
        eprintln!(
            "{}: of the packets, {direct_share:.3} were analyzed directly and {feed_share:.3} behind Trawl",
            case.name()
        );
    }
    let ratio = |[direct, feed]: &[Cpu; 2]| direct.total() / direct_share / (feed.total() / feed_share);
    rounds.sort_by(|a, b| ratio(a).total_cmp(&ratio(b)));
    let side = |number: usize| Side {
        cpu_ns: rounds[rounds.len() / 2][number],
        counts: counts[number],
    };
    Ok(Row {
        direct: Some(side(0)),
        feed: Some(side(1)),
        ..Row::new(case.name(), rounds.iter().map(ratio).collect(), achieved)
    })
}
