//! Reads the lines of a compressed file, which can only be read from its start.

use std::io::{self, Read};
use std::path::PathBuf;

use crate::log_file::{Cursor, Line, MAX_LINE_BYTES};

/// What is skipped in one read, so that a large file does not delay the other logs.
const SKIP_BYTES: u64 = 4 << 20;

pub struct CompressedLog {
    pub path: PathBuf,
    pub cursor: Cursor,
    content: Box<dyn Read + Send>,
    /// The bytes between `content` and the cursor.
    to_skip: u64,
    /// The start of the line that follows the cursor.
    unread: Vec<u8>,
}

impl CompressedLog {
    pub fn new(path: PathBuf, content: impl Read + Send + 'static, cursor: Cursor) -> Self {
        Self {
            path,
            cursor: cursor.detached(false),
            content: Box::new(content),
            to_skip: cursor.offset,
            unread: Vec::new(),
        }
    }

    /// Reads about a megabyte. Returns whether more may follow. Of a damaged file, it passes on the lines before the damage.
    pub fn read(&mut self, mut on_line: impl FnMut(Line<'_>)) -> io::Result<bool> {
        if self.to_skip > 0 {
            let mut part = self.content.by_ref().take(self.to_skip.min(SKIP_BYTES));
            let skipped = io::copy(&mut part, &mut io::sink())?;
            self.to_skip -= skipped;
            return Ok(skipped > 0);
        }
        let room = MAX_LINE_BYTES + 1 - self.unread.len();
        let result = self
            .content
            .by_ref()
            .take(room as u64)
            .read_to_end(&mut self.unread);
        let taken = self.cursor.take_lines(&self.unread, &mut on_line);
        self.unread.drain(..taken);
        let has_more = result? == room;
        if !has_more && !self.unread.is_empty() {
            on_line(Line::Partial);
        }
        Ok(has_more)
    }
}
