//! The writer thread of a capture: writes blocks to the file and returns the summary.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use trawl_control::{Ended, LossBalance, StopReason};

use super::output::{CLAIM_INTERVAL, Destination, Output};
use super::statistics::{self, MeasuredLosses};
use super::window::{Ending, Window};
use crate::buffers::lent::Lent;
use crate::buffers::merge::{Run, Slice};
use crate::buffers::merged_queues::{MergedQueues, QueueMessage, RequestProgress};
use crate::buffers::packet_blocks::{FULL_BYTES, PacketBlocks, PacketSummary};
use crate::ring::queue::Losses;
use crate::{clock, cpu};

/// Totals of one receive thread at the end of a capture.
#[derive(Debug, Default)]
pub(crate) struct QueueSummary {
    /// Frames of the window that it saw.
    pub frames: u64,
    /// Frames that the filter accepted.
    pub matched: u64,
    pub lost_history: u64,
    /// Matching frames that were dropped because they arrived a second time. `None` when duplicates are kept.
    pub duplicates: Option<u64>,
    pub losses: Losses,
    pub clock_source: &'static str,
}

/// A message of the receive thread with this number.
pub(crate) type WriterMessage = (usize, FromQueue);

pub(crate) enum FromQueue {
    Packets(QueueMessage<Lent<PacketBlocks>>),
    /// The last message.
    Summary(QueueSummary),
}

/// What a writer needs to start.
pub(crate) struct WriterConfig {
    pub output: Output,
    pub measured: MeasuredLosses,
    pub window: Arc<Window>,
    /// Number of receive threads.
    pub queues: usize,
    pub request: RequestProgress,
    /// Called when no more packets will be written.
    pub on_close: Box<dyn FnOnce() + Send>,
}

/// Starts the writer thread of a capture. It ends when each receive thread has sent its [`QueueSummary`].
pub(crate) fn start(job: WriterConfig) -> std::io::Result<Sender<WriterMessage>> {
    let (out, messages) = channel();
    std::thread::Builder::new()
        .name("trawl-writer".into())
        .spawn(move || {
            cpu::avoid_dedicated_cpus();
            give_up_capabilities();
            let mut writer = Writer {
                output: job.output,
                measured: job.measured,
                window: job.window,
                queues: MergedQueues::new(job.queues, job.request),
                summaries: Vec::with_capacity(job.queues),
                expected: job.queues,
                beyond_limit: 0,
                gathered: Vec::new(),
            };
            writer.run(&messages);
            let destination = writer.output.take_destination();
            (job.on_close)();
            if let Some(destination) = destination {
                writer.finish(*destination);
            }
        })?;
    Ok(out)
}

/// Drops all capabilities of the calling thread: the file is open already. Dropping cannot fail.
fn give_up_capabilities() {
    let none = rustix::thread::CapabilitySet::empty();
    let sets = rustix::thread::CapabilitySets {
        effective: none,
        permitted: none,
        inheritable: none,
    };
    let _ = rustix::thread::set_capabilities(None, sets);
}

type PacketSlice = Slice<Lent<PacketBlocks>>;

struct Writer {
    output: Output,
    measured: MeasuredLosses,
    window: Arc<Window>,
    queues: MergedQueues<Lent<PacketBlocks>>,
    summaries: Vec<QueueSummary>,
    /// Number of summaries that must come.
    expected: usize,
    /// Packets of several queues that came after the size limit was reached, with the one that exceeded it.
    beyond_limit: u64,
    gathered: Vec<u8>,
}

impl Writer {
    fn run(&mut self, messages: &Receiver<WriterMessage>) {
        let mut has_woken = false;
        while self.summaries.len() < self.expected {
            self.output.open(Duration::ZERO);
            self.report();
            let mut timeout = self.queues.request_missing();
            if matches!(self.output, Output::Hold(_)) {
                timeout = timeout.min(CLAIM_INTERVAL);
            }
            match messages.recv_timeout(timeout) {
                Ok(message) => self.receive(message),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    self.queues.end();
                    self.write_ready();
                    break;
                }
            }
            // What has arrived decides which packets can be written.
            messages.try_iter().for_each(|message| self.receive(message));
            self.write_ready();
            if self.window.is_over() && !has_woken {
                self.queues.wake_all();
                has_woken = true;
            }
        }
    }

    fn receive(&mut self, (queue, message): WriterMessage) {
        match message {
            FromQueue::Packets(packets) => self.queues.receive(queue, packets),
            FromQueue::Summary(summary) => {
                self.queues.receive(queue, QueueMessage::CompleteUntil(u64::MAX));
                self.summaries.push(summary);
            }
        }
    }

    /// Writes all packets that no queue can precede.
    fn write_ready(&mut self) {
        let (mut slices, mut length) = (Vec::new(), 0);
        while let Some(mut slice) = self.queues.next() {
            if self.expected > 1 {
                self.limit(&mut slice);
            }
            if slice.packets.is_empty() {
                continue;
            }
            length += slice.run.length(&slice.packets);
            slices.push(slice);
            if length >= FULL_BYTES {
                self.write(std::mem::take(&mut slices));
                length = 0;
            }
        }
        if length > 0 {
            self.write(slices);
        }
    }

    /// Shortens a slice to the packets that the size limit allows. The first packet beyond it ends the capture.
    fn limit(&mut self, slice: &mut PacketSlice) {
        let Slice { run, packets } = slice;
        let (start, end) = (packets.start, packets.end);
        if self.beyond_limit > 0 {
            packets.end = start;
        } else if !self.window.reserve(run.length(packets) as u64) {
            let exceeds = |packet: &usize| !self.window.reserve(run.length(&(*packet..packet + 1)) as u64);
            let first_beyond = (start..end).find(exceeds).unwrap_or(start);
            packets.end = first_beyond;
            self.window
                .end_now(StopReason::Size, run.stamp_ns(first_beyond), None);
        }
        self.beyond_limit += (end - packets.end) as u64;
    }

    fn write(&mut self, slices: Vec<PacketSlice>) {
        let mut summary = PacketSummary::default();
        for slice in &slices {
            summary.add(slice.run.summary(&slice.packets));
        }
        if let [only] = &slices[..]
            && let Some(blocks) = only.run.contiguous(&only.packets)
        {
            self.output.append(blocks, summary);
        } else {
            // Checksum and kernel are so much faster with one piece in the CPU's cache that the copy pays.
            self.gathered.clear();
            for slice in &slices {
                slice.run.gather(&slice.packets, &mut self.gathered);
            }
            // Returns the buffers before the write, which takes longer than the copy.
            drop(slices);
            self.output.append(&self.gathered, summary);
        }
        self.report();
    }

    fn report(&self) {
        let destination = match &self.output {
            Output::File(destination) => destination,
            Output::Hold(_) => return,
            Output::Expired => {
                return self
                    .window
                    .end_now(StopReason::Cancelled, clock::realtime_ns(), None);
            }
        };
        let progress = &self.window.progress;
        progress
            .packets
            .store(destination.packets.packets, Ordering::Relaxed);
        progress.bytes.store(destination.file.length(), Ordering::Relaxed);
        if let Some(failure) = destination.file.failure() {
            self.window
                .end_now(StopReason::Error, clock::realtime_ns(), Some(failure.to_owned()));
        }
    }

    fn finish(self, destination: Destination) {
        let Destination {
            mut file,
            packets: summary,
            on_end,
            ..
        } = destination;
        if self.summaries.len() < self.expected {
            file.fail("a receive thread ended unexpectedly; detach the interface and attach it again");
        }
        let ending = self.window.ending();
        let from_ns = self.window.start_ns().unwrap_or(ending.at_ns);
        let balance = self.balance(summary.packets);
        let clock_source = self.summaries.first().map_or("unknown", |p| p.clock_source);
        let window = (from_ns, ending.at_ns.max(from_ns));
        let closing = statistics::block(self.measured, window, &balance, clock_source);
        file.append(&closing);
        let failure = file.failure().map(str::to_owned);
        let Ending { reason, message, .. } = ending;
        let ended = Ended {
            stop_reason: failure.as_ref().map_or(reason, |_| StopReason::Error),
            started_at_ns: self.window.begun_ns,
            ended_at_ns: ending.at_ns.max(self.window.begun_ns),
            packets: summary.packets,
            bytes: file.length(),
            checksum: file.finish(),
            first_packet_ns: summary.first_ns,
            last_packet_ns: summary.last_ns,
            truncated_packets: summary.truncated,
            balance,
            clock_source: clock_source.into(),
            message: failure.or(message),
        };
        // Returns the buffers that are left before the client learns of the end.
        drop(self);
        on_end(ended);
    }

    fn balance(&self, written: u64) -> LossBalance {
        let parts = &self.summaries;
        let sum = |of: fn(&QueueSummary) -> u64| parts.iter().map(of).sum::<u64>();
        // The ring losses are known only if all queues report them. One queue reports those of the NIC.
        let all = parts.len() == self.expected;
        let ring = parts.iter().map(|p| p.losses.ring).sum::<Option<u64>>();
        let nic = parts.iter().find_map(|p| p.losses.nic);
        let duplicates = parts.iter().filter_map(|p| p.duplicates).reduce(|a, b| a + b);
        let kept = written + duplicates.unwrap_or(0);
        // Of the packets beyond the size limit only the first belongs to the window. The counts of a crashed receive
        // thread are missing. At least the written packets were seen.
        let beyond_limit = self.beyond_limit.saturating_sub(1);
        let matched = sum(|p| p.matched).saturating_sub(beyond_limit).max(kept);
        let frames = sum(|p| p.frames).saturating_sub(beyond_limit).max(matched);
        let lost_history = sum(|p| p.lost_history);
        let balance = LossBalance {
            seen: frames + lost_history,
            matched,
            filtered: frames - matched,
            written,
            duplicates,
            lost_writer: matched - kept,
            lost_history,
            lost_ring: ring.filter(|_| all && self.measured.ring),
            lost_nic: nic.filter(|_| self.measured.nic),
        };
        debug_assert!(balance.adds_up(), "{balance:?}");
        balance
    }
}
