//! The server: the listening socket, the authorization of clients, and receiving a request within a deadline.

use std::io;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;

use crate::codec::{self, CodecError};
use crate::connection::{Connection, ConnectionError};
use crate::messages::{ErrorCode, ErrorReply, PROTOCOL_VERSION, Request, RequestBody};
use crate::peer_fd::PeerFd;

/// How long a client may take to send its request.
pub const REQUEST_DEADLINE: Duration = Duration::from_secs(5);
/// How long a client may take to read a reply.
pub const REPLY_DEADLINE: Duration = Duration::from_secs(5);

/// Why the socket could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// A daemon answers at the path.
    #[error("another trawl-captured listens at {0}; stop it first, or choose another --socket")]
    InUse(PathBuf),
    /// Something that is not a socket is at the path.
    #[error("{0} exists and is not a socket; remove it, or choose another --socket")]
    NotASocket(PathBuf),
    /// The group of the socket could not be changed.
    #[error(
        "cannot give the socket {path} to group {group}: {problem}; run the daemon with that supplementary group, or with CAP_CHOWN"
    )]
    Group {
        /// The socket.
        path: PathBuf,
        /// The wanted group.
        group: u32,
        /// The error of the system.
        problem: io::Error,
    },
    /// Any other error.
    #[error("cannot listen at {path}: {problem}; {}", advice(problem))]
    Io {
        /// The socket.
        path: PathBuf,
        /// The error of the system.
        problem: io::Error,
    },
}

fn advice(problem: &io::Error) -> &'static str {
    if problem.kind() == io::ErrorKind::InvalidInput {
        "choose a shorter --socket"
    } else {
        "the directory must exist and be writable"
    }
}

/// The listening socket, mode 0660 with one group. Removed from the file system on drop.
#[derive(Debug)]
pub struct Listener {
    inner: UnixListener,
    _file: SocketFile,
    group: Option<u32>,
}

/// The credentials of a client (`SO_PEERCRED`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Effective user.
    pub uid: u32,
    /// Effective group.
    pub gid: u32,
    /// Process ID, when it is visible in this PID namespace.
    pub pid: Option<i32>,
}

/// A bound socket that does not listen in an async runtime yet, so that a daemon can drop the capabilities that binding
/// needs before it starts threads. Removed from the file system on drop.
#[derive(Debug)]
pub struct BoundSocket {
    inner: std::os::unix::net::UnixListener,
    file: SocketFile,
    group: Option<u32>,
}

/// Removes the socket from the file system on drop.
#[derive(Debug)]
struct SocketFile(PathBuf);

impl Drop for SocketFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

impl BoundSocket {
    /// Binds a socket at `path`. It appears there only when it has its final mode and group. A stale socket is replaced.
    ///
    /// # Errors
    /// See [`BindError`].
    pub fn new(path: &Path, group: Option<u32>) -> Result<Self, BindError> {
        let io = |problem| BindError::Io {
            path: path.to_owned(),
            problem,
        };
        match std::fs::symlink_metadata(path) {
            Ok(found) if !found.file_type().is_socket() => {
                return Err(BindError::NotASocket(path.to_owned()));
            }
            Ok(_) if std::os::unix::net::UnixStream::connect(path).is_ok() => {
                return Err(BindError::InUse(path.to_owned()));
            }
            _ => {}
        }
        let mut name = path.file_name().unwrap_or_default().to_owned();
        name.push(format!(".{}", std::process::id()));
        let fresh = path.with_file_name(name);
        let _ = std::fs::remove_file(&fresh);
        let inner = std::os::unix::net::UnixListener::bind(&fresh).map_err(io)?;
        let ready = prepare(&fresh, group, path)
            .and_then(|()| inner.set_nonblocking(true).map_err(io))
            .and_then(|()| std::fs::rename(&fresh, path).map_err(io));
        if let Err(e) = ready {
            let _ = std::fs::remove_file(&fresh);
            return Err(e);
        }
        Ok(Self {
            inner,
            file: SocketFile(path.to_owned()),
            group,
        })
    }

    /// Starts accepting connections. Call it inside an async runtime.
    ///
    /// # Errors
    /// The runtime cannot register the socket.
    pub fn listen(self) -> io::Result<Listener> {
        Ok(Listener {
            inner: UnixListener::from_std(self.inner)?,
            _file: self.file,
            group: self.group,
        })
    }
}

impl Listener {
    /// [`BoundSocket::new`] and [`BoundSocket::listen`] in one.
    ///
    /// # Errors
    /// See [`BindError`].
    pub fn bind(path: &Path, group: Option<u32>) -> Result<Self, BindError> {
        BoundSocket::new(path, group)?
            .listen()
            .map_err(|problem| BindError::Io {
                path: path.to_owned(),
                problem,
            })
    }

    /// Waits for the next client.
    ///
    /// # Errors
    /// The error of the system. The usual one is that the process is out of descriptors, so pause before the next call.
    pub async fn accept(&self) -> io::Result<(Connection, Peer)> {
        let (stream, _) = self.inner.accept().await?;
        let peer = peer_of(&stream)?;
        Ok((Connection::new(stream), peer))
    }

    /// Authorizes root, the daemon's own user, and processes whose group is the socket's.
    ///
    /// # Errors
    /// The reply to send to any other client.
    pub fn authorize(&self, peer: Peer) -> Result<(), ErrorReply> {
        let own = rustix::process::geteuid().as_raw();
        if peer.uid == 0 || peer.uid == own || self.group == Some(peer.gid) {
            return Ok(());
        }
        Err(ErrorReply {
            code: ErrorCode::NotAuthorized,
            field: None,
            message: format!(
                "user {} with group {} may not use this socket; run as root or with the socket's group as primary group",
                peer.uid, peer.gid
            ),
        })
    }
}

fn prepare(fresh: &Path, group: Option<u32>, path: &Path) -> Result<(), BindError> {
    if let Some(gid) = group {
        std::os::unix::fs::chown(fresh, None, Some(gid)).map_err(|problem| BindError::Group {
            path: path.to_owned(),
            group: gid,
            problem,
        })?;
    }
    std::fs::set_permissions(fresh, std::fs::Permissions::from_mode(0o660)).map_err(|problem| BindError::Io {
        path: path.to_owned(),
        problem,
    })
}

fn peer_of(stream: &UnixStream) -> io::Result<Peer> {
    let cred = stream.peer_cred()?;
    Ok(Peer {
        uid: cred.uid(),
        gid: cred.gid(),
        pid: cred.pid(),
    })
}

/// Receives the request of a connection within `deadline`. `Ok(None)` when the client disconnected without one.
///
/// # Errors
/// The reply to send before the connection is closed.
pub async fn receive_request(
    connection: &mut Connection,
    deadline: Duration,
) -> Result<Option<(RequestBody, Vec<PeerFd>)>, ErrorReply> {
    let body = match timeout(deadline, connection.receive_body()).await {
        Err(_) => {
            let limit = deadline.as_secs_f32();
            return Err(malformed(
                None,
                format!("no complete request within {limit} s; send it in one piece"),
            ));
        }
        Ok(Err(ConnectionError::Codec(e @ CodecError::TooLarge { .. }))) => {
            let message = e.to_string();
            return Err(ErrorReply {
                code: ErrorCode::MessageTooLarge,
                field: None,
                message,
            });
        }
        Ok(Err(ConnectionError::Codec(e))) => return Err(malformed(None, e.to_string())),
        Ok(Err(ConnectionError::Io(e))) => return Err(malformed(None, format!("the socket failed: {e}"))),
        Ok(Ok(None)) => return Ok(None),
        Ok(Ok(Some(body))) => body,
    };
    let request = read_request(&body)?;
    let fds = connection.take_fds();
    match (&request, fds.len()) {
        (
            RequestBody::Capture(_)
            | RequestBody::ExportFlow(_)
            | RequestBody::Feed(_)
            | RequestBody::ReadPast(_),
            1,
        )
        | (RequestBody::SharedFeed(_), 2) => Ok(Some((request, fds))),
        (RequestBody::SharedFeed(_), n) => Err(ErrorReply::new(
            ErrorCode::MissingDescriptor,
            format!("a shared feed carries exactly 2 descriptors of memory (SCM_RIGHTS); {n} came"),
        )),
        (RequestBody::Capture(_) | RequestBody::ExportFlow(_), n) => {
            Err(missing_descriptor("a capture", "output", n))
        }
        (RequestBody::Feed(_), n) => Err(missing_descriptor("a feed", "network namespace", n)),
        (RequestBody::ReadPast(_), n) => Err(missing_descriptor("a read of the past", "socket", n)),
        (_, 0) => Ok(Some((request, fds))),
        (_, n) => Err(malformed(
            None,
            format!("only a capture or a feed carries a descriptor; {n} came"),
        )),
    }
}

fn missing_descriptor(what: &str, of: &str, came: usize) -> ErrorReply {
    ErrorReply {
        code: ErrorCode::MissingDescriptor,
        field: None,
        message: format!("{what} carries exactly 1 {of} descriptor (SCM_RIGHTS); {came} came"),
    }
}

/// Parses a request. Checks its version first, so that a client of another version gets `UnsupportedVersion`.
///
/// # Errors
/// The reply to send.
pub fn read_request(body: &[u8]) -> Result<RequestBody, ErrorReply> {
    let value: serde_json::Value = codec::parse(body).map_err(|e| malformed(None, e.to_string()))?;
    match value.get("version").and_then(serde_json::Value::as_u64) {
        Some(v) if v == u64::from(PROTOCOL_VERSION) => {}
        Some(v) => {
            return Err(ErrorReply {
                code: ErrorCode::UnsupportedVersion,
                field: Some("version".into()),
                message: format!(
                    "version {v} is not supported; this daemon supports version {PROTOCOL_VERSION}"
                ),
            });
        }
        None => {
            let message = format!("version is missing or not a number; send {PROTOCOL_VERSION}");
            return Err(malformed(Some("version"), message));
        }
    }
    let request: Request = codec::parse(body).map_err(|e| malformed(Some("body"), e.to_string()))?;
    Ok(request.body)
}

fn malformed(field: Option<&str>, message: String) -> ErrorReply {
    ErrorReply {
        code: ErrorCode::MalformedRequest,
        field: field.map(Into::into),
        message,
    }
}

#[cfg(test)]
mod tests;
