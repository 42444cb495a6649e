//! The capture daemon's engine and archive, on rings that the simulation fills.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use fastrand::Rng;
use tempfile::TempDir;
use trawl_control::{ArchiveEvent, CaptureMode, Receipt, TapIdentity};
use trawl_dataplane::ring::flow_history::FlowHistory;
use trawl_dataplane::ring::history::QueueHistory;
use trawl_dataplane::ring::queue::{Frame, Losses, ReceivedTotals, Ring};
use trawl_dataplane::ring::shunt::Shunt;
use trawl_dataplane::ring::{Guard, OpenRings};
use trawl_dataplane::{ArchiveTarget, History, PastReader, SteppedEngine};
use trawl_history::archive::{Archive, ArchiveSettings, SteppedArchive, TapKey};
use trawl_history::{Directory, DiskRing, DiskSpace, FlowStartLimits, RingOwner, Settings};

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
    engine: Option<SteppedEngine>,
    queues: Vec<Arc<Mutex<Queue>>>,
    pub target: ArchiveTarget,
    /// With the time that it has reached. Otherwise the archive has a thread, and the real clock.
    stepped: Option<(SteppedArchive, u64)>,
    directory: Arc<TempDir>,
    /// A killed process writes nothing more, while a dropped engine does.
    pub at_kill: Option<DiskImage>,
}

fn flow_ring(path: &Path) -> Arc<DiskRing> {
    let settings = Settings {
        bytes: 128 << 20,
        flow_starts: Some(FlowStartLimits { daily_bytes: 1 << 40 }),
        ..Settings::smallest([1; 32].into())
    };
    let [interface, namespace, name] = ["test0", "test", "test"].map(String::from);
    Directory::open(path, settings).unwrap().ring(RingOwner {
        interface,
        namespace,
        name,
    })
}

impl Sensor {
    pub fn start(queues: usize, has_disk: bool, disk: &DiskImage, now_ns: u64) -> Self {
        let directory = directory();
        for (path, bytes) in &disk.0 {
            let path = directory.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, bytes).unwrap();
        }
        let settings = ArchiveSettings {
            directory: directory.path().into(),
            size: DiskSpace::Bytes(1 << 30),
            keep_free: Some(DiskSpace::Bytes(0)),
            history_keep_free: None,
            key: [1; 32].into(),
        };
        let archive = Archive::start(settings).unwrap();
        archive.flush(Duration::from_secs(600));
        Self::on(archive, directory.into(), queues, has_disk, now_ns)
    }

    pub fn start_stepped(open: impl FnOnce(&Path) -> SteppedArchive, now_ns: u64) -> Self {
        Self::stepped_in(directory().into(), open, now_ns)
    }

    fn stepped_in(directory: Arc<TempDir>, open: impl FnOnce(&Path) -> SteppedArchive, now_ns: u64) -> Self {
        let mut stepped = open(directory.path());
        stepped.advance(Duration::ZERO, Duration::from_nanos(now_ns));
        let sensor = Self::on(Arc::clone(&stepped.archive), directory, 1, false, now_ns);
        Self {
            stepped: Some((stepped, now_ns)),
            ..sensor
        }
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

    fn on(
        archive: Arc<Archive>,
        directory: Arc<TempDir>,
        queues: usize,
        has_disk: bool,
        now_ns: u64,
    ) -> Self {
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
        history.flows = Arc::new(FlowHistory::new(FLOW_HISTORY_BYTES as u64, None));
        let target = ArchiveTarget {
            archive,
            tap: Self::tap(),
            interface: "test0".into(),
        };
        let mut engine = SteppedEngine::new(rings, &history, now_ns).unwrap();
        if has_disk {
            engine
                .start_flow_writer(&flow_ring(&directory.path().join("flows")))
                .unwrap();
        }
        if target
            .archive
            .resume_state(target.tap)
            .is_some_and(|state| !state.is_empty())
        {
            engine.archive(target.clone(), vec![]).unwrap();
        }
        Self {
            engine: Some(engine),
            queues,
            target,
            stepped: None,
            directory,
            at_kill: None,
        }
    }

    pub fn past(&self) -> Option<Arc<PastReader>> {
        self.engine.as_ref().map(SteppedEngine::past)
    }

    pub fn set_overloaded(&self, is_overloaded: bool) {
        for queue in &self.queues {
            queue.lock().unwrap().shunt.set_overloaded(is_overloaded);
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

    /// Takes the events if it runs, and returns the new receipts.
    pub fn advance_to(&mut self, now_ns: u64, events: &mut Vec<ArchiveEvent>) -> Vec<Receipt> {
        if let Some(engine) = &mut self.engine {
            if !events.is_empty() {
                engine
                    .archive(self.target.clone(), std::mem::take(events))
                    .unwrap();
            }
            engine.advance_to(now_ns);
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
        self.engine.take().unwrap().stop();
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
