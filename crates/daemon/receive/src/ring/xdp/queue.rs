//! One AF_XDP queue. Its buffers go back to the kernel as soon as their frames are copied.

use std::io;
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::time::Duration;

use trawl_control::CaptureMode;
use xsk_rs::FrameDesc;

use super::clock_offset::ClockOffset;
use super::program::{FrameCounters, FrameCounts};
use super::shunt_table::QueueShunt;
use super::socket::{BoundSocket, is_bound, wake_kernel};
use super::umem_layout::UmemLayout;
use super::umem_region::Stamped;
use crate::clock;
use crate::ring::flow_history::whole_second;
use crate::ring::history::QueueHistory;
use crate::ring::prefetch::PREFETCH_DISTANCE;
use crate::ring::queue::{Frame, Losses, ReceivedTotals, Ring, RingBacklogLevel};
use crate::ring::shunt::{Fill, Shunt, ShuntReason, ShuntSlot};
use crate::sys::nic_losses::NicLosses;

const VISIBILITY_DELAY_NS: u64 = 10_000_000;
/// Frames are few while they take less than one in so many buffers.
const FEW_SHARE: u64 = 16;

/// An AF_XDP queue.
pub(super) struct XdpQueue {
    queue: u32,
    socket: BoundSocket,
    buffer_bytes: u64,
    buffers: u64,
    shunt: Option<QueueShunt>,
    /// The buffers of one call.
    batch: Box<[FrameDesc]>,
    /// How many of them the fill ring has not taken back yet.
    unreturned: usize,
    /// The bytes so far of a frame in several buffers, which may arrive in several calls.
    partial: Vec<u8>,
    /// The driver leaves no room for a stamp before the frames. They get the time at which they are found in the ring.
    lacks_stamps: bool,
    clock_offset: ClockOffset,
    opened_ns: u64,
    frame_counters: Arc<FrameCounters>,
    nic_losses: Option<NicLosses>,
    /// Queues without a socket whose frames this queue reports as lost.
    unserved_queues: Range<u32>,
    /// Frames without a socket before all queues were open.
    missed_before: u64,
    batch_delay: Duration,
}

impl std::fmt::Debug for XdpQueue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("XdpQueue")
            .field("queue", &self.queue)
            .finish_non_exhaustive()
    }
}

impl XdpQueue {
    pub(super) fn new(
        queue: u32,
        socket: BoundSocket,
        layout: &UmemLayout,
        mode: CaptureMode,
        frame_counters: Arc<FrameCounters>,
        clock_offset: ClockOffset,
        shunt: Option<QueueShunt>,
    ) -> Self {
        let missed_before = frame_counters.of(queue).map_or(0, |counts| counts.missed);
        Self {
            queue,
            socket,
            buffer_bytes: layout.byte_length(),
            buffers: layout.buffers as u64,
            shunt,
            batch: vec![FrameDesc::default(); layout.batch].into(),
            unreturned: 0,
            partial: Vec::new(),
            lacks_stamps: false,
            clock_offset,
            opened_ns: clock::realtime_ns(),
            frame_counters,
            nic_losses: None,
            unserved_queues: 0..0,
            missed_before,
            batch_delay: layout.batch_delay(mode),
        }
    }

    /// Makes this queue report what the NIC lost, and the frames of queues that have no socket.
    pub(super) fn set_interface_losses(&mut self, nic: Option<NicLosses>, unserved_queues: Range<u32>) {
        self.nic_losses = nic;
        self.unserved_queues = unserved_queues;
    }

    /// Frames that no socket took since the queues were opened.
    fn missed(&self, own: FrameCounts) -> u64 {
        let others = self.unserved_queues.clone();
        let others = others.filter_map(|queue| self.frame_counters.of(queue).ok());
        others.map(|counts| counts.missed).sum::<u64>() + own.missed - self.missed_before
    }

    /// Takes received buffers into the batch. Returns how many.
    fn consume(&mut self) -> usize {
        // SAFETY: the socket was created on this memory, so its descriptors belong to it.
        unsafe { self.socket.rings.rx.consume(&mut self.batch) }
    }

    /// Copies the frames in the first buffers of the batch. `now` is the monotonic time.
    fn copy_batch(&mut self, count: usize, now: u64, history: &mut QueueHistory) -> ReceivedTotals {
        let (batch, region) = (&self.batch[..count], &self.socket.region);
        // The CPU does not foresee the buffers, as they have gaps between them.
        let prefetch = |buffer: &FrameDesc| region.prefetch(buffer.addr(), buffer.lengths().data());
        batch.iter().take(PREFETCH_DISTANCE).for_each(prefetch);
        let mut arrived = ReceivedTotals::default();
        for (number, buffer) in batch.iter().enumerate() {
            if let Some(ahead) = batch.get(number + PREFETCH_DISTANCE) {
                prefetch(ahead);
            }
            // SAFETY: the buffer was just received, and goes back to the kernel after this function.
            let mut received = unsafe { region.bytes(buffer.addr(), buffer.lengths().data()) };
            if buffer.has_more_frames() || !self.partial.is_empty() {
                self.partial.extend_from_slice(received);
                if buffer.has_more_frames() {
                    continue;
                }
                received = &self.partial;
            }
            let Stamped { stamp, bytes } = region.split_stamp(received);
            self.lacks_stamps = stamp.is_none();
            let frame = Frame {
                bytes,
                wire_length: bytes.len() as u32,
                stamp_ns: self.clock_offset.realtime_of(stamp.unwrap_or(now)),
                unfinished_checksum: false,
            };
            arrived.add(&frame, history);
            self.partial.clear();
        }
        arrived
    }

    /// Returns the buffers of the batch to the kernel: all, or none when the fill ring has no room.
    fn refill(&mut self) {
        // SAFETY: these buffers were received, and nothing refers to their bytes any more.
        self.unreturned -= unsafe { self.socket.rings.fill.produce(&self.batch[..self.unreturned]) };
    }
}

impl XdpQueue {
    /// The table, with the monotonic stamp of a frame and its second. `None` if a later frame could pass for an earlier one,
    /// because the program cannot stamp them.
    fn shunt_for(&self, frame: &Frame<'_>) -> Option<(&QueueShunt, u64, Range<u64>)> {
        let (monotonic, second) = (
            |ns| self.clock_offset.monotonic_of(ns),
            whole_second(frame.stamp_ns),
        );
        let shunt = self.shunt.as_ref().filter(|_| !self.lacks_stamps)?;
        Some((
            shunt,
            monotonic(frame.stamp_ns),
            monotonic(second.start)..monotonic(second.end),
        ))
    }
}

impl Shunt for XdpQueue {
    fn fill(&mut self) -> Fill {
        Fill {
            unread: self.socket.rings.rx.nb_avail_exact().into(),
            capacity: self.buffers,
        }
    }

    fn may_cut(&self) -> bool {
        self.shunt.as_ref().is_some_and(|shunt| shunt.may_cut)
    }

    fn can_name(&self, frame: &Frame<'_>) -> bool {
        self.shunt_for(frame)
            .is_some_and(|(shunt, stamp_ns, second)| shunt.vacancy(frame.bytes, stamp_ns, &second).is_some())
    }

    fn name(&mut self, frame: &Frame<'_>, reason: ShuntReason) -> Option<ShuntSlot> {
        let (shunt, stamp_ns, second) = self.shunt_for(frame)?;
        shunt.name(frame.bytes, stamp_ns, &second, reason)
    }

    fn lift(&mut self, slot: ShuntSlot) {
        if let Some(shunt) = &self.shunt {
            shunt.lift(slot);
        }
    }
}

impl Ring for XdpQueue {
    fn receive(&mut self, history: &mut QueueHistory) -> io::Result<ReceivedTotals> {
        let now = clock::monotonic_ns();
        self.clock_offset.refresh(now);
        let mut arrived = ReceivedTotals::default();
        if self.unreturned == 0 {
            let mut count = self.consume();
            if count == 0 && self.socket.busy_poll {
                wake_kernel(self.socket.fd());
                count = self.consume();
            }
            arrived = self.copy_batch(count, now, history);
            self.unreturned = count;
        }
        self.refill();
        self.socket.wake_driver();
        Ok(arrived)
    }

    fn opened_ns(&self) -> u64 {
        self.opened_ns
    }

    fn buffer_bytes(&self) -> u64 {
        self.buffer_bytes
    }

    fn follow_clock(&mut self) {
        self.clock_offset = ClockOffset::new();
    }

    fn losses(&mut self) -> io::Result<Losses> {
        let s = self.socket.rings.rx.fd().xdp_statistics()?;
        // In copy mode a frame without a free buffer counts as dropped. `rx_fill_ring_empty_descs` is left out: it
        // counts how often the fill ring was found empty. In copy mode that is the same frames again. With a
        // zero-copy driver it includes attempts to refill ahead, which lose no frame; real losses appear in the
        // counters of the NIC.
        let counts = self.frame_counters.of(self.queue)?;
        Ok(Losses {
            ring: Some(s.rx_dropped() + s.rx_ring_full() + self.missed(counts) + counts.shunted),
            shunted: self.shunt.as_ref().map(|_| counts.shunted),
            cut: counts.cut,
            offered: Some(counts.frames),
            tagged: Some(counts.tagged),
            ..Losses::of_nic(self.nic_losses.as_mut().map(NicLosses::read))
        })
    }

    fn shunt(&mut self) -> Option<&mut dyn Shunt> {
        self.shunt.is_some().then_some(self)
    }

    fn is_bound(&self) -> bool {
        is_bound(self.socket.fd())
    }

    fn poll_fd(&self) -> BorrowedFd<'_> {
        self.socket.fd()
    }

    fn clock_source(&self) -> &'static str {
        if self.lacks_stamps {
            "kernel-monotonic-at-receive"
        } else {
            "kernel-monotonic-in-xdp"
        }
    }

    fn batch_delay(&self) -> Option<Duration> {
        (!self.socket.busy_poll).then_some(self.batch_delay)
    }

    fn backlog_level(&mut self) -> RingBacklogLevel {
        match self.fill().unread {
            0 => RingBacklogLevel::None,
            unread if unread < self.buffers / FEW_SHARE => RingBacklogLevel::Few,
            _ => RingBacklogLevel::Due,
        }
    }

    fn polls_driver(&self) -> bool {
        self.socket.busy_poll
    }

    fn visibility_delay_ns(&self) -> u64 {
        VISIBILITY_DELAY_NS
    }
}
