//! The controller of PortMirrors.

use clap::Parser;
use trawl_mirror::{Timing, cli};

#[tokio::main(worker_threads = 2)]
async fn main() -> anyhow::Result<()> {
    cli::run(cli::Flags::parse(), Timing::default()).await
}
