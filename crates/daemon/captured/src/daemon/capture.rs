//! Serves capture requests: starts the capture, reports its progress, sends its summary.

pub(crate) mod output;
pub(crate) mod request;
mod slots;
mod stored;

use std::fs::File;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep};
use trawl_control::validation::{MAX_RESERVATION_MS, validate_capture, validate_join, validate_trigger};
use trawl_control::{
    Capture, CaptureNotes, Connection, Coverage, Ended, ErrorCode, ErrorReply, Join, PeerFd, Progress, Reply,
    Started, StopReason,
};
use trawl_dataplane::{CaptureSpec, RunningCapture, clock};

use crate::attachment::Attachment;
use crate::attachment::open;
use crate::daemon::registry::Registry;
use crate::daemon::reply::send_reply;
use crate::daemon::reservation;
use crate::filter;
use request::CompiledRequest;
use slots::{Slot, Slots};
pub(crate) use stored::wait_for_archive;

/// Captures at a time, of all taps.
const MAX_CAPTURES: usize = 64;
/// How long the last bytes may take to reach the file.
const FINISH_DEADLINE: Duration = Duration::from_secs(60);

/// Interval at which a waiting capture shows its client that the daemon is alive.
const WAITING_INTERVAL: Duration = Duration::from_secs(5);

type CurrentNotes<'a> = dyn Fn() -> CaptureNotes + Sync + 'a;

static SLOTS: Slots = Slots::new(MAX_CAPTURES);

/// Captures whose file is not finished or whose client has not received the summary.
pub(crate) fn active() -> usize {
    SLOTS.taken()
}

/// Waits for a slot, and keeps the packets in a reservation meanwhile. `None` when the client leaves.
async fn wait_for_slot(
    connection: &mut Connection,
    registry: &Registry,
    compiled: &CompiledRequest,
) -> Result<Option<Slot>, ErrorReply> {
    let request = &compiled.request;
    let refusal = |_| {
        let message =
            format!("{MAX_CAPTURES} captures are running, which is the limit; try again when one has ended");
        ErrorReply::new(ErrorCode::TooManyCaptures, message)
    };
    let mut slot = SLOTS.request(request.priority);
    let mut pause = Duration::ZERO;
    loop {
        tokio::select! {
        biased;
        slot = &mut slot => return slot.map(Some).map_err(refusal),
        _ = connection.receive_body() => return Ok(None),
        () = sleep(pause) => {}
        }
        // The sensor has placed the reservation of a manual capture, which cannot be prolonged.
        let is_reserved = request.trigger_ns.is_some()
            && reservation::reserve(registry, compiled, MAX_RESERVATION_MS)
                .await
                .is_ok();
        if pause.is_zero() {
            tracing::warn!(tap = %request.tap.name, priority = request.priority, is_reserved, "a capture waits for one of the {MAX_CAPTURES} slots");
        }
        if !send_reply(connection, &Reply::Waiting).await {
            return Ok(None);
        }
        pause = WAITING_INTERVAL;
    }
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
    let compiled = CompiledRequest::new(request).await?;
    // Shared with the writer: a capture whose output hangs counts until its writer has ended.
    let Some(permit) = wait_for_slot(connection, registry, &compiled)
        .await?
        .map(Arc::new)
    else {
        return Ok(());
    };
    let request = &compiled.request;
    let (attachment, kept_open) = match (
        registry.available(&request.tap).await,
        stored::ended_period(request),
    ) {
        (Err(_), Some(window)) => {
            return stored::serve(connection, registry, compiled, window, output, permit).await;
        }
        (available, _) => available?,
    };
    if !send_reply(connection, &Reply::FilterAccepted).await {
        return Ok(());
    }
    let spec = compiled.spec(&attachment, registry.pod_names);
    let (running, ended) = start(&attachment, spec, output, Arc::clone(&permit)).await?;
    drop(kept_open);
    let notes = || CaptureNotes {
        never_record: registry
            .exclusions
            .within(&request.tap, &(running.requested_from_ns..running.end_ns())),
        ..attachment.notes(&running)
    };
    let first_notes = notes();
    let started = Reply::Started(Started {
        interface: attachment.interfaces.first().to_string(),
        mode: Some(attachment.engine.mode()),
        started_at_ns: running.started_at_ns,
        requested_from_ns: running.requested_from_ns,
        covered_from_ns: running.covered_from_ns,
        omissions: first_notes.omissions,
        never_record: first_notes.never_record,
        unauthenticated: first_notes.unauthenticated,
        filter: filter::effective(compiled.filter),
    });
    let connected = send_reply(connection, &started).await;
    let mut ended = follow(connection, &attachment, &running, &notes, ended, connected).await?;
    attachment.poll_links();
    ended.notes = notes();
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
    permit: Arc<Slot>,
) -> Result<(RunningCapture, oneshot::Receiver<Ended>), ErrorReply> {
    let (sender, ended) = oneshot::channel();
    let attachment = Arc::clone(attachment);
    let started = tokio::task::spawn_blocking(move || {
        let on_end = move |ended| {
            drop(permit);
            drop(sender.send(ended));
        };
        attachment.capture(spec, File::from(output.take()), Box::new(on_end))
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
    notes: &CurrentNotes<'_>,
    mut ended: oneshot::Receiver<Ended>,
    mut connected: bool,
) -> Result<Ended, ErrorReply> {
    let writer_failed = |_| {
        let message = "the writer of the capture ended unexpectedly";
        ErrorReply::for_field(ErrorCode::Internal, "tap", message)
    };
    let mut progress = ProgressTimer::new(notes, running);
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
    current_notes: &'a CurrentNotes<'a>,
    /// What the client has.
    notes: CaptureNotes,
    running: &'a RunningCapture,
    began: Instant,
    ticks: Interval,
}

impl<'a> ProgressTimer<'a> {
    fn new(current_notes: &'a CurrentNotes<'a>, running: &'a RunningCapture) -> Self {
        let began = Instant::now();
        let mut ticks = interval_at(began + Duration::from_secs(1), Duration::from_secs(1));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            current_notes,
            notes: CaptureNotes::default(),
            running,
            began,
            ticks,
        }
    }

    async fn next(&mut self) -> Reply {
        self.ticks.tick().await;
        let written = self.running.written();
        let before = std::mem::replace(&mut self.notes, (self.current_notes)());
        Reply::Progress(Progress {
            packets: written.packets,
            bytes: written.bytes,
            elapsed_ms: self.began.elapsed().as_millis() as u64,
            notes: (before != self.notes).then(|| self.notes.clone()),
        })
    }
}

/// Answers whether a capture covers a further event.
pub(crate) async fn join(registry: &Registry, request: Join) -> Result<Option<Coverage>, ErrorReply> {
    validate_join(&request)?;
    let (attachment, _) = registry.available(&request.tap).await?;
    let answer = tokio::task::spawn_blocking(move || attachment.engine.join(&request)).await;
    answer.map_err(|_| ErrorReply::new(ErrorCode::Internal, "joining the capture failed unexpectedly"))
}
