//! Pushes alerts to the worker, at least once: they stay in a spool on disk until it has acknowledged them.

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::ensure;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
pub use trawl_analyzer::managed::AlertState;
use trawl_analyzer::timed_message::TimedMessage;
use trawl_events::push::{Acknowledgement, MAX_BATCH_BYTES, PATH, count_lines};
use trawl_spool::Spool;
use trawl_worker_client::WorkerClient;

use crate::Timing;

/// The alerts that wait for the worker.
pub struct AlertQueue {
    spool: Mutex<Spool>,
    added: Notify,
    state: watch::Sender<AlertState>,
}

impl AlertQueue {
    /// Opens the spool in `directory`.
    ///
    /// # Errors
    /// The directory cannot be created or read.
    pub fn open(directory: &Path, max_bytes: u64) -> io::Result<Self> {
        let spool = Spool::open(directory, max_bytes)?;
        let state = AlertState {
            spool_bytes: spool.used_bytes(),
            ..AlertState::default()
        };
        Ok(Self {
            spool: Mutex::new(spool),
            added: Notify::new(),
            state: watch::Sender::new(state),
        })
    }

    pub fn subscribe(&self) -> watch::Receiver<AlertState> {
        self.state.subscribe()
    }

    /// Flushes at most [`MAX_BATCH_BYTES`] of JSON lines to the spool, or counts them as lost.
    pub fn add(&self, batch: &[u8]) {
        let mut spool = self.spool.lock();
        match spool.push(batch) {
            Ok(()) => self
                .state
                .send_modify(|state| state.spool_bytes = spool.used_bytes()),
            Err(error) => self.count_lost(count_lines(batch), error.to_string()),
        }
        self.added.notify_one();
    }

    fn count_lost(&self, alerts: u64, why: String) {
        self.state.send_modify(|state| {
            state.lost += alerts;
            state.last_loss = Some(TimedMessage::new(Instant::now(), why));
        });
    }

    /// Pushes until `stop`, and once more. `worker` is the directory with address, CA and token, which are renewed.
    pub async fn push_to_worker(&self, worker: &Path, timing: Timing, stop: &CancellationToken) {
        let mut worker = WorkerClient::new(worker);
        let push = async {
            loop {
                match self.drain(&mut worker).await {
                    Ok(()) => self.added.notified().await,
                    Err(error) => {
                        self.set_failing(error.root_cause().to_string(), timing.worker_retry);
                        sleep(timing.worker_retry).await;
                    }
                }
            }
        };
        stop.run_until_cancelled(push).await;
        if !matches!(
            timeout(timing.drain_timeout, self.drain(&mut worker)).await,
            Ok(Ok(()))
        ) {
            let bytes = self.spool.lock().used_bytes();
            tracing::warn!(
                bytes,
                "alerts remain in the spool; they are lost with the pod unless sensor.stateDirectory is set"
            );
        }
    }

    fn set_failing(&self, error: String, retry: Duration) {
        self.state.send_modify(|state| {
            let last = &mut state
                .failing
                .get_or_insert(TimedMessage::new(Instant::now(), ""))
                .message;
            if *last != error {
                tracing::warn!(
                    error,
                    "cannot push alerts to the worker; retrying every {} s",
                    retry.as_secs_f64()
                );
                *last = error;
            }
        });
    }

    async fn drain(&self, worker: &mut WorkerClient) -> anyhow::Result<()> {
        loop {
            let Some(front) = self.spool.lock().front(MAX_BATCH_BYTES)? else {
                return Ok(());
            };
            let Acknowledgement { decided, rejected } = worker.post(PATH, &front.bytes).await?;
            ensure!(
                decided.checked_add(rejected) == Some(count_lines(&front.bytes)),
                "the worker acknowledged a different number of alerts than were sent"
            );
            if rejected > 0 {
                self.count_lost(rejected, "the worker rejected them as invalid".into());
            }
            let mut spool = self.spool.lock();
            spool.remove(&front)?;
            self.state.send_modify(|state| {
                state.acknowledged += decided;
                state.spool_bytes = spool.used_bytes();
                state.failing = None;
            });
        }
    }
}
