//! The only thread that changes the files of the archive. It needs no orderly end: each start reads the open segments.

mod directory;
mod resume_files;
mod space;

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use trawl_clock::ClockFile;
use trawl_control::ArchiveRule;

use super::group::Group;
use super::segment::{Block, FlowSegment};
use super::state_file::SavedState;
use super::{Archive, Deposit};
use crate::encryption::{EncryptionKey, random};
use crate::envelope::EnvelopeFile;
use crate::pages::Pages;
use crate::segment::SegmentName;

const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// For so many seconds a failed write is reported.
const FAILURE_SECONDS: u64 = 60;

pub(super) struct Writer {
    archive: Arc<Archive>,
    /// The locked directory, once it exists.
    lock: Option<File>,
    next_sequence: u64,
    /// The room that the archive has had. To use it again is no growth.
    peak_bytes: u64,
    /// What the state file has, unless it is due.
    saved: Option<SavedState>,
    /// These two have seconds of the retention clock.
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
            peak_bytes: 0,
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
        let deposits = state.backlog.take_turn();
        if state.backlog.bytes() == 0 {
            // A state is saved after the parts that it continues.
            for own in state.resume_states.values_mut() {
                own.is_due |= std::mem::take(&mut own.is_new);
            }
        }
        drop(state);

        let (is_stored, problem) = self.work(&deposits, wall).unwrap_or_else(|error| {
            (
                false,
                Some(format!(
                    "cannot use {}: {error}",
                    archive.settings.directory.display()
                )),
            )
        });

        let mut state = archive.state.lock();
        deposits
            .into_iter()
            .for_each(|deposit| state.issue_receipts(deposit, is_stored));
        (state.problem, state.busy_since) = (problem, None);
        archive.changed.notify_all();
    }

    /// Returns whether the deposits are on disk, and the problem for the status.
    fn work(&mut self, deposits: &[Deposit], wall: Duration) -> io::Result<(bool, Option<String>)> {
        self.open(!deposits.is_empty(), wall)?;
        if self.lock.is_some() {
            // An archive that was never used stays empty.
            let is_used = self.next_sequence > 0
                || !deposits.is_empty()
                || self.archive.settings.directory.join(trawl_clock::FILE).exists();
            self.postponed = match is_used {
                true => self.jumps.advance(SystemTime::UNIX_EPOCH + wall).skipped(),
                false => Duration::ZERO,
            };
        }
        let expired = self.expire();
        let space = self.measure_space().and_then(|space| {
            let key = self.archive.settings.key.as_ref();
            key.map(|_| space)
                .map_err(|problem| io::Error::other(problem.clone()))
        });
        // The next start would take an unsaved step of the clock for downtime.
        let space = space.inspect_err(|_| drop(self.save()))?;
        let written = self.write(deposits, space.limit_bytes);
        let (is_stored, now) = (written.is_ok(), self.now());
        let is_context = deposits
            .first()
            .is_some_and(|first| first.terms.rule == ArchiveRule::CONTEXT);
        // An archive that is full of flows has no room for contexts, and works as it should.
        let written = written.or_else(|error| match error.kind() {
            io::ErrorKind::StorageFull if is_context => Ok(()),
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
        Ok((
            is_stored,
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

    fn write(&mut self, deposits: &[Deposit], limit_bytes: u64) -> io::Result<()> {
        let Some(first) = deposits.first() else {
            return Ok(());
        };
        let expires_at = self
            .archive
            .state
            .lock()
            .saved
            .clock
            .expiry(first.terms.retention_seconds);
        let group = Group::new(first.tap, first.terms, expires_at);
        let (mut parts, mut last_file) = (deposits.iter().flat_map(|deposit| &deposit.parts), None);
        while let Some(block) = Block::fill(&mut parts, first.tap, expires_at)? {
            self.make_room(group, block.bytes()?, limit_bytes)?;
            let (segment, file) = self.segment_for(group, &block, space::segment_bytes(limit_bytes))?;
            let longer = segment.append(&file, block, &mut self.buffer)?;
            self.publish(longer);
            last_file = Some(file);
        }
        // The others were flushed when they were sealed.
        last_file.map_or(Ok(()), |file| file.file.sync_data())
    }

    /// The open segment of a rule if it takes the block. Otherwise seals it, and begins the next.
    fn segment_for(
        &mut self,
        group: Group,
        block: &Block,
        max_bytes: u64,
    ) -> io::Result<(Arc<FlowSegment>, EnvelopeFile)> {
        let settings = &self.archive.settings;
        let (key, key_id) = (settings.key(), settings.key().map(EncryptionKey::id));
        let is_own = |segment: &&Arc<FlowSegment>| {
            segment.is_open()
                && Group {
                    deadline: group.deadline,
                    ..segment.group
                } == group
        };
        let open = self.archive.state.lock().segments.values().rfind(is_own).cloned();
        if let Some(open) = open {
            if !directory::has_its_length(&open) {
                self.publish(open.closed());
            } else if open.group == group
                && open.file.name.key_id == key_id
                && open.has_room(block, max_bytes)
            {
                return open.open(true, key).map(|file| (open, file));
            } else {
                self.publish(open.sealed(key));
            }
        }
        let name = SegmentName {
            sequence: self.next_sequence,
            salt: u64::from_le_bytes(random()?),
            key_id,
        };
        self.next_sequence += 1;
        let new = self.publish(FlowSegment::create(&settings.directory, group, name)?);
        new.open(true, key).map(|file| (new, file))
    }
}
