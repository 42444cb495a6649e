//! `trawl-captured selftest`: sends numbered frames through a cable to a port of the same machine, and checks that each
//! one is either in the capture file, unchanged, or counted as lost.

mod frames;
mod ports;
mod rate_search;
mod report;
mod sender;
mod sequence;
mod step;
mod tally;
mod verdict;

use std::fs::File;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Context;
use trawl_dataplane::nic::test_port;
use trawl_serve::signals::ShutdownSignals;

use self::report::Report;
use self::step::StepRunner;
use crate::attachment::interfaces::Interfaces;
use crate::cli::SharingArgs;
use crate::cli::selftest::SelftestArgs;
use crate::commands::local_daemon::LocalDaemon;
use crate::commands::own_interface;
use crate::output::{self, message};
use crate::{on_runtime, privileges};

const CANNOT_TEST: u8 = 2;

pub(crate) fn run(args: SelftestArgs) -> ExitCode {
    // Not 1, which says that the receiver is faulty.
    start(args).unwrap_or_else(|error| {
        message!("trawl-captured: {error:#}");
        ExitCode::from(CANNOT_TEST)
    })
}

/// Creates the file with all rights of the user, and drops capabilities before the first thread, which inherits them.
fn start(args: SelftestArgs) -> anyhow::Result<ExitCode> {
    let file = tempfile::tempfile_in(&args.dir).with_context(|| {
        let dir = args.dir.display();
        format!("cannot create a file in {dir}; name a writable directory with --dir")
    })?;
    let daemon = LocalDaemon::new(&args.daemon.socket);
    privileges::drop_unneeded()?;
    on_runtime(test(args, file, daemon))
}

async fn test(args: SelftestArgs, file: File, daemon: LocalDaemon) -> anyhow::Result<ExitCode> {
    let interrupted = catch_signals()?;
    let ports = ports::take(&args, &daemon).await?;
    let sharing = SharingArgs {
        exclusive: true,
        node: false,
    };
    let receiver = Interfaces::of_options(std::slice::from_ref(&args.receive), sharing.exclusive)?;
    let attachment = own_interface::open(receiver, &args.ring, sharing).await?;
    let runner = StepRunner {
        args: &args,
        attachment: &attachment,
        file: &file,
        interrupted: &interrupted,
    };
    let report = tokio::task::block_in_place(|| {
        let report = measure(&runner, ports.mtu);
        attachment.close("the self-test is over");
        report
    })?;
    let text = if args.json {
        format!("{}\n", serde_json::to_string_pretty(&report)?)
    } else {
        report.to_string()
    };
    let text = report::without_addresses(text, [&args.send, &args.receive]);
    let result = format!("{:?}", report.result).to_lowercase();
    output::print(text.as_bytes())
        .with_context(|| format!("the result is \"{result}\", but its report is lost"))?;
    Ok(ExitCode::from(report.result.exit_code()))
}

fn measure(runner: &StepRunner<'_>, mtu: u32) -> anyhow::Result<Report> {
    let SelftestArgs { send, receive, .. } = runner.args;
    ports::wait_for_links([send, receive])?;
    let before = [send, receive].map(test_port::counters);
    let measured = sequence::run(runner, mtu)?;
    runner.attachment.check_nic();
    let status = runner.attachment.status();
    let ports = [
        ports::describe(send, &before[0]),
        ports::describe(receive, &before[1]),
    ];
    Ok(Report::new(measured, ports, status))
}

/// Returns a flag that SIGINT and SIGTERM set. They then no longer end the process, which has settings to restore.
fn catch_signals() -> anyhow::Result<Arc<AtomicBool>> {
    let (mut signals, interrupted) = (ShutdownSignals::new()?, Arc::new(AtomicBool::new(false)));
    let flag = Arc::clone(&interrupted);
    tokio::spawn(async move {
        signals.recv().await;
        flag.store(true, Ordering::Relaxed);
    });
    Ok(interrupted)
}
