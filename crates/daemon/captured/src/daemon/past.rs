//! Serves the stored frames of a tap to a hunt.

use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use rustix::net::SocketType;
use tokio::sync::{Semaphore, oneshot};
use trawl_control::{Connection, ErrorCode, ErrorReply, PeerFd, ReadPast, Reply};
use trawl_dataplane::{clock, init_file_thread};

use crate::daemon::capture::wait_for_archive;
use crate::daemon::registry::Registry;
use crate::daemon::reply::send_reply;

const WAITING_INTERVAL: Duration = Duration::from_secs(5);
/// Each read can hold 32 MiB of the archive, and keeps its slot while a disk hangs.
const MAX_READERS: usize = 4;

static READERS: Semaphore = Semaphore::const_new(MAX_READERS);

/// Ends a write that waits for the client.
struct ShutDownOnDrop(Arc<UnixStream>);

impl Drop for ShutDownOnDrop {
    fn drop(&mut self) {
        let _ = self.0.shutdown(Shutdown::Both);
    }
}

pub(crate) async fn serve(
    connection: &mut Connection,
    registry: &Registry,
    ReadPast {
        tap,
        from_ns,
        until_ns,
    }: ReadPast,
    fd: Option<PeerFd>,
) -> Result<(), ErrorReply> {
    let failed = |message: String| ErrorReply::new(ErrorCode::OutputFailed, message);
    let socket = fd.filter(|fd| rustix::net::sockopt::socket_type(fd) == Ok(SocketType::STREAM));
    let socket = socket.ok_or_else(|| failed("the output is no stream socket".into()))?;
    let output = ShutDownOnDrop(Arc::new(socket.take().into()));
    let reader = READERS.try_acquire().map_err(|_| {
        let message =
            format!("{MAX_READERS} hunts are reading, which is the limit; try again when one has ended");
        ErrorReply::new(ErrorCode::TooManyCaptures, message)
    })?;
    let problem = wait_for_archive(&registry.archive, &tap).await?;
    let (attachment, _) = registry.available(&tap).await?;
    let (past, exclusion) = (attachment.engine.past(), attachment.engine.exclusion());
    let archive = registry.archive_target(&attachment);
    drop(attachment);
    let period = from_ns..until_ns.min(clock::realtime_ns()).max(from_ns);
    let (window, stream, (sender, mut ended)) = (period.clone(), Arc::clone(&output.0), oneshot::channel());
    let read = move || {
        let _reader = reader;
        init_file_thread();
        let _ = sender.send(past.stream(window, archive, exclusion, &*stream));
    };
    let started = std::thread::Builder::new().name("trawl-hunt".into()).spawn(read);
    started
        .map_err(|error| ErrorReply::new(ErrorCode::Internal, format!("cannot start the read: {error}")))?;
    let mut ticks = tokio::time::interval(WAITING_INTERVAL);
    let read = loop {
        tokio::select! {
            read = &mut ended => break read,
            _ = connection.receive_body() => return Ok(()),
            _ = ticks.tick() => {
                send_reply(connection, &Reply::Waiting).await;
            }
        }
    };
    let read = read.map_err(|_| {
        ErrorReply::new(
            ErrorCode::Internal,
            "reading the stored packets failed unexpectedly",
        )
    })?;
    let mut read = read.map_err(|error| failed(format!("cannot write the stored packets: {error}")))?;
    drop(output);
    let stored_from_ns = read
        .archive_from_ns
        .or(read.history_from_ns)
        .unwrap_or(period.end);
    read.never_record = registry.exclusions.within(&tap, &(stored_from_ns..period.end));
    read.problem = (problem.or(read.problem)).or_else(|| registry.ring_problem());
    send_reply(connection, &Reply::PastRead(read)).await;
    Ok(())
}
