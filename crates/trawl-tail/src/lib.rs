//! Follows the log files of a directory through rotation, truncation and restarts.
//!
//! Files are known by inode, not by name. The caller [reads](Tailer::read), makes use of the lines, saves the
//! [cursors](Tailer::cursors), and only then [releases](Tailer::release) the disk space: after a crash, lines may be read
//! twice, but none is skipped. The writer is not trusted: links are not followed, and memory is bounded.
#![forbid(unsafe_code)]

mod log_file;
mod tailer;
#[cfg(test)]
mod tests;

pub use log_file::{Cursor, Line, MAX_LINE_BYTES};
pub use tailer::{LogName, Logs, Tailer};
