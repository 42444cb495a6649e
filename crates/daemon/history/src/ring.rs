//! The ring of one tap: its segments in memory, as writer and readers share them.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};
use std::{fs, io};

use parking_lot::{Condvar, Mutex, MutexGuard};
use trawl_clock::ClockFile;
use trawl_control::DiskHistoryStatus;

use crate::directory::{FLOW_STARTS_VERSION, FORMAT_VERSION, RingOwner, check_version};
use crate::encryption::EncryptionKey;
use crate::flow_ring::GaveWay;
use crate::outages::Outages;
use crate::segment::{Segment, SegmentName};
use crate::snapshot::Snapshot;
use crate::{ArchiveKey, DAMAGE_SHOWN_FOR, SECOND_NS};

/// A writer writes a block every second. A writer that has written no block for this time is not recording.
const STALL_NS: u64 = 10 * SECOND_NS;
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(2);

/// The limits of each ring.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Disk space, at least [`Settings::MIN_BYTES`].
    pub bytes: u64,
    /// Segments are deleted when their newest packet is this old.
    pub max_age: Duration,
    /// The ring does not grow while its file system has less room.
    pub keep_free_bytes: u64,
    /// Limit for writing, in bytes per second.
    pub max_rate: Option<u64>,
    /// Limit for the writer, in percent of one CPU.
    pub max_cpu_percent: u32,
    /// Bytes that are stored of each flow.
    pub cut_off_bytes: Option<u64>,
    /// Whether TLS, QUIC and SSH are cut soon after their handshake.
    pub cut_encrypted: bool,
    pub key: ArchiveKey,
    /// A key that a reboot forgets, so files of an unknown key are no problem. A ring of all frames is written with it.
    pub volatile_key: Option<EncryptionKey>,
    /// Present for a ring that continues the flow history.
    pub flow_starts: Option<FlowStartLimits>,
}

#[derive(Clone, Copy, Debug)]
pub struct FlowStartLimits {
    /// The bytes that may be written a day, on average.
    pub daily_bytes: u64,
}

/// When the present writer of a ring began.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriterStart {
    pub at: Instant,
    /// The writer stores nothing from before this time.
    pub from_ns: u64,
}

impl Settings {
    /// Sixteen segments, each large enough for the largest block.
    pub const MIN_BYTES: u64 = 64 << 20;

    /// The smallest ring that stores every frame for a day, and has no other limit.
    #[must_use]
    pub fn smallest(key: ArchiveKey) -> Self {
        Self {
            bytes: Self::MIN_BYTES,
            max_age: Duration::from_secs(86_400),
            keep_free_bytes: 0,
            max_rate: None,
            max_cpu_percent: 100,
            cut_off_bytes: None,
            cut_encrypted: false,
            key,
            volatile_key: None,
            flow_starts: None,
        }
    }

    /// Whether every frame is stored.
    #[must_use]
    pub fn stores_everything(&self) -> bool {
        self.cut_off_bytes.is_none() && !self.cut_encrypted && self.flow_starts.is_none()
    }

    pub(crate) fn key_for_writing(&self) -> io::Result<EncryptionKey> {
        let volatile = self.volatile_key.clone().filter(|_| self.flow_starts.is_none());
        volatile.map_or_else(|| self.key.for_writing(), Ok)
    }

    fn keys(&self) -> Vec<EncryptionKey> {
        self.key
            .for_reading()
            .into_iter()
            .chain(self.volatile_key.clone())
            .collect()
    }

    /// The ring gives up one segment at a time, so there are at least sixteen.
    pub(crate) fn segment_bytes(&self) -> u64 {
        (self.bytes >> 24).clamp(4, 256) << 20
    }

    /// Up to one block of each segment stays unused. With its padding, a block fits into the huge page of a reader.
    pub(crate) fn block_bytes(&self) -> usize {
        // A search for one flow reads whole blocks.
        let most = if self.flow_starts.is_some() {
            512 << 10
        } else {
            1920 << 10
        };
        (self.segment_bytes() / 16).min(most) as usize
    }
}

/// The history of one tap.
#[derive(Debug)]
pub struct DiskRing {
    pub(crate) directory: PathBuf,
    /// `None` while the file of the owner is damaged, until the tap is attached again.
    pub(crate) owner: Mutex<Option<RingOwner>>,
    pub(crate) settings: Settings,
    /// Never locked during I/O.
    pub(crate) state: Mutex<State>,
    pub(crate) changed: Condvar,
    /// Locked while files are changed: by a writer, for all its life.
    pub(crate) files: Mutex<()>,
    clock: Mutex<ClockFile>,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    /// Oldest first.
    pub segments: VecDeque<Arc<Segment>>,
    pub next_sequence: u64,
    /// The most that the segments have taken.
    pub peak_bytes: u64,
    /// Replaces [`Settings::keep_free_bytes`], once the plan of the disk has set it.
    pub keep_free_bytes: Option<u64>,
    pub is_recovered: bool,
    /// When the tap was last attached. The writer begins a moment later.
    pub attached_at: Option<Instant>,
    pub writer: Option<WriterStart>,
    pub packets: u64,
    pub lost: u64,
    pub cut_off: u64,
    pub encrypted: u64,
    pub write_problem: Option<String>,
    pub space_problem: Option<String>,
    pub outages: Outages,
    /// Whether a segment has given way before its age.
    pub has_evicted: bool,
    pub gave_way: GaveWay,
    /// When frames of the flow history last left the memory before they were written.
    pub overrun_ns: Option<u64>,
    /// When a start or a reader last found a damaged file.
    damaged_at: Option<Instant>,
}

impl State {
    /// The end of the block that was written last.
    fn until_ns(&self) -> Option<u64> {
        let newest = self.segments.iter().rfind(|segment| !segment.is_empty());
        newest.map(|segment| segment.period().end)
    }

    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }

    /// Frees the indexes of the oldest sealed segments, so that the others take at most `max_bytes`.
    pub fn limit_cached_indexes(&mut self, max_bytes: u64) {
        let mut bytes = 0;
        let newest_first = self.segments.iter_mut().rev();
        for segment in newest_first.filter(|segment| segment.is_sealed && segment.index.is_some()) {
            bytes += segment.index_bytes();
            if bytes > max_bytes {
                *segment = Arc::new(Segment::clone(segment).without_index());
            }
        }
    }
}

impl DiskRing {
    /// Touches no file, so that a disk that hangs does not keep an interface from being attached.
    pub(crate) fn new(directory: PathBuf, settings: Settings) -> Self {
        Self {
            clock: Mutex::new(ClockFile::new(&directory)),
            directory,
            owner: Mutex::default(),
            settings,
            state: Mutex::default(),
            changed: Condvar::new(),
            files: Mutex::default(),
        }
    }

    /// The segments as they are now.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        Self::snapshot_of(&self.state.lock())
    }

    fn snapshot_of(state: &State) -> Snapshot {
        let segments = state.segments.iter().filter(|segment| !segment.is_empty());
        Snapshot {
            segments: segments.cloned().collect(),
        }
    }

    /// Reads the files of an earlier process, unless a writer does. Blocks.
    pub fn recover_without_writer(&self) {
        if let Some(files) = self.files.try_lock() {
            // The next writer tries again, and reports the error.
            let _ = self.recover(&files);
        }
    }

    /// The segments, with those of an earlier process. Blocks until these are read.
    #[must_use]
    pub fn recovered_snapshot(&self) -> Snapshot {
        if !self.state.lock().is_recovered {
            self.recover_without_writer();
            let is_pending = |state: &mut State| {
                !state.is_recovered && state.writer.is_some() && state.write_problem.is_none()
            };
            self.changed
                .wait_while_for(&mut self.state.lock(), is_pending, RECOVERY_TIMEOUT);
        }
        self.snapshot()
    }

    /// The time before which the writer adds nothing more. `None` without a writer.
    #[must_use]
    pub fn written_until_ns(&self) -> Option<u64> {
        let state = self.state.lock();
        state
            .writer
            .map(|writer| state.until_ns().unwrap_or(0).max(writer.from_ns))
    }

    /// Waits until the files of an earlier process were read, at most for `timeout`.
    pub fn wait_for_recovery(&self, timeout: Duration) {
        self.changed
            .wait_while_for(&mut self.state.lock(), |state| !state.is_recovered, timeout);
    }

    /// Waits until the writer has written everything up to a time or has ended. Returns false after `timeout`.
    pub fn wait_for(&self, until_ns: u64, timeout: Duration) -> bool {
        let is_behind = |state: &mut State| state.writer.is_some() && state.until_ns() < Some(until_ns);
        let mut state = self.state.lock();
        let waited = self.changed.wait_while_for(&mut state, is_behind, timeout);
        !waited.timed_out()
    }

    /// Whether a [`crate::Writer`] of this ring exists.
    #[must_use]
    pub fn has_writer(&self) -> bool {
        self.state.lock().writer.is_some()
    }

    /// Whether the disk has taken a block in the last seconds.
    #[must_use]
    pub fn is_healthy(&self, now_ns: u64) -> bool {
        let state = self.state.lock();
        let is_fresh = state
            .until_ns()
            .is_some_and(|until| now_ns.abs_diff(until) < 3 * SECOND_NS);
        is_fresh && state.write_problem.is_none()
    }

    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Whether the writer is at work, and has not reached this time yet.
    #[must_use]
    pub fn is_about_to_cover(&self, ns: u64, now_ns: u64) -> bool {
        let status = self.status(now_ns);
        status.is_recording && status.recorded.is_some_and(|recorded| recorded.until_ns <= ns)
    }

    #[must_use]
    pub fn status(&self, now_ns: u64) -> DiskHistoryStatus {
        let state = self.state.lock();
        let snapshot = Self::snapshot_of(&state);
        let is_fresh = snapshot
            .until_ns()
            .is_some_and(|until| now_ns.abs_diff(until) < STALL_NS);
        let is_starting = state
            .writer
            .map(|writer| writer.at)
            .or(state.attached_at)
            .is_some_and(|since| since.elapsed() < Duration::from_nanos(STALL_NS));
        let stalled = (!is_fresh && !is_starting).then(|| {
            let seconds = STALL_NS / SECOND_NS;
            format!(
                "its newest packets are more than {seconds} s old: the link is down, the disk of {} is slow or hangs, or the limit for rate or CPU is too low", self.directory.display())
        });
        let damaged = state.damaged_at.filter(|at| at.elapsed() < DAMAGE_SHOWN_FOR);
        let damaged = damaged.map(|_| {
            let directory = self.directory.display();
            format!("a file in {directory} is damaged, so some packets are lost; check the disk")
        });
        DiskHistoryStatus {
            bytes: state.bytes(),
            budget_bytes: self.settings.bytes,
            index_bytes: state.segments.iter().map(|segment| segment.index_bytes()).sum(),
            expected_reach_seconds: self.expected_reach(&state).map(|reach| reach.as_secs()),
            recorded: snapshot.recorded(),
            is_recording: is_fresh && state.writer.is_some(),
            packets: state.packets,
            lost: state.lost,
            cut_off: state.cut_off,
            cut_off_bytes: self.settings.cut_off_bytes,
            encrypted: self.settings.cut_encrypted.then_some(state.encrypted),
            problem: state
                .write_problem
                .clone()
                .or(stalled)
                .or(damaged)
                .or(state.space_problem.clone()),
        }
    }

    /// Puts the damage that a start or a reader has met into the status.
    pub fn note_damage(&self) {
        self.state.lock().damaged_at = Some(Instant::now());
    }

    /// Why the key cannot be read, or how many segments have another one.
    #[must_use]
    pub fn key_problem(&self) -> Option<String> {
        let state = self.state.lock();
        let key_ids = state.segments.iter().filter_map(|segment| segment.name.key_id);
        let problem = self.settings.key.problem(&self.directory, key_ids);
        problem.filter(|_| self.settings.volatile_key.is_none())
    }

    /// By the rate at which its segments were written. A ring that has evicted has all the room that it gets.
    fn expected_reach(&self, state: &State) -> Option<Duration> {
        let written = state.segments.iter().map(|segment| segment.summary.end).sum();
        let readable = state.segments.iter().filter(|segment| !segment.is_empty());
        let periods = readable.map(|segment| segment.period());
        let window = Duration::from_nanos(
            periods
                .map(|period| period.end.saturating_sub(period.start))
                .sum(),
        );
        let limit_bytes = if state.has_evicted {
            state.bytes()
        } else {
            self.settings.bytes
        };
        trawl_disk::expected_reach(limit_bytes, written, window, self.settings.max_age)
    }

    /// Reads the files of an earlier process, once, and seals the segment that it was writing.
    pub(crate) fn recover(&self, _files: &MutexGuard<'_, ()>) -> io::Result<()> {
        if self.state.lock().is_recovered {
            return Ok(());
        }
        self.create_directory()?;
        self.load_outages();
        let (names, keys) = (SegmentName::list(&self.directory)?, self.settings.keys());
        let load = |name: &SegmentName| match name.is_planted_among(&names) {
            true => Some(Segment::unreadable(&self.directory, *name, &keys)),
            false => self.load(*name, &keys, Some(name) == names.last()),
        };
        let segments = names.iter().filter_map(load).map(Arc::new).collect();
        let mut state = self.state.lock();
        state.next_sequence = names.last().map_or(0, |newest| newest.sequence + 1);
        (state.segments, state.is_recovered) = (segments, true);
        self.changed.notify_all();
        Ok(())
    }

    /// Reads and seals a segment, or deletes it if it is empty. Unless a writer `may_have_left_it_open`, both are damage.
    fn load(
        &self,
        name: SegmentName,
        keys: &[EncryptionKey],
        may_have_left_it_open: bool,
    ) -> Option<Segment> {
        let loaded = Segment::load(&self.directory, name, keys);
        // A segment without encryption cannot be sealed, so it stays as its writer left it.
        let is_cut = |segment: &&Segment| segment.is_empty() || (!segment.is_sealed && name.key_id.is_some());
        if let Some(cut) = loaded.iter().find(is_cut).filter(|_| !may_have_left_it_open) {
            tracing::warn!(file = %cut.path.display(), "a segment has lost its end");
            self.note_damage();
        }
        match loaded {
            Ok(segment) if segment.is_empty() => {
                let _ = fs::remove_file(segment.path);
                None
            }
            Ok(segment) => Some(sealed(segment)),
            // The error may have passed at the next start.
            Err(error) => {
                let segment = Segment::unreadable(&self.directory, name, keys);
                if !segment.lacks_key() {
                    tracing::warn!(file = %segment.path.display(), %error, "cannot read a segment");
                    self.note_damage();
                }
                Some(segment)
            }
        }
    }

    /// Reads the segments whose key has returned, and forgets those without a key whose files were deleted.
    fn retry_without_key(&self) {
        let mut waiting = self.state.lock().segments.clone();
        waiting.retain(|segment| segment.lacks_key());
        let keys = self.settings.keys();
        for old in waiting {
            let loaded = match old.path.try_exists() {
                Ok(false) => None,
                _ if old.name.key_among(&keys).is_some() => self.load(old.name, &keys, true),
                _ => continue,
            };
            let segments = &mut self.state.lock().segments;
            let place = segments.iter().position(|segment| segment.name == old.name);
            match (place, loaded) {
                (Some(place), Some(loaded)) => segments[place] = Arc::new(loaded),
                (Some(place), None) => drop(segments.remove(place)),
                (None, _) => {}
            }
        }
    }

    /// Fails for a ring of an unknown format version, and so keeps recovery, expiry and writers from its files.
    pub(crate) fn create_directory(&self) -> io::Result<()> {
        let version = match self.settings.flow_starts {
            Some(_) => FLOW_STARTS_VERSION,
            None => FORMAT_VERSION,
        };
        check_version(&self.directory, version)?;
        let owner = self.owner.lock().clone();
        owner.map_or(Ok(()), |owner| owner.write(&self.directory, version))
    }

    /// Forgets the segments whose files were deleted by others.
    pub(crate) fn forget_deleted(&self) {
        let mut deleted = self.snapshot().segments;
        deleted.retain(|segment| !segment.path.exists());
        self.state
            .lock()
            .segments
            .retain(|segment| deleted.iter().all(|gone| gone.name != segment.name));
    }

    /// Deletes the segments that are too old, except the newest `kept` ones.
    pub(crate) fn expire(&self, _files: &MutexGuard<'_, ()>, now_ns: u64, kept: usize) {
        self.retry_without_key();
        let limit_ns = now_ns.saturating_sub(self.settings.max_age.as_nanos() as u64);
        let time = |ns| UNIX_EPOCH + Duration::from_nanos(ns);
        let clock = self.clock.lock().advance(time(now_ns)).clone();
        let is_expired = |segment: &Arc<Segment>| {
            let end_ns = segment.period().end;
            Duration::from_nanos(limit_ns.saturating_sub(end_ns)) > clock.skipped_since(time(end_ns))
        };
        let mut state = self.state.lock();
        let candidates = state.segments.len().saturating_sub(kept);
        let expired: Vec<_> = state
            .segments
            .range(..candidates)
            .filter(|s| is_expired(s))
            .cloned()
            .collect();
        state
            .segments
            .retain(|segment| !expired.iter().any(|old| Arc::ptr_eq(old, segment)));
        drop(state);
        for segment in expired {
            let _ = fs::remove_file(&segment.path);
        }
        self.evict_for_reserve(kept);
    }
}

/// A segment that cannot be sealed, as one without encryption, keeps its index in memory.
fn sealed(segment: Segment) -> Segment {
    if segment.is_sealed {
        return segment;
    }
    let file = segment.open(true);
    file.and_then(|file| segment.seal(&file))
        .map_or(segment, Segment::without_index)
}
