//! The program `trawl-notify`: the sender for one `trawl-standalone`.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use parking_lot::Mutex;
use trawl_config::notifications::Notifications;
use trawl_coverage::Kind;
use trawl_serve::logs::LogArgs;
use trawl_serve::signals::ShutdownSignals;

use crate::client::Client;
use crate::report::{SensorReport, replace_file};
use crate::sender::{self, CAPTURES_PER_POLL, Source};
use crate::{AlertDigest, Message, STATE_FILE, State, TapCoverage};

/// Tells webhooks, chats and Alertmanager when trawl-standalone gets a severe alert, finishes a capture or is blind.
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
}

/// The report of one `trawl-standalone`, and the file with the queue.
struct Machine {
    tap: String,
    report_file: PathBuf,
    state_file: PathBuf,
    /// As the latest poll has read it.
    report: Mutex<SensorReport>,
}

/// Runs the command.
///
/// # Errors
/// The configuration or the directory is unusable, or a test message was not delivered.
pub async fn run(cli: Cli) -> Result<()> {
    let config = read_config(&cli.config).with_context(|| cli.config.display().to_string())?;
    let hostname = fs::read_to_string("/proc/sys/kernel/hostname")
        .map_or_else(|_| "localhost".into(), |name| name.trim().into());
    let client = Client::new(config, hostname, None);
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
    let machine = Machine {
        tap: args.tap,
        report_file: args.report,
        state_file: args.state.join(STATE_FILE),
        report: Mutex::default(),
    };
    sender::run(&client, &machine, signals.recv()).await;
    Ok(())
}

fn read_config(path: &Path) -> Result<Notifications> {
    let text = String::from_utf8(fs::read(path)?)
        .ok()
        .filter(|text| !text.contains('\0'))
        .context("it has another encoding; save it as UTF-8")?;
    let config = Notifications::from_yaml(&text)?;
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

impl Source for Machine {
    async fn load(&self) -> Result<Option<Vec<u8>>> {
        match fs::read(&self.state_file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            bytes => Ok(Some(bytes?)),
        }
    }

    async fn save(&self, state: &State) -> Result<()> {
        Ok(replace_file(&self.state_file, &serde_json::to_vec(state)?)?)
    }

    async fn captures(&self, is_wanted: &sender::IsWanted<'_>) -> Result<Vec<Message>> {
        let report = self.report.lock();
        let mut new = Vec::from_iter(
            report
                .captures
                .iter()
                .filter(|message| is_wanted(&message.id, message.time)),
        );
        new.sort_by_key(|message| (message.time, &message.id));
        // The tapRef of a policy has no meaning on one machine.
        let with_tap = |message: &Message| Message {
            tap: Some(self.tap.clone()),
            ..message.clone()
        };
        Ok(new.into_iter().take(CAPTURES_PER_POLL).map(with_tap).collect())
    }

    async fn alerts(&self) -> Result<AlertDigest> {
        let mut digest = self.report.lock().alerts.clone();
        for message in &mut digest.messages {
            message.tap = Some(self.tap.clone());
        }
        Ok(digest)
    }

    async fn taps(&self, _: &State) -> Result<Vec<TapCoverage>> {
        let mut report = self.report.lock();
        let previous = std::mem::replace(&mut *report, SensorReport::read(&self.report_file, self.now()));
        let is_missing = |report: &SensorReport| {
            report
                .problems
                .iter()
                .any(|problem| problem.kind == Kind::NoReport)
        };
        match (is_missing(&previous), is_missing(&report)) {
            (false, true) => {
                tracing::warn!(report = %self.report_file.display(), "the report is missing, unreadable or stale");
            }
            (true, false) => tracing::info!("the report is current"),
            _ => {}
        }
        Ok(vec![TapCoverage {
            name: self.tap.clone(),
            problems: report.problems.clone(),
            nodes: Vec::new(),
            command: "sudo trawl-standalone status".into(),
            platform: trawl_coverage::Platform::Machine,
        }])
    }
}
