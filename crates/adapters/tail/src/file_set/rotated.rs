//! Reads on in the files that a rotation has made of a log.
//!
//! A name does not identify such a file, and neither does an inode: logrotate shifts the names, copies and compresses the
//! content, and the file system reuses the inodes. So a cursor finds its file by the first bytes. A rotated file without a
//! cursor is read whole if it was written since the set last knew all files.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rustix::fs::{Mode, OFlags};
use trawl_decompress::Decompressor;

use super::moved::MAX_PAUSE;
use super::{FileId, FileSet, Member, Version};
use crate::compressed_log::CompressedLog;
use crate::log_file::{Cursor, HEAD_BYTES, Line};

/// A file that may be a rotated log.
pub struct Generation {
    pub path: PathBuf,
    /// Whether its name shows that it belongs to the set. If not, it is only read if a cursor belongs to it.
    pub is_certain: bool,
    /// The path of its log, if that is in another directory.
    pub moved_from: Option<PathBuf>,
}

/// Why lines may never be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Loss {
    /// What was written between the copy of this log and its truncation is in no file.
    Truncated(PathBuf),
    /// A log has disappeared, and no generation has its content.
    NotFound,
    /// Another file had the name of this log for a while, and has left before it was seen.
    Skipped(PathBuf),
    /// A generation, and its error.
    Unreadable(PathBuf, String),
}

pub(super) struct Rotated {
    /// See [`Cursor::read_until`].
    read_until: SystemTime,
    /// What the last search has concluded. It counts when the next search agrees, because a listing can miss a file that is
    /// being renamed.
    unconfirmed: Option<Conclusion>,
    /// The files that were decompressed, or have failed.
    handled: BTreeSet<(FileId, Version)>,
    pub compressed: Option<CompressedLog>,
    is_search_due: bool,
    searched_at: Option<SystemTime>,
    pub max_pause: Duration,
    losses: Vec<Loss>,
}

struct Conclusion {
    read_until: SystemTime,
    not_found: Vec<Cursor>,
}

impl Rotated {
    pub fn new(read_until: SystemTime) -> Self {
        Self {
            read_until,
            unconfirmed: None,
            handled: BTreeSet::new(),
            compressed: None,
            is_search_due: true,
            searched_at: None,
            max_pause: MAX_PAUSE,
            losses: Vec::new(),
        }
    }
}

impl FileSet {
    /// The files that have no cursor, and were last written before this time, need no reading.
    pub fn read_until(&self) -> SystemTime {
        self.rotated.read_until
    }

    /// Whether a [search](Self::search_rotated) should not wait for its interval.
    pub fn is_search_due(&self) -> bool {
        self.rotated.is_search_due
    }

    /// The losses since the last call.
    pub fn take_losses(&mut self) -> Vec<Loss> {
        std::mem::take(&mut self.rotated.losses)
    }

    /// Finds the generations that have unread lines, for the next reads. Call it regularly, after an update.
    pub fn search_rotated(&mut self, generations: Vec<Generation>, now: SystemTime) {
        self.rotated.is_search_due = false;
        if self.rotated.compressed.is_some() {
            return;
        }
        let mut found = Vec::from_iter(generations.into_iter().filter_map(|generation| {
            let metadata = fs::symlink_metadata(&generation.path).ok()?;
            Some(((FileId::of(&metadata), Version::of(&metadata)), generation))
        }));
        found.sort_by_key(|((_, version), _)| version.modified);
        if let Some(searched_at) = self.rotated.searched_at.replace(now) {
            let last = found.iter().rfind(|(_, generation)| generation.is_certain);
            let skipped = self.skipped_logs(searched_at, last.map(|((_, version), _)| version.modified));
            self.rotated.losses.extend(skipped);
        }
        self.rotated
            .handled
            .retain(|file| found.iter().any(|(other, _)| other == file));
        let mut is_complete = true;
        for (file @ (id, version), generation) in &found {
            let is_new = version.modified >= self.read_until();
            let is_wanted = is_new || self.spare.iter().any(|cursor| !cursor.is_finished);
            if !is_wanted
                || self.members.contains_key(id)
                || self.rotated.handled.contains(file)
                || is_being_compressed(&generation.path, version.modified)
            {
                continue;
            }
            match self.follow_rotated(generation) {
                Ok(()) if self.rotated.compressed.is_some() => {
                    self.rotated.unconfirmed = None;
                    return;
                }
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::NotFound => is_complete = false,
                Err(error) => {
                    self.rotated.handled.insert(*file);
                    let loss = Loss::Unreadable(generation.path.clone(), error.to_string());
                    self.rotated
                        .losses
                        .extend((is_new && generation.is_certain).then_some(loss));
                }
            }
        }
        let has_rotated = found.iter().any(|((id, _), generation)| {
            generation.is_certain && self.members.get(id).is_none_or(|member| !member.is_listed)
        });
        self.conclude(is_complete, has_rotated, now);
    }

    /// Continues in this file if it has unread lines.
    fn follow_rotated(&mut self, generation: &Generation) -> io::Result<()> {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(&generation.path, flags, Mode::empty())?);
        let (metadata, mut head) = (file.metadata()?, Vec::new());
        let (id, version) = (FileId::of(&metadata), Version::of(&metadata));
        let mut content = Decompressor::new(file)?;
        content.by_ref().take(HEAD_BYTES).read_to_end(&mut head)?;
        // The copy of a member waits until that member is found truncated, and its cursor is final.
        if head.is_empty() || self.members().any(|member| member.has_content(&head)) {
            return Ok(());
        }
        let is_own =
            |cursor: &Cursor| cursor.matches(&head) || (cursor.offset, cursor.inode) == (0, id.inode);
        let own = Vec::from_iter(self.spare.iter().copied().filter(is_own));
        let is_new = version.modified >= self.read_until();
        let is_unread = match own.is_empty() {
            true => is_new && generation.is_certain,
            false => is_new || own.iter().any(|cursor| !cursor.is_finished),
        };
        if !is_unread {
            return Ok(());
        }
        let cursor = own
            .iter()
            .copied()
            .max_by_key(|cursor| cursor.offset)
            .unwrap_or_default();
        if content.compression().is_some() {
            let content = io::Cursor::new(head).chain(content);
            self.rotated.compressed = Some(CompressedLog::new(generation.path.clone(), content, cursor));
            self.rotated.handled.insert((id, version));
        } else {
            self.add_unlisted(generation, &metadata, cursor)?;
        }
        self.spare.retain(|cursor| !own.contains(cursor));
        Ok(())
    }

    /// Follows a file that its writer may still have open.
    fn add_unlisted(
        &mut self,
        generation: &Generation,
        metadata: &Metadata,
        cursor: Cursor,
    ) -> io::Result<()> {
        let id = FileId::of(metadata);
        let mut member = Member::new(
            generation.path.clone(),
            metadata,
            Cursor {
                inode: id.inode,
                ..cursor
            },
        );
        (member.is_listed, member.is_copy) = (false, cursor.offset > 0);
        member.open()?;
        // Under the other name, the file would count as the latest of a log of its own.
        member.path = generation.moved_from.clone().unwrap_or(member.path);
        self.members.insert(id, member);
        Ok(())
    }

    /// Ends a search that has left no generation waiting.
    fn conclude(&mut self, is_complete: bool, has_rotated: bool, now: SystemTime) {
        let earlier = self.rotated.unconfirmed.take();
        // Nothing but its time could identify such a file after a rotation.
        let is_untouched =
            |member: &Member| member.cursor.offset == 0 && member.has_news() && member.error.is_none();
        if !is_complete || self.members().any(is_untouched) {
            return;
        }
        let mut not_found = Vec::new();
        for cursor in self.spare.iter_mut().filter(|cursor| !cursor.is_finished) {
            let is_found = match cursor.offset {
                0 => has_rotated,
                _ => self
                    .members
                    .values()
                    .any(|member| cursor.matches(&member.present_head())),
            };
            let is_lost = !is_found
                && earlier
                    .as_ref()
                    .is_some_and(|earlier| earlier.not_found.contains(cursor));
            self.rotated.losses.extend(is_lost.then_some(Loss::NotFound));
            cursor.is_finished = is_found || is_lost;
            not_found.extend((!cursor.is_finished).then_some(*cursor));
        }
        if let Some(earlier) = earlier {
            // It never stays ahead of a clock that was set back.
            self.rotated.read_until = self.read_until().max(earlier.read_until).min(now);
        }
        let written = self.members().map(Member::modified).max();
        self.rotated.unconfirmed = Some(Conclusion {
            read_until: written.unwrap_or(SystemTime::UNIX_EPOCH),
            not_found,
        });
    }

    /// Keeps the cursor of a member that has lost its content, until a search finds that content elsewhere.
    pub(super) fn note_truncation(&mut self, id: FileId, before: Cursor) {
        self.spare.push(before.detached(before.is_finished));
        self.rotated.is_search_due = true;
        let member = &self.members[&id];
        let created = member
            .file
            .as_ref()
            .and_then(|file| file.metadata().ok()?.created().ok());
        let has_reused_inode = before.is_finished || created.is_some_and(|time| time > self.read_until());
        let loss = Loss::Truncated(member.path.clone());
        self.rotated.losses.extend((!has_reused_inode).then_some(loss));
    }

    /// Returns whether more may be waiting.
    pub(super) fn read_compressed(&mut self, on_line: impl FnMut(Line<'_>)) -> bool {
        let Some(mut log) = self.rotated.compressed.take() else {
            return false;
        };
        match log.read(on_line) {
            Ok(true) => self.rotated.compressed = Some(log),
            ended => {
                let loss = ended
                    .err()
                    .map(|error| Loss::Unreadable(log.path, error.to_string()));
                self.rotated.losses.extend(loss);
                self.spare.push(log.cursor.detached(true));
                self.rotated.is_search_due = true;
            }
        }
        true
    }
}

impl Member {
    fn present_head(&self) -> Vec<u8> {
        let head = self.file.as_ref().and_then(|file| file.present_head().ok());
        head.unwrap_or_default()
    }

    /// Whether a file that begins with `head` has what was read of this member, or what will be read of it.
    fn has_content(&self, head: &[u8]) -> bool {
        let own = self.present_head();
        self.cursor.matches(head) || (!own.is_empty() && (own.starts_with(head) || head.starts_with(&own)))
    }
}

/// A compressor deletes its input, which has the same name without the ending, only when its output is whole.
fn is_being_compressed(output: &Path, modified: SystemTime) -> bool {
    let ending = output.extension().unwrap_or_default().as_encoded_bytes();
    let is_compressed = ending.first().is_some_and(u8::is_ascii_alphabetic);
    let input = || fs::symlink_metadata(output.with_extension(""));
    is_compressed && input().is_ok_and(|input| Version::of(&input).modified <= modified)
}
