//! The thread that writes the frames of all receive queues to disk, in the order of their stamps.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use trawl_history::{DiskRing, Loss, Packet, Writer};

use crate::buffers::batch::Batch;
use crate::buffers::lent::Lent;
use crate::buffers::merged_queues::{MergedQueues, Numbered, QueueMessage, RequestProgress};
use crate::capture::statistics::MeasuredLosses;
use crate::capture::writer::init_file_thread;

/// When CPUs are short, the thread gets a tenth of the time of a receive thread, a capture or a feed.
const NICE: i32 = 10;
/// How long the other queues may take to end when one has.
const END_TIMEOUT: Duration = Duration::from_secs(2);

/// More than busy receive threads send while their writer works.
const MAX_MESSAGES: usize = 16_384;

/// The channel from the receive threads to the writer.
#[derive(Clone)]
pub(crate) struct ToWriter {
    sender: Sender<Numbered<FromQueue>>,
    waiting: Arc<AtomicUsize>,
}

impl ToWriter {
    /// Ignores a writer that has ended: the engine replaces it, and the sinks with it.
    pub fn send(&self, queue: usize, message: FromQueue) {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let _ = self.sender.send(Numbered { queue, message });
    }

    /// Whether so many messages wait that no more reports may be sent, as when the disk hangs.
    pub fn is_stalled(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > MAX_MESSAGES
    }
}

pub(crate) enum FromQueue {
    /// The first message: the time from which on it sends every frame.
    Start(u64),
    Packets(QueueMessage<Lent<Batch>>),
    Loss(Loss),
    /// The last message: the interface was closed, or the clock was set back.
    End,
}

/// Starts the thread. It ends with the receive threads.
pub(crate) fn start(
    ring: Arc<DiskRing>,
    measured: MeasuredLosses,
    queues: usize,
    request: RequestProgress,
) -> std::io::Result<(ToWriter, JoinHandle<()>)> {
    let (sender, messages) = channel();
    let waiting = Arc::default();
    let out = ToWriter {
        sender,
        waiting: Arc::clone(&waiting),
    };
    let thread = std::thread::Builder::new()
        .name("trawl-history".into())
        .spawn(move || {
            lower_priority();
            // A queue whose thread has ended must not count as complete for all time.
            let request = Box::new(move |queue| {
                request(queue);
                true
            });
            let writer = DiskWriter {
                writer: Writer::new(&ring, measured.ring, measured.nic),
                queues: MergedQueues::new(queues, request),
                has_several_queues: queues > 1,
                waiting,
                deadline: None,
            };
            writer.run(&messages);
        })?;
    Ok((out, thread))
}

/// Puts the calling thread behind those that handle live packets.
fn lower_priority() {
    init_file_thread();
    let _ = rustix::process::setpriority_process(Some(rustix::thread::gettid()), NICE);
}

struct DiskWriter<'a> {
    writer: Writer<'a>,
    queues: MergedQueues<Lent<Batch>>,
    has_several_queues: bool,
    waiting: Arc<AtomicUsize>,
    deadline: Option<Instant>,
}

impl DiskWriter<'_> {
    fn run(mut self, messages: &Receiver<Numbered<FromQueue>>) {
        while self.deadline.is_none_or(|deadline| Instant::now() < deadline) {
            match messages.recv_timeout(self.queues.request_missing().min(END_TIMEOUT)) {
                Ok(message) => self.receive(message),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
            messages.try_iter().for_each(|message| self.receive(message));
            self.write_ready();
        }
        self.writer.finish(self.queues.complete_until_ns());
    }

    fn receive(&mut self, Numbered { queue, message }: Numbered<FromQueue>) {
        self.waiting.fetch_sub(1, Ordering::Relaxed);
        match message {
            FromQueue::Start(from_ns) => self.writer.start_at(from_ns),
            FromQueue::Packets(packets) => self.queues.receive(queue, packets),
            FromQueue::Loss(loss) => self.writer.record_loss(loss),
            FromQueue::End => drop(self.deadline.get_or_insert(Instant::now() + END_TIMEOUT)),
        }
    }

    fn write_ready(&mut self) {
        while let Some(slice) = self.queues.next() {
            let queue = self.has_several_queues.then_some(slice.run.queue as u16);
            for batched in slice.run.slice(slice.packets.clone()) {
                if batched.packet.kept == 0 {
                    self.writer.count_cut_off(batched.packet.stamp_ns);
                    continue;
                }
                self.writer.push(&Packet {
                    stamp_ns: batched.packet.stamp_ns,
                    wire_length: batched.packet.wire_length,
                    queue,
                    bytes: batched.bytes(),
                });
            }
        }
        self.writer.complete_until(self.queues.complete_until_ns());
    }
}
