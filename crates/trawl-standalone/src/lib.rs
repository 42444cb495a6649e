//! Policies on one machine: the worker's engine between Suricata's log and a directory of captures.
#![forbid(unsafe_code)]

mod analyzer;
mod captured;
mod cli;
mod directory;
mod eve_log;
mod open_files;
mod other_interfaces;
#[cfg(test)]
mod stored;

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use jiff::Timestamp;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use trawl_api::CaptureJob;
use trawl_config::installation::CaptureDefaults;
use trawl_config::pods::ObjectIdentity;
use trawl_events::Origin;
use trawl_events::event::{Event, EventKind};
use trawl_lifecycle::capture::recording;
use trawl_policy::{Engine, Failure, Outcome, ResolvedTap, file};
use trawl_recorder::{Recorder, SigtermTime};
use trawl_serve::signals::ShutdownSignals;

use analyzer::Analyzer;
use captured::Captured;
pub use cli::Args;
use directory::Directory;
use eve_log::EveLog;
use other_interfaces::OtherInterfaces;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const RETENTION_INTERVAL: Duration = Duration::from_secs(60);
const START_BUDGET: Duration = Duration::from_secs(60);

/// Runs until a signal arrives, and then finishes the running captures.
///
/// # Errors
/// It cannot start, or the daemon or the Suricata that it started has ended.
pub async fn run(args: Args) -> anyhow::Result<()> {
    args.logs.init();
    let mut signals = ShutdownSignals::new()?;
    let interface = args.interfaces.first().context("--interface is required")?;
    let (all_interfaces, node) = (args.interfaces.join("+"), node_name());
    let (engine, pre_trigger) = load_policies(&args, interface, &node)
        .with_context(|| format!("--policy {}", args.policy.display()))?;
    let directory =
        Directory::open(&args.output).with_context(|| format!("--output {}", args.output.display()))?;
    let log = EveLog::open(
        &args.eve,
        !args.feed.program.is_empty(),
        directory.cursor_file(),
        Origin::local(interface, &node),
    );
    let mut log = log.with_context(|| format!("--eve {}", args.eve.display()))?;
    let tap = ObjectIdentity {
        namespace: "local".into(),
        name: interface.clone(),
        uid: format!("standalone-{all_interfaces}"),
    };
    let mut captured = Captured::attach(&args, &tap, pre_trigger).await?;
    let mut captures = Captures {
        engine,
        other_interfaces: OtherInterfaces::new(args.interfaces.clone()),
        directory: Arc::new(directory),
        recorder: Recorder {
            socket: captured.socket().into(),
            start_budget: START_BUDGET,
        },
        tap,
        defaults: CaptureDefaults {
            filter_tunnels: args.filter_tunnels,
            drop_duplicates: false,
        },
        running: JoinSet::new(),
        sigterm: watch::Sender::new(None),
    };
    captures.resume()?;
    let mut analyzer = Analyzer::start(&args, captured.socket())?;
    print(&format!(
        "watching {all_interfaces} and {}; captures go to {}",
        args.eve.display(),
        args.output.display()
    ));
    let eve = log.pattern().clone();
    let result = tokio::select! {
        () = captures.follow(&mut log) => Ok(()),
        error = captured.supervise() => Err(error),
        error = analyzer.supervise(&eve) => Err(error),
        () = signals.recv() => Ok(()),
    };
    captures.sigterm.send_replace(Some(Instant::now()));
    tokio::join!(analyzer.stop(), captures.running.join_all());
    captured.stop().await;
    result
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

/// Also returns the longest `preTrigger` of the armed policies.
fn load_policies(args: &Args, interface: &str, node: &str) -> anyhow::Result<(Engine, Duration)> {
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
    let armed = policies.iter().filter(|policy| policy.spec.armed);
    let pre_trigger = armed
        .map(|policy| policy.spec.capture.effective_pre_trigger().get())
        .max();
    let pre_trigger = pre_trigger.context("no policy is armed; set spec.armed: true")?;
    let mut engine = Engine::default();
    engine.set_policies(policies);
    Ok((engine, pre_trigger))
}

struct Captures {
    engine: Engine,
    other_interfaces: OtherInterfaces,
    directory: Arc<Directory>,
    recorder: Recorder,
    tap: ObjectIdentity,
    defaults: CaptureDefaults,
    running: JoinSet<()>,
    sigterm: watch::Sender<SigtermTime>,
}

impl Captures {
    /// Restores cooldowns and hourly limits, and starts the captures again that a crash has interrupted.
    fn resume(&mut self) -> anyhow::Result<()> {
        for job in self.directory.jobs()? {
            self.engine.add_job(&job, Timestamp::now());
            if job.status.is_none() {
                self.start(job);
            }
        }
        Ok(())
    }

    async fn follow(&mut self, log: &mut EveLog) {
        let mut retention_due = Instant::now();
        loop {
            let has_more = log.read(|event| self.decide(&event));
            while self.running.try_join_next().is_some() {}
            if Instant::now() >= retention_due {
                retention_due = Instant::now() + RETENTION_INTERVAL;
                self.engine.history.remove_old_jobs(Timestamp::now());
                let directory = self.directory.clone();
                self.running.spawn_blocking(move || {
                    if let Err(error) = directory.delete_expired(Timestamp::now()) {
                        tracing::error!(%error, "cannot delete expired captures; retrying in a minute");
                    }
                });
            }
            tokio::time::sleep(if has_more { Duration::ZERO } else { POLL_INTERVAL }).await;
        }
    }

    fn decide(&mut self, event: &Event) {
        let now = Timestamp::now();
        self.other_interfaces.refresh(&mut self.engine);
        let outcomes = self.engine.evaluate_all(event, now).unwrap_or_default();
        self.other_interfaces
            .count(outcomes.iter().map(|(_, outcome)| outcome));
        let rule_id = match &event.kind {
            EventKind::Alert { signature, .. } => Some(signature.rule_id),
            EventKind::Drop(_) => None,
        };
        let event_time = tracing::field::display(event.time);
        for (policy, mut outcome) in outcomes {
            if let Outcome::Created(job) = &outcome {
                match self.directory.create_job(CaptureJob::clone(job), now) {
                    Ok(job) => self.start(job),
                    Err(error) => {
                        self.engine.history.remove_job(directory::name(job));
                        outcome = Outcome::Failed(Failure::NotCreated(error.to_string()));
                    }
                }
            }
            let (event, policy) = (format!("{:032x}", event.id), &policy.reference.name);
            if let Outcome::Failed(failure) = &outcome {
                tracing::warn!(event, event_time, rule_id, policy, %failure, "an alert was not captured");
            }
            tracing::info!(event, event_time, rule_id, policy, outcome = outcome.name(), reason = %outcome, "decision");
        }
    }

    fn start(&mut self, job: CaptureJob) {
        let spec = recording(&job, self.tap.clone(), self.defaults);
        let alert = job
            .spec
            .trigger
            .as_ref()
            .and_then(|trigger| trigger.suricata.as_ref()?.message.as_deref());
        print(&format!(
            "{}: capturing until {} after the alert \"{}\"",
            spec.job.name,
            job.spec.duration,
            alert.unwrap_or_default()
        ));
        let (directory, recorder, sigterm) = (
            self.directory.clone(),
            self.recorder.clone(),
            self.sigterm.subscribe(),
        );
        self.running.spawn(async move {
            let result = directory
                .record(job, async |path| {
                    recorder.record(&spec, &path, &|_| {}, sigterm).await
                })
                .await;
            print(&format!(
                "{}: {}",
                spec.job.name,
                result.unwrap_or_else(|error| format!("failed: {error:#}"))
            ));
        });
    }
}
