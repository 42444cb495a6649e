//! Whether the packets of every alert are stored on a busy link, by Trawl and by Suricata's own packet log.

mod comparison;
mod contender;
mod cost;
mod cpu_throttle;
mod exports;
mod files;
mod flows;
mod hunt;
mod incidents;
mod lookup;
mod overload;
mod scale;
mod schedule;
mod sensor;
mod storm;
mod tally;
mod trawl;

use serde::Serialize;

use crate::link::print_header;
use crate::report::{self, Conditions};
use crate::{Arguments, Outcome};
use contender::Contender;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Part {
    Incidents,
    Storm,
    Scale,
    Lookup,
    Cost,
    Overload,
    Hunt,
}

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "evidence")]
pub struct Options {
    /// The parts to measure.
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "incidents,storm,scale,lookup"
    )]
    evidence_parts: Vec<Part>,
    /// Planted alerts per second [default: 10; 1000 in the storm; 50 under overload; 50 and 2 for the cost]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    alerts: Option<u32>,
    /// Seconds after which Suricata times out an idle connection.
    #[arg(long, default_value_t = 600, value_parser = clap::value_parser!(u32).range(3..=3600))]
    timeout: u32,
    /// MiB of disk for each contender.
    #[arg(long, default_value_t = 9216, value_parser = clap::value_parser!(u64).range(192..))]
    disk: u64,
    /// What runs beside Trawl, instead of the part's own choice.
    #[arg(long, value_enum, value_delimiter = ',', num_args = 0..=1)]
    peers: Option<Vec<Contender>>,
    /// lookup: GB of flow history on disk.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    stored: u64,
    /// scale: the numbers of archived flows at which it measures.
    #[arg(long, value_delimiter = ',', default_value = "100000,1000000")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    flows: Vec<u32>,
}

impl Options {
    /// Trawl, and then the peers.
    fn contenders(&self, default_peers: &[Contender]) -> Vec<Contender> {
        [
            &[Contender::Trawl],
            self.peers.as_deref().unwrap_or(default_peers),
        ]
        .concat()
    }
}

#[derive(Default, Serialize)]
struct Results {
    /// Packets per second of the incidents, the storm and the cost.
    rate: Option<u64>,
    incidents: Vec<comparison::Row>,
    storm: Option<storm::Storm>,
    scale: Vec<scale::Row>,
    lookup: Option<lookup::Lookups>,
    cost: Vec<cost::Row>,
    overload: Vec<overload::Row>,
    hunt: Option<hunt::Hunted>,
}

fn print_goals(goals: &[(impl std::fmt::Display, bool)]) {
    print_header(&["goal", "result"]);
    for (goal, is_met) in goals {
        println!("| {goal} | {} |", if *is_met { "met" } else { "missed" });
    }
}

pub fn run(arguments: &Arguments, conditions: &Conditions) -> Outcome<()> {
    if arguments.rounds == 0 || arguments.seconds < 1.0 || arguments.rate.is_some_and(|rate| rate < 1000) {
        return Err("evidence needs at least --rounds 1, --seconds 1 and --rate 1000".into());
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
            Part::Lookup => self.lookup = Some(lookup::run(arguments)?),
            Part::Cost => self.cost = cost::run(self.rate(arguments)?, arguments)?,
            Part::Hunt => self.hunt = Some(hunt::run(arguments)?),
            Part::Overload => self.overload = overload::run(self.rate(arguments)?, arguments)?,
        }
        Ok(())
    }

    fn rate(&mut self, arguments: &Arguments) -> Outcome<u64> {
        let known = self.rate.or(arguments.rate);
        let rate = known.map_or_else(|| contender::highest_rate(arguments), Ok)?;
        Ok(*self.rate.insert(rate))
    }
}
