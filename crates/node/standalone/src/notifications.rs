//! Writes the report that `trawl-notify` reads, and reads the state that it writes.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use parking_lot::Mutex;
use trawl_api::CaptureJob;
use trawl_coverage::Tracker;
use trawl_events::event::Event;
use trawl_notify::report::SensorReport;
use trawl_notify::{Message, MessageKind, STATE_FILE, State};

use crate::health::Reports;
use crate::service_files;

const WRITE_INTERVAL: Duration = Duration::from_secs(3);

/// Cheap to clone.
#[derive(Clone)]
pub struct ReportFile {
    /// Locked during a write, which may outlast the future that has started it.
    path: Option<Arc<Mutex<PathBuf>>>,
    report: Arc<Mutex<SensorReport>>,
}

impl ReportFile {
    /// Continues the digest of the last run, if its report is still there.
    pub fn new(path: Option<PathBuf>) -> Self {
        let alerts = path
            .as_ref()
            .map(|path| SensorReport::read(path, Timestamp::now()).alerts);
        let report = SensorReport {
            alerts: alerts.unwrap_or_default(),
            ..SensorReport::default()
        };
        Self {
            path: path.map(|path| Arc::new(Mutex::new(path))),
            report: Arc::new(Mutex::new(report)),
        }
    }

    /// Ignores an alert that is not severe. The command of its message names the directory `output`.
    pub fn add_alert(&self, event: &Event, output: &Path) {
        if self.path.is_none() {
            return;
        }
        let digest = &mut self.report.lock().alerts;
        let known = digest.last_message();
        digest.add(event, Timestamp::now());
        if let Some(message) = digest
            .messages
            .last_mut()
            .filter(|message| Some(message.time) > known && message.kind == MessageKind::SevereAlert)
        {
            let export = |output| {
                format!(
                    "sudo trawl-standalone export -o {output} --for {} --context",
                    message.id
                )
            };
            message.commands = Vec::from_iter(quoted(output).map(export));
        }
    }

    /// Ignores a job that has not ended, and a manual one.
    pub fn add_job(&self, job: &CaptureJob, file: &Path) {
        let is_wanted = self.path.is_some() && job.spec.trigger.is_some();
        let Some(mut message) = is_wanted.then(|| Message::of_job(job)).flatten() else {
            return;
        };
        message
            .commands
            .extend(quoted(file).map(|file| format!("sudo trawlctl capture view {file}")));
        self.report.lock().add_capture(message);
    }

    /// Runs until it is dropped. `trawl-notify` takes a report that is not renewed for a blind sensor.
    pub async fn write_periodically(&self, reports: &Reports) {
        let (mut tracker, mut has_failed) = (Tracker::default(), false);
        loop {
            tokio::time::sleep(WRITE_INTERVAL).await;
            {
                let (mut report, now) = (self.report.lock(), Timestamp::now());
                report.time = now;
                report.alerts.advance(now);
                report.problems = tracker.update(reports.problems(Instant::now()), now).to_vec();
            }
            let result = self.write().await;
            if let (Err(error), false) = (&result, has_failed) {
                tracing::warn!(%error, "cannot write the file of --report");
            }
            has_failed = result.is_err();
        }
    }

    pub async fn write(&self) -> std::io::Result<()> {
        let Some(path) = self.path.clone() else {
            return Ok(());
        };
        let report = self.report.lock().clone();
        tokio::task::spawn_blocking(move || report.write(&path.lock())).await?
    }
}

/// The absolute path as a word for a shell.
fn quoted(path: &Path) -> Option<String> {
    Some(shlex::try_quote(path.canonicalize().ok()?.to_str()?).ok()?.into())
}

/// One line about the `trawl-notify` with this directory. `Err` names problems.
pub fn check_sender(directory: &Path) -> Result<String, String> {
    match service_files::read(directory, STATE_FILE.as_ref()) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(format!("cannot read {}: {error}", directory.display()))
        }
        stored => State::check(stored.ok().as_deref(), Timestamp::now()),
    }
}
