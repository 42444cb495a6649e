//! Finds the highest rate that each receiver takes without loss, by raising the rate in equal steps.

use std::time::Duration;

use serde::Serialize;

use crate::daemon::Listen;
use crate::measure::{Case, Receiver, measure};
use crate::network::BenchNetwork;
use crate::peers::PEERS;
use crate::{Arguments, Outcome};

/// A smaller share of missing frames is no loss: the receiver was stopped before it had read the last ones.
const MIN_LOSS: f64 = 0.0005;
/// Factor between two rates.
const STEP: f64 = 1.15;
const FIRST_RATE: f64 = 100_000.0;
/// Beyond what the generator can send.
const LAST_RATE: f64 = 3_000_000.0;
/// Attempts at each rate, so that one disturbance does not decide.
const TRIES: usize = 3;

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Rung {
    pub bytes: usize,
    pub receiver: String,
    /// Highest rate without loss; absent when the first rate was too high.
    pub lossless_per_second: Option<f64>,
    /// CPU time of the process per packet at that rate.
    pub process_ns_each: Option<f64>,
    pub process_and_kernel_ns_each: Option<f64>,
    /// Relative to the best peer; absent for peers.
    pub against_best: Option<f64>,
}

struct Candidate {
    receiver: Receiver,
    /// Whether it had an attempt without loss at every rate so far.
    lossless: bool,
    rung: Rung,
}

const CAPTURED: Receiver = Receiver::Captured(Listen::Mirror);

pub fn run(arguments: &Arguments) -> Outcome<Vec<Rung>> {
    let network = BenchNetwork::new(1, &arguments.directory)?;
    let mut rungs = vec![];
    for size in arguments.sizes.as_deref().unwrap_or(&[60, 512, 1500]) {
        let mut candidates: Vec<Candidate> = PEERS
            .map(Receiver::Peer)
            .into_iter()
            .chain([CAPTURED])
            .map(|receiver| candidate(receiver, *size))
            .collect();
        let mut rate = FIRST_RATE;
        while rate <= LAST_RATE && candidates.iter().any(|c| c.lossless) {
            for candidate in candidates.iter_mut().filter(|c| c.lossless) {
                try_rate(candidate, arguments, &network, rate)?;
            }
            rate *= STEP;
        }
        rungs.extend(compare(candidates));
    }
    Ok(rungs)
}

fn candidate(receiver: Receiver, bytes: usize) -> Candidate {
    Candidate {
        receiver,
        lossless: true,
        rung: Rung {
            bytes,
            receiver: receiver.name().into(),
            lossless_per_second: None,
            process_ns_each: None,
            process_and_kernel_ns_each: None,
            against_best: None,
        },
    }
}

fn try_rate(
    candidate: &mut Candidate,
    arguments: &Arguments,
    network: &BenchNetwork,
    rate: f64,
) -> Outcome<()> {
    let case = Case {
        size: candidate.rung.bytes,
        rate: Some(rate as u64),
        time: Duration::from_secs_f64(arguments.seconds),
        filters: vec![String::new()],
        needle_every: 0,
        // A veth end has room for only 256 frames, so a NAPI thread that waits for the CPU would lose frames, unlike a NIC.
        kernel_first: true,
    };
    for _ in 0..TRIES {
        let run = measure(network, &arguments.captured, candidate.receiver, &case)?;
        let lost = 1.0 - run.received as f64 / run.sent.max(1) as f64;
        eprintln!(
            "{:>5} B at {:>7.0} kpps  {:<18} lost {:.2} %",
            case.size,
            rate / 1e3,
            candidate.rung.receiver,
            lost * 100.0
        );
        if lost <= MIN_LOSS {
            candidate.rung.lossless_per_second = Some(run.sent as f64 / run.seconds);
            candidate.rung.process_ns_each = Some(run.process_ns_each());
            candidate.rung.process_and_kernel_ns_each = Some(run.all_ns_each());
            return Ok(());
        }
    }
    candidate.lossless = false;
    Ok(())
}

fn compare(candidates: Vec<Candidate>) -> Vec<Rung> {
    let is_ours = |c: &Candidate| c.receiver == CAPTURED;
    let rates = candidates
        .iter()
        .filter(|c| !is_ours(c))
        .filter_map(|c| c.rung.lossless_per_second);
    let best = rates.fold(0.0, f64::max);
    let finish = |mut candidate: Candidate| {
        if is_ours(&candidate) {
            candidate.rung.against_best = candidate.rung.lossless_per_second.map(|rate| rate / best);
        }
        candidate.rung
    };
    candidates.into_iter().map(finish).collect()
}

pub fn print(rungs: &[Rung]) {
    println!(
        "\nhighest rate without loss, in steps of {:.0} %; CPU in ns per packet at that rate",
        (STEP - 1.0) * 100.0
    );
    println!("| bytes | receiver | kpps | process CPU | with kernel's | to best peer | goal |");
    println!("|---|---|---|---|---|---|---|");
    let number =
        |value: Option<f64>, by: f64| value.map_or_else(|| "none".into(), |v| format!("{:.0}", v / by));
    for rung in rungs {
        let verdict = match rung.against_best {
            Some(ratio) => format!(
                "**{ratio:.2}** | >= 1 {}",
                if ratio >= 1.0 { "met" } else { "missed" }
            ),
            None => "- | -".into(),
        };
        println!(
            "| {} | {} | {} | {} | {} | {verdict} |",
            rung.bytes,
            rung.receiver,
            number(rung.lossless_per_second, 1e3),
            number(rung.process_ns_each, 1.0),
            number(rung.process_and_kernel_ns_each, 1.0)
        );
    }
}
