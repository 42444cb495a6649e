//! The archive of alert flows: segments as a ring has them, whose blocks hold parts of flows.
//!
//! A ring gives up its oldest segment, so a scan would erase everything before it. Here each rule has segments of its own,
//! in one directory for each deadline. Expiry and eviction thus delete whole files. A flow of several rules is stored under
//! one of them, and the others have [`claims`] on it. The Bloom filters have the keys of events and flows. One thread writes
//! for all taps, and nothing waits for it.

mod backlog;
mod claims;
mod clock;
mod fairness;
mod flow_part;
mod group;
mod lookup;
mod losses;
mod segment;
mod state_file;
mod stepped;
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
use trawl_control::{
    ArchiveCause, ArchiveOutcome, ArchiveRule, ArchiveStatus, CaptureReserve, Receipt, ShareDisk,
};
use trawl_disk::{Demand, Plan, WriteRate};

use crate::segment::SegmentName;
use crate::{ArchiveKey, DAMAGE_SHOWN_FOR, DiskSpace, FileSystem};
use backlog::Backlog;
pub use backlog::Deposit;
pub use claims::Claim;
use fairness::Usage;
pub use fairness::weight;
pub use flow_part::{FlowKey, FlowPart, Gap, Records, StoredEvent};
pub use group::TapKey;
use group::TapRule;
pub use lookup::{LookupError, StoredBlock, StoredContext, StoredFlow};
use segment::FlowSegment;
use state_file::SavedState;
pub use stepped::SteppedArchive;

/// Time without progress after which the writer is reported as stalled.
const STALL: Duration = Duration::from_secs(5);
/// How long a full backlog is reported. Only the parts with an event have a receipt that says so.
const OVERFLOW_SHOWN_FOR: Duration = Duration::from_secs(60);
/// Of a tap whose client does not collect them.
const MAX_RECEIPTS: usize = 32_768;
/// How long the plan keeps room for the search engine after a sensor has last asked for that room.
const ENGINE_DEMAND_LIFETIME: Duration = Duration::from_secs(300);

/// Where the archive is, and its limits.
#[derive(Clone, Debug)]
pub struct ArchiveSettings {
    pub directory: PathBuf,
    pub size: DiskSpace,
    /// `None`: as [`trawl_disk::plan`] decides.
    pub keep_free: Option<DiskSpace>,
    /// What the history on disk leaves free, if there is one.
    pub history_keep_free: Option<DiskSpace>,
    pub key: ArchiveKey,
}

impl ArchiveSettings {
    pub const MIN_BYTES: u64 = trawl_disk::MIN_ARCHIVE_BYTES;

    /// Alone on its disk.
    #[must_use]
    pub fn new(directory: PathBuf, size: DiskSpace, key: ArchiveKey) -> Self {
        Self {
            directory,
            size,
            keep_free: None,
            history_keep_free: None,
            key,
        }
    }

    /// What the archive and the history on disk ask of a file system.
    #[must_use]
    pub fn demand(&self, disk: FileSystem) -> Demand {
        Demand {
            archive_bytes: match self.size {
                // Such files count against the memory limit of the daemon.
                DiskSpace::Percent(_) if disk.is_in_memory => Self::MIN_BYTES,
                size => size.bytes(disk.bytes).max(Self::MIN_BYTES),
            },
            archive_keep_free_bytes: self.keep_free.map(|own| own.bytes(disk.bytes)),
            history_keep_free_bytes: self.history_keep_free.map_or(0, |own| own.bytes(disk.bytes)),
            ..Demand::default()
        }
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
    /// Its size.
    budget_bytes: u64,
    /// `None` until its disk is measured.
    plan: Option<Plan>,
    search_engine: Option<(ShareDisk, Instant)>,
    capture_reserve: Option<CaptureReserve>,
    rate: WriteRate,
    /// The time of the newest event that each rule has lost to eviction since the start.
    evicted_until_ns: HashMap<TapRule, u64>,
    /// When the writer last made progress, unless it is idle.
    busy_since: Option<Instant>,
    overflowed_at: Option<Instant>,
    context_dropped_at: Option<Instant>,
    problem: Option<String>,
    resume_states: HashMap<TapKey, ResumeState>,
    /// When `archive.json` was found to be damaged.
    saved_damaged_at: Option<Instant>,
    /// When each resume state was found to be damaged.
    damaged_resume_states: HashMap<TapKey, Instant>,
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

    /// What the stores of its disk ask for.
    fn demand(&self, settings: &ArchiveSettings, disk: FileSystem) -> Demand {
        let engine = self
            .search_engine
            .filter(|(engine, at)| engine.disk_bytes == disk.bytes && at.elapsed() < ENGINE_DEMAND_LIFETIME);
        Demand {
            observations_keep_free_bytes: engine.map_or(0, |(engine, _)| engine.keep_free_bytes),
            observations_growth_bytes: engine.map_or(0, |(engine, _)| engine.growth_bytes),
            ..settings.demand(disk)
        }
    }

    fn usage(&self) -> Usage {
        Usage::of(
            self.segments
                .values()
                .map(|segment| (segment.group, segment.disk_bytes())),
        )
    }

    /// Offers a deposit whose rule has no room to the next rule of its flow. Returns false when none is left, and it is lost.
    fn offer_to_next_rule(&mut self, deposit: Deposit) -> bool {
        let lost = self.backlog.push_for_next_rule(deposit);
        lost.map(|deposit| self.issue_receipts(deposit, false)).is_none()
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
        state.backlog.extend(deposits);
        while let Some(dropped) = state.backlog.pop_excess() {
            let is_minor_context = dropped.terms.rule == ArchiveRule::MINOR_CONTEXT;
            if !state.offer_to_next_rule(dropped) && !is_minor_context {
                state.overflowed_at = Some(Instant::now());
            }
        }
        self.changed.notify_all();
    }

    /// Reports for a while that an event got no context, because too many were waiting to be stored.
    pub fn note_dropped_context(&self) {
        self.state.lock().context_dropped_at = Some(Instant::now());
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

    /// Puts the search engine into the plan, if it has the same disk.
    pub fn share_disk(&self, engine: ShareDisk) {
        self.state.lock().search_engine = Some((engine, Instant::now()));
    }

    /// The present plan of its disk.
    #[must_use]
    pub fn plan(&self) -> Option<Plan> {
        self.state.lock().plan
    }

    /// The bytes that wait for the disk.
    #[must_use]
    pub fn backlog_bytes(&self) -> usize {
        self.state.lock().backlog.bytes()
    }

    /// The rules of a tap that have lost events from this time on to eviction, each with the time of the newest.
    #[must_use]
    pub fn evicted_since(&self, tap: TapKey, ns: u64) -> HashMap<ArchiveRule, u64> {
        let state = self.state.lock();
        let own = state
            .evicted_until_ns
            .iter()
            .filter(|(key, until_ns)| key.0 == tap && **until_ns > ns);
        own.map(|(key, until_ns)| (key.1, *until_ns)).collect()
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
        let dropped = state
            .context_dropped_at
            .filter(|at| at.elapsed() < OVERFLOW_SHOWN_FOR);
        let dropped = dropped.map(|_| "too many alerts wait for their context, so some contexts were not stored; mute the noisiest rule".into());
        let key_ids = own().filter_map(|segment| segment.file.name.key_id);
        let key = self.settings.key.problem(&self.settings.directory, key_ids);
        let unreadable = own()
            .filter(|segment| !segment.is_readable && !segment.file.lacks_key())
            .count();
        let unreadable = (unreadable > 0).then(|| {
            format!(
                "{unreadable} files in {directory} cannot be read; check the disk, and restart trawl-captured"
            )
        });
        let mut damaged = [tap, tap.urgent()]
            .into_iter()
            .filter_map(|key| state.damaged_resume_states.get(&key));
        let forgotten = (key.is_none() && damaged.any(|at| at.elapsed() < DAMAGE_SHOWN_FOR)).then(|| {
            format!("a .resume file in {directory} was damaged, so the flows and contexts that were open at the last stop end there; check the disk")
        });
        let unlisted = state
            .saved_damaged_at
            .filter(|at| at.elapsed() < DAMAGE_SHOWN_FOR);
        let unlisted = unlisted.map(|_| {
            format!(
                "archive.json in {directory} was damaged, so earlier losses are not listed; check the disk"
            )
        });
        let cause = if key.is_some() {
            ArchiveCause::KeyMissing
        } else if stalled.is_some() || unreadable.is_some() {
            ArchiveCause::Unreadable
        } else {
            ArchiveCause::Other
        };
        let problem = [
            key,
            stalled.or(overflowed),
            unreadable,
            state.problem.clone(),
            dropped,
            forgotten,
            unlisted,
        ]
        .into_iter()
        .flatten()
        .reduce(|all, next| all + "; " + &next);
        ArchiveStatus {
            is_open: state.is_open,
            is_off: matches!(self.settings.size, DiskSpace::Bytes(0) | DiskSpace::Percent(0)),
            bytes: state.bytes(),
            budget_bytes: state.budget_bytes,
            index_bytes: state.segments.values().map(|segment| segment.memory_bytes).sum(),
            events: own().map(|segment| segment.events()).sum(),
            oldest_ns: own()
                .filter(|segment| segment.events() > 0)
                .map(|segment| segment.file.period().start)
                .min(),
            expected_reach_seconds: own()
                .map(|segment| segment.group.retention_seconds)
                .max()
                .and_then(|seconds| {
                    state
                        .rate
                        .reach(state.plan?.archive_limit_bytes, Duration::from_secs(seconds))
                })
                .map(|reach| reach.as_secs()),
            capture_reserve: state.capture_reserve,
            is_encrypted: true,
            cipher_cpu_ns: None,
            losses: state.saved.losses.of(tap),
            problem_cause: problem.is_some().then_some(cause),
            problem,
        }
    }
}
