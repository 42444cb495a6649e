//! The interfaces of one tap, and the engine that merges their frames. They are opened and closed together.

pub(crate) mod backoff;
mod changes;
mod flows_on_disk;
pub(crate) mod history_limits;
pub(crate) mod interfaces;
mod link;
pub(crate) mod mirror_lock;
mod mode_review;
pub(crate) mod open;
mod outages;
pub(crate) mod settings_directory;
mod silence;
mod stall;
mod status;
mod supervision;
mod totals;

use std::fs::File;
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use tokio::sync::{OwnedRwLockReadGuard, RwLock, watch};
use trawl_control::{CaptureNotes, ErrorCode, ErrorReply, Omission, TapIdentity};
use trawl_dataplane::ring::RingOptions;
use trawl_dataplane::{CaptureSpec, Engine, EngineError, OnEnd, RunningCapture, clock};
use trawl_filter::Exclusion;
use trawl_history::DiskRing;

use backoff::Backoff;
pub(crate) use changes::Action;
use flows_on_disk::FlowsOnDisk;
use interfaces::Interfaces;
use link::{FormerCounts, Link, LinkCheck};
use mode_review::ModeReview;
use open::LosingMode;

/// The open interfaces of one tap.
pub(crate) struct Attachment {
    pub tap: TapIdentity,
    pub interfaces: Interfaces,
    pub engine: Engine,
    pub ring: RingOptions,
    /// Shared by all reopenings of this attachment. Becomes true when the attachment is closed for good.
    pub lease: Arc<watch::Sender<bool>>,
    /// Shared by all reopenings too.
    disk_history: Option<Arc<DiskRing>>,
    flows_on_disk: Arc<Mutex<FlowsOnDisk>>,
    /// One for each interface, in their order.
    links: Vec<Link>,
    opened_at: Instant,
    pub opened_at_ns: u64,
    /// How often the interface was reopened before this opening.
    rebinds: u32,
    state: Mutex<State>,
    /// Read while a capture or feed is started, written while the rings are closed and opened again.
    rings: Arc<RwLock<()>>,
    mode_review: Mutex<ModeReview>,
}

/// What the last check found.
#[derive(Debug, Default)]
struct State {
    links: Vec<LinkCheck>,
    problem: Option<String>,
    disk_problem: Option<String>,
    /// Why the rings are closed. They are opened again as soon as that is possible.
    closed: Option<String>,
    backoff: Backoff,
}

impl State {
    fn close(&mut self, reason: String) {
        self.problem = Some(reason.clone());
        self.closed = Some(reason);
    }
}

/// Keeps the rings of an attachment open.
pub(crate) type RingsGuard = OwnedRwLockReadGuard<()>;

/// What a reopened attachment takes over from the one that it replaces.
#[derive(Default)]
pub(crate) struct Predecessor {
    pub lease: Arc<watch::Sender<bool>>,
    disk_history: Option<Arc<DiskRing>>,
    flows_on_disk: Arc<Mutex<FlowsOnDisk>>,
    exclusion: Option<Exclusion>,
    rebinds: u32,
    /// One for each interface.
    totals: Vec<FormerCounts>,
    mode_review: ModeReview,
    losing: Vec<LosingMode>,
}

impl Predecessor {
    /// For a first opening, which continues what earlier attachments of its tap have left on disk.
    pub fn first(disk_history: Option<Arc<DiskRing>>, exclusion: Option<Exclusion>) -> Self {
        Self {
            disk_history,
            exclusion,
            ..Self::default()
        }
    }
}

impl Attachment {
    /// Opens the interfaces on a blocking thread; takes seconds when a queue is busy.
    pub async fn open(
        tap: TapIdentity,
        interfaces: Interfaces,
        ring: RingOptions,
        predecessor: Predecessor,
    ) -> Result<Self, ErrorReply> {
        let open = move || Self::open_blocking(tap, interfaces, ring, predecessor);
        tokio::task::spawn_blocking(open).await.unwrap_or_else(|_| {
            Err(ErrorReply::for_field(
                ErrorCode::Internal,
                "source",
                "opening the interface failed unexpectedly",
            ))
        })
    }

    fn open_blocking(
        tap: TapIdentity,
        interfaces: Interfaces,
        ring: RingOptions,
        predecessor: Predecessor,
    ) -> Result<Self, ErrorReply> {
        // Read before the rings are opened: what changes meanwhile is noticed by the first check.
        let states = interfaces.names().iter().map(open::interface_state);
        let states = states.collect::<Result<Vec<_>, _>>()?;
        let (engine, opened) =
            open::interfaces(&interfaces, &ring, predecessor.losing, predecessor.exclusion)?;
        let opened_at_ns = clock::realtime_ns();
        // Clients take a new start time for a restart of the sum, so the totals of all interfaces restart together.
        let mut pairs = predecessor.totals.iter().zip(&states);
        let are_same = pairs.all(|(former, state)| former.totals.is_of(state.index));
        let mut former = predecessor.totals.into_iter().filter(|_| are_same);
        let mut links = Vec::new();
        for ((name, mut state), opened) in interfaces.names().iter().zip(states).zip(opened) {
            state.xdp_program = open::interface_state(name)?.xdp_program;
            links.push(Link::new(
                name.clone(),
                state,
                opened,
                &engine,
                opened_at_ns,
                former.next(),
            ));
        }
        let attachment = Self {
            tap,
            interfaces,
            engine,
            ring,
            lease: predecessor.lease,
            disk_history: predecessor.disk_history,
            flows_on_disk: predecessor.flows_on_disk,
            links,
            opened_at: Instant::now(),
            opened_at_ns,
            rebinds: predecessor.rebinds,
            state: Mutex::default(),
            rings: Arc::default(),
            mode_review: Mutex::new(predecessor.mode_review),
        };
        attachment.check_nic();
        attachment.check();
        tracing::info!(
            tap = %attachment.tap.name, interface = %attachment.interfaces, mode = attachment.engine.mode().as_str(),
            refusals = attachment.engine.mode_refusals().join("; "), "attached"
        );
        Ok(attachment)
    }

    /// Ends captures and feeds, closes the rings and reverts the NIC settings. Blocks until the threads have ended.
    pub fn close(&self, reason: &str) {
        self.save_outages();
        self.engine.stop(reason);
        self.links.iter().for_each(Link::restore);
        tracing::info!(tap = %self.tap.name, interface = %self.interfaces, reason, "closed");
    }

    /// Keeps the rings from being reopened until the result is dropped. `None` when they are closed.
    pub fn keep_open(&self) -> Option<RingsGuard> {
        let kept = Arc::clone(&self.rings).try_read_owned().ok();
        kept.filter(|_| self.unavailable_reason().is_none())
    }

    /// Why no capture can run on the interface now.
    pub fn unavailable_reason(&self) -> Option<String> {
        self.state.lock().closed.clone()
    }

    /// Starts a capture whose closing comment names the omissions of [`Self::notes`].
    pub fn capture(
        self: &Arc<Self>,
        spec: CaptureSpec,
        file: File,
        on_end: OnEnd,
    ) -> Result<RunningCapture, EngineError> {
        // A writer whose output hangs must not keep the memory of a closed attachment.
        let weak = Arc::downgrade(self);
        let outages = move |window: Range<u64>| {
            weak.upgrade().map_or_else(Vec::new, |attachment| {
                attachment.poll_links();
                attachment.outages(&window)
            })
        };
        self.engine
            .capture_with_outages(spec, file, Some(Box::new(outages)), on_end)
    }

    /// The notes of a capture, with the parts of its window in which an interface could not receive, or its flows may have
    /// been shunted.
    pub fn notes(&self, capture: &RunningCapture) -> CaptureNotes {
        capture.notes_with(self.outages(&(capture.covered_from_ns..capture.end_ns())))
    }

    fn own_outages(&self, window: &Range<u64>) -> impl Iterator<Item = Omission> {
        self.link_outages(window).chain(self.engine.shunted(window))
    }

    fn link_outages(&self, window: &Range<u64>) -> impl Iterator<Item = Omission> {
        let links = self.links.iter();
        links.flat_map(move |link| link.omissions(window, self.links.len() == 1))
    }

    pub fn rings_on_disk(&self) -> impl Iterator<Item = Arc<DiskRing>> {
        let flow_ring = self.flows_on_disk.lock().ring.clone();
        self.disk_history.clone().into_iter().chain(flow_ring)
    }

    /// Tells the rings on disk of the outages so far.
    fn save_outages(&self) {
        let past = 0..clock::realtime_ns();
        self.rings_on_disk()
            .for_each(|ring| ring.add_outages(self.own_outages(&past)));
    }

    /// The outages within a window. A ring on disk adds those from before a restart.
    fn outages(&self, window: &Range<u64>) -> Vec<Omission> {
        self.save_outages();
        let ring = self.rings_on_disk().next();
        ring.map_or_else(|| self.own_outages(window).collect(), |ring| ring.outages(window))
    }

    /// Passes the outages to the archiver, if there is one. It learns from the queues which flows they have shunted.
    pub fn report_outages(&self) {
        let own = self.link_outages(&(0..u64::MAX));
        let earlier = self
            .rings_on_disk()
            .flat_map(|ring| ring.outages(&(0..self.opened_at_ns)));
        self.engine.set_outages(|| earlier.chain(own).collect());
    }

    /// Brings the outages up to date, which otherwise lag by up to a second.
    pub fn poll_links(&self) {
        for link in &self.links {
            // The next check reports the error.
            let _ = link.poll(&self.engine);
        }
    }

    /// Checks the NIC settings again. Blocks.
    pub fn check_nic(&self) {
        self.links.iter().for_each(|link| link.check_nic(&self.engine));
    }
}
