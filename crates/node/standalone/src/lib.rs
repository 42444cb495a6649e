//! Policies on one machine: the worker's engine between Suricata's log and a directory of captures.
#![forbid(unsafe_code)]

mod alert_reader;
mod analyzer;
mod captured;
mod captures;
mod cli;
mod continuation;
mod directory;
mod disk_budget;
mod eve_log;
mod export;
mod health;
mod home_net;
mod hunts;
mod managed;
mod misses;
mod mutes;
mod never_record;
mod notifications;
mod open_files;
mod other_interfaces;
mod own_daemon;
mod policies;
mod private_log;
mod public_key;
mod records;
mod server;
mod service_files;
mod setup;
mod status;
#[cfg(test)]
mod stored;
mod stores;
#[doc(hidden)]
pub mod summary;
mod suricata_monitor;
mod suricata_settings;
pub mod views;

use std::io::Write;

use anyhow::Context as _;
use trawl_api::{CapturePolicySpec, StoreUse, TapType};
use trawl_config::installation::CaptureDefaults;
use trawl_config::pods::ObjectIdentity;
use trawl_control::Client;
use trawl_events::Origin;
use trawl_policy::ResolvedTap;
use trawl_serve::signals::ShutdownSignals;
use trawl_tap::hunt::Hunts;

use alert_reader::AlertReader;
use analyzer::Analyzer;
use captured::Captured;
use captures::Captures;
pub use cli::{Args, ExportArgs, PrepareMirrorArgs, SetupArgs, StatusArgs, SuperviseArgs};
use directory::{ArchiveSource, Directory};
use eve_log::EveLog;
pub use export::export;
use health::Reports;
use hunts::Hunting;
use managed::ManagedSuricata;
pub use managed::supervisor::supervise;
use misses::MissRecord;
use mutes::Mutes;
use notifications::ReportFile;
use open_files::WriterSearch;
use private_log::{LogLocation, PrivateLog};
use records::Records;
use server::{LocalTap, Server};
pub use setup::{prepare_mirror, setup};
pub use status::status;
use suricata_monitor::SuricataMonitor;
use suricata_settings::SuricataCommand;

/// Runs until a signal arrives, and then finishes the running captures.
///
/// # Errors
/// It cannot start, or the daemon or the Suricata that it started has ended.
pub async fn run(args: Args) -> anyhow::Result<()> {
    args.logs.init();
    health::systemd::notify("Starting");
    let result = watch(args).await;
    let cause = result.as_ref().err().map(|error| format!(": {error:#}"));
    health::systemd::notify(&trawl_api::clean(
        &format!("Stopped{}", cause.unwrap_or_default()),
        512,
    ));
    result
}

async fn watch(mut args: Args) -> anyhow::Result<()> {
    let mut signals = ShutdownSignals::new()?;
    let _networks_file = home_net::complete(&mut args.feed)?;
    let interface = args.interfaces.first().context("--interface is required")?;
    let (all_interfaces, node) = (args.interfaces.join("+"), node_name());
    let (engine, suspects) = policies::load(&args.policy, &ResolvedTap::on_node(interface, &node))
        .with_context(|| format!("--policy {}", args.policy.display()))?;
    let never_record = args.never_record.as_deref().unwrap_or_default();
    never_record::check(never_record, &args.output)?;
    let directory =
        Directory::open(&args.output).with_context(|| format!("--output {}", args.output.display()))?;
    never_record::remember(never_record, &args.output);
    if let Err(error) = public_key::record(&args.output) {
        tracing::warn!(
            error = format!("{error:#}"),
            "cannot record the public key; trawlctl capture verify needs --manifest-key for these captures"
        );
    }
    let log_location = LogLocation::prepare(&args, directory.cursor_file())?;
    let log_path = log_location.file();
    let log = EveLog::open(
        &log_path,
        args.managed.directory.is_some() || !args.feed.program.is_empty(),
        directory.cursor_file(),
        Origin::local(interface, &node),
    );
    let mut log = log.with_context(|| format!("--eve {}", log_path.display()))?;
    log.is_private = log_location.private().is_some();
    log.resume(health::saved_problems(&args.output), std::time::Instant::now());
    let tap = ObjectIdentity {
        namespace: trawl_local::NAMESPACE.into(),
        name: interface.clone(),
        uid: format!("standalone-{all_interfaces}"),
    };
    let greatest_use = |of: fn(&CapturePolicySpec) -> StoreUse| {
        let armed = engine.policies().iter().filter(|policy| policy.spec.armed);
        armed.map(|policy| of(&policy.spec)).max().unwrap_or_default()
    };
    let archive = greatest_use(CapturePolicySpec::archive_use);
    let archives_flows = archive != StoreUse::Off;
    let flow_history = greatest_use(|spec| spec.flow_history_use(TapType::MirrorInterface));
    let mut captured = Captured::attach(&args, &tap, archive, flow_history).await?;
    let source = ArchiveSource {
        earlier_taps: ArchiveSource::taps_before(&args.output, &tap),
        tap: tap.clone(),
        node: node.clone(),
        socket: std::path::absolute(captured.socket())?,
        own_archive: captured.own_archive(),
        tunnel_ports: args.tunnel_ports.clone(),
        drop_duplicates: args.drop_duplicates,
    };
    if let Err(error) = source.save(&args.output) {
        tracing::warn!(%error, "cannot record where the archive is; export may fail until the disk has room");
    }
    let (eve, daemon) = (log.pattern().clone(), Client::new(captured.socket()));
    let (reports, suricata) = (
        Reports::accepting(args.accept.clone()),
        SuricataMonitor::new(&args, health::saved_problems(&args.output)),
    );
    let mutes = Mutes::open(&args.output);
    let of_records = records::Source {
        output: args.output.clone(),
        log: log_path.clone(),
        origin: Origin::local(interface, &node),
        mutes: mutes.clone(),
        position: log_location.add_reader(),
    };
    let records = Records::start(of_records, &reports).context("cannot start the writer of the records")?;
    let (reader, entries) = AlertReader::start(
        (log, mutes.clone(), records.rows.clone()),
        &engine,
        &args.interfaces,
        daemon,
        &tap,
        suricata.clone(),
        reports.clone(),
    );
    // A service cannot inspect the process of Suricata.
    let packaged = (log_path == std::path::Path::new(cli::DEFAULT_EVE)).then(SuricataCommand::default);
    let command = SuricataCommand::of_feed(&args.feed.program).or(packaged);
    let command = tokio::sync::watch::Sender::new(command);
    let home_networks = suricata.watch_home_networks(
        Client::new(captured.socket()),
        trawl_recorder::request::tap_identity(&tap),
        captured.facts(),
        command.subscribe(),
    );
    let (report_file, (hunts, waiting)) =
        (ReportFile::new(args.report.clone()), Hunts::new(interface, &node));
    let hunting = Hunting {
        waiting,
        output: args.output.clone(),
        archiver: reader.archiver.clone(),
        mutes: mutes.clone(),
        rows: records.rows.clone(),
        report_file: report_file.clone(),
    };
    let mut managed = ManagedSuricata::start(&args, (&tap, &node), &captured, suricata.log_state(), hunting)?;
    let misses = MissRecord::open(&args.output, reader.delivery.clone());
    let defaults = CaptureDefaults {
        drop_duplicates: args.drop_duplicates,
        ..CaptureDefaults::default()
    };
    let mut captures = Captures::new(
        engine,
        directory,
        captured.socket(),
        tap.clone(),
        &args.interfaces,
        defaults,
        (report_file.clone(), records.rows.clone()),
    );
    captures.resume()?;
    let local_tap = LocalTap {
        spec: LocalTap::spec_of(&args, &node),
        identity: tap.clone(),
        node: node.clone(),
        started: jiff::Timestamp::now(),
        daemon: Client::new(captured.socket()),
        mutes: mutes.clone(),
        reports: reports.clone(),
        misses: archives_flows.then(|| misses.clone()),
        search: records.delivery.subscribe(),
        generation: 1.into(),
    };
    let server = Server::bind(local_tap, &captures, hunts);
    let mut analyzer = Analyzer::start(&args, captured.socket(), &log_location)?;
    print(&format!(
        "watching {all_interfaces} and {}; captures go to {}",
        log_path.display(),
        args.output.display()
    ));
    let (tap_facts, writer) = (captured.facts(), WriterSearch::new(analyzer.process_group()));
    captured.set_feed(
        analyzer
            .process_group()
            .map(|id| trawl_feed::feed_name(id, &args.feed.program))
            .or(managed.as_ref().map(|managed| managed.feed_name.clone())),
    );
    let check_suricata = async {
        match &mut managed {
            Some(managed) => Err(managed.supervise(&reports).await),
            None => tokio::select! {
                result = suricata.run(&eve, writer, tap_facts.clone(), &command, &reports) => result.context("cannot check Suricata"),
                () = home_networks => Ok(()),
            },
        }
    };
    let supervise_records = records.supervise(Client::new(captured.socket()));
    let result = tokio::select! {
        () = captures.follow(entries, tap_facts.clone(), &reports) => Ok(()),
        error = captured.supervise(archives_flows.then_some(&misses), &suricata, &reports) => Err(error),
        () = misses.save_on_change(), if archives_flows => Ok(()),
        error = analyzer.wait() => Err(error),
        result = check_suricata => result,
        () = PrivateLog::delete_finished(log_location.private()) => Ok(()),
        () = source.retry_save(&args.output) => Ok(()),
        () = reports.publish(&args.output, &suspects) => Ok(()),
        () = report_file.write_periodically(&reports) => Ok(()),
        () = supervise_records => Ok(()),
        () = server.serve() => Ok(()),
        () = signals.recv() => Ok(()),
    };
    records.end_blind_periods();
    // Suricata raises the alerts of its unfinished flows when it stops.
    let last_alerts = async {
        analyzer.stop().await;
        if let Some(managed) = managed {
            managed.stop().await;
        }
        reader.stop().await
    };
    let (read, ()) = tokio::join!(last_alerts, captures.stop());
    records.stop().await;
    // If this fails, the next start reports the last captures.
    let _ = report_file.write().await;
    if archives_flows {
        misses.save(false).await;
    }
    captured.stop().await;
    result.and(read)
}

/// A closed pipe must not end the captures.
fn print(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

fn node_name() -> String {
    let name = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .to_lowercase();
    if trawl_api::validation::is_subdomain(&name) {
        name
    } else {
        "localhost".into()
    }
}
