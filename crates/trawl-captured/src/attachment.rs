//! One interface of one tap: its rings and its NIC settings.

pub(crate) mod backoff;
mod changes;
mod mode_review;
mod stall;
mod supervision;
mod totals;

use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use tokio::sync::{OwnedRwLockReadGuard, RwLock, watch};
use trawl_control::{
    AttachmentStatus, CaptureMode, Counters, ErrorCode, ErrorReply, NicVerdict, QueueStatus, Source,
    TapIdentity,
};
use trawl_dataplane::nic::{self, Purpose, Repairs};
use trawl_dataplane::ring::RingOptions;
use trawl_dataplane::{Engine, InterfaceName, clock};
use trawl_history::DiskRing;

use crate::mirror_lock::MirrorLock;
use crate::open::{self, LosingMode};
use backoff::Backoff;
pub(crate) use changes::Action;
use changes::OpenedInterface;
use mode_review::ModeReview;
use stall::{StallDetector, interface_packets};
use totals::Totals;

/// One interface of one tap.
pub(crate) struct Attachment {
    pub tap: TapIdentity,
    pub source: Source,
    pub name: InterfaceName,
    pub engine: Engine,
    pub ring: RingOptions,
    /// Shared by all reopenings of this attachment. Becomes true when the attachment is closed for good.
    pub lease: Arc<watch::Sender<bool>>,
    /// Shared by all reopenings too.
    disk_history: Option<Arc<DiskRing>>,
    opened: OpenedInterface,
    opened_at: Instant,
    pub opened_at_ns: u64,
    /// How often the interface was reopened before this opening.
    rebinds: u32,
    totals: Mutex<Totals>,
    state: Mutex<State>,
    /// Read while a capture or feed is started, written while the rings are closed and opened again.
    rings: Arc<RwLock<()>>,
    stalls: Mutex<Vec<StallDetector>>,
    /// Whether the other backend could read the interface too.
    has_alternative: bool,
    mode_review: Mutex<ModeReview>,
    nic: Mutex<Vec<NicVerdict>>,
    repairs: Mutex<Option<Repairs>>,
    mirror_lock: Mutex<Option<MirrorLock>>,
}

/// What the last check found.
#[derive(Debug, Default)]
struct State {
    link_up: bool,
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
    rebinds: u32,
    /// With the last counters of its rings.
    totals: Option<(Totals, Counters)>,
    mode_review: ModeReview,
    losing: Option<LosingMode>,
}

impl Predecessor {
    /// For a first opening, which continues what earlier attachments of its tap have left on disk.
    pub fn with_history(disk_history: Option<Arc<DiskRing>>) -> Self {
        Self {
            disk_history,
            ..Self::default()
        }
    }
}

impl Attachment {
    /// Opens an interface on a blocking thread; takes seconds when a queue is busy.
    pub async fn open(
        tap: TapIdentity,
        source: Source,
        ring: RingOptions,
        predecessor: Predecessor,
    ) -> Result<Self, ErrorReply> {
        let open = move || Self::open_blocking(tap, source, ring, predecessor);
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
        source: Source,
        ring: RingOptions,
        predecessor: Predecessor,
    ) -> Result<Self, ErrorReply> {
        let name = open::interface_name(&source)?;
        // Read before the rings are opened: what changes meanwhile is noticed by the first check.
        let mut state = open::interface_state(&name)?;
        let opened = open::interface(&source, &name, &ring, predecessor.losing)?;
        let opened_at_ns = clock::realtime_ns();
        let mut totals = Totals::new(opened_at_ns, state.index);
        totals.align(interface_packets(&name), opened.engine.counters());
        if let Some((former, counters)) = predecessor.totals {
            totals = totals.after(former, counters);
        }
        state.xdp_program = open::interface_state(&name)?.xdp_program;
        let interface = OpenedInterface {
            state,
            is_mirror: matches!(source, Source::MirrorInterface(_)),
            uses_af_xdp: opened.engine.mode() != CaptureMode::AfPacket,
        };
        let attachment = Self {
            tap,
            source,
            engine: opened.engine,
            ring,
            lease: predecessor.lease,
            disk_history: predecessor.disk_history,
            opened: interface,
            name,
            opened_at: Instant::now(),
            opened_at_ns,
            rebinds: predecessor.rebinds,
            totals: Mutex::new(totals),
            state: Mutex::default(),
            rings: Arc::default(),
            stalls: Mutex::default(),
            has_alternative: opened.has_alternative,
            mode_review: Mutex::new(predecessor.mode_review),
            nic: Mutex::new(opened.nic),
            repairs: Mutex::new(opened.repairs),
            mirror_lock: Mutex::new(opened.lock),
        };
        attachment.check();
        tracing::info!(
            tap = %attachment.tap.name, interface = %attachment.name, mode = attachment.engine.mode().as_str(),
            refusals = attachment.engine.mode_refusals().join("; "), "attached"
        );
        Ok(attachment)
    }

    /// Ends captures and feeds, closes the rings and reverts the NIC settings. Blocks until the threads have ended.
    pub fn close(&self, reason: &str) {
        self.engine.stop(reason);
        let repairs = self.repairs.lock().take();
        if let Some(repairs) = repairs {
            for problem in repairs.undo() {
                tracing::warn!(interface = %self.name, problem, "cannot revert a NIC setting");
            }
        }
        self.mirror_lock.lock().take();
        tracing::info!(tap = %self.tap.name, interface = %self.name, reason, "closed");
    }

    pub fn status(&self) -> AttachmentStatus {
        let state = self.state.lock();
        let (link_up, problem, closed) = (state.link_up, state.problem.clone(), state.closed.is_some());
        drop(state);
        let (counters, totals) = (self.engine.counters(), *self.totals.lock());
        let with_rebinds = |queue: QueueStatus| QueueStatus {
            rebinds: queue.rebinds + self.rebinds,
            ..queue
        };
        AttachmentStatus {
            tap: self.tap.clone(),
            source: self.source.clone(),
            ifindex: self.opened.state.index,
            mode: self.engine.mode(),
            mode_proved: counters.packets > 0,
            mode_refusals: self.engine.mode_refusals().to_vec(),
            link_up,
            attached_at_ns: totals.since_ns,
            last_packet_ns: self.engine.last_packet_ns(),
            counters: totals.with(counters),
            active_captures: self.engine.active_captures(),
            problem: problem.or_else(|| self.engine.problem()),
            closed,
            queues: self.engine.queues().into_iter().map(with_rebinds).collect(),
            history: self.engine.history(),
            disk_history: self
                .disk_history
                .as_ref()
                .map(|ring| ring.status(clock::realtime_ns())),
            traffic: self.engine.traffic(),
            nic: self.nic.lock().clone(),
            feeds: self.engine.feeds(),
            holds: Some(self.engine.hold_status()),
            interfaces: Vec::new(),
        }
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

    /// Checks the NIC settings again. Blocks.
    pub fn check_nic(&self) {
        let repairs = self.repairs.lock();
        let verdicts = match (&self.source, repairs.as_ref()) {
            (Source::MirrorInterface(_), Some(repairs)) => {
                repairs.check(self.engine.mode(), self.engine.tagged_frames())
            }
            (Source::MirrorInterface(_), None) => nic::check(&self.name, Purpose::Mirror),
            (Source::NodeInterface(_), _) => nic::check(&self.name, Purpose::Node),
        };
        *self.nic.lock() = verdicts;
    }
}
