//! Serves capture requests: starts the capture, reports its progress, sends its summary.

mod output;

use std::fs::File;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit, oneshot};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep};
use trawl_control::validation::{validate_capture, validate_trigger};
use trawl_control::{
    Capture, Connection, Ended, ErrorCode, ErrorReply, PeerFd, Progress, Reply, Started, StopReason,
};
use trawl_dataplane::{CaptureSpec, RunningCapture, clock};
use trawl_filter::Compiled;

use crate::attachment::Attachment;
use crate::attachment::open;
use crate::daemon::registry::Registry;
use crate::daemon::reply::send_reply;
use crate::{APPLICATION, filter};

/// Captures at a time, of all taps.
const MAX_CAPTURES: usize = 64;
/// How long the last bytes may take to reach the file.
const FINISH_DEADLINE: Duration = Duration::from_secs(60);

static CAPTURES: Semaphore = Semaphore::const_new(MAX_CAPTURES);

/// Captures whose file is not finished or whose client has not received the summary.
pub(crate) fn active() -> usize {
    MAX_CAPTURES - CAPTURES.available_permits()
}

fn acquire_permit() -> Result<SemaphorePermit<'static>, ErrorReply> {
    CAPTURES.try_acquire().map_err(|_| {
        let message =
            format!("{MAX_CAPTURES} captures are running, which is the limit; try again when one has ended");
        ErrorReply::new(ErrorCode::TooManyCaptures, message)
    })
}

/// Serves a capture request until its summary is sent.
pub(crate) async fn serve(
    connection: &mut Connection,
    registry: &Registry,
    request: Capture,
    fd: Option<PeerFd>,
) -> Result<(), ErrorReply> {
    validate_capture(&request)?;
    validate_trigger(&request, clock::realtime_ns())?;
    let output = output::check(fd).await?;
    // Shared with the writer: a capture whose output hangs counts until its writer has ended.
    let permit = Arc::new(acquire_permit()?);
    let filter = request.filter.clone().unwrap_or_default();
    let compiled = filter::compile_off_thread(filter, request.filter_tunnels).await?;
    let (attachment, kept_open) = registry.available(&request.tap).await?;
    if !send_reply(connection, &Reply::FilterAccepted).await {
        return Ok(());
    }
    let spec = capture_spec(&attachment, &request, &compiled);
    let (running, ended) = start(&attachment, spec, output, Arc::clone(&permit)).await?;
    drop(kept_open);
    let started = Reply::Started(Started {
        interface: attachment.interfaces.first().to_string(),
        mode: attachment.engine.mode(),
        started_at_ns: running.started_at_ns,
        requested_from_ns: running.requested_from_ns,
        covered_from_ns: running.covered_from_ns,
        filter: filter::effective(compiled),
    });
    let connected = send_reply(connection, &started).await;
    let ended = follow(connection, &attachment, &running, ended, connected).await?;
    tracing::info!(
        tap = %request.tap.name, reason = ended.stop_reason.as_str(), packets = ended.packets, bytes = ended.bytes,
        duplicates = ended.balance.duplicates, lost_writer = ended.balance.lost_writer, lost_history = ended.balance.lost_history,
        lost_ring = ended.balance.lost_ring, disk = ended.disk.as_ref().map(ToString::to_string), message = ended.message, "capture ended"
    );
    send_reply(connection, &Reply::Ended(ended)).await;
    Ok(())
}

async fn start(
    attachment: &Arc<Attachment>,
    spec: CaptureSpec,
    output: PeerFd,
    permit: Arc<SemaphorePermit<'static>>,
) -> Result<(RunningCapture, oneshot::Receiver<Ended>), ErrorReply> {
    let (sender, ended) = oneshot::channel();
    let attachment = Arc::clone(attachment);
    let started = tokio::task::spawn_blocking(move || {
        let on_end = move |ended| {
            drop(permit);
            drop(sender.send(ended));
        };
        attachment
            .engine
            .capture(spec, File::from(output.take()), Box::new(on_end))
    });
    match started.await {
        Ok(Ok(running)) => Ok((running, ended)),
        Ok(Err(e)) => Err(open::engine_error(&e)),
        Err(_) => Err(ErrorReply::for_field(
            ErrorCode::Internal,
            "tap",
            "starting the capture failed unexpectedly",
        )),
    }
}

/// Reports progress until the file is finished. Cancels the capture when the client closes its side.
async fn follow(
    connection: &mut Connection,
    attachment: &Attachment,
    running: &RunningCapture,
    mut ended: oneshot::Receiver<Ended>,
    mut connected: bool,
) -> Result<Ended, ErrorReply> {
    let writer_failed = |_| {
        let message = "the writer of the capture ended unexpectedly";
        ErrorReply::for_field(ErrorCode::Internal, "tap", message)
    };
    let mut progress = ProgressTimer::new(running);
    while connected {
        tokio::select! {
            result = &mut ended => return result.map_err(writer_failed),
            _ = connection.receive_body() => connected = false,
            reply = progress.next() => connected = send_reply(connection, &reply).await,
        }
    }
    attachment.engine.cancel(running.id, StopReason::Cancelled, None);
    let mut deadline = pin!(sleep(FINISH_DEADLINE));
    let mut connected = true;
    loop {
        tokio::select! {
            result = &mut ended => return result.map_err(writer_failed),
            () = &mut deadline => return Err(ErrorReply::for_field(
                ErrorCode::OutputFailed,
                "output",
                "timed out writing to the output; the file is incomplete",
            )),
            // A client that cancelled by half-closing waits for the summary: without progress a slow disk would look
            // like a daemon that hangs.
            reply = progress.next(), if connected => connected = send_reply(connection, &reply).await,
        }
    }
}

/// Makes a progress reply once a second.
struct ProgressTimer<'a> {
    running: &'a RunningCapture,
    began: Instant,
    ticks: Interval,
}

impl<'a> ProgressTimer<'a> {
    fn new(running: &'a RunningCapture) -> Self {
        let began = Instant::now();
        let mut ticks = interval_at(began + Duration::from_secs(1), Duration::from_secs(1));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            running,
            began,
            ticks,
        }
    }

    async fn next(&mut self) -> Reply {
        self.ticks.tick().await;
        let written = self.running.written();
        Reply::Progress(Progress {
            packets: written.packets,
            bytes: written.bytes,
            elapsed_ms: self.began.elapsed().as_millis() as u64,
        })
    }
}

pub(crate) fn capture_spec(attachment: &Attachment, request: &Capture, compiled: &Compiled) -> CaptureSpec {
    CaptureSpec {
        filter: compiled.filter.clone(),
        filter_text: request.filter.clone().unwrap_or_default(),
        duration_ns: request.duration_ms * 1_000_000,
        max_size: request.max_size_bytes,
        snaplen: request.snaplen,
        drop_duplicates: request.drop_duplicates,
        comments: request.comments.clone(),
        interface: attachment.interfaces.to_string(),
        application: APPLICATION.into(),
        speed: attachment.interfaces.speed(),
        // The sender's clock may be ahead by as much as `validate_trigger` allows; the engine takes no future trigger.
        trigger_ns: request.trigger_ns.map(|ns| ns.min(clock::realtime_ns())),
        pre_trigger_ns: request.pre_trigger_ms * 1_000_000,
        checksum: request.checksum,
    }
}
