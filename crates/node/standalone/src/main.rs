//! Policies on one machine.

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches};
use trawl_serve::logs::journal_prefix;
use trawl_standalone::{Args, ExportArgs, PrepareMirrorArgs, SetupArgs, StatusArgs, SuperviseArgs};

/// One thread, because `export` changes the user of the calling thread and of those that it starts.
#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    run().await.unwrap_or_else(|error| {
        eprintln!("{}error: {error:#}", journal_prefix(tracing::Level::ERROR));
        ExitCode::FAILURE
    })
}

async fn run() -> anyhow::Result<ExitCode> {
    let matches = Args::command().get_matches();
    match matches.subcommand() {
        Some(("setup", own)) => return trawl_standalone::setup(SetupArgs::from_arg_matches(own)?).await,
        Some(("export", own)) => return trawl_standalone::export(ExportArgs::from_arg_matches(own)?).await,
        Some(("status", own)) => return trawl_standalone::status(StatusArgs::from_arg_matches(own)?).await,
        Some(("prepare-mirror", own)) => {
            trawl_standalone::prepare_mirror(&PrepareMirrorArgs::from_arg_matches(own)?)?;
        }
        Some(("supervise", own)) => {
            trawl_standalone::supervise(SuperviseArgs::from_arg_matches(own)?).await?;
        }
        _ => trawl_standalone::run(Args::from_arg_matches(&matches)?).await?,
    }
    Ok(ExitCode::SUCCESS)
}
