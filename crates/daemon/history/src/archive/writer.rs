//! The only thread that changes the files of the archive. The thread needs no orderly end: each start reads the open segments.

mod directory;
mod eviction;
mod resume_files;
mod space;

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use trawl_clock::ClockFile;
use trawl_control::ArchiveLossCause;

use super::group::Group;
use super::losses::EventRange;
use super::segment::{Block, FlowSegment};
use super::state_file::SavedState;
use super::{Archive, Deposit};
use crate::FileSystem;
use crate::encryption::random;
use crate::envelope::EnvelopeFile;
use crate::pages::Pages;
use crate::segment::{SUMMARY_BYTES, SegmentName};
use space::Space;

const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a failed write is reported.
const FAILURE_SECONDS: u64 = 60;

type MeasureDisk = dyn Fn(&Path) -> io::Result<FileSystem> + Send;

/// What became of the deposits of a turn.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WriteOutcome {
    Stored,
    NoRoom,
    Failed,
}

pub(super) struct Writer {
    pub measure_disk: Box<MeasureDisk>,
    archive: Arc<Archive>,
    /// The locked directory, once it exists.
    lock: Option<File>,
    next_sequence: u64,
    /// The IDs of the keys with which the files were read.
    key_ids: Vec<u64>,
    /// An archive that was never used stays empty.
    is_used: bool,
    /// The room that the archive has had. To use that room again is no growth.
    held_bytes: u64,
    /// The last eviction has freed nothing that the archive can use, as when root has filled the blocks that ext4 keeps for root.
    eviction_frees_nothing: bool,
    /// The bytes evicted for room that another program has taken, less the bytes stored since. The count fades with time.
    ceded_bytes: u64,
    /// What the state file has, unless a save is due.
    saved: Option<SavedState>,
    /// `checked_at` and `failure` have seconds of the retention clock.
    checked_at: u64,
    failure: Option<(u64, String)>,
    buffer: Pages,
    jumps: ClockFile,
    /// The time that those jumps have skipped.
    postponed: Duration,
}

impl Writer {
    pub fn new(archive: Arc<Archive>) -> Self {
        Self {
            jumps: ClockFile::new(&archive.settings.directory),
            postponed: Duration::MAX,
            archive,
            lock: None,
            next_sequence: 0,
            key_ids: Vec::new(),
            measure_disk: Box::new(FileSystem::of),
            is_used: false,
            held_bytes: 0,
            eviction_frees_nothing: false,
            ceded_bytes: 0,
            saved: None,
            checked_at: 0,
            failure: None,
            buffer: Pages::default(),
        }
    }

    pub fn run(mut self) {
        let mut last = Instant::now();
        while Arc::strong_count(&self.archive) > 1 {
            let now = Instant::now();
            self.step(
                now - std::mem::replace(&mut last, now),
                SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default(),
            );
            let mut state = self.archive.state.lock();
            if state.backlog.bytes() == 0 && !state.resume_states.values().any(|own| own.is_new) {
                self.archive.changed.wait_for(&mut state, IDLE_INTERVAL);
            }
        }
    }

    /// Deletes what has expired, and writes the deposits of one rule. `wall` is the node's clock.
    pub fn step(&mut self, passed: Duration, wall: Duration) {
        let archive = Arc::clone(&self.archive);
        let mut state = archive.state.lock();
        state.busy_since = Some(Instant::now());
        if state.saved.clock.advance(passed, wall, self.postponed) {
            self.saved = None;
        }
        state.rate.pass(passed);
        let deposits = state.backlog.take_turn();
        if !state.backlog.has_severe() {
            // A state is saved after the severe parts that it continues. It does not wait for a storm of others.
            for own in state.resume_states.values_mut() {
                own.is_due |= std::mem::take(&mut own.is_new);
            }
        }
        drop(state);

        let (outcome, problem) = self.work(&deposits, passed, wall).unwrap_or_else(|error| {
            let problem = format!("cannot use {}: {error}", archive.settings.directory.display());
            (WriteOutcome::Failed, Some(problem))
        });

        let mut state = archive.state.lock();
        for deposit in deposits {
            match outcome {
                WriteOutcome::NoRoom => drop(state.offer_to_next_rule(deposit)),
                _ => state.issue_receipts(deposit, outcome == WriteOutcome::Stored),
            }
        }
        (state.problem, state.busy_since) = (problem, None);
        archive.changed.notify_all();
    }

    /// Also returns the problem for the status.
    fn work(
        &mut self,
        deposits: &[Deposit],
        passed: Duration,
        wall: Duration,
    ) -> io::Result<(WriteOutcome, Option<String>)> {
        self.open(!deposits.is_empty(), wall)?;
        if self.lock.is_some() {
            self.retry_without_key()?;
            self.is_used = self.next_sequence > 0
                || !deposits.is_empty()
                || self.archive.settings.directory.join(trawl_clock::FILE).exists();
            self.postponed = match self.is_used {
                true => self.jumps.advance(SystemTime::UNIX_EPOCH + wall).skipped(),
                false => Duration::ZERO,
            };
        }
        let expired = self.expire();
        // The next start would take an unsaved step of the clock for downtime.
        let space = self.measure_space().inspect_err(|_| drop(self.save()))?;
        let faded = space.max_daily_ceded_bytes() as f64 * passed.as_secs_f64() / 86_400.0;
        self.ceded_bytes = self.ceded_bytes.saturating_sub(faded as u64);
        let (written, now) = (self.write(deposits, &space), self.now());
        let outcome = match &written {
            Ok(()) => WriteOutcome::Stored,
            Err(error) if error.kind() == io::ErrorKind::StorageFull => WriteOutcome::NoRoom,
            Err(_) => WriteOutcome::Failed,
        };
        // A full archive works as it should when it refuses contexts, or leaves a flow to another of its rules.
        let is_harmless =
            |deposit: &Deposit| deposit.terms.rule.is_context() || deposit.next_rule().is_some();
        let written = written.or_else(|error| match error.kind() {
            io::ErrorKind::StorageFull if deposits.iter().all(is_harmless) => Ok(()),
            _ => Err(error),
        });
        self.failure.take_if(|(at, _)| *at + FAILURE_SECONDS < now);
        if let Err(error) = written
            .and(expired)
            .and(self.save())
            .and(self.save_resume_states())
        {
            let problem = format!(
                "cannot write to {}: {error}",
                self.archive.settings.directory.display()
            );
            if self.failure.is_none() {
                tracing::warn!(problem, "the archive has a problem");
            }
            self.failure = Some((now, problem));
        }
        self.hold_room(&space);
        Ok((
            outcome,
            self.failure.clone().map(|(_, problem)| problem).or(space.problem),
        ))
    }

    fn now(&self) -> u64 {
        self.archive.state.lock().saved.clock.now()
    }

    /// Makes a new or changed segment known to readers.
    fn publish(&self, segment: FlowSegment) -> Arc<FlowSegment> {
        let (mut state, segment) = (self.archive.state.lock(), Arc::new(segment));
        state.segments.insert(segment.file.name, Arc::clone(&segment));
        state.busy_since = Some(Instant::now());
        segment
    }

    fn write(&mut self, deposits: &[Deposit], space: &Space) -> io::Result<()> {
        let Some(first) = deposits.first() else {
            return Ok(());
        };
        // Nothing is evicted for flows that cannot be written.
        self.archive.settings.key.for_writing()?;
        let expires_at = self
            .archive
            .state
            .lock()
            .saved
            .clock
            .expiry(first.terms.retention_seconds);
        let group = Group::new(first.tap, first.terms, expires_at);
        let mut parts = deposits
            .iter()
            .flat_map(|deposit| &deposit.parts)
            .map(|part| (expires_at, part))
            .peekable();
        let mut last_file = None;
        while let Some(block) = Block::fill(&mut parts, first.tap, &mut self.buffer)? {
            let bytes = block.bytes()?;
            self.make_room(group, bytes, space)
                .inspect_err(|_| self.note_refused_contexts(group, deposits))?;
            self.archive.state.lock().rate.add(bytes);
            last_file = Some(self.append(group, block, space)?);
            self.ceded_bytes = self.ceded_bytes.saturating_sub(bytes);
        }
        // The others were flushed when they were sealed.
        last_file.map_or(Ok(()), |file| file.file.sync_data())?;
        self.archive.state.lock().saved.written_sequence = self.next_sequence;
        Ok(())
    }

    /// Notes contexts that find no room as evicted, because no receipt tells of them.
    fn note_refused_contexts(&self, group: Group, deposits: &[Deposit]) {
        let parts = deposits.iter().flat_map(|deposit| &deposit.parts);
        for part in parts.filter(|_| group.rule.is_context()) {
            let period = part.event_ns..part.event_ns + 1;
            let losses = &mut self.archive.state.lock().saved.losses;
            losses.add(group, ArchiveLossCause::Evicted, EventRange { period, count: 0 });
        }
    }

    /// Writes a block, and returns its file, which is not flushed.
    fn append(&mut self, group: Group, block: Block, space: &Space) -> io::Result<EnvelopeFile> {
        self.release_room(block.bytes()?);
        let (segment, file) = self.segment_for(group, &block, space.segment_bytes())?;
        let longer = segment.append(&file, block, &mut self.buffer);
        if longer.is_err() && segment.file.is_empty() {
            // A later start would take the empty file for damage.
            let _ = self.delete(&segment);
        }
        self.publish(longer?);
        Ok(file)
    }

    /// The open segment of a group if it takes the block. Otherwise seals it, and begins the next.
    fn segment_for(
        &mut self,
        group: Group,
        block: &Block,
        max_bytes: u64,
    ) -> io::Result<(Arc<FlowSegment>, EnvelopeFile)> {
        let settings = &self.archive.settings;
        let key = settings.key.for_writing()?;
        let key_id = Some(key.id());
        let is_own = |segment: &&Arc<FlowSegment>| segment.is_open() && segment.group == group;
        let open = self.archive.state.lock().segments.values().rfind(is_own).cloned();
        if let Some(open) = open {
            if !directory::has_its_length(&open) {
                self.publish(open.closed());
            } else if open.file.name.key_id == key_id && open.has_room(block, max_bytes) {
                return open.file.open(true).map(|file| (open, file));
            } else {
                self.publish(open.sealed());
            }
        }
        let name = SegmentName {
            sequence: self.next_sequence,
            salt: u64::from_le_bytes(random()?),
            key_id,
        };
        self.next_sequence += 1;
        self.archive.state.lock().rate.add(SUMMARY_BYTES);
        let new = self.publish(FlowSegment::create(&settings.directory, group, name, key)?);
        new.file.open(true).map(|file| (new, file))
    }
}
