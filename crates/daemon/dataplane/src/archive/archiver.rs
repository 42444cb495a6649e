//! The thread between the queues of a tap and the archive. It touches no file, so it keeps up while a disk hangs.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use trawl_control::{ArchiveEvent, CaptureMode, Omission, OmissionCause};
use trawl_history::archive::{Deposit, Gap};

use super::REORDER_NS;
use super::context::Contexts;
use super::disk_queries::DiskQueries;
use super::follower::{Follower, MAX_SHARING_AGE_NS, Now, TapState};
use super::followers::Followers;
use super::messages::{SharedState, ToArchiver, ToSink, bytes_of};
use super::resolve::{self, Resolver};
use super::resume::{ResumeFiles, ResumeState};
use super::sink::ArchiveSink;
use crate::capture::loss_samples::LossSamples;
use crate::capture::statistics::MeasuredLosses;
use crate::clock;
use crate::gaps;
use crate::past::{ArchiveTarget, Past};
use crate::ring::queue::Losses;

/// A little less than the interval at which the queues report.
const MIN_TICK: Duration = Duration::from_millis(150);
/// Drops are remembered for longer than any follower waits with a part, and joined when they are so close.
const DROPS_KEPT_NS: u64 = 3 * 3600 * DROPS_JOINED_NS;
pub(super) const DROPS_JOINED_NS: u64 = 1_000_000_000;
/// How long the last events wait for each of two passes over the disk.
const CLOSE_WAIT: Duration = Duration::from_millis(1500);

/// What an archiver needs of its engine.
pub(crate) struct ArchiverConfig {
    pub target: ArchiveTarget,
    pub mode: CaptureMode,
    pub measured: MeasuredLosses,
    pub queues: usize,
    pub past: Arc<Past>,
    /// Whether it runs in a simulation, which reads the disk without threads.
    pub is_stepped: bool,
    /// Passes an order to every queue.
    pub order: Box<dyn Fn(ToSink) + Send>,
}

/// An archiver in its own thread, which ends when all of its sinks are dropped.
pub(crate) struct ArchiverHandle {
    pub input: ArchiverInput,
    pub thread: JoinHandle<()>,
}

impl ArchiverHandle {
    pub fn spawn(archiver: Archiver, input: ArchiverInput) -> io::Result<Self> {
        let thread = std::thread::Builder::new()
            .name("trawl-archiver".into())
            .spawn(|| archiver.run())?;
        Ok(Self { input, thread })
    }
}

pub(crate) struct ArchiverInput {
    out: Sender<ToArchiver>,
    shared: Arc<SharedState>,
}

impl ArchiverInput {
    /// Returns false, and takes none, while it is ending or has no memory left for the most severe of them.
    pub fn add_events(&self, events: Vec<ArchiveEvent>) -> bool {
        let severity = events.iter().map(|event| event.terms.rule.severity).min();
        if severity.is_some_and(|severity| self.shared.is_full(severity))
            || self.shared.is_closing.load(Ordering::Relaxed)
        {
            return false;
        }
        self.shared
            .buffered
            .fetch_add(bytes_of(&events), Ordering::Relaxed);
        self.out.send(ToArchiver::Events(events)).is_ok()
    }

    /// Must be called before the rings stop receiving.
    pub fn stop_at(&self, ns: u64) {
        let _ = self.out.send(ToArchiver::StopAt(ns));
    }

    pub fn set_outages(&self, outages: Vec<Omission>) {
        let _ = self.out.send(ToArchiver::Outages(outages));
    }
}

pub(crate) struct Archiver {
    inbox: Receiver<ToArchiver>,
    config: ArchiverConfig,
    shared: Arc<SharedState>,
    tap: TapState,
    followers: Followers,
    disk: DiskQueries,
    contexts: Contexts,
    /// `None` until the state of the last archiver is loaded. That state stays as it is meanwhile.
    resume_files: Option<ResumeFiles>,
    /// Events that wait until the flow history has their frames.
    unresolved: Vec<ArchiveEvent>,
    /// For each queue.
    reached_ns: Vec<u64>,
    stop_ns: u64,
    open_queues: usize,
    ticked_at: Instant,
}

impl Archiver {
    /// Also returns a sink for each queue.
    pub fn new(config: ArchiverConfig, now: Instant) -> (Self, ArchiverInput, Vec<ArchiveSink>) {
        let ((out, inbox), shared) = (channel(), Arc::<SharedState>::default());
        let sinks = (0..config.queues)
            .map(|queue| ArchiveSink::new(queue, out.clone(), Arc::clone(&shared)))
            .collect();
        let archiver = Self {
            inbox,
            tap: TapState {
                key: config.target.tap,
                interface: config.target.interface.clone(),
                mode: config.mode,
                measured: config.measured,
                samples: (0..config.queues)
                    .map(|_| LossSamples::new(0, Losses::default()))
                    .collect(),
                outages: Vec::new(),
                drops: Vec::new(),
                reached_ns: 0,
            },
            followers: Followers::new(config.queues),
            disk: DiskQueries::new(Arc::clone(&config.past), config.is_stepped),
            contexts: Contexts::new(Arc::clone(&config.past), config.is_stepped),
            resume_files: None,
            unresolved: Vec::new(),
            reached_ns: vec![0; config.queues],
            stop_ns: u64::MAX,
            open_queues: config.queues,
            ticked_at: now,
            shared: Arc::clone(&shared),
            config,
        };
        (archiver, ArchiverInput { out, shared }, sinks)
    }

    fn run(mut self) {
        while self.open_queues > 0
            && let Ok(message) = self.inbox.recv()
        {
            self.process(
                message,
                Now {
                    wall_ns: clock::realtime_ns(),
                    at: Instant::now(),
                },
            );
        }
        self.close(clock::realtime_ns());
    }

    /// Takes the next message, for a caller that has its own clock. Returns whether there was one.
    pub fn step(&mut self, wall_ns: u64, at: Instant) -> bool {
        self.inbox
            .try_recv()
            .map(|message| self.process(message, Now { wall_ns, at }))
            .is_ok()
    }

    /// Handles a message, accounts for its memory, and sends the resulting orders to the queues.
    fn process(&mut self, message: ToArchiver, now: Now) {
        let before = self.followers.buffered_bytes + message_bytes(&message);
        self.handle(message, now);
        self.shared.buffered.fetch_add(
            self.followers.buffered_bytes.wrapping_sub(before),
            Ordering::Relaxed,
        );
        self.followers.orders.drain(..).for_each(&self.config.order);
    }

    /// Deposits what is left, and saves what the next archiver goes on with.
    pub fn close(mut self, wall_ns: u64) {
        let now = Now {
            wall_ns: u64::MAX,
            at: self.ticked_at,
        };
        let unresolved = self
            .unresolved
            .into_iter()
            .map(|event| Follower::new(event, 0, now).deposit_single(None, u64::MAX, &self.tap));
        self.config.target.archive.deposit(unresolved.collect());
        self.disk
            .advance(&mut self.followers, u64::MAX, Now { wall_ns, ..now }, CLOSE_WAIT);
        self.disk.give_up(&mut self.followers, |_| true);
        let (deposits, flows) = self.followers.close(&self.tap);
        self.config.target.archive.deposit(deposits);
        let state = ResumeState {
            flows,
            contexts: self.contexts.plans(),
        };
        if let Some(files) = &mut self.resume_files {
            files.save_last(&self.config.target.archive, state, now.at);
        }
    }

    fn handle(&mut self, message: ToArchiver, now: Now) {
        if self.resume_files.is_none()
            && let Some((files, state)) = ResumeFiles::load(&self.config.target, now.at)
        {
            self.resume_files = Some(files);
            self.followers.resume(state.flows, now);
            self.contexts.resume(state.contexts);
        }
        match message {
            ToArchiver::Events(mut events) => {
                self.followers.buffered_bytes += bytes_of(&events);
                for event in &events {
                    if !self.contexts.add(event, now.wall_ns) {
                        self.config.target.archive.note_dropped_context();
                    }
                }
                for mut event in events.extract_if(.., |event| resolve::is_needed(event)) {
                    event.time_ns = event.time_ns.min(now.wall_ns);
                    self.unresolved.push(event);
                }
                self.followers.add_events(events, now);
            }
            ToArchiver::Outages(outages) => self.tap.outages = outages.into_iter().map(Gap::from).collect(),
            ToArchiver::Opened { queue, samples } => self.tap.samples[queue] = samples,
            ToArchiver::Live { newest, chunk } => self.followers.add_live(newest, &chunk, now.at),
            ToArchiver::Past(follower, past) => self.followers.add_past(follower, past, now),
            ToArchiver::Missed { newest, tags, gaps } => self.followers.add_gaps(newest, &tags, &gaps),
            ToArchiver::Shunted(period) => self.contexts.note_shunt(period),
            ToArchiver::Dropped(period) => {
                self.tap
                    .drops
                    .retain(|gap| gap.period.end + DROPS_KEPT_NS > period.end);
                self.tap.drops.push(Gap::new(OmissionCause::NotArchived, period));
                gaps::join(&mut self.tap.drops, DROPS_JOINED_NS);
                self.followers
                    .note_drop(self.tap.drops.last().map_or(0, |gap| gap.period.start));
            }
            ToArchiver::Progress {
                queue,
                until_ns,
                sample,
            } => {
                self.tap.samples[queue].add(sample.at_ns, sample.losses);
                self.reached_ns[queue] = until_ns.max(self.reached_ns[queue]);
                self.tap.reached_ns = self.reached_ns.iter().copied().fold(self.stop_ns, u64::min);
                if now.at - self.ticked_at >= MIN_TICK {
                    self.tick(now);
                }
            }
            ToArchiver::StopAt(ns) => self.stop_ns = ns,
            ToArchiver::Closed => self.open_queues -= 1,
        }
    }

    /// Follows the flows of the events that have waited long enough. Returns the deposits of those without a flow.
    fn resolve_due(&mut self, now: Now) -> Vec<Deposit> {
        let mut due = Vec::from_iter(
            self.unresolved
                .extract_if(.., |event| event.time_ns + REORDER_NS < self.tap.reached_ns),
        );
        if due.is_empty() {
            return Vec::new();
        }
        let history = self.config.past.memory.pin(0, self.tap.reached_ns);
        let mut resolver = Resolver::new(&history);
        let deposits = Vec::from_iter(
            due.extract_if(.., |event| resolve::has_no_flow(event))
                .map(|event| {
                    let frame = resolver.frame(&event);
                    Follower::new(event, 0, now).deposit_single(frame, history.sure_from_ns, &self.tap)
                }),
        );
        for event in &mut due {
            if let Some(flow) = resolver.flow(event) {
                event.flow = flow;
            }
        }
        self.followers.add_events(due, now);
        deposits
    }

    fn tick(&mut self, now: Now) {
        let mut deposits = self.resolve_due(now);
        let archive = &self.config.target.archive;
        self.ticked_at = now.at;
        self.followers.evicted =
            archive.evicted_since(self.tap.key, now.wall_ns.saturating_sub(MAX_SHARING_AGE_NS));
        self.shared
            .backlog
            .store(archive.backlog_bytes(), Ordering::Relaxed);
        self.disk
            .advance(&mut self.followers, self.tap.reached_ns, now, Duration::ZERO);
        deposits.extend(self.followers.take_deposits(&self.tap, now.at));
        self.followers.buffered_bytes += bytes_of(&self.unresolved);
        deposits.extend(self.contexts.advance(&self.tap, now.at, self.shared.is_quiet()));
        if !deposits.is_empty() {
            archive.deposit(deposits);
        }
        if let Some(files) = &mut self.resume_files {
            files.save_due(archive, &self.followers, &self.contexts, now.at);
        }
    }
}

/// What its sender has added to [`SharedState::buffered`].
fn message_bytes(message: &ToArchiver) -> usize {
    match message {
        ToArchiver::Events(events) => bytes_of(events),
        ToArchiver::Live { chunk, .. } => chunk.size() as usize,
        ToArchiver::Past(_, past) => past.records.bytes(),
        _ => 0,
    }
}
