use std::process::ExitCode;

use clap::Parser;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    trawl_appliance::Cli::parse().run().await.unwrap_or_else(|error| {
        eprintln!("trawl-appliance: {error:#}");
        ExitCode::FAILURE
    })
}
