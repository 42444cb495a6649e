//! The work of a receive thread for one queue: receives its frames, applies each distinct filter once per frame, and
//! fills the buffers of captures and feeds.

mod closing;
mod delivery;
mod excluded;
mod progress;
mod shunt;
mod wait;

use std::collections::VecDeque;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, Sender, SyncSender, TryRecvError};

use trawl_filter::Filter;

use self::excluded::ExcludedDelivery;
use super::capture_set::CaptureSet;
use super::flow_tracker::FlowTracker;
use super::history_cursor::{CompleteFrom, HistoryCursor, readable_from_ns, seek_complete};
use super::history_survey::HistorySurvey;
use super::totals::QueueTotals;
use super::traffic_sample::TrafficSampler;
use crate::archive::messages::ToSink;
use crate::archive::sink::ArchiveSink;
use crate::buffers::pool::{BufferPool, Buffers, QueuePosition, ReturnedBuffers};
use crate::buffers::returns::Returns;
use crate::capture::loss_samples::{LossSample, LossSamples};
use crate::capture::sink::CaptureSink;
use crate::capture::window::Window;
use crate::capture::writer::WriterMessage;
use crate::clock;
use crate::disk_history::lookups::Lookups;
use crate::disk_history::sink::DiskSink;
use crate::disk_history::writer::ToWriter;
use crate::feed::direct::DirectFeed;
use crate::feed::sender::{Feed, ToSender};
use crate::feed::sink::FeedSink;
use crate::kernel_cut::{CutLog, Cuts, LinkLoad};
use crate::overload::{FeedPressure, Shunter};
use crate::ring::flow_history::FlowHistory;
use crate::ring::history::{ExclusionTest, Position, QueueHistory};
use crate::ring::queue::{ReceivedTotals, Ring};

/// Minimum number of frames by which a cursor advances per poll. Otherwise twice the number that arrived, so that it
/// catches up under load.
const MIN_CATCH_UP: u64 = 512;
/// A survey copies nothing, so it advances this many times as fast as a cursor.
const SURVEY_SPEED: u64 = 4;

/// Number of frames in one poll that counts as a backlog. The history on disk then waits.
const BACKLOG_FRAMES: u64 = 64;

pub(crate) enum Command {
    /// Starts a capture.
    Capture(Box<CaptureStart>, SyncSender<CaptureReply>),
    /// Measures the past of an event.
    Survey(Box<HistorySurvey>),
    /// Starts a feed.
    Feed {
        id: u64,
        feed: Arc<Feed>,
        out: ToSender,
    },
    /// Starts a feed whose rings this thread writes.
    DirectFeed(Box<DirectFeed>),
    /// Starts writing the history to disk, not before `from_ns`.
    DiskHistory {
        id: u64,
        from_ns: u64,
        lookups: Lookups,
        out: ToWriter,
    },
    EndDiskHistory,
    /// The tap has a history on disk, whose writer may begin later.
    ExpectDiskHistory,
    /// From this time on, frames may not reach the ring.
    Detach {
        at_ns: u64,
    },
    /// Starts serving the archiver.
    Archive(Box<ArchiveSink>),
    ArchiveOrder(ToSink),
    /// Sets which frames only the feeds get.
    Exclude(Option<ExclusionTest>),
    /// The writer or sender of the capture or feed with this id waits for earlier frames than it has.
    ReportProgress(u64),
    /// A window or feed has changed: checks all of them at once.
    Refresh,
    /// Blocks the thread until the other end is dropped.
    Pause(Receiver<()>),
    Stop(String),
    /// Pretends that the clock has shown this time.
    #[cfg(test)]
    ReadClock(u64),
}

pub(crate) struct CaptureStart {
    pub filter: Filter,
    pub drop_duplicates: bool,
    pub window: Arc<Window>,
    pub from_ns: u64,
    /// Whether the oldest frames of the history in memory can also be read from disk.
    pub has_disk: bool,
    pub out: Sender<WriterMessage>,
}

/// What a queue has of the past of a capture.
pub(crate) struct CaptureReply {
    /// The time from which on the capture gets every frame that the queue has received.
    pub complete_from_ns: u64,
    /// What the kernel has cut within the window. These cuts have ended.
    pub cuts: Cuts,
}

/// The state of a queue after [`ReceiveLoop::step`].
pub(crate) enum StepOutcome {
    /// More frames may be waiting, in the ring or in the history.
    Busy,
    /// Nothing is left to do now.
    Drained,
    /// The queue has ended its captures and feeds, and must be dropped.
    Stopped,
}

pub(crate) struct ReceiveLoop {
    ring: Box<dyn Ring>,
    history: QueueHistory,
    flows: FlowTracker,
    excluded: ExcludedDelivery,
    commands: Receiver<Command>,
    returned: Receiver<ReturnedBuffers>,
    wake: Arc<OwnedFd>,
    totals: Arc<QueueTotals>,
    pool: BufferPool,
    /// Position of live captures and feeds.
    live: Position,
    captures: CaptureSet,
    cursors: Vec<HistoryCursor>,
    /// Only the first advances, so that a storm of alerts does not hold up receiving.
    surveys: VecDeque<Box<HistorySurvey>>,
    feeds: Vec<FeedSink>,
    direct_feeds: Vec<DirectFeed>,
    disk: Option<DiskSink>,
    has_history_on_disk: bool,
    archive: Option<Box<ArchiveSink>>,
    shunter: Shunter,
    cut_log: CutLog,
    load: LinkLoad,
    /// The number of the tap's queues.
    queue_count: usize,
    feed_pressure: FeedPressure,
    samples: LossSamples,
    traffic: TrafficSampler,
    last_tick_ns: u64,
    /// Latest time read from the clock, to detect steps.
    latest_clock_ns: u64,
    /// When the interface began to be detached, or else the end of time.
    detached_ns: u64,
    /// A problem was reported. Cleared when frames arrive.
    has_problem: bool,
    /// After an error of the ring: the monotonic time until which the thread does not wait for it.
    resting_until_ns: Option<u64>,
    /// Captures and feeds whose writer or sender asked how far this queue is.
    requests: Vec<u64>,
}

impl ReceiveLoop {
    pub fn new(
        ring: Box<dyn Ring>,
        history: QueueHistory,
        flows: Arc<FlowHistory>,
        commands: Receiver<Command>,
        wake: Arc<OwnedFd>,
        totals: Arc<QueueTotals>,
        position: QueuePosition,
    ) -> Self {
        let (returns, returned) = Returns::channel(Arc::clone(&wake));
        let losses = totals.report().losses;
        Self {
            pool: BufferPool::new(position, returns),
            live: history.end(),
            flows: FlowTracker::new(flows, &history, position.count),
            excluded: ExcludedDelivery::default(),
            samples: LossSamples::new(0, losses),
            traffic: TrafficSampler::default(),
            ring,
            history,
            commands,
            returned,
            wake,
            totals,
            captures: CaptureSet::new(),
            cursors: Vec::new(),
            surveys: VecDeque::new(),
            feeds: Vec::new(),
            direct_feeds: Vec::new(),
            disk: None,
            has_history_on_disk: false,
            archive: None,
            shunter: Shunter::default(),
            cut_log: CutLog::default(),
            load: LinkLoad::default(),
            queue_count: position.count,
            feed_pressure: FeedPressure::default(),
            last_tick_ns: 0,
            latest_clock_ns: 0,
            detached_ns: u64::MAX,
            has_problem: false,
            resting_until_ns: None,
            requests: Vec::new(),
        }
    }

    #[cfg(test)]
    pub fn set_max_pending_bytes(&mut self, bytes: usize) {
        self.pool.full_share = bytes;
    }

    #[cfg(test)]
    pub fn is_idle(&self) -> bool {
        self.captures.is_empty() && self.cursors.is_empty()
    }

    /// Handles the pending commands, and receives once.
    pub fn step(&mut self) -> StepOutcome {
        let now = clock::realtime_ns();
        self.check_clock_step(now);
        let message = loop {
            match self.commands.try_recv() {
                Ok(Command::Stop(message)) => break message,
                Ok(command) => self.handle_command(command),
                Err(TryRecvError::Empty) => {
                    return if self.poll_once(now) {
                        StepOutcome::Drained
                    } else {
                        StepOutcome::Busy
                    };
                }
                Err(TryRecvError::Disconnected) => break "the interface was closed".into(),
            }
        };
        self.stop(&message, clock::realtime_ns());
        StepOutcome::Stopped
    }

    /// Ends all captures when the clock was set back. Their windows refer to the old time: they would end an hour
    /// late, or never.
    pub fn check_clock_step(&mut self, now: u64) {
        let back_ns = self.latest_clock_ns.saturating_sub(now);
        if back_ns <= clock::STEP_NS {
            self.latest_clock_ns = self.latest_clock_ns.max(now);
            return;
        }
        let seconds = back_ns / 1_000_000_000;
        self.end_captures(
            &format!("the node's clock was set back by {seconds} s; start a new capture"),
            self.latest_clock_ns,
        );
        self.end_disk_history(self.latest_clock_ns);
        self.end_archive(self.latest_clock_ns);
        self.lift_all_shunts();
        self.shunter = Shunter::default();
        self.cut_log = CutLog::default();
        self.totals.report().shunted.clear();
        self.ring.follow_clock();
        self.history.reset(now);
        self.live = self.history.end();
        self.flows.reset(now);
        self.samples = LossSamples::new(now, self.samples.now());
        self.totals.last_packet_ns.store(0, Ordering::Relaxed);
        self.latest_clock_ns = now;
        self.last_tick_ns = 0;
    }

    /// Receives once, and serves captures and feeds. Returns true when nothing is left to do now.
    pub fn poll_once(&mut self, now: u64) -> bool {
        self.recycle_returned();
        self.observe_backlog(now);
        // The kernel drops frames at a full ring for much less than it costs to receive them.
        let is_throttled = self.outruns_writers();
        let arrived = if is_throttled {
            self.totals.pauses.fetch_add(1, Ordering::Relaxed);
            ReceivedTotals::default()
        } else {
            self.receive()
        };
        self.deliver_arrived();
        let catch_up = (2 * arrived.frames).max(MIN_CATCH_UP);
        self.advance_cursors(catch_up);
        if let Some(disk) = self.disk.as_mut().filter(|_| arrived.frames < BACKLOG_FRAMES) {
            disk.advance(&mut self.history, &mut self.pool);
        }
        let drained = arrived.frames == 0 && !is_throttled;
        let is_surveying = self.advance_survey(SURVEY_SPEED * catch_up, now, drained);
        let is_looking_back = self.look_back();
        self.close_due(now, drained);
        self.report_progress(now, drained);
        self.force_flushes();
        let is_disk_behind = self.disk.as_ref().is_some_and(|disk| disk.can_advance(self.live));
        drained
            && !is_disk_behind
            && !is_surveying
            && !is_looking_back
            && !self.cursors.iter().any(|c| c.can_advance(self.live))
    }

    fn receive(&mut self) -> ReceivedTotals {
        match self.ring.receive(&mut self.history) {
            Ok(arrived) if arrived.frames > 0 => {
                let totals = &self.totals;
                totals.packets.fetch_add(arrived.frames, Ordering::Relaxed);
                totals.bytes.fetch_add(arrived.bytes, Ordering::Relaxed);
                if self.has_problem {
                    self.report_problem(None);
                }
                arrived
            }
            Ok(none) => none,
            Err(e) => {
                self.report_problem(Some(e.to_string()));
                self.rest();
                ReceivedTotals::default()
            }
        }
    }

    /// Advances captures that read the history. Those that have reached the newest frame become live.
    fn advance_cursors(&mut self, limit: u64) {
        for cursor in &mut self.cursors {
            cursor.advance(&mut self.history, limit, &mut self.pool);
        }
        let end = self.live;
        let caught_up = |c: &mut HistoryCursor| c.has_entered_window() && c.is_at(end);
        for cursor in self.cursors.extract_if(.., caught_up) {
            for (filter, sink) in cursor.captures.into_captures() {
                self.captures.add(filter, sink);
            }
        }
    }

    /// Advances the first survey. Returns whether a survey has more to read now.
    fn advance_survey(&mut self, limit: u64, now: u64, drained: bool) -> bool {
        if self.surveys.is_empty() {
            return false;
        }
        let (received_ns, queue) = (self.live_until_ns(now, drained), self.pool.queue_option);
        if self.surveys[0].advance(&mut self.history, limit, queue, received_ns)
            && let Some(done) = self.surveys.pop_front()
        {
            let _ = done.reply.send(done.survey);
        }
        self.surveys
            .front()
            .is_some_and(|first| first.can_advance(self.live))
    }

    /// Works on the pasts that the archiver wants. Returns whether work is left.
    fn look_back(&mut self) -> bool {
        let (history, flows) = (&mut self.history, &self.flows);
        self.archive
            .as_mut()
            .is_some_and(|sink| sink.look_back(history, &flows.index))
    }

    /// Recycles buffers that writers and senders returned. Returns whether there were any.
    fn recycle_returned(&mut self) -> bool {
        let mut any = false;
        while let Ok(ReturnedBuffers { reader, buffers }) = self.returned.try_recv() {
            match &buffers {
                Buffers::Blocks(blocks) => {
                    if let Some(sink) = self.sinks().find(|s| s.window.id == reader) {
                        sink.returned(blocks);
                    }
                }
                Buffers::Batch(_) => {}
                Buffers::Run(run) => {
                    if let Some(disk) = self.disk.as_mut().filter(|disk| disk.id == reader) {
                        disk.returned(run);
                    }
                }
            }
            self.pool.recycle(buffers);
            any = true;
        }
        any
    }

    fn sinks(&mut self) -> impl Iterator<Item = &mut CaptureSink> {
        let behind = self.cursors.iter_mut().flat_map(|c| c.captures.sinks());
        self.captures.sinks().chain(behind)
    }

    fn divide_pool(&mut self) {
        let readers = self.sinks().count() + self.feeds.len();
        self.pool.divide_among(readers);
    }

    pub fn handle_command(&mut self, command: Command) {
        match command {
            Command::Capture(start, reply) => {
                let mut sink = CaptureSink::new(start.window, start.out, &mut self.pool);
                sink.earlier_shunted = self.lift_all_shunts();
                let until_ns = sink.window.end_ns().min(clock::realtime_ns());
                let cuts = self.cut_log.within(&(start.from_ns..until_ns));
                if start.drop_duplicates {
                    sink.drop_duplicates(&self.pool);
                }
                let readable_ns = readable_from_ns(&self.history, self.latest_clock_ns, start.has_disk);
                let CompleteFrom { at, from_ns } =
                    seek_complete(&mut self.history, start.from_ns.max(readable_ns));
                self.cursors
                    .push(HistoryCursor::new(start.filter.into(), sink, at));
                self.divide_pool();
                let _ = reply.send(CaptureReply {
                    complete_from_ns: from_ns,
                    cuts,
                });
            }
            Command::Survey(survey) => {
                let place = self
                    .surveys
                    .partition_point(|waiting| waiting.is_urgent || !survey.is_urgent);
                self.surveys.insert(place, survey);
            }
            Command::Feed { id, feed, out } => {
                self.lift_all_shunts();
                self.feed_pressure.watch(feed.rings.clone());
                self.feeds.push(FeedSink::new(id, feed, out, &mut self.pool));
                self.decide_unwanted();
                self.divide_pool();
            }
            Command::DirectFeed(direct) => {
                self.lift_all_shunts();
                self.feed_pressure.watch(direct.feed.rings.clone());
                self.direct_feeds.push(*direct);
                self.decide_unwanted();
            }
            Command::Detach { at_ns } => self.detached_ns = at_ns,
            Command::ExpectDiskHistory => {
                self.has_history_on_disk = true;
                self.decide_unwanted();
                self.lift_all_shunts();
            }
            Command::EndDiskHistory => self.end_disk_history(self.latest_clock_ns),
            Command::DiskHistory {
                id,
                from_ns,
                lookups,
                out,
            } => {
                let uncut_ns = self.cut_log.end_ns().min(clock::realtime_ns());
                let readable_ns = readable_from_ns(&self.history, self.latest_clock_ns, false).max(uncut_ns);
                let CompleteFrom { at, from_ns } = seek_complete(&mut self.history, from_ns.max(readable_ns));
                let sample = LossSample {
                    at_ns: from_ns,
                    losses: self.samples.before(from_ns),
                };
                self.disk = Some(DiskSink::new(id, out, at, sample, lookups, &mut self.pool));
            }
            Command::Archive(sink) => self.archive.insert(sink).open(&self.history, self.samples.copy()),
            Command::ArchiveOrder(order) => self.pass_to_archive(order),
            Command::Exclude(test) => self.history.exclude(test),
            #[cfg(test)]
            Command::ReadClock(ns) => self.check_clock_step(ns),
            Command::Pause(resumed) => resumed.recv().unwrap_or_default(),
            Command::ReportProgress(reader) => self.requests.push(reader),
            Command::Refresh | Command::Stop(_) => self.last_tick_ns = 0,
        }
    }
}
