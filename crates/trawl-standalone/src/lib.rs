//! Policies on one machine: the worker's engine between Suricata's log and a directory of captures.
#![forbid(unsafe_code)]

mod alert_reader;
mod analyzer;
mod archive_warnings;
mod captured;
mod captures;
mod cli;
mod directory;
mod eve_log;
mod export;
mod open_files;
mod other_interfaces;
mod own_daemon;
#[cfg(test)]
mod stored;
mod summary;

use std::io::Write;

use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use trawl_config::installation::CaptureDefaults;
use trawl_config::pods::ObjectIdentity;
use trawl_control::Client;
use trawl_events::Origin;
use trawl_policy::{Engine, ResolvedTap, file};
use trawl_serve::signals::ShutdownSignals;

use alert_reader::AlertReader;
use analyzer::Analyzer;
use captured::Captured;
use captures::Captures;
pub use cli::{Args, ExportArgs};
use directory::{ArchiveSource, Directory};
use eve_log::EveLog;
pub use export::export;

/// What the armed policies need of the daemon.
#[derive(Clone, Copy)]
struct PolicyNeeds {
    /// The longest among the policies that create jobs.
    pre_trigger: Duration,
    archives_flows: bool,
}

/// Runs until a signal arrives, and then finishes the running captures.
///
/// # Errors
/// It cannot start, or the daemon or the Suricata that it started has ended.
pub async fn run(args: Args) -> anyhow::Result<()> {
    args.logs.init();
    let mut signals = ShutdownSignals::new()?;
    let interface = args.interfaces.first().context("--interface is required")?;
    let (all_interfaces, node) = (args.interfaces.join("+"), node_name());
    let (engine, needs) = load_policies(&args, interface, &node)
        .with_context(|| format!("--policy {}", args.policy.display()))?;
    let directory =
        Directory::open(&args.output).with_context(|| format!("--output {}", args.output.display()))?;
    let log = EveLog::open(
        &args.eve,
        !args.feed.program.is_empty(),
        directory.cursor_file(),
        Origin::local(interface, &node),
    );
    let log = log.with_context(|| format!("--eve {}", args.eve.display()))?;
    let tap = ObjectIdentity {
        namespace: "local".into(),
        name: interface.clone(),
        uid: format!("standalone-{all_interfaces}"),
    };
    let mut captured = Captured::attach(&args, &tap, needs).await?;
    let source = ArchiveSource {
        tap: tap.clone(),
        node,
        socket: std::path::absolute(captured.socket())?,
        own_archive: captured.own_archive(),
        tunnel_ports: args.tunnel_ports.clone(),
        drop_duplicates: args.drop_duplicates,
    };
    if let Err(error) = source.save(&args.output) {
        tracing::warn!(%error, "cannot record where the archive is; export may fail until the next start");
    }
    let (eve, daemon) = (log.pattern().clone(), Client::new(captured.socket()));
    let (reader, entries) = AlertReader::start(log, &engine, &args.interfaces, daemon, &tap);
    let defaults = CaptureDefaults {
        filter_tunnels: args.filter_tunnels,
        drop_duplicates: args.drop_duplicates,
    };
    let mut captures = Captures::new(
        engine,
        directory,
        captured.socket(),
        tap,
        &args.interfaces,
        defaults,
    );
    captures.resume()?;
    let mut analyzer = Analyzer::start(&args, captured.socket())?;
    print(&format!(
        "watching {all_interfaces} and {}; captures go to {}",
        args.eve.display(),
        args.output.display()
    ));
    let result = tokio::select! {
        () = captures.follow(entries) => Ok(()),
        error = captured.supervise() => Err(error),
        error = analyzer.supervise(&eve) => Err(error),
        () = signals.recv() => Ok(()),
    };
    // Suricata raises the alerts of its unfinished flows when it stops.
    let last_alerts = async {
        analyzer.stop().await;
        reader.stop().await
    };
    let (read, ()) = tokio::join!(last_alerts, captures.stop());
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

fn load_policies(args: &Args, interface: &str, node: &str) -> anyhow::Result<(Engine, PolicyNeeds)> {
    let documents =
        file::documents(&std::fs::read_to_string(&args.policy)?).map_err(|problem| anyhow!(problem))?;
    let ignored = file::misspelled_kind(&documents);
    let policies = file::policies(documents, &ResolvedTap::on_node(interface, node))
        .map_err(|problem| anyhow!(problem))?;
    if let Some(problem) = ignored {
        tracing::warn!(problem, "a document of --policy is ignored");
    }
    if let Some(policy) = policies
        .iter()
        .find(|policy| policy.spec.trigger.hubble_drop.is_some())
    {
        bail!(
            "policy {}: spec.trigger.type: HubbleDrop needs a cluster; use SuricataAlert",
            policy.reference.name
        );
    }
    let armed = || policies.iter().filter(|policy| policy.spec.armed);
    armed()
        .next()
        .context("no policy is armed; set spec.armed: true")?;
    let needs = PolicyNeeds {
        pre_trigger: armed()
            .filter(|policy| policy.spec.creates_jobs())
            .map(|policy| policy.spec.capture.effective_pre_trigger().get())
            .max()
            .unwrap_or_default(),
        archives_flows: armed().any(|policy| policy.spec.archives_flows()),
    };
    let mut engine = Engine::default();
    engine.set_policies(policies);
    Ok((engine, needs))
}
