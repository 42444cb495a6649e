//! `dev/bench soak`: runs the programs of a sensor for an hour at half of the highest rate that they take without loss, and
//! checks that every packet is accounted for and that no program grows.

mod accounts;
mod analyzer_counts;
mod captures;
mod growth;
mod ladder;
mod process;
mod report;
mod run;
mod sender;
mod setup;
mod waiter;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use trawl_traffic::test_support::{FAR, NEAR, NetworkNamespace};

use report::Report;
use waiter::Waiter;

/// Checks that the programs of a sensor account for every packet, and do not grow.
#[derive(Debug, Parser)]
#[command(args_override_self = true)]
struct Arguments {
    /// The directory with trawl-captured, trawl-sensor, trawl-standalone and trawl-traffic.
    #[arg(long)]
    binaries: PathBuf,
    /// The JSON file to write. The table is written beside it, with the extension md.
    #[arg(long)]
    output: PathBuf,
    /// Where the history on disk, the logs and the captures are kept; they take up to 5 GiB.
    #[arg(long, default_value = "/var/tmp")]
    directory: PathBuf,
    /// How long to send.
    #[arg(long, default_value_t = 3600, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Frames a second. Without it, half of the highest lossless rate is sent.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1000..=100_000_000))]
    rate: Option<u64>,
}

fn main() -> anyhow::Result<ExitCode> {
    let arguments = Arguments::parse();
    let mut report = Report::new(&arguments)?;
    // A file that cannot be written must show now, and not in an hour.
    report.save()?;
    match catch_unwind(AssertUnwindSafe(|| measure(&arguments, &mut report))) {
        Ok(Ok(())) => {}
        Ok(Err(error)) => report.problems.push(format!("{error:#}")),
        Err(_) => report.problems.push("the soak itself has panicked".into()),
    }
    report.finish();
    report::print(&report.table());
    report.save()?;
    Ok(ExitCode::from(u8::from(!report.problems.is_empty())))
}

fn measure(arguments: &Arguments, report: &mut Report) -> anyhow::Result<()> {
    let mut waiter = Waiter::new()?;
    let namespace = NetworkNamespace::new();
    namespace.add_veth(&[NEAR], &[FAR]);
    namespace.ip(&["link", "set", "lo", "up"]);
    namespace.enter();
    report.rate = match arguments.rate {
        Some(rate) => rate,
        None => ladder::highest_rate(arguments, &namespace, &mut waiter, report)? / 2,
    };
    run::soak(arguments, &namespace, &mut waiter, report)
}
