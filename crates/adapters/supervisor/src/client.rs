//! The sensor's end. It trusts no reply: the analyzer parses hostile traffic, and can take the supervisor's place.

use std::ffi::OsString;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{FileType, Mode, OFlags};
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt, BufReader, Take};
use tokio::net::UnixStream;
use tokio::time::timeout;

use crate::group::TERMINATION_GRACE;
use crate::protocol::{Invocation, Pipe, ProcessStatus, Request, receive, send};

const REPLY_TIMEOUT: Duration = Duration::from_secs(12);
const TERMINATION_TIMEOUT: Duration = TERMINATION_GRACE.saturating_add(Duration::from_secs(4));
/// Checking a large rule set on a fraction of a CPU takes minutes.
const RUN_TIMEOUT: Duration = Duration::from_secs(900);

#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    #[error("its container or service does not run or does not answer: {0}")]
    Unavailable(#[from] io::Error),
    #[error("{0}")]
    CannotStart(String),
}

impl ClientError {
    /// Whether the command lacked a permission. Only the text tells: it is the supervisor's reply, or the program's output.
    pub fn is_permission_denied(&self) -> bool {
        matches!(self, Self::CannotStart(text) if text.contains("Permission denied"))
    }
}

/// Connects to a socket in a directory that another container writes, where a link could point to a socket of this one.
///
/// # Errors
/// `path` is no socket, or is not served.
pub async fn connect_untrusted(path: &Path) -> io::Result<BufReader<UnixStream>> {
    let file = rustix::fs::open(
        path,
        OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC,
        Mode::empty(),
    )?;
    if FileType::from_raw_mode(rustix::fs::fstat(&file)?.st_mode) != FileType::Socket {
        return Err(io::Error::other("not a socket"));
    }
    UnixStream::connect(format!("/proc/self/fd/{}", file.as_raw_fd()))
        .await
        .map(BufReader::new)
}

/// A client of one supervisor. Every request fails with a [`ClientError`].
#[derive(Clone, Debug)]
pub struct Client {
    socket: PathBuf,
}

impl Client {
    pub fn new(socket: PathBuf) -> Self {
        Self { socket }
    }

    /// The analyzer's process; `None` when it was never started, or terminated on request.
    pub async fn status(&self) -> Result<Option<ProcessStatus>, ClientError> {
        Ok(self.request(Request::Status, REPLY_TIMEOUT).await?.0)
    }

    /// Starts the analyzer in its log directory, and one more process in each further directory.
    pub async fn start(
        &self,
        command: Invocation,
        further_directories: Vec<PathBuf>,
        label: String,
    ) -> Result<(), ClientError> {
        self.request(
            Request::Start {
                command,
                further_directories,
                label,
            },
            TERMINATION_TIMEOUT,
        )
        .await
        .map(|((), _)| ())
    }

    /// Terminates the analyzer and waits for its exit. Returns whether it had to be killed.
    pub async fn terminate(&self) -> Result<bool, ClientError> {
        Ok(self.request(Request::Terminate, TERMINATION_TIMEOUT).await?.0)
    }

    /// Deletes files and directories of the log volume.
    pub async fn remove(&self, names: Vec<OsString>) -> Result<(), ClientError> {
        self.request(Request::Remove { names }, REPLY_TIMEOUT)
            .await
            .map(|((), _)| ())
    }

    /// Runs a command to its end. Also returns the file `collect` of its working directory, limited to its length.
    pub async fn run(
        &self,
        command: Invocation,
        collect: Option<&str>,
    ) -> Result<(ProcessStatus, Take<BufReader<UnixStream>>), ClientError> {
        let request = Request::Run {
            command,
            collect: collect.map(str::to_owned),
        };
        let ((status, length), connection) = self.request(request, RUN_TIMEOUT).await?;
        Ok((status, connection.take(length)))
    }

    /// Starts a command, and returns a blocking connection to it. See [`Request::Pipe`].
    pub async fn pipe(&self, pipe: Pipe) -> Result<std::os::unix::net::UnixStream, ClientError> {
        let mut connection = connect_untrusted(&self.socket).await?.into_inner();
        let exchange = async {
            send(&mut connection, &Request::Pipe(pipe)).await?;
            // Without a buffer, which would take the first output.
            receive::<Result<(), String>>(&mut BufReader::with_capacity(1, &mut connection)).await
        };
        let started = timeout(REPLY_TIMEOUT, exchange)
            .await
            .map_err(io::Error::from)??;
        started.map_err(ClientError::CannotStart)?;
        let connection = connection.into_std()?;
        connection.set_nonblocking(false)?;
        Ok(connection)
    }

    async fn request<T: DeserializeOwned>(
        &self,
        request: Request,
        limit: Duration,
    ) -> Result<(T, BufReader<UnixStream>), ClientError> {
        let exchange = async {
            let mut connection = connect_untrusted(&self.socket).await?;
            send(&mut connection, &request).await?;
            let reply: Result<T, String> = receive(&mut connection).await?;
            Ok((reply.map_err(ClientError::CannotStart)?, connection))
        };
        timeout(limit, exchange).await.map_err(io::Error::from)?
    }
}
