//! The thread that submits the runs of all receive queues to the disk.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use trawl_history::{DiskRing, Loss, Run, RunLimits, SharedBytes, Writer};

use crate::buffers::lent::Lent;
use crate::buffers::merged_queues::{Numbered, RequestProgress};
use crate::capture::statistics::MeasuredLosses;
use crate::worker::init_file_thread;
use crate::{clock, threads};

/// When CPUs are short, the thread gets a tenth of the time of a receive thread, a capture or a feed.
const NICE: i32 = 10;
/// How long the other queues may take to end when one has.
const END_TIMEOUT: Duration = Duration::from_secs(2);
/// The least time between two requests for the progress of the queues.
const REQUEST_INTERVAL: Duration = Duration::from_millis(3);

/// More than busy receive threads send while their writer works.
const MAX_MESSAGES: usize = 16_384;

/// The channel from the receive threads to the writer.
#[derive(Clone)]
pub(crate) struct ToWriter {
    sender: Sender<Numbered<FromQueue>>,
    waiting: Arc<AtomicUsize>,
    pub limits: RunLimits,
}

impl ToWriter {
    /// Ignores a writer that has ended: the engine replaces it, and the sinks with it.
    pub fn send(&self, queue: usize, message: FromQueue) {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let _ = self.sender.send(Numbered { queue, message });
    }

    /// Whether too many messages wait for another report to be sent, as when the disk hangs.
    pub fn is_stalled(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > MAX_MESSAGES
    }
}

pub(crate) enum FromQueue {
    /// The first message: the time from which on the queue sends every frame.
    Start(u64),
    Run(Lent<Run>),
    /// No later frame has an earlier stamp.
    CompleteUntil(u64),
    Loss(Loss),
    /// The last message: the link is down, the interface was closed, or the clock was set back. The history may be
    /// discarded then, so the message pins the blocks that are still to be written.
    End(Vec<SharedBytes>),
}

/// Starts the thread, which ends with the receive threads.
pub(crate) fn start(
    ring: Arc<DiskRing>,
    measured: MeasuredLosses,
    limits: RunLimits,
    request: RequestProgress,
) -> std::io::Result<(ToWriter, JoinHandle<()>)> {
    let (sender, messages) = channel();
    let waiting = Arc::default();
    let out = ToWriter {
        sender,
        waiting: Arc::clone(&waiting),
        limits,
    };
    let thread = threads::spawn("trawl-history", move || {
        lower_priority();
        let writer = DiskWriter {
            writer: Writer::new(&ring, measured, limits),
            request,
            has_pending_request: vec![false; limits.queues],
            asked_at: clock::instant(),
            pinned: Vec::new(),
            waiting,
            deadline: None,
        };
        writer.run(&messages);
    })?;
    Ok((out, thread))
}

/// Puts the calling thread behind those that handle live packets.
pub(crate) fn lower_priority() {
    init_file_thread();
    let _ = rustix::process::setpriority_process(Some(rustix::thread::gettid()), NICE);
}

struct DiskWriter<'a> {
    writer: Writer<'a, Lent<Run>>,
    request: RequestProgress,
    /// For each queue.
    has_pending_request: Vec<bool>,
    asked_at: Instant,
    pinned: Vec<SharedBytes>,
    waiting: Arc<AtomicUsize>,
    deadline: Option<Instant>,
}

impl DiskWriter<'_> {
    fn run(mut self, messages: &Receiver<Numbered<FromQueue>>) {
        while self.deadline.is_none_or(|deadline| clock::instant() < deadline) {
            if !self.writer.write_next() {
                match threads::receive(messages, self.request_progress()) {
                    Ok(message) => self.receive(message),
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => break,
                }
            }
            messages.try_iter().for_each(|message| self.receive(message));
        }
        self.writer.finish();
    }

    fn receive(&mut self, Numbered { queue, message }: Numbered<FromQueue>) {
        self.waiting.fetch_sub(1, Ordering::Relaxed);
        match message {
            FromQueue::Start(from_ns) => self.writer.start_at(from_ns),
            FromQueue::Run(run) => self.writer.add(queue, run),
            FromQueue::CompleteUntil(ns) => {
                self.has_pending_request[queue] = false;
                self.writer.complete_until(queue, ns);
            }
            FromQueue::Loss(loss) => self.writer.record_loss(loss),
            FromQueue::End(blocks) => {
                self.pinned.extend(blocks);
                self.deadline.get_or_insert(clock::instant() + END_TIMEOUT);
            }
        }
    }

    /// Asks the queues that hold up a block. Returns how long to wait for a message.
    fn request_progress(&mut self) -> Duration {
        let lagging = Vec::from_iter(
            self.writer
                .lagging_queues()
                .filter(|queue| !self.has_pending_request[*queue]),
        );
        if lagging.is_empty() {
            return END_TIMEOUT;
        }
        if let Some(rest) = REQUEST_INTERVAL.checked_sub(clock::instant() - self.asked_at) {
            return rest;
        }
        self.asked_at = clock::instant();
        for queue in lagging {
            self.has_pending_request[queue] = true;
            (self.request)(queue);
        }
        END_TIMEOUT
    }
}
