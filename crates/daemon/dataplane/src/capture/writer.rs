//! The writer thread of a capture: writes blocks to the file and returns the summary.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use trawl_control::StopReason;
use trawl_history::RingAndNic;

use super::balance::Counts;
use super::cpu_wait::{self, CpuShortage};
use super::destination::{CaptureTimes, Destination};
use super::output::Output;
use super::statistics::MeasuredLosses;
use super::window::Window;
use crate::buffers::lent::Lent;
use crate::buffers::merge::{Run, Slice};
use crate::buffers::merged_queues::{MergedQueues, Numbered, QueueMessage, RequestProgress};
use crate::buffers::packet_blocks::{FULL_BYTES, PacketBlocks, PacketSummary};
use crate::ring::queue::Losses;
use crate::worker::init_file_thread;
use crate::{clock, threads};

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
    /// The part of the losses that may be from before the window.
    pub lost_at_start: RingAndNic<u64>,
    pub clock_source: &'static str,
}

pub(crate) type WriterMessage = Numbered<FromQueue>;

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
    threads::spawn("trawl-writer", move || {
        init_file_thread();
        let mut writer = Writer {
            output: job.output,
            measured: job.measured,
            window: job.window,
            queues: MergedQueues::new(job.queues, job.request),
            summaries: Vec::with_capacity(job.queues),
            expected: job.queues,
            is_full: false,
            gathered: Vec::new(),
            cpu: CpuShortage::default(),
        };
        writer.run(&messages);
        let destination = writer.output.take_destination();
        (job.on_close)();
        if let Some(destination) = destination {
            writer.finish(*destination);
        } else if let Some(event) = &writer.window.event {
            event.finish(true);
        }
    })?;
    Ok(out)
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
    /// Whether packets of several queues have reached the size limit.
    is_full: bool,
    gathered: Vec<u8>,
    cpu: CpuShortage,
}

impl Writer {
    fn run(&mut self, messages: &Receiver<WriterMessage>) {
        let mut has_woken = false;
        while self.summaries.len() < self.expected {
            self.output.advance(Duration::ZERO);
            self.report();
            let timeout = self.queues.request_missing().min(self.output.idle_timeout());
            match threads::receive(messages, timeout) {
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

    fn receive(&mut self, Numbered { queue, message }: WriterMessage) {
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
        if let Output::File(destination) = &mut self.output {
            destination.file.is_lagging = self.window.is_lagging();
            if destination.file.is_lagging && self.cpu.is_found(Instant::now(), cpu_wait::of_this_thread) {
                self.window.mark_starved();
            }
        }
        let (mut slices, mut length) = (Vec::new(), 0);
        while let Some(mut slice) = self.queues.next() {
            if self.expected > 1 {
                self.limit(&mut slice);
            }
            if slice.packets.is_empty() {
                continue;
            }
            let Slice { run, packets } = &slice;
            if slices.is_empty() && self.output.gather(run.blocks(packets), run.summary(packets)) {
                continue;
            }
            length += run.length(packets);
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
        if self.is_full {
            packets.end = start;
        } else if !self.window.reserve(run.length(packets) as u64) {
            let exceeds = |packet: &usize| !self.window.reserve(run.length(&(*packet..packet + 1)) as u64);
            let first_beyond = (start..end).find(exceeds).unwrap_or(start);
            (packets.end, self.is_full) = (first_beyond, true);
            self.window
                .end_now(StopReason::Size, run.stamp_ns(first_beyond), None);
        }
    }

    fn write(&mut self, slices: Vec<PacketSlice>) {
        let mut summary = PacketSummary::default();
        for slice in &slices {
            summary.add(slice.run.summary(&slice.packets));
        }
        if let [only] = &slices[..] {
            self.output
                .append(only.run.blocks(&only.packets), summary, &self.window);
        } else {
            // Checksum and kernel are so much faster with one piece in the CPU's cache that the copy pays.
            self.gathered.clear();
            for slice in &slices {
                self.gathered.extend_from_slice(slice.run.blocks(&slice.packets));
            }
            // Returns the buffers before the write, which takes longer than the copy.
            drop(slices);
            self.output.append(&self.gathered, summary, &self.window);
        }
        self.report();
    }

    fn report(&self) {
        let destination = match &self.output {
            Output::File(destination) | Output::CatchingUp(destination, _) => destination,
            Output::Reservation(_) => return,
            Output::Expired => {
                return self
                    .window
                    .end_now(StopReason::Cancelled, clock::realtime_ns(), None);
            }
        };
        self.window.progress.publish(destination);
        if let Some(failure) = destination.file.failure() {
            self.window
                .end_now(StopReason::Error, clock::realtime_ns(), Some(failure.to_owned()));
        } else if let Some(at_ns) = destination.full_at_ns {
            self.window.end_now(StopReason::Size, at_ns, None);
        }
    }

    fn finish(self, mut destination: Destination) {
        if self.summaries.len() < self.expected {
            let message = "a receive thread ended unexpectedly; detach the interface and attach it again";
            destination.file.fail(message);
        }
        let ending = self.window.ending();
        let start = CaptureTimes {
            from_ns: self.window.start_ns().unwrap_or(ending.at_ns),
            begun_ns: self.window.begun_ns,
        };
        let clock_source = self.summaries.first().map_or("unknown", |p| p.clock_source);
        let from_ns = destination
            .past
            .first()
            .map_or(start.from_ns, |part| part.from_ns);
        let outages = destination
            .outages
            .take()
            .map(|within| within(from_ns..ending.at_ns));
        let omissions = self.window.notes_with(outages.unwrap_or_default()).omissions;
        let (ended, on_end) = destination.finish(self.counts(), start, ending, &omissions, clock_source);
        if let Some(event) = &self.window.event {
            event.finish(ended.stop_reason == StopReason::Error);
        }
        // Returns the buffers that are left before the client learns of the end.
        drop(self);
        on_end(ended);
    }

    fn counts(&self) -> Counts {
        let parts = &self.summaries;
        let sum = |of: fn(&QueueSummary) -> u64| parts.iter().map(of).sum::<u64>();
        // The ring losses are known only if all queues report them. One queue of each interface reports those of its NIC.
        let all = parts.len() == self.expected;
        let ring = parts.iter().map(|p| p.losses.ring).sum::<Option<u64>>();
        let of_nics = parts.iter().filter(|p| p.losses.nic_reading.is_some());
        let nic = of_nics.map(|p| p.losses.nic).sum::<Option<u64>>();
        Counts {
            frames: sum(|p| p.frames),
            matched: sum(|p| p.matched),
            lost_history: sum(|p| p.lost_history),
            duplicates: parts.iter().filter_map(|p| p.duplicates).reduce(|a, b| a + b),
            lost_ring: ring.filter(|_| all && self.measured.ring),
            lost_nic: nic.filter(|_| all && self.measured.nic),
            lost_at_start: RingAndNic {
                ring: sum(|p| p.lost_at_start.ring),
                nic: sum(|p| p.lost_at_start.nic),
            },
            is_full: self.is_full,
        }
    }
}
