//! `dev/bench packets|capture|needle|queues|ladder`: compares captured with tcpdump, dumpcap and netsniff-ng, in interleaved
//! rounds of one run. `dev/bench resources`: what captured alone needs. `dev/bench reach`: how far back its history reaches.
//! `dev/bench link`: what recording costs on traffic that resembles a link. `dev/bench evidence`: which alerts get their packets.
//!
//! Frames go through a veth pair whose receiving end has NAPI threads of its own. These threads and the receiver share
//! one core, the generator has another. Counted are the packets in the files that were written, and without a capture what
//! captured counts; CPU is the run time of all threads of the process and, apart from it, that of the NAPI threads.

mod areas;
mod daemon;
mod evidence;
mod feed;
mod ladder;
mod link;
mod measure;
mod network;
mod peers;
mod reach;
mod report;
mod resources;
mod results;
mod suricata;
mod table;

use std::error::Error;
use std::path::PathBuf;

use clap::Parser;

type Outcome<T> = Result<T, Box<dyn Error>>;

/// Compares captured with other capture programs.
#[derive(Debug, Parser)]
#[command(args_override_self = true)]
struct Arguments {
    /// What to measure.
    #[arg(value_enum)]
    area: areas::Area,
    /// The program to measure.
    #[arg(long)]
    captured: PathBuf,
    /// reach, link and evidence: an earlier build of the program, which is measured too.
    #[arg(long)]
    before: Option<PathBuf>,
    /// reach: sizes of the history in MiB.
    #[arg(long, value_delimiter = ',', default_value = "64,1024")]
    histories: Vec<u64>,
    /// link: the parts to measure.
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "reach,cost,peers,sensor,lossless"
    )]
    parts: Vec<link::Part>,
    /// link and evidence: the program Suricata.
    #[arg(long, default_value = "suricata")]
    suricata: String,
    /// link and evidence: a file with rules for Suricata, instead of generated rules.
    #[arg(long)]
    rules: Option<PathBuf>,
    /// JSON file to write.
    #[arg(long)]
    output: PathBuf,
    /// Where the receivers write their files.
    #[arg(long, default_value = "/var/tmp")]
    directory: PathBuf,
    /// Interleaved rounds; the result is their median.
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// Seconds that each run sends for. The largest file, 1 GiB, must not fill up in them.
    #[arg(long, default_value_t = 0.8)]
    seconds: f64,
    /// Frame sizes without checksum, instead of those of the area.
    #[arg(long, value_delimiter = ',')]
    sizes: Option<Vec<usize>>,
    /// queues: the numbers of receive queues.
    #[arg(long, value_delimiter = ',', default_value = "2,8")]
    queues: Vec<usize>,
    /// Frames sent per second; without it as many as the generator can send.
    #[arg(long)]
    rate: Option<u64>,
    #[command(flatten)]
    evidence: evidence::Options,
}

fn main() -> Outcome<()> {
    let arguments = Arguments::parse();
    if let Some(directory) = arguments.output.parent() {
        std::fs::create_dir_all(directory)?;
    }
    let conditions = report::Conditions::now()?;
    conditions.warn_of_load();
    if arguments.area == areas::Area::Ladder {
        let rungs = ladder::run(&arguments)?;
        ladder::print(&rungs);
        return report::write(&rungs, &conditions, &arguments);
    }
    if arguments.area == areas::Area::Resources {
        let demands = resources::run(&arguments)?;
        resources::print(&demands);
        return report::write(&demands, &conditions, &arguments);
    }
    if arguments.area == areas::Area::Feed {
        return report::write(&feed::run(&arguments)?, &conditions, &arguments);
    }
    if arguments.area == areas::Area::Reach {
        return report::write(&reach::run(&arguments)?, &conditions, &arguments);
    }
    if arguments.area == areas::Area::Link {
        return link::run(&arguments, &conditions);
    }
    if arguments.area == areas::Area::Evidence {
        return evidence::run(&arguments, &conditions);
    }
    let (mut rows, mut failed) = (vec![], 0);
    for comparison in areas::comparisons(&arguments) {
        // One failure must not cost the results of a long run.
        match areas::run(&comparison, &arguments) {
            Ok(more) => rows.extend(more),
            Err(error) => {
                eprintln!("{comparison}: {error}");
                failed += 1;
            }
        }
    }
    report::print(&rows, &conditions, &arguments)?;
    report::write(&rows, &conditions, &arguments)?;
    match failed {
        0 => Ok(()),
        _ => Err(
            format!("{failed} comparisons failed and are not in the table; their errors are above").into(),
        ),
    }
}
