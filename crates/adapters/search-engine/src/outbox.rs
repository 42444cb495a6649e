//! A bounded spool of rows on their way to the engine.
//!
//! ```text
//! Outbox::add ──► open.jsonl ──(seal: compress)──► batches ──(insert)──► engine
//!                                                     ▲─────(check: delete, or insert again)
//! ```
//!
//! The caller of [`Outbox::add`] only appends to a file, and never waits for the engine. A row leaves the spool when the
//! engine has it on disk, or else it is counted as lost, and a gap row tells later searches of the loss.

mod batch;
mod deliver;
mod journal;
mod losses;
mod seal;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use trawl_search::backlog::Backlog;
use trawl_search::delivery::{BATCH_BYTES, Check, Checked, Receipt, Span, Usage};
use trawl_search::row::Head;
use trawl_spool::Spool;

use journal::Journal;
pub use losses::Loss;
use losses::{Gap, Gaps};

/// The worker, or the engine itself.
pub trait Destination: Send {
    fn insert(&mut self, gzip: Vec<u8>) -> impl Future<Output = Result<Receipt, Undelivered>> + Send;
    fn check(&mut self, check: &Check) -> impl Future<Output = Result<Checked, Undelivered>> + Send;
}

/// Why a request to a [`Destination`] failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Undelivered {
    #[error("the installation has no search engine")]
    NoEngine,
    #[error("{0}")]
    Engine(String),
    /// Tells nothing about whether there is an engine.
    #[error("the worker is unavailable: {0}")]
    Worker(String),
}

/// The timers of an outbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Between two batches, while the engine takes them.
    pub seal: Duration,
    /// From an insert to its first check. By default the engine writes to disk within 6 s.
    pub settle: Duration,
    pub check_interval: Duration,
    pub retry: Duration,
    /// Between two requests that only ask whether there is an engine, and whether it answers.
    pub probe: Duration,
    /// How long rows are still kept when the engine seems to be turned off. In a rollout, some workers may not know it.
    pub no_engine_grace: Duration,
    /// For the last inserts of a program that stops.
    pub drain: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            seal: Duration::from_secs(1),
            settle: Duration::from_secs(7),
            check_interval: Duration::from_secs(10),
            retry: Duration::from_secs(2),
            probe: Duration::from_secs(20),
            no_engine_grace: Duration::from_secs(300),
            drain: Duration::from_secs(3),
        }
    }
}

/// What became of the observations since the outbox was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutboxState {
    /// Whether the installation has an engine. `None` until the destination has answered.
    pub has_engine: Option<bool>,
    /// Found on the engine's disk.
    pub stored: u64,
    pub lost: u64,
    pub last_loss: Option<(Timestamp, Loss)>,
    /// In the spool, and not taken by the engine yet.
    pub waiting: u64,
    /// When the oldest batch of them was made.
    pub waiting_since: Option<Timestamp>,
    pub spool_bytes: u64,
    /// Why the last request failed.
    pub problem: Option<String>,
    /// From the last check. `None` while requests fail.
    pub usage: Option<Usage>,
}

/// What [`OutboxState`] is made from. Fields of the same name have the same meaning.
#[derive(Debug, Default)]
struct Progress {
    has_engine: Option<bool>,
    stored: u64,
    lost: u64,
    last_loss: Option<(Timestamp, Loss)>,
    spool_bytes: u64,
    problem: Option<String>,
    usage: Option<Usage>,
    /// Rows that are in no batch yet.
    in_journals: u64,
    backlog: Backlog,
    gaps: Gaps,
    gaps_sealed_at: Option<Instant>,
    /// Gaps that the spool did not take. They are sent from memory.
    unspooled_gaps: Gaps,
    /// Since when the destination answers that there is no engine.
    no_engine_since: Option<Instant>,
}

/// No lock is held while another is taken, and `progress` never during I/O.
#[derive(Debug)]
pub struct Outbox {
    journal: Mutex<Journal>,
    batches: Mutex<Spool>,
    progress: Mutex<Progress>,
    /// What the batches may take. The last tenth is kept for alerts, decisions and gaps.
    batches_bytes: u64,
    is_new: bool,
    journal_filled: Notify,
    sealed: Notify,
}

impl Outbox {
    /// Opens or creates the spool in `directory`, which takes at most `max_bytes` of the disk.
    /// It cannot fail, since alerts must go on: what a spool cannot take is counted as lost.
    pub fn open(directory: &Path, max_bytes: u64) -> Arc<Self> {
        let is_new = !directory.exists();
        // Two journals, the open one and the one that is being sealed, take an eighth each.
        let journal_bytes = max_bytes / 8;
        let batches_bytes = max_bytes / 4 * 3;
        let opened = Spool::open_with_suffix(directory, batch::SUFFIX, batches_bytes);
        let batches = opened.unwrap_or_else(|error| {
            let shown = directory.display();
            tracing::warn!(%error, directory = %shown, "cannot open the spool of the search engine");
            Spool::empty(directory, batch::SUFFIX, batches_bytes)
        });
        let outbox = Self {
            journal: Mutex::new(Journal::open(directory, journal_bytes)),
            batches: Mutex::new(batches),
            progress: Mutex::default(),
            batches_bytes,
            is_new,
            journal_filled: Notify::new(),
            sealed: Notify::new(),
        };
        outbox.recover();
        Arc::new(outbox)
    }

    /// False while the installation is known to have no search engine. Callers then need not write rows.
    pub fn may_have_engine(&self) -> bool {
        self.progress.lock().has_engine != Some(false)
    }

    /// Appends whole lines of [`trawl_search::row`], or counts them as lost. They then outlive a crash of this process.
    pub fn add(&self, rows: &[u8]) {
        if rows.is_empty() {
            return;
        }
        let lines = || rows.split_inclusive(|byte| *byte == b'\n');
        let count = lines().count() as u64;
        // Before the append, after which the rows can be sealed at any moment.
        self.progress.lock().in_journals += count;
        let mut journal = self.journal.lock();
        let (appended, bytes) = (journal.append(rows), journal.bytes());
        drop(journal);
        if let Err(loss) = appended {
            self.progress.lock().leave_journal(count);
            let times = lines().filter_map(Head::of).map(|head| Span::at(head.time));
            self.count_lost(
                loss,
                count,
                times.reduce(Span::union).unwrap_or(Span::at(Timestamp::now())),
            );
        }
        if bytes >= self.seal_bytes() {
            self.journal_filled.notify_one();
        }
    }

    /// Assumes that the installation has a search engine, because the previous process reported one. The assumption ends
    /// when the destination has answered [`Undelivered::NoEngine`] for [`Timing::no_engine_grace`].
    pub fn expect_engine(&self) {
        self.progress.lock().has_engine = Some(true);
    }

    /// Counts the observations that the last pod had waiting, unless its spool is this one.
    pub fn count_abandoned(&self, count: u64, span: Span) {
        if self.is_new {
            self.count_lost(Loss::SpoolDeleted, count, span);
        }
    }

    pub fn state(&self) -> OutboxState {
        let progress = self.progress.lock();
        OutboxState {
            has_engine: progress.has_engine,
            usage: progress.usage.filter(|_| progress.problem.is_none()),
            stored: progress.stored,
            lost: progress.lost,
            last_loss: progress.last_loss,
            waiting: progress.in_journals + progress.backlog.unsent_observations(),
            waiting_since: progress.backlog.waiting_since(),
            spool_bytes: progress.spool_bytes,
            problem: progress.problem.clone(),
        }
    }

    /// Delivers until `stop`, and then what has not been sent yet.
    pub async fn run(
        self: Arc<Self>,
        mut destination: impl Destination,
        timing: Timing,
        stop: CancellationToken,
    ) {
        tokio::join!(
            self.seal_until(timing, &stop),
            stop.run_until_cancelled(self.deliver(&mut destination, timing)),
        );
        let drained = tokio::time::timeout(timing.drain, self.send_all(&mut destination)).await;
        if !matches!(drained, Ok(Ok(()))) && self.may_have_engine() {
            tracing::warn!(
                observations = self.state().waiting,
                "observations remain in the spool of the search engine"
            );
        }
    }

    /// The size of a journal that is sealed without waiting.
    fn seal_bytes(&self) -> u64 {
        (BATCH_BYTES as u64).min(self.batches_bytes / 24)
    }

    /// Counts observations that will never be added, and tells later searches of the gap.
    pub fn count_lost(&self, loss: Loss, count: u64, span: Span) {
        if count == 0 {
            return;
        }
        let mut progress = self.progress.lock();
        progress.lost += count;
        progress.last_loss = Some((Timestamp::now(), loss));
        progress.gaps.add(loss, Gap { count, span });
    }

    /// Runs I/O of the spool beside the async tasks.
    async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        task: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> T {
        let outbox = self.clone();
        match tokio::task::spawn_blocking(move || task(&outbox)).await {
            Ok(output) => output,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime shuts down.
            Err(_) => std::future::pending().await,
        }
    }

    /// Deletes a batch. One that cannot be deleted is delivered again after a restart.
    fn delete(&self, sequence: u64) {
        let mut batches = self.batches.lock();
        if let Err(error) = batches.delete(sequence) {
            tracing::warn!(%error, "cannot delete a batch from the spool of the search engine");
        }
        let bytes = batches.used_bytes();
        drop(batches);
        self.progress.lock().spool_bytes = bytes;
    }
}

impl Progress {
    /// Subtracts rows that were sealed or lost from `in_journals`. It saturates, because rows that an earlier process left
    /// in a journal were never added.
    fn leave_journal(&mut self, rows: u64) {
        self.in_journals = self.in_journals.saturating_sub(rows);
    }
}
