//! The engine of one attached interface: its receive threads, and the captures and feeds that they serve.

mod archive;
mod capture_set;
mod disk_history;
mod events;
mod exclusion;
mod feeds;
mod flow_starts;
mod flow_tracker;
mod history_cursor;
mod history_survey;
mod joined;
mod mirror;
mod pause;
mod receive_loop;
mod receive_thread;
mod receiver;
mod status;
mod stepped;
#[cfg(test)]
mod tests;
mod totals;
mod traffic_sample;

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::sync_channel;
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::Mutex;
use trawl_control::validation::{MAX_MANUAL_RESERVATIONS, MAX_RESERVATIONS};
use trawl_control::{CaptureMode, ReservationStatus, StopReason};
use trawl_filter::Exclusion;

pub use self::feeds::FeedHandle;
use self::mirror::MirrorFacts;
use self::receive_loop::{CaptureStart, Command, ReceiveLoop};
use self::receiver::{ReceiverHandle, refresh};
pub use self::stepped::SteppedEngine;
use crate::archive::archiver::ArchiverHandle;
use crate::buffers::merged_queues::RequestProgress;
use crate::buffers::pool::QueuePosition;
use crate::capture::destination::Destination;
use crate::capture::output::Output;
use crate::capture::reservation::{Claim, LimitReached, ReservationLimits, Reservations};
use crate::capture::statistics::{self, MeasuredLosses};
use crate::capture::window::Window;
use crate::capture::writer::{self, WriterConfig};
use crate::capture::{CaptureSpec, OnEnd, Outages, RunningCapture};
use crate::disk_history::flow_writer::FlowWriterHandle;
use crate::feed::sender::Feed;
use crate::past::Past;
use crate::ring::history::History;
use crate::ring::{Guard, OpenRings};
use crate::{clock, threads};

const START_TIMEOUT: Duration = Duration::from_secs(5);
/// Tolerance for triggers in the future: clocks on one machine do not differ by more.
const FUTURE_NS: u64 = 1_000_000_000;
/// Room that a reservation leaves for the header of its file: more than the longest comments and filter of a request need.
const MAX_HEADER_BYTES: usize = 20 << 10;

/// A request to the engine failed.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// A thread or descriptor could not be created.
    #[error("cannot start: {0}")]
    Start(#[from] io::Error),
    /// A receive thread has ended or does not respond.
    #[error("the receive thread does not respond; detach the interface and attach it again")]
    Gone,
    /// The size limit is less than the size of an empty file.
    #[error(
        "an empty file needs {needed} bytes for comments and filter; increase the maximum size or shorten them"
    )]
    NoRoom {
        /// Bytes of an empty file.
        needed: u64,
    },
    /// The reservations of the interface are at their limit.
    #[error(
        "the tap has reached its limit of {MAX_RESERVATIONS} reservations for events or {MAX_MANUAL_RESERVATIONS} for manual captures; the capture will get what is left of the history"
    )]
    TooManyReservations,
    /// The archiver takes no events now.
    #[error("too many flows are on their way to the archive; try again")]
    ArchiverBusy,
    /// The trigger lies in the future.
    #[error("the trigger is {ahead_ms} ms in the future; use a time in the past, or omit it to start now")]
    Future {
        /// Milliseconds until the trigger.
        ahead_ms: u64,
    },
}

impl From<LimitReached> for EngineError {
    fn from(_: LimitReached) -> Self {
        Self::TooManyReservations
    }
}

/// Running captures by id.
type Captures = Arc<Mutex<HashMap<u64, Arc<Window>>>>;

/// Controls the receive threads of an interface. Dropping it stops them and ends their captures.
pub struct Engine {
    receivers: Arc<Vec<ReceiverHandle>>,
    threads: Mutex<Vec<JoinHandle<()>>>,
    guard: Mutex<Option<Guard>>,
    mode: CaptureMode,
    refusals: Vec<String>,
    measured: MeasuredLosses,
    next_id: AtomicU64,
    captures: Captures,
    /// Running and recent captures of events, the oldest first.
    event_captures: Mutex<Vec<Arc<Window>>>,
    reservations: Arc<Reservations>,
    exclusion: Mutex<Option<exclusion::AppliedExclusion>>,
    past: Arc<Past>,
    flow_writer: Mutex<Option<FlowWriterHandle>>,
    mirror: Arc<Mutex<MirrorFacts>>,
    feeds: Mutex<Vec<Arc<Feed>>>,
    archiver: Mutex<Option<ArchiverHandle>>,
    disk_writer: Mutex<Option<JoinHandle<()>>>,
    /// When the link was last seen down, until the next writer has started.
    link_down_ns: AtomicU64,
}

impl std::fmt::Debug for Engine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Engine")
            .field("mode", &self.mode)
            .field("queues", &self.receivers.len())
            .finish_non_exhaustive()
    }
}

impl Engine {
    /// Starts the receive threads. The queues share the history, which no other engine may use.
    ///
    /// # Errors
    /// A thread or descriptor could not be created, or the loss counters cannot be read.
    pub fn start(opened: OpenRings, history: &History) -> Result<Self, EngineError> {
        Self::start_excluding(opened, history, None)
    }

    fn start_excluding(
        opened: OpenRings,
        history: &History,
        exclusion: Option<Exclusion>,
    ) -> Result<Self, EngineError> {
        let (mut engine, loops) = Self::without_threads(opened, history)?;
        // A queue handles its commands before it receives, so this holds from the first frame on.
        engine.set_exclusion(exclusion);
        receive_thread::start(loops, engine.threads.get_mut())?;
        Ok(engine)
    }

    fn without_threads(
        opened: OpenRings,
        history: &History,
    ) -> Result<(Self, Vec<ReceiveLoop>), EngineError> {
        let OpenRings {
            queues,
            mode,
            refusals,
            guard,
        } = opened;
        let mut engine = Self {
            receivers: Arc::default(),
            threads: Mutex::default(),
            guard: Mutex::new(Some(guard)),
            mode,
            refusals,
            measured: MeasuredLosses {
                ring: true,
                nic: false,
            },
            next_id: AtomicU64::new(1),
            captures: Captures::default(),
            event_captures: Mutex::default(),
            reservations: Arc::default(),
            exclusion: Mutex::default(),
            past: Arc::new(Past::new(Arc::clone(&history.flows))),
            flow_writer: Mutex::default(),
            mirror: Arc::default(),
            feeds: Mutex::default(),
            archiver: Mutex::default(),
            disk_writer: Mutex::default(),
            link_down_ns: AtomicU64::new(0),
        };
        let count = queues.len();
        let mut receivers = Vec::new();
        let mut loops = Vec::new();
        for (number, mut queue) in queues.into_iter().enumerate() {
            let losses = queue.losses()?;
            engine.measured.ring &= losses.ring.is_some();
            engine.measured.nic |= losses.nic.is_some();
            let (receiver, receive_loop) = ReceiverHandle::new(
                queue,
                history,
                Arc::clone(&engine.mirror),
                losses,
                QueuePosition { number, count },
            )?;
            receivers.push(receiver);
            loops.push(receive_loop);
        }
        engine.receivers = Arc::new(receivers);
        Ok((engine, loops))
    }

    /// Starts a capture into `file`, or continues its reservation there. `on_end` is called once, from another thread, when the
    /// file is finished.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn capture(
        &self,
        spec: CaptureSpec,
        file: File,
        on_end: OnEnd,
    ) -> Result<RunningCapture, EngineError> {
        self.capture_with_outages(spec, file, None, on_end)
    }

    /// Like [`Self::capture`]. The closing comment of the file also names the outages, which only the caller knows.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn capture_with_outages(
        &self,
        spec: CaptureSpec,
        file: File,
        outages: Option<Outages>,
        on_end: OnEnd,
    ) -> Result<RunningCapture, EngineError> {
        let mut destination = Destination::new(&spec, file, self.measured, on_end);
        destination.outages = outages;
        destination.file.keep_flushed();
        let header_bytes = destination.header.as_ref().map_or(0, Vec::len);
        if header_bytes <= MAX_HEADER_BYTES
            && let Some(reservation) = self.reservations.claim(&spec)
        {
            reservation
                .running
                .window
                .add_room((MAX_HEADER_BYTES - header_bytes) as u64);
            // The claim of a manual reservation has moved the end of its window.
            refresh(&self.receivers);
            return self.claim(reservation, &spec, destination);
        }
        let id = self.new_id();
        let begins_earlier = spec.pre_trigger_ns > 0 || spec.trigger_ns.is_some();
        let may_have_earlier_part =
            self.past.history_ring.get().is_some() || self.may_need_flow_starts(&spec);
        if !begins_earlier || !may_have_earlier_part {
            return self.start_capture(id, &spec, header_bytes, Output::File(Box::new(destination)));
        }
        // Whether it needs an earlier part shows only when it has started.
        let limits = ReservationLimits::new(
            Duration::ZERO,
            self.history().map_or(0, |history| history.budget_bytes),
        );
        let (buffer, claim) = self.reservations.buffer(id, limits);
        let running = self.start_capture(id, &spec, header_bytes, Output::Reservation(buffer))?;
        self.claim(Claim { running, file: claim }, &spec, destination)
    }

    fn new_id(&self) -> u64 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
    }

    /// Starts a capture into memory. [`Self::capture`] with the same filter, window and limits continues it.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn reserve(&self, spec: &CaptureSpec, limits: ReservationLimits) -> Result<(), EngineError> {
        let id = self.new_id();
        let start = |spec: &CaptureSpec, buffer| {
            self.start_capture(id, spec, MAX_HEADER_BYTES, Output::Reservation(buffer))
        };
        self.reservations.place(id, spec, limits, start)
    }

    /// Memory and counters of the reservations.
    #[must_use]
    pub fn reservation_status(&self) -> ReservationStatus {
        self.reservations.status()
    }

    fn start_capture(
        &self,
        id: u64,
        spec: &CaptureSpec,
        header_bytes: usize,
        mut output: Output,
    ) -> Result<RunningCapture, EngineError> {
        let now = clock::realtime_ns();
        let trigger_ns = spec.trigger_ns.unwrap_or(now);
        if trigger_ns > now + FUTURE_NS {
            return Err(EngineError::Future {
                ahead_ms: (trigger_ns - now) / 1_000_000,
            });
        }
        let requested_from_ns = trigger_ns.saturating_sub(spec.pre_trigger_ns);
        let needed = header_bytes as u64 + statistics::length(self.measured);
        let room = spec
            .max_size
            .checked_sub(needed)
            .ok_or(EngineError::NoRoom { needed })?;
        let end_ns = trigger_ns.saturating_add(spec.duration_ns);
        let mut window = Window::new(id, now, end_ns, room, spec.snaplen);
        if matches!(output, Output::Reservation(_)) && self.may_need_flow_starts(spec) {
            window.flow_starts_room = crate::capture::flow_starts::room_within(room);
        }
        if let Some(event) = &spec.event {
            let room = room - window.flow_starts_room;
            window.event = Some(self.plan_event(spec, event, trigger_ns, room, &mut output)?);
        }
        let window = Arc::new(window);
        let complete_from = self.begin(spec, &window, requested_from_ns, output);
        let Ok(complete_from_ns) = complete_from else {
            window.end_now(StopReason::Error, now, Some(EngineError::Gone.to_string()));
            refresh(&self.receivers);
            return Err(EngineError::Gone);
        };
        // A capture without a past begins when the kernel has stopped cutting its flows.
        let uncut_ns = window.cut_in_kernel.lock().iter().map(|gap| gap.period.end).max();
        let requested_from_ns = uncut_ns
            .filter(|_| spec.trigger_ns.is_none() && spec.pre_trigger_ns == 0)
            .unwrap_or(requested_from_ns);
        let covered_from_ns = requested_from_ns.max(complete_from_ns).min(window.end_ns());
        window
            .unshunted_from_ns
            .store(clock::realtime_ns(), Ordering::Relaxed);
        window.begin(covered_from_ns);
        self.open_to_joins(&window, requested_from_ns);
        refresh(&self.receivers);
        Ok(RunningCapture {
            id: window.id,
            started_at_ns: now,
            requested_from_ns,
            covered_from_ns,
            window,
        })
    }

    /// Starts the writer and notifies all receive threads. Returns the time since when the history of all of them is
    /// complete.
    fn begin(
        &self,
        spec: &CaptureSpec,
        window: &Arc<Window>,
        from_ns: u64,
        output: Output,
    ) -> Result<u64, EngineError> {
        let (id, captures) = (window.id, Arc::clone(&self.captures));
        captures.lock().insert(id, Arc::clone(window));
        let running = Arc::clone(&captures);
        let started = writer::start(WriterConfig {
            output,
            measured: self.measured,
            window: Arc::clone(window),
            queues: self.receivers.len(),
            request: self.progress_requests(id, (0..self.receivers.len()).collect()),
            on_close: Box::new(move || drop(running.lock().remove(&id))),
        });
        let out = started.inspect_err(|_| drop(captures.lock().remove(&id)))?;
        let has_disk =
            self.past.history_ring.get().is_some_and(|ring| {
                ring.is_healthy(clock::realtime_ns()) && ring.settings().stores_everything()
            });
        let (reply, replies) = sync_channel(self.receivers.len());
        for receiver in self.receivers.iter() {
            let start = CaptureStart {
                filter: spec.filter.clone(),
                drop_duplicates: spec.drop_duplicates,
                window: Arc::clone(window),
                from_ns,
                has_disk,
                out: out.clone(),
            };
            receiver.send(Command::Capture(Box::new(start), reply.clone()))?;
        }
        let mut complete_from_ns = from_ns;
        for _ in self.receivers.iter() {
            let queue = threads::receive(&replies, START_TIMEOUT).map_err(|_| EngineError::Gone)?;
            complete_from_ns = complete_from_ns.max(queue.complete_from_ns);
            // Not in the receive thread, whose ring could overflow while the filter is applied to thousands of flows.
            window.record_cuts(&queue.cuts, &spec.filter);
        }
        Ok(complete_from_ns)
    }

    /// Returns a function that asks these queues for the progress of a capture or feed.
    fn progress_requests(&self, reader: u64, queues: Vec<usize>) -> RequestProgress {
        let receivers = Arc::clone(&self.receivers);
        Box::new(move |queue| {
            let request = Command::ReportProgress(reader);
            receivers[queues[queue]].send(request).is_ok()
        })
    }

    /// Ends a capture early. Its window ends now, and its file is finished.
    pub fn cancel(&self, id: u64, reason: StopReason, message: Option<String>) {
        if let Some(window) = self.captures.lock().get(&id) {
            window.cut(reason, clock::realtime_ns(), message);
        }
        refresh(&self.receivers);
    }

    /// Ends all captures with [`StopReason::Error`] and this message. The ring stays open.
    pub fn end_captures(&self, message: &str) {
        let now = clock::realtime_ns();
        for window in self.captures.lock().values() {
            window.cut(StopReason::Error, now, Some(message.to_owned()));
        }
        refresh(&self.receivers);
    }

    /// Stops the receive threads and closes the rings. Captures end with [`StopReason::Error`] and this message.
    /// Waits for the receive threads and the archiver, but not for the writers.
    pub fn stop(&self, message: &str) {
        self.end_captures(message);
        if let Some(archiver) = &*self.archiver.lock() {
            archiver.input.stop_at(clock::realtime_ns());
        }
        self.past.memory.close(clock::realtime_ns());
        // Detaching takes up to 20 ms, in which an empty ring does not show a silent link.
        for receiver in self.receivers.iter() {
            let _ = receiver.send(Command::Detach {
                at_ns: clock::realtime_ns(),
            });
        }
        drop(self.guard.lock().take());
        self.reservations.clear();
        for receiver in self.receivers.iter() {
            let _ = receiver.send(Command::Stop(message.into()));
        }
        for thread in self.threads.lock().drain(..) {
            let _ = thread.join();
        }
        drop(self.flow_writer.lock().take());
        if let Some(archiver) = self.archiver.lock().take() {
            let _ = archiver.thread.join();
        }
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        self.stop("the interface was closed");
    }
}
