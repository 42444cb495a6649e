//! Follows a changing set of files that another program writes, rotates and deletes.
//!
//! A [`Tailer`](crate::Tailer) deletes what it has read, so it knows few files. Here, thousands of old logs may stay, and any of
//! them may be written again. So every file keeps its cursor, and only those that were written last stay open.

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

/// How long after its last line a deleted file is read, if a new file with its name was written.
const REPLACED_TIMEOUT: Duration = Duration::from_secs(60);
/// The same if only another file of the set was written later: its writer may never have noticed.
const DELETED_TIMEOUT: Duration = Duration::from_secs(3600);
/// Most cursors that are remembered of files that have left the set.
const MAX_SPARE_CURSORS: usize = 1024;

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
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
    before_truncation: Option<Cursor>,
    has_new_truncation: bool,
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
            before_truncation: None,
            has_new_truncation: false,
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
        if self.cursor.offset < before.offset {
            self.before_truncation = Some(before);
            self.has_new_truncation = true;
        }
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
    buffer: Vec<u8>,
}

impl FileSet {
    /// Continues at the `saved` cursors. Other files are read from their start.
    pub fn new(saved: Vec<Cursor>) -> Self {
        Self {
            members: BTreeMap::new(),
            spare: saved,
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
            self.spare.extend((!stays).then_some(member.cursor));
            stays
        });
        self.spare
            .drain(..self.spare.len().saturating_sub(MAX_SPARE_CURSORS));
    }

    fn take_spare(&mut self, id: FileId) -> Option<Cursor> {
        let index = self.spare.iter().rposition(|cursor| cursor.inode == id.inode)?;
        Some(self.spare.remove(index))
    }

    /// Also follows the file at `path` if a saved cursor belongs to it: it was renamed while nothing followed it.
    pub fn add_if_renamed(&mut self, path: PathBuf) {
        let Ok(metadata) = fs::symlink_metadata(&path) else {
            return;
        };
        let id = FileId::of(&metadata);
        let Some(cursor) = self.take_spare(id) else { return };
        let mut member = Member::new(path, &metadata, cursor);
        member.is_listed = false;
        if member
            .open()
            .is_ok_and(|file| file.was_truncated().is_ok_and(|is_other| !is_other))
        {
            self.members.insert(id, member);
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
    pub fn read(&mut self, now: SystemTime, mut on_line: impl FnMut(Line<'_>)) -> bool {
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
            if self.members[&id].file.is_none() {
                self.make_room();
            }
            let originals = self.possible_originals(&self.members[&id]);
            if let Some(member) = self.members.get_mut(&id) {
                let result = member.read(&originals, &mut self.buffer, &mut on_line);
                has_more |= member.note(result).unwrap_or(false);
            }
        }
        self.close_deleted(now, on_line);
        has_more
    }

    /// The files that were found truncated since the last call, each with its cursor before that.
    pub fn take_truncations(&mut self) -> Vec<(PathBuf, Cursor)> {
        let truncated = self.members.values_mut().filter_map(|member| {
            let cursor = member.before_truncation?;
            std::mem::take(&mut member.has_new_truncation).then(|| (member.path.clone(), cursor))
        });
        truncated.collect()
    }

    /// Reads the lines after the cursor of a truncated file, if `path` is a copy of that file and is not followed.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read_rest_of_copy(
        &mut self,
        path: &Path,
        original: Cursor,
        mut on_line: impl FnMut(Line<'_>),
    ) -> io::Result<()> {
        let mut copy = LogFile::open(path, &[])?;
        if !self.contains(path) && copy.continue_original(&[original])? && !copy.was_truncated()? {
            while copy.read(&mut self.buffer, &mut on_line)? {}
        }
        Ok(())
    }

    /// The cursors of the other files, if nothing of `new` was read. logrotate's `copytruncate` makes it a copy of one.
    fn possible_originals(&self, new: &Member) -> Vec<Cursor> {
        if new.cursor.offset > 0 {
            return Vec::new();
        }
        let others = self.members.values().filter(|other| other.path != new.path);
        others
            .flat_map(|other| [Some(other.cursor), other.before_truncation])
            .flatten()
            .collect()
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
        let mut members: Vec<_> = self.members().filter(|member| !member.is_deleted).collect();
        members.sort_by_key(|member| Reverse(member.modified()));
        let recent = members.partition_point(|member| member.modified() >= since);
        members.truncate(recent.max(MAX_OPEN_FILES));
        members.iter().map(|member| member.cursor).collect()
    }
}
