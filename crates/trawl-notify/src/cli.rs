//! The program `trawl-notify`: the sender for one `trawl-standalone`.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context as _, Result, ensure};
use trawl_config::installation::ConfigError;
use trawl_config::notifications::Notifications;
use trawl_coverage::Kind;
use trawl_serve::logs::LogArgs;
use trawl_serve::signals::ShutdownSignals;

use crate::client::Client;
use crate::report::{SensorReport, replace_file};
use crate::sender::{self, CAPTURES_PER_POLL, Source};
use crate::{Message, STATE_FILE, State, TapCoverage};

/// Tells webhooks, Slack and Alertmanager when trawl-standalone finishes a capture or is blind.
#[derive(Debug, clap::Parser)]
#[command(name = "trawl-notify", version)]
pub struct Cli {
    /// File with the section `notifications`
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        default_value = "/etc/trawl/notify.yaml"
    )]
    config: PathBuf,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Sends notifications until it is stopped
    Run(RunArgs),
    /// Sends a test message to each receiver, and fails unless all accept it
    Test,
}

#[derive(Debug, clap::Args)]
struct RunArgs {
    /// Name of the sensor's interface in messages
    #[arg(long, value_name = "NAME")]
    tap: String,
    /// The file that trawl-standalone writes with --report
    #[arg(long, value_name = "FILE")]
    report: PathBuf,
    /// Directory for the queue
    #[arg(long, value_name = "DIR")]
    state: PathBuf,
    #[command(flatten)]
    logs: LogArgs,
    #[arg(skip)]
    lacks_report: AtomicBool,
}

/// Runs the command.
///
/// # Errors
/// The configuration or the directory is unusable, or a test message was not delivered.
pub async fn run(cli: Cli) -> Result<()> {
    let client = Client {
        config: read_config(&cli.config).with_context(|| cli.config.display().to_string())?,
        default_name: fs::read_to_string("/proc/sys/kernel/hostname")
            .map_or_else(|_| "localhost".into(), |name| name.trim().into()),
        secret_directory: None,
    };
    let Command::Run(args) = cli.command else {
        return client.test().await;
    };
    args.logs.init();
    let mut signals = ShutdownSignals::new()?;
    let _lock = lock(&args.state).with_context(|| format!("--state {}", args.state.display()))?;
    tracing::info!(
        tap = args.tap,
        receivers = client.config.receivers.len(),
        "sending notifications"
    );
    sender::run(&client, &args, signals.recv()).await;
    Ok(())
}

fn read_config(path: &Path) -> Result<Notifications> {
    let text = String::from_utf8(fs::read(path)?)
        .ok()
        .filter(|text| !text.contains('\0'))
        .context("it has another encoding; save it as UTF-8")?;
    let parsed = Notifications::from_yaml(&text);
    // Unreadable secrets make each reference to one look wrong too.
    if let Err(ConfigError::Invalid(problems)) = &parsed {
        ensure!(
            problems
                .iter()
                .all(|problem| problem.field != "notifications.secrets"),
            "notifications.secrets: must map names to strings; put each value in quotes"
        );
    }
    let config = parsed?;
    ensure!(
        config.secrets.is_empty() || path.metadata()?.mode() & 0o004 == 0,
        "all users can read its secrets; give it mode 0640 and the group trawl-notify"
    );
    Ok(config)
}

fn lock(directory: &Path) -> Result<File> {
    fs::create_dir_all(directory)?;
    let lock = File::open(directory)?;
    lock.try_lock().ok().context("another trawl-notify uses it")?;
    Ok(lock)
}

impl Source for RunArgs {
    async fn load(&self) -> Result<Option<Vec<u8>>> {
        match fs::read(self.state.join(STATE_FILE)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            bytes => Ok(Some(bytes?)),
        }
    }

    async fn save(&self, state: String) -> Result<()> {
        Ok(replace_file(&self.state.join(STATE_FILE), state.as_bytes())?)
    }

    async fn captures(&self, state: &State) -> Result<Vec<Message>> {
        let mut captures = SensorReport::read(&self.report, self.now()).captures;
        captures.retain(|message| state.is_new(&message.id, message.time));
        captures.truncate(CAPTURES_PER_POLL);
        // The tapRef of a policy has no meaning on one machine.
        for message in &mut captures {
            message.tap = Some(self.tap.clone());
        }
        Ok(captures)
    }

    async fn taps(&self, _: &State) -> Result<Vec<TapCoverage>> {
        let problems = SensorReport::read(&self.report, self.now()).problems;
        let lacks_report = problems.iter().any(|problem| problem.kind == Kind::NoReport);
        match (
            self.lacks_report.swap(lacks_report, Ordering::Relaxed),
            lacks_report,
        ) {
            (false, true) => {
                tracing::warn!(report = %self.report.display(), "the report is missing, unreadable or stale");
            }
            (true, false) => tracing::info!("the report is current"),
            _ => {}
        }
        Ok(vec![TapCoverage {
            name: self.tap.clone(),
            problems,
            nodes: Vec::new(),
            command: "sudo trawl-standalone status".into(),
        }])
    }
}
