//! A receive queue: what AF_XDP and AF_PACKET queues have in common.
//!
//! The frames of a queue form one sequence, numbered from 0. The newest ones stay in their receive buffers: the
//! history. The oldest buffers go back to the kernel when it needs room, not earlier. A capture or feed reads frames
//! through a [`Position`] that moves along the sequence. A capture that starts in the past and one that starts now
//! differ only in their first position, so no frame is lost or duplicated where history ends and live traffic begins.

use std::cell::Cell;
use std::io;
use std::os::fd::BorrowedFd;
use std::time::Duration;

use super::memory::{FrameMemory, HeldBuffer};

/// A frame in a receive ring.
#[derive(Debug)]
pub struct Frame<'a> {
    /// The bytes from the Ethernet header on, VLAN tags included. Of a frame in several buffers, those of the first
    /// buffer: filters see only these.
    pub bytes: &'a [u8],
    /// The bytes in the other buffers, in order. Empty unless the frame is larger than one buffer.
    pub more: &'a [&'a [u8]],
    /// Length on the wire in bytes, without checksum. Fewer bytes may have been captured.
    pub wire_length: u32,
    /// Receive time in nanoseconds since the epoch. Never less than that of the frame before.
    pub stamp_ns: u64,
    /// The checksum of TCP or UDP was left to the NIC, and contains the pseudo-header alone.
    pub unfinished_checksum: bool,
    /// Present when the ring supports holding this frame beyond [`Queue::visit`].
    pub hold_state: Option<HoldState<'a>>,
}

/// The buffers of a frame, and how often it was held during this visit.
#[derive(Debug)]
pub struct HoldState<'a> {
    /// Id of the frame memory: a [`HeldBuffer`] of one ring must never be read in another.
    pub(crate) memory: u32,
    /// Offset of each buffer in the frame memory: `1 + more.len()` entries.
    pub(crate) offsets: &'a [u64],
    /// Incremented by [`Frame::hold`]. The ring adds it to its own counts after the visitor returned.
    pub(crate) times: Cell<u32>,
}

impl Frame<'_> {
    /// Captured length: bytes in all buffers.
    #[must_use]
    pub fn len(&self) -> usize {
        self.bytes.len() + self.more.iter().map(|part| part.len()).sum::<usize>()
    }

    /// Whether no bytes were captured.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Appends the first `kept` bytes to `out`.
    pub fn copy(&self, kept: usize, out: &mut Vec<u8>) {
        let mut left = kept;
        for part in std::iter::once(&self.bytes).chain(self.more) {
            let take = part.len().min(left);
            out.extend_from_slice(&part[..take]);
            left -= take;
        }
    }

    /// Holds the first `kept` bytes in their buffers, as one [`HeldBuffer`] per buffer, until they are released
    /// through [`Queue::release_held`]. Returns false and does nothing when the frame cannot be held; use
    /// [`Frame::copy`] then.
    #[must_use]
    pub fn hold(&self, kept: usize, out: &mut Vec<HeldBuffer>) -> bool {
        let Some(hold_state) = &self.hold_state else {
            return false;
        };
        let mut left = kept;
        let parts = std::iter::once(&self.bytes).chain(self.more);
        for (part, offset) in parts.zip(hold_state.offsets) {
            let length = part.len().min(left);
            left -= length;
            // Buffers without kept bytes are held too: all buffers of a frame are recycled together.
            out.push(HeldBuffer::new(hold_state.memory, *offset, length as u32));
        }
        hold_state.times.set(hold_state.times.get() + 1);
        true
    }
}

/// A position in the frame sequence of a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// Number of the next frame to read.
    pub number: u64,
    /// Where the ring finds that frame without a search; 0 when unknown. Meaningful to the ring alone.
    pub(crate) hint: u64,
}

/// Result of [`Queue::receive`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReceivedTotals {
    /// Frames added to the history.
    pub frames: u64,
    /// Their bytes on the wire.
    pub bytes: u64,
}

/// Result of [`Queue::visit`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VisitTotals {
    /// Frames passed to the visitor.
    pub frames: u64,
    /// Frames that were recycled before this position reached them.
    pub overrun: u64,
}

/// The extent of the history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HistoryState {
    /// Frames in the history.
    pub packets: u64,
    /// Memory limit of the history in bytes.
    pub budget_bytes: u64,
    /// The history contains every frame received since this time, in nanoseconds since the epoch.
    pub complete_from_ns: u64,
}

/// Frames lost since the ring was opened. `None` means not measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Losses {
    /// Lost because the ring was full, no free buffer was left, or the receive queue has no ring.
    pub ring: Option<u64>,
    /// Lost in the NIC or its driver.
    pub nic: Option<u64>,
    /// Frames offered to this queue, as counted by the kernel or the XDP program: an independent count for the loss
    /// balance.
    pub offered: Option<u64>,
    /// Those of them that began with a VLAN tag.
    pub tagged: Option<u64>,
}

/// One receive queue of an interface. Owned by its receive thread.
pub trait Queue: Send + 'static {
    /// Adds arrived frames to the history, up to a limit per call, and returns to the kernel the buffers that it
    /// needs. Never blocks.
    ///
    /// # Errors
    /// The ring reported an error; a later call may succeed.
    fn receive(&mut self) -> io::Result<ReceivedTotals>;

    /// Position of the next frame to arrive.
    fn end(&self) -> Position;

    /// Position of the first frame in the history that was received at or after this time; [`Queue::end`] when there
    /// is none.
    fn seek(&mut self, stamp_ns: u64) -> Position;

    /// Passes up to `limit` frames to the visitor, in order, and moves the position behind the last one. A position
    /// whose frames were recycled first moves to the oldest frame in the history.
    fn visit(&mut self, at: &mut Position, limit: u64, each: &mut impl FnMut(&Frame<'_>)) -> VisitTotals;

    /// Discards the history, because the clock was set back: stamps from before and after cannot be compared. Buffers
    /// that are held stay held.
    fn reset_history(&mut self);

    /// Releases held buffers of this queue.
    fn release_held(&mut self, held: &mut Vec<HeldBuffer>);

    /// Number of buffers that can be held at a time without starving the kernel of receive buffers; 0 when frames of
    /// this ring must be copied.
    fn max_held(&self) -> usize;

    /// The frame memory, for threads that read held buffers.
    fn memory(&self) -> FrameMemory;

    /// The extent of the history.
    fn history(&mut self) -> HistoryState;

    /// Receive time of the newest frame.
    fn newest_ns(&mut self) -> Option<u64>;

    /// Reads the loss counters.
    ///
    /// # Errors
    /// The error of the system.
    fn losses(&mut self) -> io::Result<Losses>;

    /// False once the interface has left the network namespace. The ring then receives and counts nothing, even after the
    /// interface has returned.
    fn is_bound(&self) -> bool {
        true
    }

    /// A descriptor that becomes readable when frames arrive.
    fn poll_fd(&self) -> BorrowedFd<'_>;

    /// Name of the clock that stamps frames, for the capture file.
    fn clock_source(&self) -> &'static str;

    /// Makes the next visits prefetch whole frames instead of their headers. Use it when the visitor copies every frame.
    fn set_prefetch_whole_frames(&mut self, _is_on: bool) {}

    /// Time to sleep between two polls while frames keep arriving. A wake-up for every single frame costs more than
    /// the frame itself. Far below the time that fills the ring.
    fn batch_delay(&self) -> Option<Duration> {
        None
    }

    /// Whether [`Queue::receive`] polls the driver. Then nothing else does, and the thread must not sleep.
    fn polls_driver(&self) -> bool {
        false
    }

    /// Longest time between the stamp of a frame and its appearance in [`Queue::receive`], in nanoseconds.
    fn visibility_delay_ns(&self) -> u64;

    /// Time until which every frame was received, when the last [`Queue::receive`] returned none. `now` was read before
    /// that call.
    fn complete_until_ns(&mut self, now: u64) -> u64 {
        now.saturating_sub(self.visibility_delay_ns())
    }
}
