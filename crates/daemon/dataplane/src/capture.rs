//! Captures: what is captured, the part in each receive thread ([`sink`]), and the thread that writes the file
//! ([`writer`]).

pub(crate) mod backfill;
pub(crate) mod balance;
pub(crate) mod cpu_wait;
pub(crate) mod destination;
mod direct_writer;
pub(crate) mod encoder;
pub(crate) mod event;
pub(crate) mod flow_starts;
mod flusher;
pub(crate) mod loss_samples;
pub(crate) mod output;
pub(crate) mod output_file;
pub(crate) mod past;
mod preallocation;
pub(crate) mod recent_frames;
pub(crate) mod reservation;
pub(crate) mod sink;
pub(crate) mod statistics;
pub(crate) mod window;
mod write_choice;
pub(crate) mod writer;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use trawl_control::{CaptureNotes, ChecksumAlgorithm, Ended, Omission};
use trawl_filter::Filter;
use trawl_pcapng::write::{self, FileHeader};

use event::EventSpec;
use window::Window;

/// Called once by the writer thread, when the file is finished.
pub type OnEnd = Box<dyn FnOnce(Ended) + Send>;

/// Returns the parts of a window in which an interface could not receive, or the kernel shunted flows. Called once by the
/// writer thread, before it finishes the file.
pub type Outages = Box<dyn FnOnce(Range<u64>) -> Vec<Omission> + Send>;

/// Filter and limits of a capture.
#[derive(Clone, Debug)]
pub struct CaptureSpec {
    /// The compiled filter.
    pub filter: Filter,
    /// Text of the filter, for the file.
    pub filter_text: String,
    /// Time of the trigger in nanoseconds since the epoch, not in the future. `None` means now.
    pub trigger_ns: Option<u64>,
    /// How far before the trigger the window begins, in nanoseconds.
    pub pre_trigger_ns: u64,
    /// How far after the trigger the window ends, in nanoseconds.
    pub duration_ns: u64,
    /// Maximum size of the file in bytes.
    pub max_size: u64,
    /// Maximum captured length per packet in bytes; 0 for no limit.
    pub snaplen: u32,
    /// Whether frames that arrived twice are written once.
    pub drop_duplicates: bool,
    /// Comments for the file.
    pub comments: Vec<String>,
    /// Interface name, for the file.
    pub interface: String,
    /// Program and version, for the file.
    pub application: String,
    /// Link speed in bits per second, when known.
    pub speed: Option<u64>,
    /// The checksum to compute while the file is written.
    pub checksum: ChecksumAlgorithm,
    /// The event whose packets never give way to older ones.
    pub event: Option<EventSpec>,
    /// Whether the file may have packets from the flow history and the archive.
    pub flow_starts: bool,
}

impl CaptureSpec {
    /// Whether both files would hold the same packets.
    pub(crate) fn selects_same_packets(&self, other: &Self) -> bool {
        let is_same_start = match self.trigger_ns {
            Some(_) => self.pre_trigger_ns == other.pre_trigger_ns,
            // Both reach back to one request, from different times. The comments name that request.
            None => self.comments == other.comments,
        };
        let window = |s: &Self| (s.trigger_ns, s.duration_ns);
        let limits = |s: &Self| (s.max_size, s.snaplen, s.drop_duplicates);
        is_same_start
            && window(self) == window(other)
            && limits(self) == limits(other)
            && self.filter == other.filter
            && self.event == other.event
    }

    /// Whether the capture takes every packet that any store has. Other captures keep their room for the event or the present.
    pub(crate) fn reads_all_stores(&self) -> bool {
        let is_specific = self.trigger_ns.is_some() || self.filter != Filter::Everything;
        self.flow_starts && self.event.is_none() && is_specific
    }

    /// The most bytes that are kept of a frame.
    pub(crate) fn max_kept(&self) -> usize {
        match self.snaplen {
            0 => usize::MAX,
            limit => limit as usize,
        }
    }

    /// Section header and interface description of the file.
    pub(crate) fn file_header(&self) -> Vec<u8> {
        let uname = rustix::system::uname();
        let os = format!(
            "{} {}",
            uname.sysname().to_string_lossy(),
            uname.release().to_string_lossy()
        );
        write::header(&FileHeader {
            application: &self.application,
            os: &os,
            comments: &self.comments,
            interface: &self.interface,
            speed: self.speed,
            filter: &self.filter_text,
            snaplen: self.snaplen,
        })
    }
}

/// A running capture.
#[derive(Clone, Debug)]
pub struct RunningCapture {
    /// Id for [`crate::Engine::cancel`].
    pub id: u64,
    /// When the capture was requested, in nanoseconds since the epoch.
    pub started_at_ns: u64,
    /// Requested start of the window.
    pub requested_from_ns: u64,
    /// Actual start of the window: the requested one, or as far back as the history reaches.
    pub covered_from_ns: u64,
    pub(crate) window: Arc<Window>,
}

/// What a capture file contains so far.
#[derive(Clone, Copy, Debug)]
pub struct Written {
    pub packets: u64,
    pub bytes: u64,
}

impl RunningCapture {
    /// What the capture has left out so far, and the events that have joined it.
    #[must_use]
    pub fn notes(&self) -> CaptureNotes {
        self.window.notes()
    }

    /// The same, with those outages of its window that concern the capture. A shunt does so only until the capture has started.
    #[must_use]
    pub fn notes_with(&self, outages: Vec<Omission>) -> CaptureNotes {
        self.window.notes_with(outages)
    }

    /// The end of its window, as far as that is known.
    #[must_use]
    pub fn end_ns(&self) -> u64 {
        self.window.ending().at_ns
    }

    /// Packets and bytes in the file so far.
    #[must_use]
    pub fn written(&self) -> Written {
        let progress = &self.window.progress;
        Written {
            packets: progress.packets.load(Ordering::Relaxed),
            bytes: progress.bytes.load(Ordering::Relaxed),
        }
    }
}
