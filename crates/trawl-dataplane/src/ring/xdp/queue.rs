//! One AF_XDP queue. Received buffers stay in the history until the reserve of the kernel needs them.

use std::cell::Cell;
use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::time::Duration;

use trawl_control::CaptureMode;
use xsk_rs::FrameDesc;

use super::clock_offsets::ClockOffsets;
use super::history::{Descriptor, FrameHistory};
use super::hold_counts::HoldCounts;
use super::program::{FrameCounters, FrameCounts, STAMP_BYTES};
use super::socket::{BoundSocket, Rings, SocketCloser, is_bound, socket_fd, wake_kernel};
use super::umem_layout::UmemLayout;
use super::umem_region::UmemRegion;
use crate::clock;
use crate::ring::memory::{FrameMemory, HeldBuffer, PREFETCH_DISTANCE};
use crate::ring::queue::{
    Frame, HistoryState, HoldState, Losses, Position, Queue, ReceivedTotals, VisitTotals,
};
use crate::sys::nic_losses::NicLosses;

const VISIBILITY_DELAY_NS: u64 = 10_000_000;

impl Descriptor for FrameDesc {
    fn length(&self) -> u32 {
        self.lengths().data() as u32
    }

    fn is_continued(&self) -> bool {
        self.has_more_frames()
    }
}

/// An AF_XDP queue.
pub struct XdpQueue {
    queue: u32,
    // Drop order matters: the rings use the descriptor that the closer replaces, and the memory owns it.
    rings: Rings,
    _closer: SocketCloser,
    region: UmemRegion,
    memory: FrameMemory,
    buffers: Box<[FrameDesc]>,
    buffer_shift: u32,
    reserve: usize,
    history_buffers: usize,
    batch: usize,
    with_kernel: usize,
    free: Vec<FrameDesc>,
    history: FrameHistory<FrameDesc>,
    hold_counts: HoldCounts,
    stamps: StampSource,
    clock_offsets: ClockOffsets,
    opened_ns: u64,
    frame_counters: Arc<FrameCounters>,
    nic_losses: Option<NicLosses>,
    /// Queues without a socket whose frames this queue reports as lost.
    unserved_queues: Range<u32>,
    /// Frames without a socket before all queues were open.
    missed_before: u64,
    busy_poll: bool,
    batch_delay: Duration,
    prefetches_whole_frames: bool,
}

/// Where the monotonic stamps of frames are.
#[derive(Debug)]
enum StampSource {
    /// No frame has arrived yet.
    Unknown,
    /// In the memory before each frame, written by the XDP program.
    InFrame,
    /// The driver leaves no room for that. Each entry is a frame number, and when the frames from it on were found in
    /// the ring.
    PerBatch(VecDeque<(u64, u64)>),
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
        bound: BoundSocket,
        layout: &UmemLayout,
        mode: CaptureMode,
        frame_counters: Arc<FrameCounters>,
        clock_offsets: ClockOffsets,
    ) -> Self {
        let BoundSocket {
            rings,
            closer,
            memory,
            region,
            buffers,
            busy_poll,
        } = bound;
        let missed_before = frame_counters.of(queue).map_or(0, |counts| counts.missed);
        Self {
            queue,
            rings,
            _closer: closer,
            region,
            memory,
            buffer_shift: layout.bytes.trailing_zeros(),
            reserve: layout.reserve,
            history_buffers: layout.history,
            batch: layout.batch,
            with_kernel: layout.reserve,
            free: buffers[..layout.history].to_vec(),
            history: FrameHistory::new(buffers.len(), layout.multi_buffer),
            hold_counts: HoldCounts::new(buffers.len()),
            buffers,
            stamps: StampSource::Unknown,
            clock_offsets,
            opened_ns: clock::realtime_ns(),
            frame_counters,
            nic_losses: None,
            unserved_queues: 0..0,
            missed_before,
            busy_poll,
            batch_delay: layout.batch_delay(mode),
            prefetches_whole_frames: false,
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

    fn consume(&mut self) -> ReceivedTotals {
        let mut arrived = ReceivedTotals::default();
        let mut room = self.batch;
        while room > 0 {
            let free_slots = self.history.free_slots(room);
            // SAFETY: the socket was created on this memory, so its descriptors belong to it.
            let received = unsafe { self.rings.rx.consume(free_slots) };
            if received == 0 {
                break;
            }
            let more = self.history.commit(received);
            arrived.frames += more.frames;
            arrived.bytes += more.bytes;
            room -= received;
        }
        self.with_kernel -= self.batch - room;
        arrived
    }

    /// Refills the reserve of the kernel: from free buffers first, then from the oldest of the history.
    fn refill(&mut self) {
        let spare = self.free.len() - self.free.len().min(self.reserve - self.with_kernel);
        let given = fill(&mut self.rings, &self.free[spare..]);
        self.free.truncate(self.free.len() - given);
        self.with_kernel += given;
        while self.with_kernel < self.reserve {
            let oldest = self.history.oldest();
            let wanted = oldest.len().min(self.reserve - self.with_kernel);
            // Takes buffers up to the first held one, or sets one held buffer aside.
            let clear = if self.hold_counts.held() == 0 {
                wanted
            } else {
                let held = |d: &FrameDesc| self.hold_counts.is_held(d.addr() >> self.buffer_shift);
                oldest[..wanted].iter().position(held).unwrap_or(wanted)
            };
            let done = if clear > 0 || wanted == 0 {
                let given = fill(&mut self.rings, &oldest[..clear]);
                self.with_kernel += given;
                given
            } else {
                usize::from(self.hold_counts.park(oldest[0].addr() >> self.buffer_shift))
            };
            if done == 0 {
                break;
            }
            self.history.drop_buffers(done);
        }
        self.drop_partial_frame();
    }

    /// Drops the remaining buffers of a frame whose first ones were recycled.
    fn drop_partial_frame(&mut self) {
        while self.history.has_partial_frame() {
            if !self.drop_oldest() {
                break;
            }
        }
    }

    /// Drops the oldest buffer, which is free now or after its last release. Returns false when there is none.
    fn drop_oldest(&mut self) -> bool {
        let Some(oldest) = self.history.oldest().first().copied() else {
            return false;
        };
        if !self.hold_counts.park(oldest.addr() >> self.buffer_shift) {
            self.free.push(oldest);
        }
        self.history.drop_buffers(1);
        true
    }

    fn record_batch(&mut self, first: u64, now: u64) {
        if let StampSource::Unknown = self.stamps {
            let address = self.history.buffer(self.history.slot_of(first)).addr();
            // SAFETY: the frame was just received, so the kernel does not have the buffer. Its memory was zeroed when
            // it was mapped.
            let stamped = unsafe { self.region.stamp(address) }.is_some();
            self.stamps = if stamped {
                StampSource::InFrame
            } else {
                StampSource::PerBatch(VecDeque::new())
            };
        }
        if let StampSource::PerBatch(batches) = &mut self.stamps {
            batches.push_back((first, now));
            while batches
                .get(1)
                .is_some_and(|(number, _)| *number <= self.history.first())
            {
                batches.pop_front();
            }
        }
    }

    /// The monotonic stamp of a frame in the history; 0 when it has none.
    fn stamp(&self, number: u64, slot: u64) -> u64 {
        match &self.stamps {
            StampSource::Unknown => 0,
            StampSource::InFrame => {
                // SAFETY: the frame is in the history, so the kernel does not have the buffer.
                unsafe { self.region.stamp(self.history.buffer(slot).addr()) }.unwrap_or(0)
            }
            StampSource::PerBatch(batches) => {
                let behind = batches.partition_point(|(first, _)| *first <= number);
                batches.get(behind.saturating_sub(1)).map_or(0, |(_, at)| *at)
            }
        }
    }

    /// Whether the received bytes begin with a stamp.
    fn is_stamped(&self, address: usize) -> bool {
        // SAFETY: the frame is in the history, so the kernel does not have the buffer.
        matches!(self.stamps, StampSource::InFrame) && unsafe { self.region.stamp(address) }.is_some()
    }

    fn stamp_of(&self, number: u64) -> u64 {
        self.stamp(number, self.history.slot_of(number))
    }

    /// The stamp of a frame, raised to that of the frame before it. The corrected stamp is stored, so that every
    /// reader sees the same.
    fn stamp_after(&mut self, floor: u64, number: u64, slot: u64) -> u64 {
        let stamp = self.stamp(number, slot);
        if stamp < floor && matches!(self.stamps, StampSource::InFrame) {
            // SAFETY: the frame is in the history, so the kernel does not have the buffer.
            unsafe { self.region.set_stamp(self.history.buffer(slot).addr(), floor) };
        }
        stamp.max(floor)
    }
}

/// Parts of the visited frame. Reused for all frames of a visit, to allocate nothing per frame.
#[derive(Default)]
struct FrameParts<'a> {
    offsets: Vec<u64>,
    bytes: Vec<&'a [u8]>,
}

impl Queue for XdpQueue {
    fn receive(&mut self) -> io::Result<ReceivedTotals> {
        let now = clock::monotonic_ns();
        // Also without new frames: a frame that arrives after a clock step must be stamped behind the step.
        self.clock_offsets.refresh(now);
        let (first, frames_started) = (self.history.next(), self.history.frames_started());
        let mut arrived = self.consume();
        if arrived == ReceivedTotals::default() && self.busy_poll {
            wake_kernel(socket_fd(&self.rings.rx));
            arrived = self.consume();
        }
        if arrived.frames > 0 {
            self.record_batch(first, now);
        }
        if let StampSource::InFrame = self.stamps {
            let stamps = (self.history.frames_started() - frames_started) * STAMP_BYTES as u64;
            arrived.bytes = arrived.bytes.saturating_sub(stamps);
        }
        self.refill();
        if self.rings.fill.needs_wakeup() {
            wake_kernel(socket_fd(&self.rings.rx));
        }
        Ok(arrived)
    }

    fn end(&self) -> Position {
        self.history.end()
    }

    fn seek(&mut self, stamp_ns: u64) -> Position {
        let number = self
            .history
            .first_that(|number| self.clock_offsets.to_realtime(self.stamp_of(number)) >= stamp_ns);
        let mut position = Position { number, hint: 0 };
        self.history.find(&mut position);
        position
    }

    fn visit(&mut self, at: &mut Position, limit: u64, each: &mut impl FnMut(&Frame<'_>)) -> VisitTotals {
        let (mut slot, overrun) = self.history.find(at);
        let mut floor = match at.number > self.history.first() {
            true => self.stamp_of(at.number - 1),
            false => 0,
        };
        let mut parts = FrameParts::default();
        let mut frames = 0;
        while frames < limit && slot < self.history.complete_end() {
            // Frames of a history have left the cache long ago. Behind the end this reads a stale descriptor, which is harmless.
            let ahead = self.history.buffer(slot + PREFETCH_DISTANCE);
            self.region.prefetch(ahead.addr());
            if self.prefetches_whole_frames {
                self.region.prefetch_all(ahead.addr(), ahead.length() as usize);
            }
            floor = self.stamp_after(floor, at.number, slot);
            slot = self.visit_one(slot, floor, &mut parts, each);
            frames += 1;
            at.number += 1;
        }
        at.hint = slot + 1;
        VisitTotals { frames, overrun }
    }

    fn reset_history(&mut self) {
        while self.drop_oldest() {}
        if let StampSource::PerBatch(batches) = &mut self.stamps {
            batches.clear();
        }
        self.clock_offsets = ClockOffsets::new();
        self.opened_ns = clock::realtime_ns();
    }

    fn release_held(&mut self, held: &mut Vec<HeldBuffer>) {
        for held in held.drain(..) {
            debug_assert_eq!(held.memory(), self.memory.id());
            let buffer = held.offset() as usize >> self.buffer_shift;
            if held.memory() == self.memory.id() && self.hold_counts.release(buffer) {
                self.free.push(self.buffers[buffer]);
            }
        }
    }

    fn max_held(&self) -> usize {
        self.history_buffers / 2
    }

    fn memory(&self) -> FrameMemory {
        self.memory.clone()
    }

    fn history(&mut self) -> HistoryState {
        let first = self.history.first();
        let complete_from_ns = if first == 0 {
            self.opened_ns
        } else if self.history.frames() == 0 {
            clock::realtime_ns()
        } else {
            let oldest = self.clock_offsets.to_realtime(self.stamp_of(first));
            // Frames before it may have the same stamp when whole batches are stamped.
            oldest + u64::from(matches!(self.stamps, StampSource::PerBatch(_)))
        };
        HistoryState {
            packets: self.history.frames(),
            budget_bytes: (self.history_buffers << self.buffer_shift) as u64,
            complete_from_ns,
        }
    }

    fn newest_ns(&mut self) -> Option<u64> {
        (self.history.frames() > 0).then(|| {
            self.clock_offsets
                .to_realtime(self.stamp_of(self.history.next() - 1))
        })
    }

    fn losses(&mut self) -> io::Result<Losses> {
        let s = self.rings.rx.fd().xdp_statistics()?;
        // In copy mode a frame without a free buffer counts as dropped. `rx_fill_ring_empty_descs` is left out: it
        // counts how often the fill ring was found empty. In copy mode that is the same frames again. With a
        // zero-copy driver it includes attempts to refill ahead, which lose no frame; real losses appear in the
        // counters of the NIC.
        let counts = self.frame_counters.of(self.queue)?;
        Ok(Losses {
            ring: Some(s.rx_dropped() + s.rx_ring_full() + self.missed(counts)),
            nic: self.nic_losses.as_mut().and_then(NicLosses::read),
            offered: Some(counts.frames),
            tagged: Some(counts.tagged),
        })
    }

    fn is_bound(&self) -> bool {
        is_bound(socket_fd(&self.rings.rx))
    }

    fn poll_fd(&self) -> BorrowedFd<'_> {
        socket_fd(&self.rings.rx)
    }

    fn clock_source(&self) -> &'static str {
        match self.stamps {
            StampSource::PerBatch(_) => "kernel-monotonic-at-receive",
            _ => "kernel-monotonic-in-xdp",
        }
    }

    fn set_prefetch_whole_frames(&mut self, is_on: bool) {
        self.prefetches_whole_frames = is_on;
    }

    fn batch_delay(&self) -> Option<Duration> {
        (!self.busy_poll).then_some(self.batch_delay)
    }

    fn polls_driver(&self) -> bool {
        self.busy_poll
    }

    fn visibility_delay_ns(&self) -> u64 {
        VISIBILITY_DELAY_NS
    }
}

impl XdpQueue {
    /// Passes the frame in a slot to the visitor. Returns the slot behind it.
    fn visit_one<'a>(
        &mut self,
        slot: u64,
        stamp: u64,
        parts: &mut FrameParts<'a>,
        each: &mut impl FnMut(&Frame<'_>),
    ) -> u64 {
        parts.offsets.clear();
        parts.bytes.clear();
        let mut behind = slot;
        loop {
            let buffer = self.history.buffer(behind);
            behind += 1;
            let (mut address, mut length) = (buffer.addr(), buffer.length() as usize);
            if parts.offsets.is_empty() && length >= STAMP_BYTES && self.is_stamped(address) {
                (address, length) = (address + STAMP_BYTES, length - STAMP_BYTES);
            }
            parts.offsets.push(address as u64);
            // SAFETY: the buffer is in the history, so the kernel does not have it. The parts are cleared before any
            // buffer is returned to the kernel.
            parts.bytes.push(unsafe { self.region.bytes(address, length) });
            if !buffer.is_continued() || behind == self.history.complete_end() {
                break;
            }
        }
        let max_held = self.hold_counts.held() + parts.offsets.len() <= self.max_held();
        let frame = Frame {
            bytes: parts.bytes[0],
            more: &parts.bytes[1..],
            wire_length: parts.bytes.iter().map(|p| p.len() as u32).sum(),
            stamp_ns: self.clock_offsets.to_realtime(stamp),
            unfinished_checksum: false,
            hold_state: max_held.then(|| HoldState {
                memory: self.memory.id(),
                offsets: &parts.offsets,
                times: Cell::new(0),
            }),
        };
        each(&frame);
        let times = frame.hold_state.map_or(0, |h| h.times.get());
        if times > 0 {
            for offset in &parts.offsets {
                self.hold_counts
                    .hold(*offset as usize >> self.buffer_shift, times);
            }
        }
        behind
    }
}

/// Adds all buffers to the fill ring, or none when it has no room: the next call tries again.
fn fill(rings: &mut Rings, buffers: &[FrameDesc]) -> usize {
    // SAFETY: the caller removes these buffers from the history or the free list, and none is held.
    unsafe { rings.fill.produce(buffers) }
}
