//! The client. Every wait has a deadline, so that a daemon that hangs never blocks its clients.

use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::UnixStream;
use tokio::time::timeout;

use crate::connection::{Connection, ConnectionError};
use crate::messages::{
    ArchiveFlows, ArchivePage, Attach, AttachmentStatus, Capture, ContextDescription, Coverage, DaemonStatus,
    DescribeContext, Detach, ErrorReply, ExportFlow, Feed, FeedStatus, Join, ListArchive, PROTOCOL_VERSION,
    PastRead, ReadPast, Receipt, Reply, Request, RequestBody, Reservation, ShareDisk, SharedFeed,
    TapIdentity,
};

/// Default timeout of one reply. Opening an interface may retry a busy queue for seconds.
pub const DEFAULT_ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// Extra time to read a reply that had arrived when the timeout expired.
const LATE_REPLY_GRACE: Duration = Duration::from_millis(100);

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No daemon listens at the socket, or this process may not open it.
    #[error("cannot reach trawl-captured at {path}: {problem}; {}", advice(problem))]
    Unreachable {
        /// The socket.
        path: PathBuf,
        /// The error of the system.
        problem: io::Error,
    },
    /// No reply in time.
    #[error("{} within {} s; check its log, or restart it", crate::TIMED_OUT, .0.as_secs_f64())]
    TimedOut(Duration),
    /// The connection failed, or carried an invalid message.
    #[error("connection to trawl-captured failed: {0}")]
    Connection(#[from] ConnectionError),
    /// The daemon closed the connection before the last reply: it stopped or was killed.
    #[error(
        "trawl-captured closed the connection before the request was finished; check its log, and try again"
    )]
    Closed,
    /// The daemon refused the request.
    #[error("trawl-captured refused: {}", .0.message)]
    Refused(ErrorReply),
    /// The daemon sent a reply that does not belong to the request.
    #[error("trawl-captured sent a reply that does not belong to the request")]
    Unexpected,
}

impl ClientError {
    /// Whether no daemon listens at the socket. False when that is not known, for example without permission to ask.
    #[must_use]
    pub fn is_not_running(&self) -> bool {
        matches!(self, Self::Unreachable { problem, .. } if is_not_running(problem))
    }
}

fn is_not_running(problem: &io::Error) -> bool {
    matches!(
        problem.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused
    )
}

fn advice(problem: &io::Error) -> &'static str {
    if is_not_running(problem) {
        "no daemon listens there: check that it runs on this node (`trawl-captured serve`)"
    } else if problem.kind() == io::ErrorKind::PermissionDenied {
        "run this as root, or with the group of the socket as primary group"
    } else {
        "check the socket and the log of the daemon"
    }
}

/// A client of one daemon. Opens one connection per request.
#[derive(Clone, Debug)]
pub struct Client {
    socket: PathBuf,
    reply_timeout: Duration,
}

impl Client {
    /// A client of the daemon at `socket`.
    pub fn new(socket: impl Into<PathBuf>) -> Self {
        Self {
            socket: socket.into(),
            reply_timeout: DEFAULT_ANSWER_TIMEOUT,
        }
    }

    /// The same client with another timeout for each reply.
    #[must_use]
    pub fn with_answer_timeout(mut self, timeout: Duration) -> Self {
        self.reply_timeout = timeout;
        self
    }

    /// Path of the daemon's socket.
    #[must_use]
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// Opens an interface for a tap. Keep the returned guard for as long as the tap needs it.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn attach(&self, request: Attach) -> Result<Attachment, ClientError> {
        let mut connection = self.send_request(RequestBody::Attach(request)).await?;
        match self.receive_reply(&mut connection).await? {
            Reply::Attached(status) => Ok(Attachment { connection, status }),
            _ => Err(ClientError::Unexpected),
        }
    }

    /// Closes a tap's interface at once.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn detach(&self, tap: TapIdentity) -> Result<(), ClientError> {
        let mut connection = self.send_request(RequestBody::Detach(Detach { tap })).await?;
        match self.receive_reply(&mut connection).await? {
            Reply::Detached => Ok(()),
            _ => Err(ClientError::Unexpected),
        }
    }

    /// Returns the status of all attachments.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn status(&self) -> Result<DaemonStatus, ClientError> {
        let mut connection = self.send_request(RequestBody::Status).await?;
        match self.receive_reply(&mut connection).await? {
            Reply::Status(status) => Ok(status),
            _ => Err(ClientError::Unexpected),
        }
    }

    /// Starts a capture into `output`. Returns its replies, and a handle that cancels it. Dropping the replies disconnects,
    /// which ends the capture as well, without a summary.
    ///
    /// # Errors
    /// See [`ClientError`]; refusals arrive as the first reply, through [`Replies::next`].
    pub async fn capture(
        &self,
        request: Capture,
        output: impl AsFd,
    ) -> Result<(Replies, CancelHandle), ClientError> {
        self.fill(RequestBody::Capture(request), output).await
    }

    /// Writes an archived flow into `output`, with the replies of [`Self::capture`].
    ///
    /// # Errors
    /// As for a capture.
    pub async fn export_flow(
        &self,
        request: ExportFlow,
        output: impl AsFd,
    ) -> Result<(Replies, CancelHandle), ClientError> {
        self.fill(RequestBody::ExportFlow(request), output).await
    }

    async fn fill(
        &self,
        body: RequestBody,
        output: impl AsFd,
    ) -> Result<(Replies, CancelHandle), ClientError> {
        let connection = self.send_request_with_fds(body, &[output.as_fd()]).await?;
        let stream = connection
            .stream()
            .as_fd()
            .try_clone_to_owned()
            .map_err(ConnectionError::Io)?;
        Ok((
            Replies {
                connection,
                limit: self.reply_timeout,
                ended: false,
            },
            CancelHandle {
                stream: Arc::new(stream),
            },
        ))
    }

    /// Writes the flow history and the archive of a tap into `output`, a stream socket, in the order of time. Waits for
    /// its reader.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn read_past(&self, request: ReadPast, output: OwnedFd) -> Result<PastRead, ClientError> {
        let body = RequestBody::ReadPast(request);
        let mut connection = self.send_request_with_fds(body, &[output.as_fd()]).await?;
        drop(output);
        loop {
            match self.receive_reply(&mut connection).await? {
                Reply::Waiting => {}
                Reply::PastRead(read) => return Ok(read),
                _ => return Err(ClientError::Unexpected),
            }
        }
    }

    /// Starts a capture into the daemon's memory, for a later [`Self::capture`].
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn reserve(&self, request: Reservation) -> Result<(), ClientError> {
        let mut connection = self.send_request(RequestBody::Reserve(request)).await?;
        match self.receive_reply(&mut connection).await? {
            Reply::Reserved => Ok(()),
            _ => Err(ClientError::Unexpected),
        }
    }

    /// Returns what a capture covers. `None` when the tap has no capture of that name.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn join(&self, request: Join) -> Result<Option<Coverage>, ClientError> {
        let mut connection = self.send_request(RequestBody::Join(request)).await?;
        match self.receive_reply(&mut connection).await? {
            Reply::Coverage(coverage) => Ok(coverage),
            _ => Err(ClientError::Unexpected),
        }
    }

    /// Passes events to the archive, and returns the receipts that were issued since the last call.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn archive(&self, request: ArchiveFlows) -> Result<Vec<Receipt>, ClientError> {
        let mut connection = self.send_request(RequestBody::ArchiveFlows(request)).await?;
        match self.receive_reply(&mut connection).await? {
            Reply::Receipts(receipts) => Ok(receipts),
            _ => Err(ClientError::Unexpected),
        }
    }

    /// Returns the next archived events of a tap.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn list_archive(&self, request: ListArchive) -> Result<ArchivePage, ClientError> {
        let mut connection = self.send_request(RequestBody::ListArchive(request)).await?;
        match self.receive_reply(&mut connection).await? {
            Reply::ArchivePage(page) => Ok(page),
            _ => Err(ClientError::Unexpected),
        }
    }

    /// Returns what the export of a context would state of itself.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn describe_context(
        &self,
        request: DescribeContext,
    ) -> Result<ContextDescription, ClientError> {
        let mut connection = self.send_request(RequestBody::DescribeContext(request)).await?;
        match self.receive_reply(&mut connection).await? {
            Reply::Context(part) => Ok(part),
            _ => Err(ClientError::Unexpected),
        }
    }

    /// Tells the daemon what the search engine needs of its disk.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn share_disk(&self, request: ShareDisk) -> Result<(), ClientError> {
        let mut connection = self.send_request(RequestBody::ShareDisk(request)).await?;
        match self.receive_reply(&mut connection).await? {
            Reply::DiskShared => Ok(()),
            _ => Err(ClientError::Unexpected),
        }
    }

    /// Returns source and destination of some recent packets of a tap.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn sample_addresses(&self, tap: TapIdentity) -> Result<Vec<[IpAddr; 2]>, ClientError> {
        let mut connection = self.send_request(RequestBody::SampleAddresses(tap)).await?;
        match self.receive_reply(&mut connection).await? {
            Reply::Addresses(addresses) => Ok(addresses),
            _ => Err(ClientError::Unexpected),
        }
    }

    /// Makes captured send a copy of everything that an attachment receives into `namespace`, a descriptor of a network
    /// namespace (of `/proc/self/ns/net`, for example). Keep the returned guard for as long as the feed is needed.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn feed(&self, request: Feed, namespace: impl AsFd) -> Result<FeedGuard, ClientError> {
        let mut connection = self
            .send_request_with_fds(RequestBody::Feed(request), &[namespace.as_fd()])
            .await?;
        match self.receive_reply(&mut connection).await? {
            Reply::Fed(status) => Ok(FeedGuard { connection, status }),
            _ => Err(ClientError::Unexpected),
        }
    }

    /// Makes captured write a copy of what an attachment receives into rings. `memory` is that for the packets, and that for
    /// the cursors. Also returns the doorbell of each ring.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn shared_feed(
        &self,
        request: SharedFeed,
        memory: [BorrowedFd<'_>; 2],
    ) -> Result<(FeedGuard, Vec<OwnedFd>), ClientError> {
        let (rings, mut doorbells) = (request.rings as usize, Vec::new());
        let body = RequestBody::SharedFeed(request);
        let mut connection = self.send_request_with_fds(body, &memory).await?;
        loop {
            match (
                self.receive_reply(&mut connection).await?,
                connection.take_fds().pop(),
            ) {
                (Reply::Doorbell, Some(fd)) if doorbells.len() < rings => doorbells.push(fd.take()),
                (Reply::Fed(status), None) if doorbells.len() == rings => {
                    return Ok((FeedGuard { connection, status }, doorbells));
                }
                _ => return Err(ClientError::Unexpected),
            }
        }
    }

    /// Sends a request with its descriptors. A refusal arrives as the first reply.
    async fn send_request_with_fds(
        &self,
        body: RequestBody,
        fds: &[BorrowedFd<'_>],
    ) -> Result<Connection, ClientError> {
        let connection = self.connect().await?;
        let message = Request {
            version: PROTOCOL_VERSION,
            body,
        };
        let sent = connection.send_with_fds(&message, fds);
        timeout(self.reply_timeout, sent)
            .await
            .map_err(|_| ClientError::TimedOut(self.reply_timeout))??;
        Ok(connection)
    }

    async fn connect(&self) -> Result<Connection, ClientError> {
        let connected = timeout(self.reply_timeout, UnixStream::connect(&self.socket)).await;
        let stream = connected.map_err(|_| ClientError::TimedOut(self.reply_timeout))?;
        let stream = stream.map_err(|problem| ClientError::Unreachable {
            path: self.socket.clone(),
            problem,
        })?;
        Ok(Connection::of_client(stream))
    }

    async fn send_request(&self, body: RequestBody) -> Result<Connection, ClientError> {
        let mut connection = self.connect().await?;
        let message = Request {
            version: PROTOCOL_VERSION,
            body,
        };
        let sent = timeout(self.reply_timeout, connection.send(&message)).await;
        let sent = sent.map_err(|_| ClientError::TimedOut(self.reply_timeout))?;
        self.sent_or_refused(sent, &mut connection).await?;
        Ok(connection)
    }

    /// A daemon that denies a client may close the connection before the request is sent. Its refusal can still be read.
    async fn sent_or_refused(
        &self,
        sent: Result<(), ConnectionError>,
        connection: &mut Connection,
    ) -> Result<(), ClientError> {
        let Err(failure) = sent else { return Ok(()) };
        match self.receive_reply(connection).await {
            Err(ClientError::Refused(refusal)) => Err(ClientError::Refused(refusal)),
            _ => Err(failure.into()),
        }
    }

    async fn receive_reply(&self, connection: &mut Connection) -> Result<Reply, ClientError> {
        next_reply(connection, self.reply_timeout)
            .await?
            .ok_or(ClientError::Closed)
    }
}

async fn next_reply(connection: &mut Connection, limit: Duration) -> Result<Option<Reply>, ClientError> {
    let mut received = timeout(limit, connection.receive::<Reply>()).await;
    if received.is_err() {
        // After SIGSTOP and SIGCONT the timeout fires before the reply that arrived meanwhile is read.
        received = timeout(LATE_REPLY_GRACE, connection.receive::<Reply>()).await;
    }
    match received.map_err(|_| ClientError::TimedOut(limit))?? {
        Some(Reply::Error(refusal)) => Err(ClientError::Refused(refusal)),
        other => Ok(other),
    }
}

/// Keeps an attachment open. Dropping it starts the daemon's linger time; [`Client::detach`] closes it at once.
#[derive(Debug)]
pub struct Attachment {
    connection: Connection,
    status: AttachmentStatus,
}

impl Attachment {
    /// Status of the attachment when the daemon opened it.
    #[must_use]
    pub fn status(&self) -> &AttachmentStatus {
        &self.status
    }

    /// Waits until the daemon closes the attachment: it stopped, was killed, or another client detached the tap.
    pub async fn closed(&mut self) -> ClientError {
        wait_closed(&mut self.connection).await
    }
}

/// Keeps an analyzer's feed open. Dropping it removes the feed's interface.
#[derive(Debug)]
pub struct FeedGuard {
    connection: Connection,
    status: FeedStatus,
}

impl FeedGuard {
    /// Status of the feed when the daemon opened it.
    #[must_use]
    pub fn status(&self) -> &FeedStatus {
        &self.status
    }

    /// Waits until the daemon closes the feed: its attachment was closed, its interface was deleted, or the daemon stopped.
    pub async fn closed(&mut self) -> ClientError {
        wait_closed(&mut self.connection).await
    }
}

async fn wait_closed(connection: &mut Connection) -> ClientError {
    match connection.receive::<Reply>().await {
        Ok(Some(Reply::Error(refusal))) => ClientError::Refused(refusal),
        Ok(Some(_)) => ClientError::Unexpected,
        Ok(None) => ClientError::Closed,
        Err(e) => e.into(),
    }
}

/// The replies of one capture, in order.
#[derive(Debug)]
pub struct Replies {
    connection: Connection,
    limit: Duration,
    ended: bool,
}

impl Replies {
    /// The next reply; `None` after `Ended` and after an error.
    ///
    /// # Errors
    /// [`ClientError::Refused`] for an error reply, [`ClientError::Closed`] when the daemon disconnected before `Ended`,
    /// [`ClientError::TimedOut`] when no reply came in time.
    pub async fn next(&mut self) -> Result<Option<Reply>, ClientError> {
        if self.ended {
            return Ok(None);
        }
        let reply = next_reply(&mut self.connection, self.limit).await;
        self.ended = matches!(reply, Err(_) | Ok(None | Some(Reply::Ended(_))));
        match reply? {
            None => Err(ClientError::Closed),
            some => Ok(some),
        }
    }
}

impl Drop for Replies {
    fn drop(&mut self) {
        // Closing is not enough: a cancel handle may keep the socket open.
        let _ = rustix::net::shutdown(self.connection.stream(), rustix::net::Shutdown::Both);
    }
}

/// Cancels a capture. May be cloned into a signal handler; dropping it changes nothing.
#[derive(Clone, Debug)]
pub struct CancelHandle {
    stream: Arc<OwnedFd>,
}

impl CancelHandle {
    /// Half-closes the connection: the daemon finishes the file and still sends `Ended`.
    ///
    /// # Errors
    /// The error of the system, for example that the socket is closed.
    pub fn cancel(&self) -> io::Result<()> {
        Ok(rustix::net::shutdown(&self.stream, rustix::net::Shutdown::Write)?)
    }
}
