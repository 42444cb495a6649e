//! Follows a changing set of files that another program writes, rotates and deletes.
//!
//! A [`Tailer`](crate::Tailer) deletes what it has read, so it knows few files. Here, thousands of old logs may stay, and any of
//! them may be written again. So every file keeps its cursor, and only those that were written last stay open.

mod moved;
mod rotated;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use crate::log_file::{Cursor, Line, LogFile, MAX_LINE_BYTES};
use crate::tailer::MAX_OPEN_FILES;
pub use moved::Move;
use rotated::Rotated;
pub use rotated::{Generation, Loss};

/// How long after its last line a deleted file is read, if a new file with its name was written.
const REPLACED_TIMEOUT: Duration = Duration::from_secs(60);
/// The same if only another file of the set was written later: its writer may never have noticed.
const DELETED_TIMEOUT: Duration = Duration::from_secs(3600);
/// Most cursors that are remembered of files that have left the set.
const MAX_SPARE_CURSORS: usize = 1024;
/// So many of these are saved although their files were finished.
const MAX_SAVED_FINISHED: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FileId {
    device: u64,
    inode: u64,
}

impl FileId {
    fn of(metadata: &Metadata) -> Self {
        Self {
            device: metadata.dev(),
            inode: metadata.ino(),
        }
    }
}

/// Changes whenever a file is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Version {
    modified: SystemTime,
    length: u64,
}

impl Version {
    fn of(metadata: &Metadata) -> Self {
        Self {
            modified: metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH),
            length: metadata.len(),
        }
    }
}

/// A file of a [`FileSet`].
pub struct Member {
    /// The name under which it was last found.
    pub path: PathBuf,
    /// Whether the last update has named it. If not, it was renamed or deleted.
    pub is_listed: bool,
    pub is_deleted: bool,
    version: Version,
    /// The version that was read to its end.
    read: Option<Version>,
    cursor: Cursor,
    /// Whether its log has a later file.
    is_superseded: bool,
    /// It is the copy of another member, and its cursor began where the cursor of that one was.
    is_copy: bool,
    file: Option<LogFile>,
    error: Option<String>,
}

impl Member {
    fn new(path: PathBuf, metadata: &Metadata, cursor: Cursor) -> Self {
        Self {
            path,
            is_listed: true,
            is_deleted: false,
            version: Version::of(metadata),
            read: None,
            cursor,
            is_superseded: false,
            is_copy: false,
            file: None,
            error: None,
        }
    }

    pub fn modified(&self) -> SystemTime {
        self.version.modified
    }

    /// Why it could not be read the last time.
    pub fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    fn has_news(&self) -> bool {
        self.read != Some(self.version)
    }

    fn saved_cursor(&self) -> Cursor {
        Cursor {
            is_finished: self.is_superseded && !self.has_news(),
            ..self.cursor
        }
    }

    fn open(&mut self) -> io::Result<&mut LogFile> {
        let file = match self.file.take() {
            Some(file) => file,
            None => LogFile::open(&self.path, &[self.cursor])?,
        };
        if file.cursor.inode != self.cursor.inode {
            return Err(io::ErrorKind::NotFound.into());
        }
        Ok(self.file.insert(file))
    }

    /// Returns whether more may follow. `originals` are the cursors of the files of which this one may be a copy.
    fn read(
        &mut self,
        originals: &[Cursor],
        buffer: &mut [u8],
        on_line: impl FnMut(Line<'_>),
    ) -> io::Result<bool> {
        let (version, was_copy) = (self.version, self.is_copy);
        let file = self.open()?;
        let is_copy = was_copy || file.continue_original(originals)?;
        let before = file.cursor;
        // A copy that is still being made is shorter than its cursor, and would be taken for truncated.
        let is_behind = is_copy && version.length < before.offset;
        let has_more = !is_behind && file.read(buffer, on_line)?;
        self.cursor = file.cursor;
        self.is_copy = is_behind;
        self.read = (!has_more).then_some(version);
        Ok(has_more)
    }

    /// Keeps the error of `result`. A file that was renamed since it was listed is found again by the next update.
    fn note<T>(&mut self, result: io::Result<T>) -> Option<T> {
        let error = result.as_ref().err();
        self.error = error
            .filter(|error| error.kind() != io::ErrorKind::NotFound)
            .map(ToString::to_string);
        result.ok()
    }
}

/// Follows the files that the caller lists, and those that were renamed or deleted since. It never changes them.
pub struct FileSet {
    members: BTreeMap<FileId, Member>,
    /// Cursors of files that are not in the set.
    spare: Vec<Cursor>,
    rotated: Rotated,
    buffer: Vec<u8>,
}

impl FileSet {
    /// Continues at the `saved` cursors. Other files are read from their start, unless they were rotated before the cursors
    /// were taken. If the cursors do not tell that time, it is `saved_at`.
    pub fn new(mut saved: Vec<Cursor>, saved_at: SystemTime) -> Self {
        let read_until = saved
            .iter_mut()
            .filter_map(|cursor| cursor.read_until.take())
            .max();
        Self {
            members: BTreeMap::new(),
            spare: saved,
            rotated: Rotated::new(read_until.unwrap_or(saved_at)),
            buffer: vec![0; MAX_LINE_BYTES + 1],
        }
    }

    /// Takes the present names of the logs.
    pub fn update(&mut self, listed: impl IntoIterator<Item = PathBuf>) {
        self.members
            .values_mut()
            .for_each(|member| member.is_listed = false);
        for path in listed {
            let Ok(metadata) = fs::symlink_metadata(&path) else {
                continue;
            };
            let id = FileId::of(&metadata);
            if let Some(member) = self.members.get_mut(&id) {
                (member.path, member.is_listed, member.version) = (path, true, Version::of(&metadata));
            } else {
                let cursor = self.take_spare(id).unwrap_or(Cursor::start_of(id.inode));
                self.members.insert(id, Member::new(path, &metadata, cursor));
            }
        }
        self.members.retain(|_, member| {
            let stays = member.is_listed || member.file.is_some();
            self.spare.extend((!stays).then(|| member.saved_cursor()));
            stays
        });
        self.spare
            .drain(..self.spare.len().saturating_sub(MAX_SPARE_CURSORS));
    }

    fn take_spare(&mut self, id: FileId) -> Option<Cursor> {
        let index = self.spare.iter().rposition(|cursor| cursor.inode == id.inode)?;
        Some(self.spare.remove(index))
    }

    /// Takes the latest file of each log. The others are finished when they are read to their end.
    pub fn set_latest(&mut self, latest: fn(&Self) -> Vec<&Member>) {
        let inodes = Vec::from_iter(latest(self).iter().map(|member| member.cursor.inode));
        for member in self.members.values_mut() {
            member.is_superseded = !inodes.contains(&member.cursor.inode);
        }
    }

    /// Skips the lines of the files of which nothing was read yet, if `is_old` accepts the time of their last change.
    pub fn skip_unread(&mut self, is_old: impl Fn(SystemTime) -> bool) {
        let unread = |member: &&mut Member| member.cursor.offset == 0 && is_old(member.modified());
        for member in self.members.values_mut().filter(unread) {
            let skipped = member
                .open()
                .and_then(|file| file.skip_to_end().map(|()| file.cursor));
            member.cursor = member.note(skipped).unwrap_or(member.cursor);
            member.file = None;
        }
    }

    /// Opens the files that were written last, so that they are read even if they are renamed before the first read.
    pub fn open_latest(&mut self) {
        let mut members: Vec<_> = self.members.values_mut().collect();
        members.sort_by_key(|member| Reverse(member.modified()));
        for member in members.into_iter().take(MAX_OPEN_FILES) {
            let opened = member.open().map(drop);
            member.note(opened);
        }
    }

    /// Reads about a megabyte of each file that has changed, the oldest first. Returns whether more may be waiting.
    pub fn read(&mut self, now: SystemTime, on_line: impl FnMut(Line<'_>)) -> bool {
        self.read_up_to(u64::MAX, now, on_line)
    }

    /// Like [`Self::read`], but begins no further file once `bytes` are read.
    pub fn read_up_to(&mut self, mut bytes: u64, now: SystemTime, mut on_line: impl FnMut(Line<'_>)) -> bool {
        for member in self.members.values_mut() {
            if let Some(Ok(metadata)) = member.file.as_ref().map(LogFile::metadata) {
                (member.version, member.is_deleted) = (Version::of(&metadata), metadata.nlink() == 0);
            }
        }
        let changed = self.members.iter().filter(|(_, member)| member.has_news());
        let mut changed: Vec<_> = changed.map(|(id, member)| (member.modified(), *id)).collect();
        changed.sort_unstable();
        let mut has_more = false;
        for (_, id) in changed {
            if bytes == 0 {
                return true;
            }
            if self.members[&id].file.is_none() {
                self.make_room();
            }
            let originals = self.possible_originals(&self.members[&id]);
            if let Some(member) = self.members.get_mut(&id) {
                let before = member.cursor;
                let result = member.read(&originals, &mut self.buffer, &mut on_line);
                has_more |= member.note(result).unwrap_or(false);
                bytes = bytes.saturating_sub(member.cursor.offset.saturating_sub(before.offset));
                if member.cursor.offset < before.offset {
                    self.note_truncation(id, before);
                }
            }
        }
        has_more |= self.read_compressed(&mut on_line);
        self.close_deleted(now, on_line);
        has_more
    }

    /// The cursors of the other files, if nothing of `new` was read. logrotate's `copytruncate` makes it a copy of one.
    fn possible_originals(&self, new: &Member) -> Vec<Cursor> {
        if new.cursor.offset > 0 {
            return Vec::new();
        }
        let others = self.members.values().filter(|other| other.path != new.path);
        let cursors = others.map(|other| other.cursor);
        cursors.chain(self.spare.iter().copied()).collect()
    }

    /// At the limit of open files, closes the one that was written longest ago.
    fn make_room(&mut self) {
        let open = self.members.values_mut().filter(|member| member.file.is_some());
        let mut open: Vec<_> = open.collect();
        if open.len() >= MAX_OPEN_FILES {
            // A file that is not listed cannot be opened again, so it stays open until it is read.
            let closable = open
                .iter_mut()
                .filter(|member| member.is_listed || !member.has_news());
            if let Some(oldest) = closable.min_by_key(|member| member.modified()) {
                oldest.file = None;
            }
        }
    }

    /// Releases the disk space of the deleted files that their writer has probably closed.
    fn close_deleted(&mut self, now: SystemTime, mut on_line: impl FnMut(Line<'_>)) {
        let is_finished = |deleted: &Member| {
            let idle = now.duration_since(deleted.modified()).unwrap_or_default();
            // logrotate creates an empty successor, whether or not the writer ever opens it.
            let mut written = self
                .members()
                .filter(|member| member.is_listed && member.version.length > 0);
            written.any(|other| {
                (idle >= REPLACED_TIMEOUT && other.path == deleted.path)
                    || (idle >= DELETED_TIMEOUT && other.modified() >= deleted.modified())
            })
        };
        let finished: Vec<FileId> = (self.members.iter())
            .filter(|(_, member)| member.is_deleted && !member.has_news() && is_finished(member))
            .map(|(id, _)| *id)
            .collect();
        for id in finished {
            if let Some(mut file) = self.members.remove(&id).and_then(|member| member.file) {
                file.finish(&mut on_line);
                self.spare.push(file.cursor.detached(true));
            }
        }
    }

    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    /// Whether the file at `path` is followed, under whatever name.
    pub fn contains(&self, path: &Path) -> bool {
        fs::metadata(path).is_ok_and(|metadata| self.members.contains_key(&FileId::of(&metadata)))
    }

    /// Where a new set continues. Of the files that were not written `since` then, only the latest have their cursor here, so
    /// that it stays cheap to save them: the new set must [skip](Self::skip_unread) the others.
    pub fn cursors(&self, since: SystemTime) -> Vec<Cursor> {
        let since = since.min(self.read_until());
        let mut members: Vec<_> = self.members().collect();
        members.sort_by_key(|member| Reverse(member.modified()));
        let recent = members.partition_point(|member| member.modified() >= since);
        members.truncate(recent.max(MAX_OPEN_FILES));
        let (finished, unfinished): (Vec<Cursor>, _) =
            self.spare.iter().partition(|cursor| cursor.is_finished);
        let mut cursors = finished[finished.len().saturating_sub(MAX_SAVED_FINISHED)..].to_vec();
        cursors.extend(unfinished);
        cursors.extend(self.rotated.compressed.as_ref().map(|log| log.cursor));
        // Last, because of two cursors with one inode, the later one counts.
        cursors.extend(members.iter().map(|member| member.saved_cursor()));
        if let Some(first) = cursors.first_mut() {
            first.read_until = Some(self.read_until());
        }
        cursors
    }
}
