//! Reads the lines of one file.

use std::fs::{File, Metadata};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rustix::fs::{FallocateFlags, Mode, OFlags, SeekFrom};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

/// Longest line, without its newline.
pub const MAX_LINE_BYTES: usize = 1 << 20;
/// The start of a file, which identifies its content and holds its header.
pub(crate) const HEAD_BYTES: u64 = 4096;
/// What was read is released in steps of this size.
const RELEASE_BYTES: u64 = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Line<'a> {
    /// Without its newline.
    Complete(&'a [u8]),
    /// Longer than [`MAX_LINE_BYTES`]; reported once.
    Oversized,
    /// The file was rotated or truncated before the line ended.
    Partial,
}

/// How far a file was read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    pub(crate) inode: u64,
    pub(crate) offset: u64,
    /// CRC-32 of the head. Tells when the inode was reused, or the file was truncated and has grown beyond `offset` again.
    pub(crate) head_checksum: u32,
    pub(crate) in_oversized_line: bool,
    /// CRC-32 of the first line. Identifies a copy that is shorter than the head.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) first_line_checksum: Option<u32>,
    /// The file was read to its end and has a successor, so nothing is lost if it disappears.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_finished: bool,
    /// A file of the same set that has no cursor, and was last written before this time, needs no reading.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) read_until: Option<SystemTime>,
}

impl Cursor {
    pub(crate) fn start_of(inode: u64) -> Self {
        Self {
            inode,
            ..Self::default()
        }
    }

    /// The same position, for content that has left its inode.
    pub(crate) fn detached(self, is_finished: bool) -> Self {
        Self {
            inode: 0,
            is_finished,
            ..self
        }
    }

    /// Whether this is the file of the cursor, was read to its end, and has a successor.
    pub fn has_finished(&self, file: &Metadata) -> bool {
        self.is_finished && (self.inode, self.offset) == (file.ino(), file.len())
    }

    /// Whether a file that begins with `head` has the content of this cursor's file.
    pub(crate) fn matches(&self, head: &[u8]) -> bool {
        match head.get(..self.offset.min(HEAD_BYTES) as usize) {
            Some(read) => !read.is_empty() && crc32fast::hash(read) == self.head_checksum,
            None => first_line_checksum(head).is_some_and(|own| Some(own) == self.first_line_checksum),
        }
    }

    /// Passes on the lines of `bytes`, which follow the cursor, and moves beyond them. Returns how far it has moved.
    pub(crate) fn take_lines(&mut self, bytes: &[u8], mut on_line: impl FnMut(Line<'_>)) -> usize {
        let mut start = 0;
        for end in memchr::memchr_iter(b'\n', bytes) {
            if !std::mem::take(&mut self.in_oversized_line) && end > start {
                on_line(Line::Complete(&bytes[start..end]));
            }
            start = end + 1;
        }
        if bytes.len() - start > MAX_LINE_BYTES && !std::mem::replace(&mut self.in_oversized_line, true) {
            on_line(Line::Oversized);
        }
        if self.in_oversized_line {
            start = bytes.len();
        }
        let of_head = &bytes[..start.min(HEAD_BYTES.saturating_sub(self.offset) as usize)];
        if self.offset == 0 {
            self.first_line_checksum = first_line_checksum(of_head);
        }
        let mut checksum = crc32fast::Hasher::new_with_initial(self.head_checksum);
        checksum.update(of_head);
        self.head_checksum = checksum.finalize();
        self.offset += start as u64;
        self.is_finished = false;
        start
    }
}

fn first_line_checksum(head: &[u8]) -> Option<u32> {
    memchr::memchr(b'\n', head).map(|end| crc32fast::hash(&head[..end]))
}

pub struct LogFile {
    file: File,
    pub cursor: Cursor,
    /// Whether a line without its end follows the cursor.
    has_partial_line: bool,
    released: u64,
}

impl LogFile {
    /// Opens a regular file, at its cursor if there is one.
    pub fn open(path: &Path, cursors: &[Cursor]) -> io::Result<Self> {
        let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let open = |access| rustix::fs::open(path, flags | access, Mode::empty());
        // Write access only serves to release disk space early.
        let file = File::from(open(OFlags::RDWR).or_else(|_| open(OFlags::RDONLY))?);
        let metadata = file.metadata()?;
        if !metadata.is_file() {
            return Err(io::Error::other("not a regular file"));
        }
        let inode = metadata.ino();
        let saved = cursors.iter().find(|cursor| cursor.inode == inode);
        Ok(Self {
            file,
            cursor: saved.copied().unwrap_or(Cursor::start_of(inode)),
            has_partial_line: false,
            released: 0,
        })
    }

    /// What was read of the start of the file.
    pub fn head(&self) -> io::Result<Vec<u8>> {
        let mut head = self.present_head()?;
        head.truncate(self.cursor.offset.min(HEAD_BYTES) as usize);
        Ok(head)
    }

    /// The start of the file, whether or not it was read.
    pub fn present_head(&self) -> io::Result<Vec<u8>> {
        let mut head = vec![0; HEAD_BYTES as usize];
        let length = self.file.read_at(&mut head, 0)?;
        head.truncate(length);
        Ok(head)
    }

    /// Reads as many lines as fit into `buffer`, which holds a longest line and its newline. Returns whether more may follow.
    pub fn read(&mut self, buffer: &mut [u8], on_line: impl FnMut(Line<'_>)) -> io::Result<bool> {
        if self.cursor.in_oversized_line {
            // A sparse file can be longer than could ever be read.
            let data = rustix::fs::seek(&self.file, SeekFrom::Data(self.cursor.offset));
            self.cursor.offset = data.unwrap_or(self.cursor.offset);
            if data == Err(Errno::NXIO) && !self.was_truncated()? {
                return Ok(false);
            }
        }
        let length = self.file.read_at(buffer, self.cursor.offset)?;
        // Checked after the read: a truncation between a check and the read would go unnoticed.
        if self.was_truncated()? {
            self.finish(on_line);
            self.cursor = Cursor::start_of(self.cursor.inode);
            self.released = 0;
            return Ok(true);
        }
        self.has_partial_line = self.cursor.take_lines(&buffer[..length], on_line) < length;
        Ok(length == buffer.len())
    }

    /// Moves to the last byte, and discards the line that it belongs to.
    pub fn skip_to_end(&mut self) -> io::Result<()> {
        if let Some(last) = self.file.metadata()?.len().checked_sub(1) {
            (self.cursor.offset, self.cursor.in_oversized_line) = (last, true);
            self.cursor.head_checksum = crc32fast::hash(&self.head()?);
            self.cursor.first_line_checksum = first_line_checksum(&self.present_head()?);
        }
        Ok(())
    }

    /// If the file begins like the file of one of these cursors, moves to where that cursor is. Returns whether it has.
    pub fn continue_original(&mut self, originals: &[Cursor]) -> io::Result<bool> {
        if originals.is_empty() {
            return Ok(false);
        }
        let head = self.present_head()?;
        let original = originals
            .iter()
            .filter(|cursor| cursor.matches(&head))
            .max_by_key(|cursor| cursor.offset);
        if let Some(original) = original {
            self.cursor = Cursor {
                inode: self.cursor.inode,
                ..*original
            };
        }
        Ok(original.is_some())
    }

    pub fn metadata(&self) -> io::Result<Metadata> {
        self.file.metadata()
    }

    /// The present name of the file, or the last name of a deleted one. Only Linux tells that.
    pub fn present_path(&self) -> Option<PathBuf> {
        let path = std::fs::read_link(format!("/proc/self/fd/{}", self.file.as_raw_fd())).ok()?;
        let last_name = path.to_str().and_then(|text| text.strip_suffix(" (deleted)"));
        Some(last_name.map(PathBuf::from).unwrap_or(path))
    }

    /// Whether the file is no longer what was read of it.
    pub fn was_truncated(&self) -> io::Result<bool> {
        Ok(self.file.metadata()?.len() < self.cursor.offset
            || crc32fast::hash(&self.head()?) != self.cursor.head_checksum)
    }

    /// Reports a last line that will never end.
    pub fn finish(&mut self, mut on_line: impl FnMut(Line<'_>)) {
        if std::mem::take(&mut self.has_partial_line) {
            on_line(Line::Partial);
        }
    }

    /// Whether the file has no name any more.
    pub fn is_deleted(&self) -> io::Result<bool> {
        Ok(self.file.metadata()?.nlink() == 0)
    }

    /// Punches a hole into what was read, so that a writer that rotates by time alone cannot fill the disk.
    pub fn release(&mut self) -> io::Result<()> {
        let end = self.cursor.offset / RELEASE_BYTES * RELEASE_BYTES;
        if end > self.released && !self.was_truncated()? {
            let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
            // Where this is not possible, the space is released after the next rotation.
            let _ = rustix::fs::fallocate(&self.file, hole, HEAD_BYTES, end - HEAD_BYTES);
            self.released = end;
        }
        Ok(())
    }
}
