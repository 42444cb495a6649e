//! `trawl-reporter`: flags in, exit code out.
#![forbid(unsafe_code)]

use clap::Parser;
use trawl_serve::signals::ShutdownSignals;

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let arguments = trawl_reporter::Arguments::parse();
    arguments.logs.init();
    let mut signals = ShutdownSignals::new()?;
    let client = trawl_kube::client::infer().await?;
    trawl_reporter::run(client, arguments, signals.recv()).await?;
    Ok(())
}
