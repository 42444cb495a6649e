//! Serves the capture of a period that has ended, for a tap that cannot receive: its packets come from the disk alone.

use std::fs::File;
use std::ops::{ControlFlow, Range};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, interval_at, sleep, timeout};
use trawl_control::{
    Capture, Connection, ErrorCode, ErrorReply, PeerFd, Reply, Started, StopReason, TapIdentity,
};
use trawl_dataplane::{ArchiveTarget, Past, clock};
use trawl_history::archive::Archive;
use trawl_history::{Directory, DiskRing};

use super::WAITING_INTERVAL;
use super::request::CompiledRequest;
use super::slots::Slot;
use crate::daemon::registry::Registry;
use crate::daemon::reply::send_reply;
use crate::filter;

/// How long a daemon that has just started may take to open its archive. Less than a client waits for a reply.
const OPEN_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A disk that returns no block for this long is given up.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// A read of a hanging disk cannot be interrupted, and keeps its slot. This limit leaves the other slots to live captures.
const MAX_READERS: usize = 16;

static READERS: Semaphore = Semaphore::const_new(MAX_READERS);

/// The window of a request that asks all stores for a period that has ended.
pub(super) fn ended_period(request: &Capture) -> Option<Range<u64>> {
    let trigger_ns = (request.trigger_ns).filter(|_| request.flow_starts && request.event.is_none())?;
    let until_ns = trigger_ns + request.duration_ms * 1_000_000;
    (until_ns <= clock::realtime_ns())
        .then(|| trigger_ns.saturating_sub(request.pre_trigger_ms * 1_000_000)..until_ns)
}

/// Writes the file, and then sends the replies of a capture, because only then is the covered time known.
pub(super) async fn serve(
    connection: &mut Connection,
    registry: &Registry,
    compiled: CompiledRequest,
    window: Range<u64>,
    output: PeerFd,
    slot: Arc<Slot>,
) -> Result<(), ErrorReply> {
    let tap = compiled.request.tap.clone();
    let reader = READERS.try_acquire().map_err(|_| {
        let message =
            format!("{MAX_READERS} periods are being read, which is the limit; try again when one has ended");
        ErrorReply::new(ErrorCode::TooManyCaptures, message)
    })?;
    let archive_problem = wait_for_archive(&registry.archive, &tap).await?;
    if !send_reply(connection, &Reply::FilterAccepted).await {
        return Ok(());
    }
    let (directories, archive) = (registry.ring_directories(), Arc::clone(&registry.archive));
    let problem = archive_problem.or_else(|| registry.ring_problem());
    let is_cancelled = Arc::new(AtomicBool::new(false));
    let (must_stop, period) = (Arc::clone(&is_cancelled), window.clone());
    let steps = Arc::new(Notify::new());
    let mut stall = pin!(stall(Arc::clone(&steps)));
    let mut writing = tokio::task::spawn_blocking(move || {
        let _permits = (slot, reader);
        let (interface, past) = stores_of(&compiled.request.tap, &period, &directories, archive);
        let progress = |_| {
            steps.notify_one();
            match must_stop.load(Ordering::Relaxed) {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        };
        let spec = compiled.spec_on(interface.clone(), None);
        let exported = trawl_dataplane::export(&past, period, &spec, File::from(output.take()), progress);
        (exported, interface, compiled.filter)
    });
    let mut ticks = interval_at(Instant::now() + WAITING_INTERVAL, WAITING_INTERVAL);
    let written = loop {
        let is_wanted = tokio::select! {
            written = &mut writing => break written,
            error = &mut stall => {
                is_cancelled.store(true, Ordering::Relaxed);
                return Err(error);
            }
            _ = connection.receive_body(), if !is_cancelled.load(Ordering::Relaxed) => false,
            _ = ticks.tick() => send_reply(connection, &Reply::Waiting).await,
        };
        is_cancelled.fetch_or(!is_wanted, Ordering::Relaxed);
    };
    let (exported, interface, filter) = written.map_err(|_| {
        ErrorReply::new(
            ErrorCode::Internal,
            "reading the stored packets failed unexpectedly",
        )
    })?;
    let mut ended = exported.ended;
    if let Some(problem) = problem.filter(|_| ended.stop_reason == StopReason::Duration) {
        ended.stop_reason = StopReason::Error;
        ended.message = Some(format!("a store could not be searched: {problem}"));
    }
    ended.notes.never_record = registry.exclusions.within(&tap, &window);
    let started = Started {
        interface: interface.split('+').next().unwrap_or_default().into(),
        mode: None,
        started_at_ns: ended.started_at_ns,
        requested_from_ns: exported.requested_from_ns,
        covered_from_ns: exported.covered_from_ns,
        omissions: ended.notes.omissions.clone(),
        never_record: ended.notes.never_record.clone(),
        unauthenticated: ended.notes.unauthenticated,
        filter: filter::effective(filter),
    };
    tracing::info!(tap = %tap.name, packets = ended.packets, bytes = ended.bytes, "exported a stored period");
    if send_reply(connection, &Reply::Started(started)).await {
        send_reply(connection, &Reply::Ended(ended)).await;
    }
    Ok(())
}

/// Returns when the read has taken no step for [`STALL_TIMEOUT`].
async fn stall(steps: Arc<Notify>) -> ErrorReply {
    while timeout(STALL_TIMEOUT, steps.notified()).await.is_ok() {}
    let message = format!(
        "the disk has not answered for {} s; check the disk of the sensor",
        STALL_TIMEOUT.as_secs()
    );
    ErrorReply::new(ErrorCode::OutputFailed, message)
}

/// An archive that is still being opened would pass for an empty one. Returns the problem of an archive that cannot be opened.
pub(crate) async fn wait_for_archive(
    archive: &Archive,
    tap: &TapIdentity,
) -> Result<Option<String>, ErrorReply> {
    let deadline = Instant::now() + OPEN_TIMEOUT;
    while Instant::now() < deadline {
        let status = archive.status(tap.into());
        if status.is_open || status.is_off {
            return Ok(None);
        }
        if status.problem.is_some() {
            return Ok(status.problem);
        }
        sleep(POLL_INTERVAL).await;
    }
    let message = "the files of the archive are still being read; try again later";
    Err(ErrorReply::new(ErrorCode::NotArchived, message))
}

/// The interfaces that a tap had in a period, and its stores. `directories` has the flow histories and the histories. Blocks.
fn stores_of(
    tap: &TapIdentity,
    period: &Range<u64>,
    directories: &[Option<Arc<Directory>>; 2],
    archive: Arc<Archive>,
) -> (String, Past) {
    let rings = directories.each_ref().map(|directory| {
        let of_tap = |directory: &Arc<Directory>| directory.rings_of(&tap.namespace, &tap.name);
        directory.as_ref().map(of_tap).unwrap_or_default()
    });
    let covered_from_ns = |ring: &DiskRing| ring.recovered_snapshot().covered_from_ns(period.clone());
    let earliest = (rings.iter().flatten()).min_by_key(|(_, ring)| covered_from_ns(ring).unwrap_or(u64::MAX));
    let interface = earliest.map_or("unknown", |(interface, _)| interface).to_owned();
    let [flow_ring, history_ring] = rings.map(|rings| {
        rings
            .into_iter()
            .find(|(own, _)| *own == interface)
            .map(|(_, ring)| ring)
    });
    let target = ArchiveTarget {
        archive,
        tap: tap.into(),
        interface: interface.clone(),
    };
    (interface, Past::of_stores(flow_ring, history_ring, Some(target)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_read_goes_on_and_a_hanging_one_is_given_up() {
        let steps = Arc::new(Notify::new());
        let mut stall = pin!(stall(Arc::clone(&steps)));
        for _ in 0..10 {
            assert!(timeout(STALL_TIMEOUT / 2, &mut stall).await.is_err());
            steps.notify_one();
        }
        let error = timeout(2 * STALL_TIMEOUT, stall).await.unwrap();
        assert!(error.message.contains("has not answered"), "{error:?}");
    }
}
