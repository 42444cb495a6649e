//! One request and one reply on each connection, as a line of JSON each.

use std::ffi::OsString;
use std::path::PathBuf;
use std::{fmt, io};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// The name under which the standard output of a command is collected.
pub const STDOUT: &str = "stdout";
const MAX_MESSAGE_BYTES: u64 = 1 << 20;

/// The reply to each is a `Result<_, String>`.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// Returns the [`ProcessStatus`] of the analyzer, unless it was never started, or terminated on request.
    Status,
    /// Starts the analyzer in the directory of the socket, and once more in each further one, after it has terminated a
    /// running one.
    Start {
        command: Invocation,
        further_directories: Vec<PathBuf>,
        label: String,
    },
    /// Returns when the analyzer has exited: whether it had to be killed.
    Terminate,
    /// Deletes entries of the directory of the socket, whose subdirectories only the analyzer's user can change.
    Remove { names: Vec<OsString> },
    /// Runs a command in an empty directory. Returns its [`ProcessStatus`] and the length of the file `collect` there,
    /// whose bytes follow.
    Run {
        command: Invocation,
        collect: Option<String>,
    },
    /// After the reply, the rest of the connection is the input of the command. Its output and errors come back, and then
    /// a [`PipeEnd`] on the last line. Closing the connection kills the command.
    Pipe(Pipe),
}

/// A command that must not disturb the analyzer: it has the lowest priority, no capabilities, and a limit on its memory.
#[derive(Debug, Serialize, Deserialize)]
pub struct Pipe {
    pub command: Invocation,
    /// The name and the text of each file in its working directory.
    pub files: Vec<(String, String)>,
    pub max_memory_bytes: u64,
    /// It gets the rest of its input only when it has read so many bytes.
    pub head_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PipeEnd {
    Exited(Exit),
    /// It was killed at its own limit.
    OwnMemory,
    /// It was killed because the container was near its limit.
    ContainerMemory,
}

/// A program with its arguments, and further variables for it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Invocation {
    pub words: Vec<String>,
    pub environment: Vec<(String, String)>,
}

impl From<Vec<String>> for Invocation {
    fn from(words: Vec<String>) -> Self {
        Self {
            words,
            environment: Vec::new(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessStatus {
    /// As it was given at the start. Tells a restarted sensor with what the analyzer runs.
    pub label: String,
    pub state: ProcessState,
    pub output: Output,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProcessState {
    Running,
    /// By SIGSTOP.
    Stopped,
    Exited(Exit),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Exit {
    Code(i32),
    Signal(i32),
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => write!(f, "exited with code {code}"),
            Self::Signal(9) => f.write_str("was killed by signal 9 (check whether it ran out of memory)"),
            Self::Signal(signal) => write!(f, "was killed by signal {signal}"),
        }
    }
}

/// What is kept of standard output and standard error.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Output {
    pub last_line: String,
    /// The last few lines that report an error.
    pub errors: Vec<String>,
}

/// Writes a line of JSON.
///
/// # Errors
/// The connection is lost.
pub async fn send(stream: &mut (impl AsyncWrite + Unpin), message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    stream.write_all(&line).await
}

/// Reads a line of JSON of at most 1 MiB.
///
/// # Errors
/// The connection is lost, or the line is no `T`.
pub async fn receive<T: DeserializeOwned>(stream: &mut (impl AsyncBufRead + Unpin)) -> io::Result<T> {
    receive_up_to(stream, MAX_MESSAGE_BYTES).await
}

pub async fn receive_up_to<T: DeserializeOwned>(
    stream: &mut (impl AsyncBufRead + Unpin),
    max_bytes: u64,
) -> io::Result<T> {
    let mut line = Vec::new();
    if stream.take(max_bytes).read_until(b'\n', &mut line).await? == 0 {
        return Err(io::Error::other("connection closed"));
    }
    serde_json::from_slice(&line).map_err(|_| io::Error::other("invalid message"))
}
