//! What recording and analysis cost on traffic that resembles a link, and how far back the history reaches.

mod cost;
mod lossless;
mod reach;
mod recorders;
mod results;
mod rounds;
mod sender;
mod sensor;
mod setup;
mod stenographer;
mod write_back;

use crate::report::{self, Conditions};
use crate::{Arguments, Outcome};
use results::Results;
pub use results::{Round, print_header};
pub use sender::{Sender, Traffic, mix};
pub use sensor::background_rules;
pub use setup::{SETTLING_TIME, Setup, at_rate};

/// About 1 Gbit/s of the mix.
pub const RATE: u64 = 130_000;
const DISK: &str = "--disk-history=2Gi";
const BUSY_POLL: &str = "--busy-poll=50";

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum Part {
    Reach,
    Cost,
    Peers,
    Sensor,
    Lossless,
}

/// Prints a table for each part, and then all ratios.
pub fn run(arguments: &Arguments, conditions: &Conditions) -> Outcome<()> {
    if arguments.rounds == 0 || arguments.seconds < 0.1 || arguments.rate.is_some_and(|rate| rate < 1000) {
        return Err("link needs at least --rounds 1, --seconds 0.1 and --rate 1000".into());
    }
    let (mut results, mut failed) = (Results::default(), vec![]);
    for part in &arguments.parts {
        let measure = match part {
            Part::Reach => reach::run,
            Part::Cost => cost::run,
            Part::Peers => recorders::run,
            Part::Sensor => sensor::run,
            Part::Lossless => lossless::run,
        };
        // One failure must not cost the results of a long run.
        if let Err(error) = measure(arguments, &mut results) {
            eprintln!("{part:?}: {error}");
            failed.push(part);
        }
    }
    results.print_ratios();
    report::write(&results, conditions, arguments)?;
    match failed.is_empty() {
        true => Ok(()),
        false => Err(format!("the parts {failed:?} failed; their errors are above").into()),
    }
}
