//! Notifications on one machine.

use std::process::ExitCode;

use clap::Parser;
use trawl_notify::cli::{self, Cli};
use trawl_serve::logs::journal_prefix;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match cli::run(Cli::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{}error: {error:#}", journal_prefix(tracing::Level::ERROR));
            ExitCode::FAILURE
        }
    }
}
