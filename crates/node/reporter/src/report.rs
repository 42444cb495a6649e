//! The report loop: reads new progress records and applies the changed status, once more after SIGTERM.

use std::fmt::Display;
use std::time::Duration;

use kube::Client;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use trawl_artifact::progress::{ProgressReader, ProgressRecord};
use trawl_util::backoff;

use crate::directory_watcher::DirectoryWatcher;
use crate::job::{JobClient, ReportError};
use crate::{Arguments, OwnedStatus, derive};

/// Shortest pause between two reads, however often the directory changes.
const DEBOUNCE: Duration = Duration::from_millis(10);

/// Intervals and timeouts.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// Longest pause between two reads of the directory, for file systems without inotify.
    pub poll_interval: Duration,
    /// Pause before a failed request is retried; doubles up to `max_retry_delay`.
    pub retry_delay: Duration,
    pub max_retry_delay: Duration,
    /// Time for one request.
    pub request_timeout: Duration,
    /// Time for the last report after SIGTERM: less than the 30 s after which the kubelet kills a pod.
    pub shutdown_timeout: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            poll_interval: Duration::from_millis(200),
            retry_delay: Duration::from_millis(500),
            max_retry_delay: Duration::from_secs(5),
            request_timeout: Duration::from_secs(10),
            shutdown_timeout: Duration::from_secs(25),
        }
    }
}

/// Reports until `terminated` resolves, then once more.
///
/// # Errors
/// The last report could not be applied.
pub async fn run(client: Client, arguments: Arguments, terminated: impl Future) -> Result<(), ReportError> {
    run_with(Timing::default(), client, arguments, terminated).await
}

/// [`run`] with other intervals and timeouts.
pub async fn run_with(
    timing: Timing,
    client: Client,
    arguments: Arguments,
    terminated: impl Future,
) -> Result<(), ReportError> {
    let watcher = DirectoryWatcher::new(&arguments.progress_dir)
        .inspect_err(
            |error| tracing::warn!(%error, "cannot watch the progress directory; it is polled instead"),
        )
        .ok();
    let mut reporter = Reporter {
        watcher,
        reader: ProgressReader::new(&arguments.progress_dir, &arguments.job_uid),
        job: JobClient::new(client, &arguments),
        generation: None,
        applied: OwnedStatus::default(),
        logged_problem: String::new(),
        timing,
    };
    tokio::select! {
        () = reporter.report_changes() => {}
        _ = terminated => {}
    }
    reporter.report_last().await
}

struct Reporter {
    /// `None` when the directory can only be polled.
    watcher: Option<DirectoryWatcher>,
    reader: ProgressReader,
    job: JobClient,
    /// Generation of the job when the reporter started.
    generation: Option<i64>,
    /// The status that was applied last.
    applied: OwnedStatus,
    /// The problem that was logged last, so that a lasting one is logged once.
    logged_problem: String,
    timing: Timing,
}

impl Reporter {
    /// Never returns, because a native sidecar runs until SIGTERM.
    async fn report_changes(&mut self) {
        let (first, max) = (self.timing.retry_delay, self.timing.max_retry_delay);
        let mut delays = backoff(first, max);
        loop {
            match self.report().await {
                Ok(()) => {
                    delays = backoff(first, max);
                    self.wait_for_change().await;
                }
                Err(error) => {
                    self.log_problem(&error);
                    if !error.is_retryable() {
                        return std::future::pending().await;
                    }
                    sleep(delays.next_delay()).await;
                }
            }
        }
    }

    /// Waits for the next read of the directory.
    async fn wait_for_change(&self) {
        let Some(watcher) = &self.watcher else {
            return sleep(self.timing.poll_interval).await;
        };
        sleep(DEBOUNCE).await;
        let _ = timeout(self.timing.poll_interval, watcher.changed()).await;
    }

    async fn report_last(mut self) -> Result<(), ReportError> {
        let deadline = Instant::now() + self.timing.shutdown_timeout;
        let mut last = None;
        loop {
            match timeout_at(deadline, self.report()).await {
                Ok(Ok(())) => return Ok(()),
                // A deleted job has no status to apply.
                Ok(Err(ReportError::NotFound { .. })) => return Ok(()),
                Ok(Err(error)) => {
                    self.log_problem(&error);
                    let is_last = Instant::now() + self.timing.retry_delay >= deadline;
                    if !error.is_retryable() || error.is_denied() || is_last {
                        return Err(error);
                    }
                    last = Some(error);
                    sleep(self.timing.retry_delay).await;
                }
                Err(_) => return Err(last.unwrap_or_else(timed_out)),
            }
        }
    }

    /// Reads the records, and applies the status if it changed.
    async fn report(&mut self) -> Result<(), ReportError> {
        let records = match self.reader.read() {
            Ok(records) => records,
            Err(error) => {
                // Invalid records are not reported. The earlier status stays.
                self.log_problem(&error);
                return Ok(());
            }
        };
        if records.is_empty() || derive(&records, self.generation.unwrap_or_default()) == self.applied {
            return Ok(());
        }
        // The job may change between the two requests, more than once.
        let mut outcome = self.apply(&records).await;
        for _ in 0..5 {
            if !outcome.as_ref().is_err_and(ReportError::is_outdated) {
                break;
            }
            outcome = self.apply(&records).await;
        }
        self.applied = outcome?;
        tracing::info!(records = records.len(), "status applied");
        self.logged_problem.clear();
        Ok(())
    }

    /// Applies the status of `records`, for the generation of the job when the reporter started.
    async fn apply(&mut self, records: &[ProgressRecord]) -> Result<OwnedStatus, ReportError> {
        let limit = Instant::now() + self.timing.request_timeout;
        let version = timeout_at(limit, self.job.version())
            .await
            .unwrap_or_else(|_| Err(timed_out()))?;
        let status = derive(records, *self.generation.get_or_insert(version.generation));
        timeout_at(limit, self.job.apply(&status, &version))
            .await
            .unwrap_or_else(|_| Err(timed_out()))?;
        Ok(status)
    }

    fn log_problem(&mut self, problem: &impl Display) {
        let problem = problem.to_string();
        if problem != self.logged_problem {
            tracing::warn!(problem, "the status was not applied");
            self.logged_problem = problem;
        }
    }
}

fn timed_out() -> ReportError {
    let error = std::io::Error::new(
        std::io::ErrorKind::TimedOut,
        "the API server gave no answer in time",
    );
    ReportError::Api(Box::new(kube::Error::Service(error.into())))
}
