//! Standard output and standard error. A closed pipe is no error: a recording goes on when its reader has ended.

use std::fmt;
use std::io::{self, Write, stderr, stdout};
use std::process::ExitCode;

use anyhow::Context;
use trawl_serve::logs::journal_prefix;

/// A line for standard error.
#[derive(Debug)]
pub(crate) enum Line {
    Info(String),
    Warning(String),
}

impl Line {
    /// Writes the line. A warning gets its priority in the journal.
    pub(crate) fn print(&self) {
        let priority = match self {
            Self::Info(_) => "",
            Self::Warning(_) => journal_prefix(tracing::Level::WARN),
        };
        message_line(&format!("{priority}{self}"));
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Info(text) => f.write_str(text),
            Self::Warning(text) => write!(f, "warning: {text}"),
        }
    }
}

/// Writes a line to standard error.
pub(crate) fn message_line(text: &str) {
    // In one call, because other processes may share the stream.
    let _ = stderr().write_all(format!("{text}\n").as_bytes());
}

/// Replaces the current line of the terminal at standard error.
pub(crate) fn redraw_line(text: &str) {
    let mut out = stderr();
    let _ = write!(out, "\r\x1b[K{text}");
    let _ = out.flush();
}

/// Writes a formatted line to standard error.
macro_rules! message {
    ($($arguments:tt)*) => { $crate::output::message_line(&format!($($arguments)*)) };
}
pub(crate) use message;

/// Writes a formatted warning to standard error.
macro_rules! warning {
    ($($arguments:tt)*) => { $crate::output::Line::Warning(format!($($arguments)*)).print() };
}
pub(crate) use warning;

/// Writes to standard output.
pub(crate) fn print(bytes: &[u8]) -> anyhow::Result<ExitCode> {
    write(bytes).map(|_| ExitCode::SUCCESS)
}

/// Writes to standard output. Returns false when its reader has closed the pipe.
pub(crate) fn write(bytes: &[u8]) -> anyhow::Result<bool> {
    let mut out = stdout().lock();
    match out.write_all(bytes).and_then(|()| out.flush()) {
        Err(e) if e.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        result => result.context("cannot write to standard output").map(|()| true),
    }
}
