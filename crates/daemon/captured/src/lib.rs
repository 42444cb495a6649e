//! The per-node capture daemon, the one privileged program of Trawl. It has no API token, no bucket credential, and
//! reads no more of a packet than its headers.
//!
//! | module | contents |
//! |---|---|
//! | `daemon` | `serve`: the socket, and the requests of other processes |
//! | `commands` | all other commands |
//! | `attachment` | opens interfaces, changes and restores their settings, and supervises them |
//! | `archive_key` | finds the key of the archive and of the histories on disk |
//! | `privileges` | drops capabilities |
//! | `cli` | the command line |
//!
//! `daemon` and `commands` both use `attachment`, and neither uses the other.
#![forbid(unsafe_code)]

mod archive_key;
mod attachment;
mod cli;
mod commands;
mod daemon;
mod filter;
mod output;
mod privileges;
mod quantity;

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context;
use attachment::settings_directory;
pub use cli::Cli;
use cli::Command;
use commands::local_daemon::LocalDaemon;
use commands::{attach, check, directories, feed, generate, history, record, selftest, status, watch};
use daemon::flow_disk::FlowDisk;
use daemon::{disk_history, serve};
use trawl_dataplane::cpu;

/// Program and version, as capture files name it.
const APPLICATION: &str = concat!("trawl-captured ", env!("CARGO_PKG_VERSION"));

/// A wrong argument that clap cannot detect. The exit code is 2, as for those that it detects.
#[derive(Debug)]
pub struct WrongUsage(&'static str);

impl std::fmt::Display for WrongUsage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.0)
    }
}

impl std::error::Error for WrongUsage {}

/// Runs the program.
///
/// # Errors
/// What made the command fail, as a message for the terminal.
pub fn run(cli: Cli) -> anyhow::Result<ExitCode> {
    // An interface with 64 queues opens 200 files.
    trawl_serve::file_limit::raise();
    trawl_filter::decode::configure_ports(&cli.tunnel_ports);
    if let Some((ring, socket)) = cli.command.ring() {
        settings_directory::choose(socket);
        if let Some(cpus) = ring.cpus {
            cpu::dedicate(&cpus).context("cannot use the CPUs of --cpus")?;
        }
    }
    // Before the runtime starts, because its threads inherit capabilities.
    match cli.command {
        Command::Serve(args) => {
            let bound = serve::prepare(&args)?;
            let key = archive_key::watch(args.archive.archive_key.as_deref())?;
            let history = disk_history::DiskHistory::open(&args.disk, &key)?;
            let flows = Arc::new(FlowDisk::new(&args.archive, &args.disk, &key));
            on_runtime(serve::run(args, bound, history, flows, key))
        }
        Command::Record(args) => {
            let prepared = record::prepare(args)?;
            on_runtime(record::run(prepared))
        }
        Command::Watch(args) => {
            let daemon = LocalDaemon::new(&args.daemon.socket);
            privileges::drop_unneeded()?;
            on_runtime(watch::run(args, daemon))
        }
        Command::Attach(args) => on_runtime(attach::run(args)),
        Command::Feed(args) => {
            let daemon = LocalDaemon::new(&args.daemon.socket);
            on_runtime(feed::run(args, daemon))
        }
        Command::Status(args) => on_runtime(status::run(args)),
        Command::History(command) => history::run(&command),
        Command::Check(args) => check::run(&args),
        Command::Selftest(args) => Ok(selftest::run(args)),
        Command::Directories { directories } => directories::run(directories::POD_GROUP, &directories),
        Command::Completion { shell } => generate::completion(shell),
        Command::Man { directory } => generate::man(directory.as_deref()),
    }
}

fn on_runtime(command: impl Future<Output = anyhow::Result<ExitCode>>) -> anyhow::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    let code = runtime.block_on(command);
    runtime.shutdown_timeout(std::time::Duration::from_secs(1));
    code
}
