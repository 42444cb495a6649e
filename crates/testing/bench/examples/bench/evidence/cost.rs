//! The CPU time and memory of the daemon beside an earlier build, on the same incidents in interleaved rounds.

use std::sync::Arc;

use serde::Serialize;

use super::contender::Sensor;
use super::schedule::Schedule;
use crate::link::print_header;
use crate::measure::run_time_ns;
use crate::resources::peak_bytes;
use crate::{Arguments, Outcome};

const ROUND_SECONDS: u64 = 5;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    name: &'static str,
    /// Includes what the daemon does during the rounds of the other.
    ns_per_packet: f64,
    peak_bytes: u64,
    lost_in_ring: u64,
}

pub fn run(rate: u64, arguments: &Arguments) -> Outcome<Vec<Row>> {
    let before = arguments.before.as_ref().ok_or("the part cost needs --before")?;
    let schedule = Arc::new(Schedule::of_all_kinds(rate, arguments)?);
    let mut sensors = vec![];
    for (name, daemon) in [("this build", &arguments.captured), ("earlier build", before)] {
        let mut sensor = Sensor::with_trawl(daemon, rate, arguments)?;
        sensor.setup.sender.plant(schedule.clone().planted());
        let id = sensor.setup.daemon_id().ok_or("the link has no daemon")?;
        sensors.push((name, sensor, id, run_time_ns(id)?));
    }
    let (frames, rounds) = (
        ROUND_SECONDS * rate,
        schedule.frames.div_ceil(ROUND_SECONDS * rate),
    );
    for _ in 0..rounds {
        for (_, sensor, ..) in &mut sensors {
            sensor.send(frames, rate)?;
        }
    }
    print_header(&[
        "daemon",
        "ns per packet",
        "peak memory, MiB",
        "packets lost in the ring",
    ]);
    let mut rows = vec![];
    for (name, sensor, id, began_ns) in &sensors {
        let row = Row {
            name,
            ns_per_packet: (run_time_ns(*id)? - began_ns) as f64 / (rounds * frames) as f64,
            peak_bytes: peak_bytes(*id)?,
            lost_in_ring: sensor.lost_in_ring(),
        };
        println!(
            "| {name} | {:.0} | {} | {} |",
            row.ns_per_packet,
            row.peak_bytes >> 20,
            row.lost_in_ring
        );
        rows.push(row);
    }
    let memory = rows[0].peak_bytes as f64 / rows[1].peak_bytes as f64;
    println!(
        "| ratio | {:.2} | {memory:.2} | |",
        rows[0].ns_per_packet / rows[1].ns_per_packet
    );
    Ok(rows)
}
