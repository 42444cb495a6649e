//! The Trawl command line: creates captures, follows, downloads and verifies them; checks manifests and filters without
//! a cluster.
#![forbid(unsafe_code)]

use std::process::ExitCode;

use clap::Parser;

mod analyze;
pub mod cli;
mod filter;
mod follow;
mod generate;
mod hunt;
mod import;
mod keys;
#[doc(hidden)]
pub mod source;
mod store;

use cli::{Cli, Command};
use trawl_api::{CaptureJob, CapturePolicy, NetworkTap, PortMirror};
use trawl_client::audit::args::AuditCommand;
use trawl_client::cli::{
    CaptureCommand, FilterCommand, KeysCommand, MirrorCommand, PolicyCommand, TapCommand,
};
use trawl_client::tap::mute;
use trawl_client::{
    Failure, audit, backup, capture, doctor, download, lint, login, mirror, policy, resource, restore,
    search, verify, view,
};

/// Parses the arguments, runs the command and reports its failure. Exit codes: 0 done, 1 failed, 2 wrong usage.
pub fn main() -> ExitCode {
    let cli = Cli::parse();
    // A second installation in one process is the only error, and there is none before this line.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let runtime = match tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
    {
        Ok(runtime) => runtime,
        Err(error) => return Failure::new(format!("cannot start: {error}")).report(),
    };
    let result = runtime.block_on(run(cli));
    // Dropping it would wait for blocking work, such as a file that `ui` still reads at Ctrl-C.
    runtime.shutdown_background();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

async fn run(cli: Cli) -> Result<(), Failure> {
    let cluster_args = &cli.cluster;
    if let Some((command, instead)) = cli.command.needs_cluster() {
        trawl_client::connect::require_cluster(cluster_args, command, instead)?;
    }
    match cli.command {
        Command::Alerts(args) => {
            import::with_files(cluster_args, &args.file, async |files| {
                search::command::alerts(cluster_args, &args, files).await
            })
            .await
        }
        Command::Search(args) => {
            import::with_files(cluster_args, &args.file, async |files| {
                search::command::search(cluster_args, &args, files).await
            })
            .await
        }
        Command::Timeline(args) => {
            import::with_files(cluster_args, &args.file, async |files| {
                search::command::timeline(cluster_args, &args, files).await
            })
            .await
        }
        Command::Hunt(args) => hunt::run(cluster_args, *args).await,
        Command::Capture(command) => match command {
            CaptureCommand::Create(args) => capture::create(cluster_args, *args).await,
            CaptureCommand::List(args) => capture::list(cluster_args, &args).await,
            CaptureCommand::Describe(args) => resource::describe::<CaptureJob>(cluster_args, &args).await,
            CaptureCommand::Watch(args) => capture::watch(cluster_args, &args.name).await,
            CaptureCommand::Download(args) => download::run(cluster_args, *args).await,
            CaptureCommand::Handover(args) => {
                let instead =
                    "a handover needs a sensor; for a capture file, run trawlctl capture report FILE";
                import::refuse_as_ledger(&args.ledger, instead)?;
                trawl_ui::handover::run(cluster_args, *args).await
            }
            CaptureCommand::Verify(args) => verify::run(cluster_args, args).await,
            CaptureCommand::View(args) => view::run(cluster_args, &args).await,
            CaptureCommand::Follow(args) => follow::run(cluster_args, &args).await,
            CaptureCommand::Analyze(args) => analyze::analyze(cluster_args, &args).await,
            CaptureCommand::Report(args) => {
                import::refuse_as_ledger(
                    &args.ledger,
                    "for a capture file, run trawlctl capture report FILE",
                )?;
                trawl_ui::report::run(cluster_args, *args).await
            }
            CaptureCommand::Delete(args) => capture::delete(cluster_args, &args).await,
            CaptureCommand::LegalHold(args) => capture::legal_hold(cluster_args, args).await,
            CaptureCommand::Adopt(args) => capture::adopt(cluster_args, &args).await,
        },
        Command::Tap(command) => match command {
            TapCommand::List(args) => resource::list::<NetworkTap>(cluster_args, &args).await,
            TapCommand::Describe(args) => resource::describe::<NetworkTap>(cluster_args, &args).await,
            TapCommand::Mute(args) => mute::command::mute(cluster_args, &args).await,
            TapCommand::Unmute(args) => mute::command::unmute(cluster_args, &args).await,
        },
        Command::Policy(command) => match command {
            PolicyCommand::List(args) => resource::list::<CapturePolicy>(cluster_args, &args).await,
            PolicyCommand::Describe(args) => resource::describe::<CapturePolicy>(cluster_args, &args).await,
            PolicyCommand::Arm(args) => policy::arm(cluster_args, &args.name, true).await,
            PolicyCommand::Disarm(args) => policy::arm(cluster_args, &args.name, false).await,
            PolicyCommand::Drill(args) => policy::drill::run(cluster_args, &args).await,
            PolicyCommand::Test(args) => policy::dry_run::run(&args),
        },
        Command::Mirror(command) => match command {
            MirrorCommand::List(args) => resource::list::<PortMirror>(cluster_args, &args).await,
            MirrorCommand::Describe(args) => resource::describe::<PortMirror>(cluster_args, &args).await,
            MirrorCommand::Diff { name } => mirror::diff::run(cluster_args, &name).await,
            MirrorCommand::Check { files } => mirror::check::run(cluster_args, &files).await,
        },
        Command::Connect(args) => login::run(cluster_args, &args).await,
        Command::Ui(args) => import::ui(cluster_args, *args).await,
        Command::Doctor(args) => doctor::run(cluster_args, &args).await,
        Command::Backup(args) => backup::run(cluster_args, &args).await,
        Command::Restore(args) => restore::run(cluster_args, &args).await,
        Command::Lint(args) => lint::run(cluster_args, args),
        Command::Filter(FilterCommand::Explain(args)) => filter::explain(&args),
        Command::Filter(FilterCommand::Test(args)) => filter::test(&args),
        Command::Audit(AuditCommand::List(args)) => audit::list(cluster_args, args).await,
        Command::Audit(AuditCommand::Verify(args)) => audit::verify(cluster_args, args).await,
        Command::Store(command) => store::run(command).await,
        Command::Keys(KeysCommand::Generate { out }) => {
            keys::generate(cluster_args.namespace.as_deref(), &out)
        }
        Command::Completion { shell } => generate::completion(shell),
        Command::Man { directory } => generate::man(directory.as_deref()),
    }
}
