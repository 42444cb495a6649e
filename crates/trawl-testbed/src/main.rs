//! Stand-ins for what a test cannot have, as a program.

use std::path::PathBuf;

use anyhow::Context;
use clap::Parser;
use trawl_api::MirrorProvider;
use trawl_serve::signals::ShutdownSignals;
use trawl_testbed::routeros::{Options, StandIn};

/// Stand-ins for the world around Trawl, for tests and demos.
#[derive(Parser)]
#[command(name = "trawl-testbed", version)]
enum Cli {
    /// A MikroTik switch that answers REST and SSH; prints each write, until Ctrl-C
    #[command(after_help = "\
Example:
  trawl-testbed routeros --directory switch --quirk target-in-bridge &
  trawlctl mirror check -f deploy/samples/portmirror.yaml -f switch/secrets.json

More: docs/routeros-stand-in.md")]
    Routeros {
        /// Receives keys, password, and secrets.json with the Secrets of both samples; they are reused at the next start
        #[arg(long)]
        directory: PathBuf,
        #[command(flatten)]
        options: Options,
    },
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let Cli::Routeros { directory, options } = Cli::parse();
    let mut signals = ShutdownSignals::new()?;
    let switch = StandIn::start(&options, &directory).await?;
    let secrets = [
        ("lab-switch", MirrorProvider::MikroTikRouterOS7),
        ("core-switch", MirrorProvider::MikroTikRouterOS7SSH),
    ];
    let list = serde_json::json!({"apiVersion": "v1", "kind": "List", "items": secrets.map(|(name, provider)| switch.secret(name, provider))});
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
