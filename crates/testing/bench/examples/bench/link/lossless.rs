//! The highest rate of the mix at which the daemon loses nothing on one core.

use std::time::Duration;

use serde::Serialize;
use trawl_traffic::pace::Plan;

use super::results::{Results, Round, print_header};
use super::sender::Traffic;
use super::setup::{SETTLING_TIME, Setup};
use super::{BUSY_POLL, DISK, RATE};
use crate::{Arguments, Outcome};

const TASKS: [(&str, &[&str]); 3] = [
    ("in memory", &[]),
    ("in memory, busy polling", &[BUSY_POLL]),
    ("on disk", &[DISK]),
];
const PROBE_SECONDS: f64 = 2.0;
const BISECTIONS: usize = 4;
/// Buffers hide a slight overload from a probe. Each long run after a failed one has the next share of the rate before it.
const BACKOFF: [f64; 3] = [0.85, 0.75, 0.6];
/// A core that is less busy is not the cause of a loss.
const SATURATED: f64 = 0.9;

#[derive(Debug, Serialize)]
pub struct LosslessRate {
    task: &'static str,
    /// `None` when every long run has lost packets.
    round: Option<Round>,
    limit: &'static str,
}

struct Search {
    setup: Setup,
    /// The cause of the latest loss.
    limit: &'static str,
}

pub fn run(arguments: &Arguments, results: &mut Results) -> Outcome<()> {
    let title = format!("lossless for {} s", arguments.seconds);
    print_header(&[&title, "Gbit/s", "packets/s", "cores", "limit"]);
    for (task, options) in TASKS {
        let mut setup = Setup::with_daemon(&arguments.captured, options, 1, Traffic::Mix, arguments)?;
        setup.warm_up(RATE, PROBE_SECONDS.min(arguments.seconds))?;
        std::thread::sleep(SETTLING_TIME);
        let mut search = Search {
            setup,
            limit: "sender",
        };
        let (round, limit) = (search.highest(arguments.seconds)?, search.limit);
        match round {
            Some(Round { sent, cores, .. }) => println!(
                "| {task} | {:.2} | {:.0} | {cores:.2} | {limit} |",
                sent.gbit_per_second(),
                sent.rate()
            ),
            None => println!("| {task} | none found | | | {limit} |"),
        }
        results.lossless.push(LosslessRate { task, round, limit });
    }
    Ok(())
}

impl Search {
    fn highest(&mut self, seconds: f64) -> Outcome<Option<Round>> {
        let mut rate = self.probe(PROBE_SECONDS.min(seconds))?;
        let mut shares = BACKOFF.iter();
        loop {
            match (self.attempt(rate, seconds)?, shares.next()) {
                ((round, true), _) => return Ok(Some(round)),
                ((round, false), Some(share)) => rate = Some(round.sent.rate() * share),
                (_, None) => return Ok(None),
            }
        }
    }

    /// The highest rate of short lossless runs. `None` is as fast as the sender can.
    fn probe(&mut self, seconds: f64) -> Outcome<Option<f64>> {
        let (fastest, false) = self.attempt(None, seconds)? else {
            return Ok(None);
        };
        let (mut low, mut high) = (fastest.sent.rate() / 20.0, fastest.sent.rate());
        for _ in 0..BISECTIONS {
            let rate = f64::midpoint(low, high);
            match self.attempt(Some(rate), seconds)? {
                (_, true) => low = rate,
                (_, false) => high = rate,
            }
        }
        Ok(Some(low))
    }

    /// Also returns whether the run was lossless.
    fn attempt(&mut self, rate: Option<f64>, seconds: f64) -> Outcome<(Round, bool)> {
        let [ring_before, disk_before] = self.setup.losses()?;
        let round = self.setup.measure(&Plan {
            count: None,
            duration: Some(Duration::from_secs_f64(seconds)),
            rate: rate.map(|rate| rate as u64),
        })?;
        std::thread::sleep(SETTLING_TIME);
        let [ring, disk] = self.setup.losses()?;
        let (ring, disk) = (ring.saturating_sub(ring_before), disk.saturating_sub(disk_before));
        self.limit = match (ring, disk) {
            (0, 0) => return Ok((round, true)),
            _ if round.cores >= SATURATED => "CPU",
            _ if disk > ring => "disk",
            _ => "receive ring",
        };
        let gbit = round.sent.gbit_per_second();
        eprintln!("{gbit:.2} Gbit/s for {seconds} s: {ring} lost in the ring, {disk} on the way to the disk");
        Ok((round, false))
    }
}
