//! How far back the memory has the starts of flows.

use std::path::Path;

use serde::Serialize;
use trawl_dataplane::clock::realtime_ns;

use super::RATE;
use super::results::{Goal, Ratio, Results, print_header};
use super::sender::Traffic;
use super::setup::{SETTLING_TIME, Setup, at_rate};
use crate::{Arguments, Outcome};

/// With the flow table of 8 MiB, both builds have the same memory in all.
const MEMORY: [&str; 2] = ["--history=64Mi", "--flow-history=128Mi"];
const EARLIER_MEMORY: [&str; 1] = ["--history=200Mi"];
/// The traffic goes on for so many times `--seconds` while the history is not full.
const MAX_RUNS: usize = 3;

/// Seconds before the last frame.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Reach {
    name: &'static str,
    all_packets: f64,
    flow_starts: f64,
    open_flows: f64,
    /// No reach is longer than this.
    traffic: f64,
    lost: u64,
}

pub fn run(arguments: &Arguments, results: &mut Results) -> Outcome<()> {
    print_header(&[
        "reach in 200 MiB",
        "Gbit/s",
        "lost",
        "every packet, s",
        "starts of flows, s",
        "starts of open flows, s",
    ]);
    let ours = measure("trawl-captured", &arguments.captured, &MEMORY, arguments)?;
    if let Some(before) = &arguments.before {
        let theirs = measure("earlier build", before, &EARLIER_MEMORY, arguments)?;
        let caveats = [
            (ours.flow_starts >= ours.traffic).then_some("the flow history was not full"),
            (ours.lost + theirs.lost > 0).then_some("packets were lost"),
        ];
        results.ratios.push(Ratio {
            work: "reach of flow starts against the earlier build".into(),
            values: vec![ours.flow_starts / theirs.flow_starts],
            goal: Goal::AtLeast(10.0),
            caveats: caveats.into_iter().flatten().map(str::to_owned).collect(),
        });
        results.reach.push(theirs);
    }
    results.reach.push(ours);
    Ok(())
}

fn measure(name: &'static str, program: &Path, options: &[&str], arguments: &Arguments) -> Outcome<Reach> {
    let rate = arguments.rate.unwrap_or(RATE);
    let mut setup = Setup::with_daemon(program, options, 1, Traffic::Mix, arguments)?;
    setup.warm_up(rate, 0.0)?;
    let (began_ns, mut runs) = (realtime_ns(), 0);
    let (sent, [all_packets, flow_starts, open_flows, traffic]) = loop {
        let sent = setup.sender.send(&at_rate(rate, arguments.seconds))?;
        let ended_ns = realtime_ns();
        let history = setup
            .status()?
            .history
            .ok_or("the receive thread does not respond")?;
        let all_ns = history.complete_from_ns;
        let [starts_ns, open_ns] = history
            .flows
            .map_or([all_ns; 2], |flows| [flows.from_ns, flows.open_flows_from_ns]);
        runs += 1;
        if starts_ns > began_ns || runs == MAX_RUNS {
            let seconds = |from_ns: u64| ended_ns.saturating_sub(from_ns.max(began_ns)) as f64 / 1e9;
            break (sent, [all_ns, starts_ns, open_ns, began_ns].map(seconds));
        }
    };
    std::thread::sleep(SETTLING_TIME);
    let lost = setup.lost()?;
    let cell = |seconds: f64| format!("{}{seconds:.2}", if seconds < traffic { "" } else { "≥ " });
    let cells = [all_packets, flow_starts, open_flows].map(cell).join(" | ");
    println!("| {name} | {:.2} | {lost} | {cells} |", sent.gbit_per_second());
    Ok(Reach {
        name,
        all_packets,
        flow_starts,
        open_flows,
        traffic,
        lost,
    })
}
