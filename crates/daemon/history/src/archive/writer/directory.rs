//! Keeps the state in memory and the directory alike: opens the directory, deletes files, and saves the state.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use trawl_control::ArchiveLossCause;

use super::Writer;
use super::space::SEAL_BYTES;
use crate::Directory;
use crate::archive::clock::RetentionClock;
use crate::archive::flow_part::EVENT_REACH_NS;
use crate::archive::group::Group;
use crate::archive::losses::EventRange;
use crate::archive::segment::{FlowSegment, events_in};
use crate::archive::state_file::SavedState;
use crate::file_system::remove_if_present;
use crate::segment::SegmentName;

/// Seconds between two searches for files that another program has deleted or truncated.
const CHECK_INTERVAL: u64 = 60;
const SAVE_INTERVAL: u64 = 600;
/// Segments that are sealed after one search. New flows wait meanwhile.
const MAX_SEALED: usize = 32;

/// False for a file that is known to be deleted or truncated.
pub(super) fn has_its_length(segment: &FlowSegment) -> bool {
    match segment.file.path.metadata() {
        Ok(found) => found.len() >= segment.file.bytes,
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    }
}

impl Writer {
    /// Locks and reads the directory as soon as it exists.
    pub(super) fn open(&mut self, creates: bool, wall: Duration) -> io::Result<()> {
        let archive = Arc::clone(&self.archive);
        let path = &archive.settings.directory;
        if self
            .lock
            .take_if(|lock| lock.metadata().is_ok_and(|found| found.nlink() == 0))
            .is_some()
        {
            self.check_files();
        }
        if self.lock.is_none() && (creates || path.try_exists()?) {
            archive.state.lock().is_open = false;
            Directory::create(path)?;
            let lock = File::open(path)?;
            lock.try_lock()
                .map_err(|_| io::Error::other("another trawl-captured keeps its archive there"))?;
            archive.state.lock().problem = None;
            self.recover(wall)?;
            (self.lock, self.saved) = (Some(lock), None);
        }
        archive.state.lock().is_open = true;
        Ok(())
    }

    fn recover(&mut self, wall: Duration) -> io::Result<()> {
        let path = &self.archive.settings.directory;
        let (saved, mut groups) = (SavedState::read(path)?, Vec::new());
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            groups.extend(
                entry
                    .file_name()
                    .to_str()
                    .and_then(Group::parse)
                    .filter(|_| entry.path().is_dir()),
            );
        }
        if let Some(mut saved) = saved {
            saved.clock.resume(wall);
            self.archive.state.lock().saved = saved;
        } else if let Some(newest) = groups.iter().map(|group| group.begun_at()).max() {
            tracing::warn!(directory = %path.display(), "archive.json is missing or damaged; flows may expire late, and earlier losses are not listed");
            // A kill can come between the first segment and the first save, so only a file that exists is damaged.
            let damaged_at = SavedState::exists(path).then(Instant::now);
            let mut state = self.archive.state.lock();
            (state.saved.clock, state.saved_damaged_at) = (RetentionClock::new(newest, wall), damaged_at);
        }
        for group in groups {
            let names = SegmentName::list(&path.join(group.to_string())).unwrap_or_else(|error| {
                tracing::error!(%group, %error, "cannot read a directory of the archive; its flows will not expire");
                let events = EventRange { period: 0..wall.as_nanos() as u64, count: 0 };
                self.note_damage(group, events);
                Vec::new()
            });
            for name in names {
                let segment = self.load(group, name);
                if segment.is_readable && segment.file.bytes == 0 {
                    self.remove_empty(&segment, wall);
                }
                self.next_sequence = self.next_sequence.max(name.sequence + 1);
            }
        }
        let written_sequence = self.archive.state.lock().saved.written_sequence;
        self.next_sequence = self.next_sequence.max(written_sequence);
        self.load_resume_states()
    }

    /// Deletes an empty file. It is damage, unless the last daemon ended between its creation and its first block.
    fn remove_empty(&self, segment: &FlowSegment, wall: Duration) {
        if segment.file.sequence() < self.archive.state.lock().saved.written_sequence {
            tracing::warn!(file = %segment.file.path.display(), "a segment has lost its content");
            let age = Duration::from_secs(self.now().saturating_sub(segment.group.begun_at()));
            let from_ns = (wall.saturating_sub(age).as_nanos() as u64).saturating_sub(EVENT_REACH_NS);
            let until_ns = from_ns + EVENT_REACH_NS + segment.group.span_ns();
            let period = from_ns..until_ns.min(wall.as_nanos() as u64);
            self.note_damage(segment.group, EventRange { period, count: 0 });
        }
        let _ = self.delete(segment);
    }

    /// Reads the files of a key that has appeared or returned.
    pub(super) fn retry_without_key(&mut self) -> io::Result<()> {
        let keys = self.archive.settings.key.for_reading();
        let key_ids = Vec::from_iter(keys.iter().map(crate::EncryptionKey::id));
        if self.key_ids == key_ids {
            return Ok(());
        }
        self.key_ids = key_ids;
        for segment in self.segments_where(|segment| {
            segment.file.lacks_key() && segment.file.name.key_among(&keys).is_some()
        }) {
            self.load(segment.group, segment.file.name);
        }
        self.load_resume_states()
    }

    fn load(&self, group: Group, name: SegmentName) -> Arc<FlowSegment> {
        let settings = &self.archive.settings;
        let (segment, damage) =
            FlowSegment::load(&settings.directory, group, name, &settings.key.for_reading());
        for events in damage {
            self.note_damage(group, events);
        }
        self.publish(segment)
    }

    fn note_damage(&self, group: Group, events: EventRange) {
        let losses = &mut self.archive.state.lock().saved.losses;
        losses.add(group, ArchiveLossCause::Damaged, events);
    }

    pub(super) fn segments_where(&self, is_wanted: impl Fn(&FlowSegment) -> bool) -> Vec<Arc<FlowSegment>> {
        self.archive
            .state
            .lock()
            .segments
            .values()
            .filter(|segment| is_wanted(segment))
            .cloned()
            .collect()
    }

    /// Reports the files that were deleted or truncated, and keeps what is left of them.
    fn check_files(&self) {
        let segments = self.segments_where(|_| true);
        for segment in segments.iter().filter(|segment| !has_its_length(segment)) {
            let mut events = events_in(&segment.file.summary.contents);
            self.archive.state.lock().segments.remove(&segment.file.name);
            if segment.file.path.exists() {
                events.count = events
                    .count
                    .saturating_sub(self.load(segment.group, segment.file.name).events());
            }
            self.note_damage(segment.group, events);
        }
    }

    /// Deletes the segments whose deadline has passed. Returns the first error.
    pub(super) fn expire(&mut self) -> io::Result<()> {
        let (now, mut result) = (self.now(), Ok(()));
        for segment in self.segments_where(|segment| segment.group.deadline <= now) {
            result = result.and(self.delete(&segment));
        }
        self.archive.state.lock().saved.losses.expire(now);
        if now.abs_diff(self.checked_at) >= CHECK_INTERVAL {
            self.checked_at = now;
            self.check_files();
            self.seal_finished(now);
        }
        result
    }

    /// Seals open segments that no further flow will go to, because a start reads every block of an open one.
    fn seal_finished(&self, now: u64) {
        let finished = self.segments_where(|segment| {
            segment.is_open() && segment.group.deadline < now + segment.group.retention_seconds
        });
        for segment in finished.iter().take(MAX_SEALED) {
            // What is left on a full disk is for new flows.
            if self.available_bytes() < 2 * SEAL_BYTES {
                return;
            }
            self.release_room(0);
            self.publish(segment.sealed());
        }
    }

    pub(super) fn delete(&self, segment: &FlowSegment) -> io::Result<()> {
        // In this order, a reader does not take the missing file for damage.
        self.archive.state.lock().segments.remove(&segment.file.name);
        remove_if_present(&segment.file.path).inspect_err(|_| drop(self.publish(segment.clone())))?;
        // Fails until the last segment of the group is gone.
        let _ = segment.file.path.parent().map(fs::remove_dir);
        Ok(())
    }

    /// Writes the state file if that is due. An archive that has nothing needs none.
    pub(super) fn save(&mut self) -> io::Result<()> {
        let state = self.archive.state.lock();
        let is_current = |saved: &SavedState| {
            (&saved.losses, saved.written_sequence) == (&state.saved.losses, state.saved.written_sequence)
                && saved.clock.now() + SAVE_INTERVAL > state.saved.clock.now()
        };
        if self.lock.is_none() || self.next_sequence == 0 || self.saved.as_ref().is_some_and(is_current) {
            return Ok(());
        }
        let current = state.saved.clone();
        drop(state);
        self.release_room(0);
        current.write(&self.archive.settings.directory)?;
        self.saved = Some(current);
        Ok(())
    }
}
