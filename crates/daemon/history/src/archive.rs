//! The archive of alert flows: segments as a ring has them, whose blocks hold parts of flows.
//!
//! A ring gives up its oldest segment, so a scan would erase everything before it. Here each rule has segments of its own,
//! in one directory for each deadline. Expiry and eviction thus delete whole files, and never rewrite one. The Bloom
//! filters have the keys of events and flows. One thread writes for all taps, and nothing waits for it.

mod backlog;
mod clock;
mod fairness;
mod flow_part;
mod group;
mod lookup;
mod losses;
mod segment;
mod state_file;
#[cfg(test)]
mod tests;
mod writer;

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use trawl_control::{ArchiveCause, ArchiveOutcome, ArchiveRule, ArchiveStatus, Receipt};

use crate::segment::SegmentName;
use crate::{DiskSpace, EncryptionKey};
use backlog::Backlog;
pub use backlog::Deposit;
pub use fairness::weight;
pub use flow_part::{FlowKey, FlowPart, Gap, Records, StoredEvent};
pub use group::TapKey;
pub use lookup::{LookupError, StoredContext, StoredFlow};
use segment::FlowSegment;
use state_file::SavedState;

/// A writer that has made no progress for so long is reported.
const STALL: Duration = Duration::from_secs(5);
/// For so long a full backlog is reported. Only the parts with an event have a receipt that says so.
const OVERFLOW_SHOWN_FOR: Duration = Duration::from_secs(60);
/// Of a tap whose client does not collect them.
const MAX_RECEIPTS: usize = 32_768;
const MAX_DEFAULT_RESERVE: u64 = 10 << 30;

/// Where the archive is, and its limits.
#[derive(Clone, Debug)]
pub struct ArchiveSettings {
    pub directory: PathBuf,
    pub size: DiskSpace,
    /// `None`: a tenth of the file system, but at most 10 GiB.
    pub keep_free: Option<DiskSpace>,
    /// With an error, nothing is written.
    pub key: Result<Option<EncryptionKey>, String>,
}

impl ArchiveSettings {
    pub const MIN_BYTES: u64 = 16 << 20;

    /// The space that the archive leaves free on a file system of this size.
    #[must_use]
    pub fn reserve_bytes(keep_free: Option<DiskSpace>, disk_bytes: u64) -> u64 {
        keep_free.map_or((disk_bytes / 10).min(MAX_DEFAULT_RESERVE), |own| {
            own.bytes(disk_bytes)
        })
    }

    fn key(&self) -> Option<&EncryptionKey> {
        self.key.as_ref().ok()?.as_ref()
    }
}

/// The archive of a node.
#[derive(Debug)]
pub struct Archive {
    settings: ArchiveSettings,
    /// Never locked during I/O.
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    is_open: bool,
    segments: BTreeMap<SegmentName, Arc<FlowSegment>>,
    saved: SavedState,
    backlog: Backlog,
    receipts: HashMap<TapKey, VecDeque<Receipt>>,
    budget_bytes: u64,
    /// When the writer last made progress, unless it is idle.
    busy_since: Option<Instant>,
    overflowed_at: Option<Instant>,
    problem: Option<String>,
    resume_states: HashMap<TapKey, ResumeState>,
}

/// What the archiver of a tap leaves for the next one.
#[derive(Debug)]
struct ResumeState {
    bytes: Arc<[u8]>,
    set_at: Instant,
    /// It waits for the backlog, and then for its file.
    is_new: bool,
    is_due: bool,
}

impl ResumeState {
    fn new(bytes: Vec<u8>) -> Self {
        Self {
            bytes: bytes.into(),
            set_at: Instant::now(),
            is_new: true,
            is_due: false,
        }
    }
}

impl State {
    fn bytes(&self) -> u64 {
        self.segments.values().map(|segment| segment.disk_bytes()).sum()
    }

    fn issue_receipts(&mut self, deposit: Deposit, is_stored: bool) {
        let lacks_earlier = deposit.has_failed.fetch_or(!is_stored, Ordering::Relaxed);
        let at_best = match (is_stored, lacks_earlier) {
            (false, _) => ArchiveOutcome::NotStored,
            (true, true) => ArchiveOutcome::Partial,
            (true, false) => ArchiveOutcome::Whole,
        };
        let receipts = self.receipts.entry(deposit.tap).or_default();
        for receipt in deposit.receipts {
            receipts.push_back(Receipt {
                outcome: receipt.outcome.max(at_best),
                ..receipt
            });
        }
        receipts.drain(..receipts.len().saturating_sub(MAX_RECEIPTS));
    }
}

impl Archive {
    fn new(settings: ArchiveSettings) -> Arc<Self> {
        Arc::new(Self {
            settings,
            state: Mutex::default(),
            changed: Condvar::new(),
        })
    }

    /// Starts the writer, which ends when the archive is dropped. It creates no file before the first flow.
    ///
    /// # Errors
    /// The thread cannot be created.
    pub fn start(settings: ArchiveSettings) -> io::Result<Arc<Self>> {
        let archive = Self::new(settings);
        let writer = writer::Writer::new(Arc::clone(&archive));
        std::thread::Builder::new()
            .name("trawl-archive".into())
            .spawn(|| writer.run())?;
        Ok(archive)
    }

    /// Passes parts of flows to the writer. If too much waits for the disk, those of the noisiest rule are dropped.
    pub fn deposit(&self, deposits: Vec<Deposit>) {
        let mut state = self.state.lock();
        deposits
            .into_iter()
            .for_each(|deposit| state.backlog.push(deposit));
        while let Some(dropped) = state.backlog.pop_excess() {
            if dropped.terms.rule != ArchiveRule::CONTEXT {
                state.overflowed_at = Some(Instant::now());
            }
            state.issue_receipts(dropped, false);
        }
        self.changed.notify_all();
    }

    /// Keeps what the next archiver of a tap needs, also across a restart. It is empty when nothing is to be resumed.
    pub fn set_resume_state(&self, tap: TapKey, bytes: Vec<u8>) {
        self.state
            .lock()
            .resume_states
            .insert(tap, ResumeState::new(bytes));
        self.changed.notify_all();
    }

    /// The last such state. `None` until the files have been read.
    #[must_use]
    pub fn resume_state(&self, tap: TapKey) -> Option<Arc<[u8]>> {
        let state = self.state.lock();
        let own = state.resume_states.get(&tap).map(|own| Arc::clone(&own.bytes));
        state.is_open.then(|| own.unwrap_or_default())
    }

    /// Whether a key vouches for what it stores.
    #[must_use]
    pub fn has_key(&self) -> bool {
        self.settings.key().is_some()
    }

    /// The bytes that wait for the disk.
    #[must_use]
    pub fn backlog_bytes(&self) -> usize {
        self.state.lock().backlog.bytes()
    }

    /// The receipts that were issued to a tap since the last call.
    #[must_use]
    pub fn take_receipts(&self, tap: TapKey) -> Vec<Receipt> {
        self.state.lock().receipts.remove(&tap).unwrap_or_default().into()
    }

    /// Waits until nothing is left to write, at most for `timeout`.
    pub fn flush(&self, timeout: Duration) {
        let is_busy = |state: &mut State| {
            state.backlog.bytes() > 0
                || state.busy_since.is_some()
                || state.resume_states.values().any(|own| own.is_new)
                || (!state.is_open && state.problem.is_none())
        };
        self.changed
            .wait_while_for(&mut self.state.lock(), is_busy, timeout);
    }

    #[must_use]
    pub fn status(&self, tap: TapKey) -> ArchiveStatus {
        let state = self.state.lock();
        let own = || state.segments.values().filter(|segment| segment.group.tap == tap);
        let directory = self.settings.directory.display();
        let stalled = state.busy_since.filter(|since| since.elapsed() > STALL);
        let stalled = stalled.map(|_| format!("the disk of {directory} is slow or hangs"));
        let overflowed = state.overflowed_at.filter(|at| at.elapsed() < OVERFLOW_SHOWN_FOR);
        let overflowed =
            overflowed.map(|_| format!("the disk of {directory} is too slow, so packets were not stored"));
        let unreadable = own().filter(|segment| !segment.is_readable).count();
        let unreadable = (unreadable > 0).then(|| {
            format!("{unreadable} files in {directory} cannot be read; check --archive-key and the disk, and restart trawl-captured")
        });
        let cause = if stalled.is_some() || unreadable.is_some() {
            ArchiveCause::Unreadable
        } else {
            ArchiveCause::Other
        };
        let problem = [stalled.or(overflowed), unreadable, state.problem.clone()]
            .into_iter()
            .flatten()
            .reduce(|all, next| all + "; " + &next);
        ArchiveStatus {
            is_open: state.is_open,
            bytes: state.bytes(),
            budget_bytes: state.budget_bytes,
            index_bytes: state.segments.values().map(|segment| segment.memory_bytes).sum(),
            events: own().map(|segment| segment.events()).sum(),
            oldest_ns: own()
                .filter(|segment| segment.events() > 0)
                .map(|segment| segment.file.period().start)
                .min(),
            is_encrypted: self.settings.key().is_some(),
            losses: state.saved.losses.of(tap),
            problem_cause: problem.is_some().then_some(cause),
            problem,
        }
    }
}
