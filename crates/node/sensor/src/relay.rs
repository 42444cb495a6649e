//! Hands the reports of a large tap to the worker.

use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::{Instant, sleep};
use trawl_lifecycle::tap::relay::{PATH, Report, Stored};
use trawl_worker_client::{WorkerClient, is_overload};

use crate::Timing;

/// The worker keeps a routine report waiting for 10 s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// An overloaded worker gets this many times the patience of an absent one: its API server is slow, and direct writes cost
/// that server far more.
const OVERLOAD_PATIENCE: u32 = 6;

/// What became of a report.
pub enum Relayed {
    /// It is in the status since this time of the API server.
    Stored(Option<Timestamp>),
    /// The worker has failed, but only recently: the next report goes to it again.
    Retry,
    /// The worker is overloaded: the next report goes to it again, after a pause that grows.
    Overloaded,
    /// The sensor has to write it.
    Failed,
}

pub struct Relay {
    worker: WorkerClient,
    retry: Duration,
    patience: Duration,
    failing_since: Option<Instant>,
    has_warned: bool,
}

impl Relay {
    /// `worker` is the directory with address, CA and token.
    pub fn new(worker: &Path, timing: &Timing) -> Self {
        Self {
            worker: WorkerClient::new(worker).with_timeout(REQUEST_TIMEOUT),
            retry: timing.worker_retry,
            patience: timing.relay_patience,
            failing_since: None,
            has_warned: false,
        }
    }

    /// Rules out [`Relayed::Retry`] and [`Relayed::Overloaded`], for the last report.
    pub fn stop_retrying(&mut self) {
        self.patience = Duration::ZERO;
    }

    /// Waits for a new leader of the workers rather than have all sensors write at once.
    pub async fn send(&mut self, report: &Report) -> Relayed {
        let (began, body) = (Instant::now(), serde_json::json!(report).to_string());
        let error = match self.worker.post(PATH, body.as_bytes()).await {
            Ok(Stored { at }) => {
                (self.failing_since, self.has_warned) = (None, false);
                return Relayed::Stored(at);
            }
            Err(error) => error,
        };
        let failing_for = self.failing_since.get_or_insert(began).elapsed();
        if is_overload(&error) && failing_for < self.patience.saturating_mul(OVERLOAD_PATIENCE) {
            return Relayed::Overloaded;
        }
        if failing_for < self.patience {
            sleep(self.retry).await;
            return Relayed::Retry;
        }
        if !std::mem::replace(&mut self.has_warned, true) {
            tracing::warn!(
                error = %error.root_cause(),
                "cannot report through the worker; writing to the API server instead"
            );
        }
        Relayed::Failed
    }
}
