//! The sender threads of a feed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use parking_lot::Mutex;
use trawl_control::FeedStatus;
use trawl_feed::Gauge;

use super::pending::PendingBatch;
use super::{FeedOutput, Selection, SendReport};
use crate::buffers::merged_queues::{MergedQueues, Numbered, QueueMessage, RequestProgress};
use crate::cpu;

/// Interval at which the output is checked while no frames arrive.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The number of frames that a sender collects for one call of its output.
const MAX_FRAMES: usize = 512;

pub(crate) type BatchMessage = Numbered<QueueMessage<PendingBatch>>;

/// The channel from one receive thread to its sender.
pub(crate) struct ToSender {
    /// Number of the queue among those of the sender.
    pub place: usize,
    pub batches: Sender<BatchMessage>,
}

impl ToSender {
    /// Ignores a sender that has ended, since that ends the feed.
    pub fn send(&self, message: QueueMessage<PendingBatch>) {
        let _ = self.batches.send(Numbered {
            queue: self.place,
            message,
        });
    }
}

/// State of a feed, shared by its threads.
#[derive(Debug, Default)]
pub(crate) struct Feed {
    name: String,
    pub selection: Selection,
    over: AtomicBool,
    packets: AtomicU64,
    bytes: AtomicU64,
    dropped: AtomicU64,
    filtered: AtomicU64,
    cut_off: AtomicU64,
    encrypted: AtomicU64,
    tzsp_errors: AtomicU64,
    wrong_checksums: AtomicU64,
    pub rings: Option<Gauge>,
    /// Copied bytes on their way to the senders.
    pub(super) pending_bytes: AtomicUsize,
    /// The current problem of each sender.
    problems: Mutex<Vec<Option<String>>>,
}

impl Feed {
    pub fn new(name: String, senders: usize, selection: &Selection, rings: Option<Gauge>) -> Arc<Self> {
        Arc::new(Self {
            name,
            selection: selection.clone(),
            rings,
            problems: Mutex::new(vec![None; senders]),
            ..Self::default()
        })
    }

    pub fn end(&self) {
        self.over.store(true, Ordering::Relaxed);
    }

    pub fn is_over(&self) -> bool {
        self.over.load(Ordering::Relaxed)
    }

    /// The memory of its rings in bytes; 0 for a veth feed.
    pub fn ring_bytes(&self) -> u64 {
        self.rings.as_ref().map_or(0, Gauge::bytes)
    }

    pub fn status(&self) -> FeedStatus {
        let problem = self.problems.lock().iter().flatten().next().cloned();
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let packets = load(&self.packets);
        FeedStatus {
            interface: self.name.clone(),
            packets,
            bytes: load(&self.bytes),
            dropped: load(&self.dropped),
            problem,
            filtered: self.selection.filter.as_ref().map(|_| load(&self.filtered)),
            cut_off: self.selection.cut_off_bytes.map(|_| load(&self.cut_off)),
            encrypted: self.selection.cut_encrypted.then(|| load(&self.encrypted)),
            tzsp_errors: Some(load(&self.tzsp_errors)).filter(|errors| *errors > 0),
            wrong_checksums: Some(load(&self.wrong_checksums)).filter(|count| *count > 0),
            rings: self.rings.as_ref().and_then(|gauge| gauge.status(packets)),
        }
    }

    #[inline]
    pub(super) fn add(&self, sent: &SendReport) {
        for (counter, count) in [
            (&self.packets, sent.packets),
            (&self.bytes, sent.bytes),
            (&self.dropped, sent.dropped),
            (&self.filtered, sent.filtered),
            (&self.cut_off, sent.cut_off),
            (&self.encrypted, sent.encrypted),
            (&self.tzsp_errors, sent.tzsp_errors),
            (&self.wrong_checksums, sent.wrong_checksums),
        ] {
            if count > 0 {
                counter.fetch_add(count, Ordering::Relaxed);
            }
        }
    }

    /// Counts frames that the kernel has cut.
    pub fn count_cut(&self, frames: u64) {
        match self.selection.cut_encrypted {
            true => self.encrypted.fetch_add(frames, Ordering::Relaxed),
            false => self.cut_off.fetch_add(frames, Ordering::Relaxed),
        };
    }

    fn count(&self, sender: usize, sent: SendReport) {
        self.add(&sent);
        self.problems.lock()[sender] = sent.problem;
    }
}

/// Sends the frames of some receive queues to one output.
struct FeedSender {
    feed: Arc<Feed>,
    /// Number among the senders of the feed.
    number: usize,
    output: Box<dyn FeedOutput>,
    queues: MergedQueues<PendingBatch>,
}

impl FeedSender {
    fn run(mut self, batches: &Receiver<BatchMessage>) {
        loop {
            let timeout = self.queues.request_missing();
            match batches.recv_timeout(timeout.min(CHECK_INTERVAL)) {
                Ok(Numbered { queue, message }) => self.queues.receive(queue, message),
                Err(RecvTimeoutError::Timeout) if timeout > CHECK_INTERVAL => {
                    self.feed.count(self.number, self.output.idle());
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    self.queues.end();
                    while self.send_next() {}
                    return;
                }
            }
            for Numbered { queue, message } in batches.try_iter() {
                self.queues.receive(queue, message);
            }
            while self.send_next() {}
        }
    }

    /// Sends the next frames, if no queue can send earlier ones. Drops the frames when the feed is over.
    fn send_next(&mut self) -> bool {
        let (mut slices, mut count) = (Vec::new(), 0);
        while count < MAX_FRAMES
            && let Some(slice) = self.queues.next()
        {
            count += slice.packets.len();
            slices.push(slice);
        }
        if count > 0 && !self.feed.is_over() {
            let frames = slices.iter().flat_map(|s| s.run.slice(s.packets.clone()));
            let sent = self.output.send(&frames.collect::<Vec<_>>());
            self.feed.count(self.number, sent);
        }
        count > 0
    }
}

impl Drop for FeedSender {
    /// Ends the feed, also after a panic.
    fn drop(&mut self) {
        self.feed.end();
    }
}

/// Starts a sender thread for some receive queues. The sender ends and drops its output when the receive threads have dropped the
/// channel.
pub(crate) fn start(
    feed: Arc<Feed>,
    number: usize,
    output: Box<dyn FeedOutput>,
    queues: usize,
    request: RequestProgress,
    batches: Receiver<BatchMessage>,
) -> std::io::Result<()> {
    std::thread::Builder::new()
        .name("trawl-feed".into())
        .spawn(move || {
            cpu::avoid_dedicated_cpus();
            let sender = FeedSender {
                feed,
                number,
                output,
                queues: MergedQueues::new(queues, request),
            };
            sender.run(&batches);
        })?;
    Ok(())
}
