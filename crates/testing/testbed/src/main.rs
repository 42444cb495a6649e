//! Stand-ins for what a test cannot have, as a program.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Parser;
use trawl_serve::signals::ShutdownSignals;
use trawl_testbed::routeros::{Options, StandIn};
use trawl_testbed::scenario::Scenario;

/// Stand-ins for the world around Trawl, for tests and demos.
#[derive(Parser)]
#[command(name = "trawl-testbed", version)]
enum Cli {
    /// A MikroTik switch that answers REST and SSH; prints each write, until Ctrl-C
    #[command(after_help = "\
Example:
  trawl-testbed routeros --directory switch --quirk target-in-bridge &
  trawlctl mirror check -f deploy/samples/portmirror.yaml -f switch/secrets.json

More: docs/contributing/routeros-stand-in.md")]
    Routeros {
        /// Receives keys, password, and secrets.json with the Secrets of both samples; they are reused at the next start
        #[arg(long)]
        directory: PathBuf,
        #[command(flatten)]
        options: Options,
    },
    /// One step of a test on virtual machines; prints each check, and fails at the first that does not hold
    #[command(subcommand)]
    Scenario(Scenario),
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    match Cli::parse() {
        Cli::Routeros { directory, options } => routeros(&directory, &options).await,
        Cli::Scenario(scenario) => scenario.run().await,
    }
}

async fn routeros(directory: &Path, options: &Options) -> anyhow::Result<()> {
    let mut signals = ShutdownSignals::new()?;
    let switch = StandIn::start(options, directory).await?;
    let list = switch.sample_secrets();
    let path = directory.join("secrets.json");
    std::fs::write(&path, format!("{list:#}\n")).context("--directory")?;
    println!(
        "REST on https://{}/rest, SSH on {}, Secrets in {}",
        switch.rest,
        switch.ssh,
        path.display()
    );
    signals.recv().await;
    Ok(())
}
