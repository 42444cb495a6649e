//! The window of a capture, shared by its receive threads and its writer: time and size limits, and why it ended.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use trawl_control::{CaptureNotes, Omission, OmissionCause, StopReason};
use trawl_filter::Filter;
use trawl_history::archive::Gap;

use super::destination::Destination;
use super::event::EventCapture;
use crate::kernel_cut::Cuts;
use crate::{clock, gaps};

/// A capture lags until no queue has said so for this long.
const LAGGING_NS: u64 = 50_000_000;
/// A writer counts as short of CPU for this long, also when receive threads have made way for it.
const STARVED_NS: u64 = 250_000_000;

/// A flag that clears itself at a deadline of the monotonic clock.
#[derive(Debug, Default)]
struct ExpiringFlag {
    until_ns: AtomicU64,
}

impl ExpiringFlag {
    fn set_for(&self, duration_ns: u64) {
        self.until_ns
            .store(clock::monotonic_ns() + duration_ns, Ordering::Relaxed);
    }

    fn is_set(&self) -> bool {
        clock::monotonic_ns() < self.until_ns.load(Ordering::Relaxed)
    }
}

/// What the writer has written so far.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    pub packets: AtomicU64,
    pub bytes: AtomicU64,
}

impl Progress {
    pub fn publish(&self, destination: &Destination) {
        self.packets.store(destination.packets.packets, Ordering::Relaxed);
        self.bytes.store(destination.file.length(), Ordering::Relaxed);
    }
}

/// Why and when a capture ended early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ending {
    pub reason: StopReason,
    /// Nanoseconds since the epoch.
    pub at_ns: u64,
    pub message: Option<String>,
}

/// The limits of a capture. Times in nanoseconds since the epoch, sizes in bytes.
#[derive(Debug)]
pub(crate) struct Window {
    pub id: u64,
    /// When the capture was requested.
    pub begun_ns: u64,
    /// 0 until all receive threads have reported how far back their history reaches.
    start_ns: AtomicU64,
    /// Changes only to an earlier time, when the capture is cancelled or its manual reservation is claimed.
    end_ns: AtomicU64,
    /// Size limit for packets: that of the file without header and closing statistics.
    room: AtomicU64,
    /// Bytes that are reserved for packets. Changed by one thread.
    reserved: AtomicU64,
    pub snaplen: u32,
    /// No more packets are accepted, whatever their stamp.
    over: AtomicBool,
    /// Its reservation has no room for more packets.
    pub is_reservation_full: AtomicBool,
    lagging: ExpiringFlag,
    starved: ExpiringFlag,
    /// When it was cancelled, also if its window had passed by then.
    pub cancelled_at: OnceLock<Instant>,
    ending: Mutex<Option<Ending>>,
    pub progress: Progress,
    pub event: Option<EventCapture>,
    /// What packets from the flow history may take of the room, unless the capture reads all stores.
    pub flow_starts_room: u64,
    /// What the file lacks of the time before the complete histories.
    pub earlier_omissions: Mutex<Vec<Omission>>,
    /// When the kernel had cut flows that the filter may match, for each queue.
    pub cut_in_kernel: Mutex<Vec<Gap>>,
    /// From this time on the kernel shunts no flow that the filter may match.
    pub unshunted_from_ns: AtomicU64,
    /// See [`CaptureNotes::unauthenticated`].
    pub unauthenticated: AtomicBool,
}

impl Window {
    /// Creates a window that is not open yet, with the time of the request and its end.
    pub fn new(id: u64, begun_ns: u64, end_ns: u64, room: u64, snaplen: u32) -> Self {
        Self {
            id,
            begun_ns,
            start_ns: AtomicU64::new(0),
            end_ns: AtomicU64::new(end_ns),
            room: AtomicU64::new(room),
            reserved: AtomicU64::new(0),
            snaplen,
            over: AtomicBool::new(false),
            is_reservation_full: AtomicBool::new(false),
            lagging: ExpiringFlag::default(),
            starved: ExpiringFlag::default(),
            cancelled_at: OnceLock::new(),
            ending: Mutex::new(None),
            progress: Progress::default(),
            event: None,
            flow_starts_room: 0,
            earlier_omissions: Mutex::default(),
            cut_in_kernel: Mutex::default(),
            unshunted_from_ns: AtomicU64::new(u64::MAX),
            unauthenticated: AtomicBool::new(false),
        }
    }

    /// Opens the window. Receive threads wait for this.
    pub fn begin(&self, start_ns: u64) {
        self.start_ns.store(start_ns.max(1), Ordering::Release);
    }

    /// The start. `None` until the window is open.
    pub fn start_ns(&self) -> Option<u64> {
        Some(self.start_ns.load(Ordering::Acquire)).filter(|ns| *ns > 0)
    }

    pub fn end_ns(&self) -> u64 {
        self.end_ns.load(Ordering::Acquire)
    }

    pub fn is_over(&self) -> bool {
        self.over.load(Ordering::Relaxed)
    }

    /// Captured length of a frame of this length.
    #[inline]
    pub fn kept(&self, length: usize) -> usize {
        match self.snaplen {
            0 => length,
            limit => length.min(limit as usize),
        }
    }

    /// Reserves room for packets. Returns false when they exceed the size limit. Called by one thread: that of the
    /// receive queue when there is a single one, which then ends with the exact frame, else by the writer, which knows
    /// the order of the packets of all queues.
    #[inline]
    pub fn reserve(&self, length: u64) -> bool {
        let after = self.reserved.load(Ordering::Relaxed) + length;
        let fits = after <= self.room.load(Ordering::Relaxed);
        if fits {
            self.reserved.store(after, Ordering::Relaxed);
        }
        fits
    }

    /// The size limit for packets.
    pub fn room(&self) -> u64 {
        self.room.load(Ordering::Relaxed)
    }

    /// Notes which cuts of a queue concern the capture with this filter.
    pub fn record_cuts(&self, cuts: &Cuts, filter: &Filter) {
        if cuts.is_empty() {
            return;
        }
        let past = self.event.as_ref().map(|event| &event.past);
        let of_event = past.and_then(|past| cuts.gap_matching(&past.flow, 0));
        let mut of_all = cuts.gap_matching(filter, past.map_or(0, |past| past.others_from_ns));
        if let Some(gap) = of_all.as_mut().filter(|_| past.is_some() && of_event.is_none()) {
            gap.cause = OmissionCause::OnlyOtherFlowStarts;
        }
        self.cut_in_kernel
            .lock()
            .extend(of_event.into_iter().chain(of_all));
    }

    /// The end of the cuts that the file states as no fault of its event's flow.
    pub fn other_flows_cut_end_ns(&self) -> u64 {
        let cuts = self.cut_in_kernel.lock();
        let of_others = cuts
            .iter()
            .filter(|gap| gap.cause == OmissionCause::OnlyOtherFlowStarts);
        of_others.map(|gap| gap.period.end).max().unwrap_or(0)
    }

    pub fn notes(&self) -> CaptureNotes {
        let mut notes = self.event.as_ref().map(EventCapture::notes).unwrap_or_default();
        notes.omissions.splice(..0, self.earlier_omissions.lock().clone());
        let covered = self.start_ns().unwrap_or(0)..self.end_ns();
        let cut = gaps::within(self.cut_in_kernel.lock().iter(), &covered);
        notes.omissions.extend(gaps::omissions(cut));
        notes.unauthenticated = self.unauthenticated.load(Ordering::Relaxed);
        notes
    }

    /// The notes with those outages of its window that concern the capture.
    pub fn notes_with(&self, outages: Vec<Omission>) -> CaptureNotes {
        let mut notes = self.notes();
        for mut outage in outages {
            if outage.cause == OmissionCause::Shunted {
                outage.until_ns = outage
                    .until_ns
                    .min(self.unshunted_from_ns.load(Ordering::Relaxed));
            }
            notes
                .omissions
                .extend((outage.from_ns < outage.until_ns).then_some(outage));
        }
        notes
            .omissions
            .sort_by_key(|omission| omission.cause == OmissionCause::Shunted);
        notes
    }

    /// Raises the size limit for packets.
    pub fn add_room(&self, bytes: u64) {
        self.room.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Ends the capture immediately. The first reason stays.
    pub fn end_now(&self, reason: StopReason, at_ns: u64, message: Option<String>) {
        self.note(reason, at_ns, message);
        self.over.store(true, Ordering::Release);
    }

    /// Ends the window at this time. Packets received before it still belong to the capture, wherever they are now.
    /// No effect on a window that has passed, whose file is only not finished yet.
    pub fn cut(&self, reason: StopReason, at_ns: u64, message: Option<String>) {
        self.cancelled_at.get_or_init(clock::instant);
        if at_ns >= self.end_ns() {
            return;
        }
        self.note(reason, at_ns, message);
        self.end_ns.fetch_min(at_ns, Ordering::AcqRel);
    }

    /// Moves the regular end of the window to this earlier time.
    pub fn shorten(&self, end_ns: u64) {
        self.end_ns.fetch_min(end_ns, Ordering::AcqRel);
    }

    fn note(&self, reason: StopReason, at_ns: u64, message: Option<String>) {
        let mut ending = self.ending.lock();
        ending.get_or_insert(Ending {
            reason,
            at_ns,
            message,
        });
    }

    /// How the capture ended: by its duration, unless another reason was noted.
    pub fn ending(&self) -> Ending {
        let noted = self.ending.lock().clone();
        noted.unwrap_or_else(|| Ending {
            reason: StopReason::Duration,
            at_ns: self.end_ns(),
            message: None,
        })
    }

    /// Notes that the history will soon recycle packets that the writer has had no room for.
    pub fn mark_lagging(&self) {
        self.lagging.set_for(LAGGING_NS);
    }

    /// Notes that the writer waits for a CPU.
    pub fn mark_starved(&self) {
        self.starved.set_for(STARVED_NS);
    }

    pub fn is_starved(&self) -> bool {
        self.starved.is_set()
    }

    pub fn is_lagging(&self) -> bool {
        self.lagging.is_set()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_past_window_cannot_be_cut() {
        let window = Window::new(1, 0, 100, 300, 0);
        window.cut(StopReason::Error, 100, Some("too late".into()));
        assert_eq!(
            (window.ending().reason, window.ending().at_ns),
            (StopReason::Duration, 100)
        );
        window.cut(StopReason::Cancelled, 60, None);
        window.cut(StopReason::Error, 80, None);
        assert_eq!(
            (window.ending().reason, window.end_ns()),
            (StopReason::Cancelled, 60)
        );
    }

    #[test]
    fn reserves_up_to_the_last_byte_and_no_further() {
        let window = Window::new(1, 0, 100, 300, 0);
        assert!(window.reserve(200));
        assert!(!window.reserve(101));
        assert!(window.reserve(100));
        assert!(!window.reserve(1));
    }

    #[test]
    fn the_first_reason_stays() {
        let window = Window::new(1, 0, 100, 300, 0);
        assert_eq!(window.ending().reason, StopReason::Duration);
        window.end_now(StopReason::Size, 50, None);
        window.cut(StopReason::Cancelled, 60, None);
        assert_eq!(
            (window.ending().reason, window.ending().at_ns),
            (StopReason::Size, 50)
        );
    }

    #[test]
    fn a_cut_never_makes_a_window_longer() {
        let window = Window::new(1, 0, 100, 300, 0);
        window.cut(StopReason::Cancelled, 160, None);
        assert_eq!(window.end_ns(), 100);
    }
}
