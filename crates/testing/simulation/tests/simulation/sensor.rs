//! The capture daemon's engine and archive, on rings that the simulation fills.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use fastrand::Rng;
use tempfile::TempDir;
use trawl_control::{ArchiveEvent, CaptureMode, Receipt, TapIdentity};
use trawl_dataplane::buffers::batch::BatchedPacket;
use trawl_dataplane::feed::Selection;
use trawl_dataplane::ring::flow_history::FlowHistory;
use trawl_dataplane::ring::history::QueueHistory;
use trawl_dataplane::ring::queue::{Frame, Losses, ReceivedTotals, Ring};
use trawl_dataplane::ring::shunt::Shunt;
use trawl_dataplane::ring::{Guard, OpenRings};
use trawl_dataplane::{
    ArchiveTarget, Engine, FeedHandle, FeedOutput, History, Past, SendReport, SteppedEngine, threads,
};
use trawl_history::archive::{Archive, ArchiveSettings, SteppedArchive, TapKey};
use trawl_history::{Directory, DiskRing, DiskSpace, FlowStartLimits, RingOwner, Settings, Walk};

use crate::scenario::Scenario;
use crate::scheduler::Scheduler;
use crate::shunt::SimulatedShunt;

/// Small, so that little traffic overwrites them.
pub const HISTORY_BYTES: usize = 1 << 20;
pub const FLOW_HISTORY_BYTES: usize = 2 << 20;

#[derive(Debug, Default)]
struct Queue {
    frames: VecDeque<(u64, Vec<u8>)>,
    lost: u64,
    shunt: SimulatedShunt,
}

#[derive(Debug)]
struct SimulatedRing {
    queue: Arc<Mutex<Queue>>,
    shunt: SimulatedShunt,
    opened_ns: u64,
    never_polled: File,
}

impl Ring for SimulatedRing {
    fn receive(&mut self, history: &mut QueueHistory) -> io::Result<ReceivedTotals> {
        let (mut queue, mut arrived) = (self.queue.lock().unwrap(), ReceivedTotals::default());
        for (stamp_ns, bytes) in std::iter::from_fn(|| queue.frames.pop_front()).take(32) {
            arrived.add(
                &Frame {
                    bytes: &bytes,
                    wire_length: bytes.len() as u32,
                    stamp_ns,
                    unfinished_checksum: false,
                },
                history,
            );
        }
        Ok(arrived)
    }

    fn opened_ns(&self) -> u64 {
        self.opened_ns
    }

    fn buffer_bytes(&self) -> u64 {
        0
    }

    fn losses(&mut self) -> io::Result<Losses> {
        Ok(Losses {
            ring: Some(self.queue.lock().unwrap().lost + self.shunt.dropped()),
            shunted: Some(self.shunt.dropped()),
            cut: self.shunt.cut(),
            ..Losses::default()
        })
    }

    fn shunt(&mut self) -> Option<&mut dyn Shunt> {
        Some(&mut self.shunt)
    }

    fn poll_fd(&self) -> BorrowedFd<'_> {
        self.never_polled.as_fd()
    }

    fn clock_source(&self) -> &'static str {
        "simulation"
    }

    fn visibility_delay_ns(&self) -> u64 {
        0
    }
}

struct Discard;

impl FeedOutput for Discard {
    fn send(&mut self, _: &[BatchedPacket<'_>]) -> SendReport {
        SendReport::default()
    }
}

pub fn directory() -> TempDir {
    tempfile::tempdir_in("/dev/shm")
        .or_else(|_| tempfile::tempdir())
        .unwrap()
}

/// The files of an archive.
#[derive(Default)]
pub struct DiskImage(BTreeMap<PathBuf, Vec<u8>>);

impl DiskImage {
    fn read(&mut self, root: &Path, below: &Path) {
        for entry in fs::read_dir(root.join(below)).unwrap() {
            let path = below.join(entry.unwrap().file_name());
            if root.join(&path).is_dir() {
                self.read(root, &path);
            } else if !path.ends_with("reserved")
                && let Ok(bytes) = fs::read(root.join(&path))
            {
                self.0.insert(path, bytes);
            }
        }
    }

    /// Cuts each segment somewhere in what it has gained since an earlier image.
    pub fn tear(&mut self, earlier: &Self, rng: &mut Rng) {
        for (path, bytes) in self
            .0
            .iter_mut()
            .filter(|(path, _)| path.components().count() > 1)
        {
            let safe = earlier.0.get(path).map_or(0, Vec::len).min(bytes.len());
            bytes.truncate(rng.usize(safe..=bytes.len()));
        }
    }
}

pub struct Sensor {
    scheduler: Arc<Scheduler>,
    engine: Option<SteppedEngine>,
    queues: Vec<Arc<Mutex<Queue>>>,
    /// One with a cut-off, and one without.
    feeds: [Option<FeedHandle>; 2],
    pub target: ArchiveTarget,
    flow_history: Arc<FlowHistory>,
    pub rings_on_disk: Vec<Arc<DiskRing>>,
    /// With the time that it has reached. Otherwise the archive has a thread, and the real clock.
    stepped: Option<(SteppedArchive, u64)>,
    directory: Arc<TempDir>,
    /// A killed process writes nothing more, while a dropped engine does.
    pub at_kill: Option<DiskImage>,
}

/// The sizes of the archive and of the flow history.
#[derive(Clone, Copy)]
pub struct Sizes {
    pub archive_bytes: u64,
    pub flow_memory_bytes: u64,
    pub flow_ring_bytes: u64,
    pub daily_bytes: u64,
}

/// Nothing gives way on a disk with these sizes.
const AMPLE: Sizes = Sizes {
    archive_bytes: 1 << 30,
    flow_memory_bytes: FLOW_HISTORY_BYTES as u64,
    flow_ring_bytes: 128 << 20,
    daily_bytes: 1 << 40,
};

fn ring_on_disk(path: &Path, bytes: u64, flow_starts: Option<FlowStartLimits>) -> Arc<DiskRing> {
    let settings = Settings {
        bytes,
        flow_starts,
        ..Settings::smallest([1; 32].into())
    };
    let [interface, namespace, name] = ["test0", "test", "test"].map(String::from);
    Directory::open(path, settings).unwrap().ring(RingOwner {
        interface,
        namespace,
        name,
    })
}

/// Lets the queues, the threads and the archiver work until nothing is left to do at the present time.
fn settle(engine: &mut SteppedEngine, scheduler: &Scheduler) {
    let mut is_busy = true;
    while is_busy {
        is_busy = engine.step_queues() | scheduler.run_threads(0);
        while engine.step_archiver() {
            is_busy = true;
        }
    }
}

impl Drop for Sensor {
    fn drop(&mut self) {
        self.engine = None;
        while !std::thread::panicking() && self.scheduler.run_threads(0) {}
    }
}

impl Sensor {
    pub fn start(scenario: &Scenario, disk: &DiskImage, now_ns: u64) -> Self {
        Self::start_with(AMPLE, scenario, disk, now_ns)
    }

    pub fn start_with(sizes: Sizes, scenario: &Scenario, disk: &DiskImage, now_ns: u64) -> Self {
        let directory = directory();
        for (path, bytes) in &disk.0 {
            let path = directory.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, bytes).unwrap();
        }
        let settings = ArchiveSettings {
            directory: directory.path().into(),
            size: DiskSpace::Bytes(sizes.archive_bytes),
            keep_free: Some(DiskSpace::Bytes(0)),
            history_keep_free: None,
            key: [1; 32].into(),
        };
        let archive = Archive::start(settings).unwrap();
        archive.flush(Duration::from_secs(600));
        let mut sensor = Self::on(archive, directory.into(), sizes, scenario.queues, now_ns);
        let engine = Arc::clone(&sensor.engine.as_ref().unwrap().engine);
        if scenario.has_disk {
            let limits = FlowStartLimits {
                daily_bytes: sizes.daily_bytes,
            };
            let ring = ring_on_disk(&sensor.path().join("flows"), sizes.flow_ring_bytes, Some(limits));
            engine.ensure_flow_writer(&ring, true).unwrap();
            sensor.rings_on_disk.push(ring);
        }
        if scenario.has_history_on_disk {
            let ring = ring_on_disk(&sensor.path().join("history"), Settings::MIN_BYTES, None);
            engine.ensure_disk_writer(&ring, true).unwrap();
            sensor.rings_on_disk.push(ring);
        }
        settle(sensor.engine.as_mut().unwrap(), &sensor.scheduler);
        sensor
    }

    pub fn start_stepped(open: impl FnOnce(&Path) -> SteppedArchive, now_ns: u64) -> Self {
        Self::stepped_in(directory().into(), open, now_ns)
    }

    fn stepped_in(directory: Arc<TempDir>, open: impl FnOnce(&Path) -> SteppedArchive, now_ns: u64) -> Self {
        let mut stepped = open(directory.path());
        stepped.advance(Duration::ZERO, Duration::from_nanos(now_ns));
        let mut sensor = Self::on(Arc::clone(&stepped.archive), directory, AMPLE, 1, now_ns);
        sensor.stepped = Some((stepped, now_ns));
        sensor
    }

    pub fn restart_stepped(
        &mut self,
        open: impl FnOnce(&Path) -> SteppedArchive,
        is_killed: bool,
        now_ns: u64,
    ) {
        let (mut stepped, reached_ns) = self.stepped.take().unwrap();
        if !is_killed {
            self.stop();
            stepped.advance(Duration::ZERO, Duration::from_nanos(reached_ns));
        }
        drop(stepped);
        *self = Self::stepped_in(Arc::clone(&self.directory), open, now_ns);
    }

    pub fn tap() -> TapKey {
        let [namespace, name, uid] = ["test", "test", ""].map(String::from);
        (&TapIdentity { namespace, name, uid }).into()
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    fn on(archive: Arc<Archive>, directory: Arc<TempDir>, sizes: Sizes, queues: usize, now_ns: u64) -> Self {
        trawl_filter::flow_table::use_fixed_seed();
        let scheduler = Scheduler::start(now_ns);
        let queues = Vec::from_iter((0..queues).map(|_| Arc::default()));
        let ring = |queue: &Arc<Mutex<Queue>>| {
            Box::new(SimulatedRing {
                queue: Arc::clone(queue),
                shunt: queue.lock().unwrap().shunt.clone(),
                opened_ns: now_ns,
                never_polled: File::open("/dev/null").unwrap(),
            }) as _
        };
        let rings = OpenRings {
            queues: queues.iter().map(ring).collect(),
            mode: CaptureMode::Copy,
            refusals: vec![],
            guard: Guard::of([]),
        };
        let mut history = History::of_blocks(HISTORY_BYTES >> 13, 1 << 13).unwrap();
        history.flows = Arc::new(FlowHistory::new(sizes.flow_memory_bytes, None));
        let target = ArchiveTarget {
            archive,
            tap: Self::tap(),
            interface: "test0".into(),
        };
        let mut engine = SteppedEngine::new(rings, &history, target.clone()).unwrap();
        if target.has_resume_state() {
            engine.archive(vec![]).unwrap();
        }
        Self {
            scheduler,
            engine: Some(engine),
            queues,
            feeds: [None, None],
            target,
            flow_history: history.flows,
            rings_on_disk: vec![],
            stepped: None,
            directory,
            at_kill: None,
        }
    }

    pub fn past(&self) -> Option<Arc<Past>> {
        self.engine.as_ref().map(|stepped| stepped.engine.past())
    }

    /// The frames of a period that the flow history, the history on disk or the archive has. Each store is listed by itself.
    pub fn stored_frames(&self, period: &Range<u64>) -> Vec<(u64, Vec<u8>)> {
        let mut frames = Vec::new();
        let mut add = |stamp_ns, bytes: &[u8]| {
            frames.extend(period.contains(&stamp_ns).then(|| (stamp_ns, bytes.into())));
        };
        for (_, chunk) in self.flow_history.pin(period.start, period.end).chunks {
            let records = chunk.records().filter(|record| !record.marks_bulk);
            records.for_each(|record| add(record.frame.stamp_ns, record.frame.bytes));
        }
        for ring in &self.rings_on_disk {
            let mut walk = Walk::new(period.start, false);
            walk.extend(&ring.snapshot(), period.end);
            while let Some(step) = walk.step(&|_, _| true) {
                let records = step.records().filter(|(_, marks_bulk)| !marks_bulk);
                records.for_each(|(packet, _)| add(packet.stamp_ns, packet.bytes));
            }
        }
        let archive = &self.target.archive;
        for block in archive
            .blocks_of(self.target.tap, &(0..u64::MAX), Duration::ZERO, || true)
            .0
        {
            for part in archive.parts_of(&block).unwrap_or_default() {
                part.records
                    .packets()
                    .for_each(|packet| add(packet.stamp_ns, packet.bytes));
            }
        }
        frames.sort();
        frames
    }

    /// Makes a request that waits for the queues. `None` while the daemon does not run.
    pub fn request<T: Send + 'static>(
        &mut self,
        request: impl FnOnce(&Engine) -> T + Send + 'static,
    ) -> Option<T> {
        let stepped = self.engine.as_mut()?;
        let (engine, (reply, replies), first) = (
            Arc::clone(&stepped.engine),
            channel(),
            self.scheduler.next_thread(),
        );
        threads::spawn("request", move || drop(reply.send(request(&engine)))).unwrap();
        // Older threads pause, because the request may wait while it has a lock that those threads need.
        while stepped.step_queues() | self.scheduler.run_threads(first) {}
        settle(stepped, &self.scheduler);
        Some(replies.try_recv().expect("a request waits for time to pass"))
    }

    /// The memory that reservations take.
    pub fn reserved_bytes(&self) -> u64 {
        self.engine
            .as_ref()
            .map_or(0, |stepped| stepped.engine.reservation_status().bytes)
    }

    pub fn set_overloaded(&self, is_overloaded: bool) {
        for queue in &self.queues {
            queue.lock().unwrap().shunt.set_overloaded(is_overloaded);
        }
    }

    /// Begins or ends the feed with a cut-off, and the one without.
    pub fn set_feeds(&mut self, are_running: [bool; 2]) {
        let Some(stepped) = &mut self.engine else { return };
        for ((feed, is_running), cut_off_bytes) in
            self.feeds.iter_mut().zip(are_running).zip([Some(1000), None])
        {
            if is_running != feed.is_some() {
                let selection = Selection {
                    cut_off_bytes,
                    ..Selection::default()
                };
                let begin = || {
                    stepped
                        .engine
                        .feed("test0".into(), &selection, vec![Box::new(Discard)])
                };
                *feed = is_running.then(|| begin().unwrap());
                settle(stepped, &self.scheduler);
            }
        }
    }

    pub fn offer(&self, queue: usize, stamp_ns: u64, bytes: Vec<u8>, is_lost: bool) {
        let mut queue = self.queues[queue % self.queues.len()].lock().unwrap();
        if is_lost {
            queue.lost += 1;
        } else if !queue.shunt.drops(stamp_ns, &bytes) {
            queue.frames.push_back((stamp_ns, bytes));
        }
    }

    /// Takes the events if the daemon runs, and returns the new receipts.
    pub fn advance_to(&mut self, now_ns: u64, events: &mut Vec<ArchiveEvent>) -> Vec<Receipt> {
        self.scheduler.set_clock(now_ns);
        if let Some(engine) = &mut self.engine {
            if !events.is_empty() {
                engine.archive(std::mem::take(events)).unwrap();
            }
            settle(engine, &self.scheduler);
        }
        match &mut self.stepped {
            Some((stepped, reached_ns)) => {
                let passed_ns = now_ns - std::mem::replace(reached_ns, now_ns);
                stepped.advance(Duration::from_nanos(passed_ns), Duration::from_nanos(now_ns));
            }
            None => self.target.archive.flush(Duration::from_secs(600)),
        }
        self.target.archive.take_receipts(self.target.tap)
    }

    pub fn stop(&mut self) {
        let engine = self.engine.take().unwrap();
        engine.stop(|engine| settle(engine, &self.scheduler));
        while self.scheduler.run_threads(0) {}
        assert!(!self.scheduler.has_threads(), "a thread outlives the engine");
        if self.stepped.is_none() {
            self.target.archive.flush(Duration::from_secs(600));
        }
    }

    pub fn kill(&mut self) {
        self.at_kill = Some(self.disk());
        self.engine = None;
    }

    pub fn disk(&self) -> DiskImage {
        let mut image = DiskImage::default();
        image.read(self.directory.path(), Path::new(""));
        image
    }
}
