//! Follows the log files of a directory through rotation, truncation and restarts.
//!
//! Files are known by inode, not by name. The caller [reads](Tailer::read), makes use of the lines, saves the
//! [cursors](Tailer::cursors), and only then [releases](Tailer::release) the disk space: after a crash, lines may be read
//! twice, but none is skipped. The writer is not trusted: links are not followed, and memory is bounded.
//!
//! A [`FileSet`] follows logs that belong to another program, in any directories, and only reads them.
#![forbid(unsafe_code)]

mod compressed_log;
mod file_set;
mod log_file;
mod tailer;
#[cfg(test)]
mod tests;

pub use file_set::{FileSet, Generation, Loss, Member, Move};
pub use log_file::{Cursor, Line, MAX_LINE_BYTES};
pub use tailer::{LogName, Logs, Tailer};
