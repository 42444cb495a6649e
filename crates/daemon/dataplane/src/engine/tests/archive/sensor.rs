//! An engine with two queues and an archive. The test chooses each frame, and the real clock stamps it.

use std::collections::VecDeque;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::event::{EventfdFlags, eventfd};
use trawl_control::{ArchiveEvent, ArchiveOutcome, OmissionCause, TapIdentity};
use trawl_history::DiskSpace;
use trawl_history::archive::{Archive, ArchiveSettings, StoredFlow};

use super::*;
use crate::ring::history::QueueHistory;
use crate::ring::queue::{Frame, Losses, ReceivedTotals, Ring};
use crate::{ArchiveTarget, Exported, export_flow};

#[derive(Debug)]
pub struct Queue {
    frames: Mutex<VecDeque<(u64, Vec<u8>)>>,
    pub lost: AtomicU64,
    opened_ns: u64,
    wake: OwnedFd,
}

#[derive(Debug)]
struct SharedQueue(Arc<Queue>);

impl Ring for SharedQueue {
    fn receive(&mut self, history: &mut QueueHistory) -> io::Result<ReceivedTotals> {
        let _ = rustix::io::read(&self.0.wake, &mut [0; 8]);
        let mut arrived = ReceivedTotals::default();
        for (stamp_ns, bytes) in std::iter::from_fn(|| self.0.frames.lock().pop_front()).take(64) {
            let wire_length = bytes.len() as u32;
            arrived.add(
                &Frame {
                    bytes: &bytes,
                    wire_length,
                    stamp_ns,
                    unfinished_checksum: false,
                },
                history,
            );
        }
        Ok(arrived)
    }

    fn opened_ns(&self) -> u64 {
        self.0.opened_ns
    }

    fn buffer_bytes(&self) -> u64 {
        0
    }

    fn losses(&mut self) -> io::Result<Losses> {
        Ok(Losses {
            ring: Some(self.0.lost.load(Ordering::Relaxed)),
            ..Losses::default()
        })
    }

    fn poll_fd(&self) -> BorrowedFd<'_> {
        self.0.wake.as_fd()
    }

    fn clock_source(&self) -> &'static str {
        "test"
    }

    fn visibility_delay_ns(&self) -> u64 {
        0
    }
}

pub struct Sensor {
    pub engine: Engine,
    pub queues: [Arc<Queue>; 2],
    target: ArchiveTarget,
    sent: AtomicU64,
    _directory: tempfile::TempDir,
}

pub struct Export {
    pub flow: Exported,
    pub frames: Vec<Vec<u8>>,
    pub causes: Vec<OmissionCause>,
    pub has_ended: bool,
    pub cut_bytes: u64,
}

impl Sensor {
    /// A sensor that has recorded ten seconds of silence. Its complete history has 1 MiB, and its flow history too.
    pub fn new() -> Self {
        Self::opened_at(clock::realtime_ns() - 10_000_000_000)
    }

    pub fn opened_at(opened_ns: u64) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let settings = ArchiveSettings {
            directory: directory.path().into(),
            size: DiskSpace::Bytes(1 << 30),
            keep_free: Some(DiskSpace::Bytes(0)),
            history_keep_free: None,
            key: [1; 32].into(),
        };
        let tap = TapIdentity {
            namespace: "test".into(),
            name: "test".into(),
            uid: String::new(),
        };
        let queues = [(); 2].map(|()| {
            let wake = eventfd(0, EventfdFlags::NONBLOCK).unwrap();
            Arc::new(Queue {
                frames: Mutex::default(),
                lost: 0.into(),
                opened_ns,
                wake,
            })
        });
        let rings = OpenRings {
            queues: queues
                .iter()
                .map(|queue| Box::new(SharedQueue(queue.clone())) as _)
                .collect(),
            ..opened(&[])
        };
        let mut history = History::of_blocks(256, 4096).unwrap();
        history.flows = Arc::new(crate::ring::flow_history::FlowHistory::new(1 << 20, None));
        Self {
            engine: Engine::start(rings, &history).unwrap(),
            queues,
            target: ArchiveTarget {
                archive: Archive::start(settings).unwrap(),
                tap: (&tap).into(),
                interface: "test0".into(),
            },
            sent: 0.into(),
            _directory: directory,
        }
    }

    /// Returns the stamps, when the frames have arrived.
    pub fn send_on(&self, frames: &[Vec<u8>], queue_of: impl Fn(usize) -> usize) -> Vec<u64> {
        let stamps = Vec::from_iter(frames.iter().enumerate().map(|(at, frame)| {
            let queue = &self.queues[queue_of(at)];
            let mut waiting = queue.frames.lock();
            let stamp_ns = clock::realtime_ns();
            waiting.push_back((stamp_ns, frame.clone()));
            rustix::io::write(&queue.wake, &1u64.to_ne_bytes()).unwrap();
            stamp_ns
        }));
        let sent = self.sent.fetch_add(frames.len() as u64, Ordering::Relaxed) + frames.len() as u64;
        blocking::until_true("the frames arrive", || self.engine.counters().packets == sent);
        // The next frames must not count as simultaneous.
        std::thread::sleep(Duration::from_millis(1));
        stamps
    }

    pub fn send(&self, frames: &[Vec<u8>]) -> Vec<u64> {
        self.send_on(frames, |_| 0)
    }

    pub fn overwrite_history(&self) {
        // Blocks are reused in the order in which they were sealed, so each queue seals its open one first.
        self.send_on(&datagrams(9, 0..20), |at| at % 2);
        // One queue may always run ahead of the other.
        for queue in [1, 0] {
            self.send_on(&datagrams(9, 0..600), |_| queue);
        }
    }

    /// Returns the worst outcome.
    pub fn archive(&self, events: &[ArchiveEvent]) -> ArchiveOutcome {
        blocking::until_true("the events are taken", || {
            self.engine.archive(self.target.clone(), events.into()).is_ok()
        });
        let mut receipts = Vec::new();
        blocking::until_true("all receipts", || {
            receipts.extend(self.target.archive.take_receipts(self.target.tap));
            receipts.len() == events.len()
        });
        receipts.iter().map(|receipt| receipt.outcome).max().unwrap()
    }

    /// Stops the engine, so that everything is on disk.
    pub fn stored(&self, event: &ArchiveEvent) -> StoredFlow {
        self.engine.stop("the test is over");
        self.target.archive.flush(TIMEOUT);
        self.target
            .archive
            .flow_of(self.target.tap, &event.fingerprint)
            .unwrap()
    }

    pub fn export(&self, event: &ArchiveEvent) -> Export {
        Export::of(&self.stored(event), &spec(""))
    }
}

impl Export {
    pub fn of(stored: &StoredFlow, spec: &CaptureSpec) -> Self {
        let file = empty_file();
        let flow = export_flow(
            stored,
            None,
            spec,
            file.try_clone().unwrap(),
            clock::realtime_ns(),
        );
        let (ended, part) = (&flow.ended, flow.ended.notes.archive.unwrap());
        let packets = read(&content(&file));
        assert!(
            ended.balance.adds_up() && ended.bytes <= spec.max_size && ended.packets == packets.len() as u64
        );
        assert!(
            packets
                .iter()
                .all(|packet| (flow.covered_from_ns..part.until_ns).contains(&packet.stamp_ns))
        );
        Self {
            frames: packets.into_iter().map(|packet| packet.bytes).collect(),
            causes: ended
                .notes
                .omissions
                .iter()
                .map(|omission| omission.cause)
                .collect(),
            has_ended: part.has_ended,
            cut_bytes: part.cut_bytes,
            flow,
        }
    }

    #[track_caller]
    pub fn assert_whole(&self, sent: &[Vec<u8>]) {
        assert!(
            self.frames == sent,
            "{} of {} frames: {:?}",
            self.frames.len(),
            sent.len(),
            self.flow
        );
        assert!(
            self.causes.is_empty() && self.flow.covered_from_ns == self.flow.requested_from_ns,
            "{:?}",
            self.flow
        );
    }

    /// Each frame that was sent must be in the file once, or in a period that the file states as lacking.
    #[track_caller]
    pub fn assert_truthful(&self, sent: &[Vec<u8>], stamps: &[u64]) {
        let (mut found, notes) = (self.frames.iter().peekable(), &self.flow.ended.notes);
        for (number, (frame, stamp_ns)) in sent.iter().zip(stamps).enumerate() {
            let is_stated = notes
                .omissions
                .iter()
                .any(|gap| (gap.from_ns..gap.until_ns).contains(stamp_ns))
                || (self.flow.requested_from_ns..self.flow.covered_from_ns).contains(stamp_ns)
                || (!self.has_ended && *stamp_ns >= notes.archive.unwrap().until_ns);
            assert!(
                found.next_if_eq(&frame).is_some() || is_stated,
                "frame {number} at {stamp_ns}: {:?}",
                self.flow
            );
        }
        assert!(found.next().is_none());
        let bytes = |frames: &[Vec<u8>]| frames.iter().map(|frame| frame.len() as u64).sum::<u64>();
        assert!(self.cut_bytes <= bytes(sent) - bytes(&self.frames));
    }
}
