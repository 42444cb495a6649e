//! What a storm of alerts costs the receive ring, and what the archive makes of it.

use std::sync::Arc;

use serde::Serialize;

use super::contender::{Contender, Run};
use super::schedule::Schedule;
use crate::link::print_header;
use crate::{Arguments, Outcome};

const ALERTS_PER_SECOND: u32 = 1000;
const MAX_SECONDS: f64 = 60.0;
const OUTCOMES: [&str; 4] = ["Whole", "Partial", "Missing", "NotStored"];

#[derive(Serialize)]
pub struct Storm {
    planted: usize,
    alerted: usize,
    run: Run,
}

pub fn run(rate: u64, arguments: &Arguments) -> Outcome<Storm> {
    let alerts = arguments.evidence.alerts.unwrap_or(ALERTS_PER_SECOND);
    let schedule = Arc::new(Schedule::of_storm(
        alerts,
        arguments.seconds.min(MAX_SECONDS),
        rate,
    ));
    let (run, _) = Contender::Trawl.run(&schedule, arguments)?;
    let (planted, alerted) = (schedule.incidents.len(), run.alerted.len());
    let columns = [
        "storm",
        "Gbit/s",
        "cores",
        "packets lost in the ring",
        "not analyzed",
        "alerted",
    ];
    print_header(&[&columns[..], &OUTCOMES].concat());
    println!(
        "| {planted} alerts in {:.0} s | {:.2} | {:.2} | {} | {} | {alerted} | {} |",
        run.round.sent.seconds,
        run.round.sent.gbit_per_second(),
        run.round.cores,
        run.lost_in_ring.ok_or("the losses of the ring are unknown")?,
        run.not_analyzed,
        OUTCOMES
            .map(|name| run.outcomes.get(name).unwrap_or(&0).to_string())
            .join(" | "),
    );
    Ok(Storm {
        planted,
        alerted,
        run,
    })
}
