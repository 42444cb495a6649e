//! Whether the packets of every alert are stored on a busy link, by Trawl and by Suricata's own packet log.

mod comparison;
mod contender;
mod files;
mod incidents;
mod scale;
mod schedule;
mod storm;
mod tally;

use serde::Serialize;

use crate::report::{self, Conditions};
use crate::{Arguments, Outcome};

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Part {
    Incidents,
    Storm,
    Scale,
}

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "evidence")]
pub struct Options {
    /// The parts to measure.
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "incidents,storm,scale"
    )]
    evidence_parts: Vec<Part>,
    /// Planted alerts per second [default: 50, and 1000 in the storm]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    alerts: Option<u32>,
    /// Seconds after which Suricata times out an idle connection. The traffic begins so long before the first alert.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(3..=3600))]
    timeout: u32,
    /// MiB of disk for each contender.
    #[arg(long, default_value_t = 2048, value_parser = clap::value_parser!(u64).range(64..))]
    disk: u64,
    /// scale: the numbers of archived flows at which it measures.
    #[arg(long, value_delimiter = ',', default_value = "100000,1000000")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    flows: Vec<u32>,
}

#[derive(Default, Serialize)]
struct Results {
    /// Packets per second of the incidents and the storm.
    rate: Option<u64>,
    incidents: Vec<comparison::Row>,
    storm: Option<storm::Storm>,
    scale: Vec<scale::Row>,
}

pub fn run(arguments: &Arguments, conditions: &Conditions) -> Outcome<()> {
    if arguments.seconds < 1.0 || arguments.rate.is_some_and(|rate| rate < 1000) {
        return Err("evidence needs at least --seconds 1 and --rate 1000".into());
    }
    let (mut results, mut failed) = (Results::default(), vec![]);
    for &part in &arguments.evidence.evidence_parts {
        // One failure must not cost the results of a long run.
        if let Err(error) = results.measure(part, arguments) {
            eprintln!("{part:?}: {error}");
            failed.push(part);
        }
    }
    report::write(&results, conditions, arguments)?;
    match failed.is_empty() {
        true => Ok(()),
        false => Err(format!("the parts {failed:?} failed; their errors are above").into()),
    }
}

impl Results {
    fn measure(&mut self, part: Part, arguments: &Arguments) -> Outcome<()> {
        match part {
            Part::Incidents => self.incidents = comparison::run(self.rate(arguments)?, arguments)?,
            Part::Storm => self.storm = Some(storm::run(self.rate(arguments)?, arguments)?),
            Part::Scale => self.scale = scale::run(arguments)?,
        }
        Ok(())
    }

    fn rate(&mut self, arguments: &Arguments) -> Outcome<u64> {
        let known = self.rate.or(arguments.rate);
        let rate = known.map_or_else(|| contender::highest_rate(arguments), Ok)?;
        Ok(*self.rate.insert(rate))
    }
}
