//! A receive queue: what the rings of AF_XDP and AF_PACKET have in common.

use std::io;
use std::os::fd::BorrowedFd;
use std::time::Duration;

use trawl_history::Packet;

use super::history::QueueHistory;
use super::shunt::Shunt;
pub use crate::sys::nic_losses::NicReading;

/// A received frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame<'a> {
    /// The bytes from the Ethernet header on, VLAN tags included.
    pub bytes: &'a [u8],
    /// Length on the wire in bytes, without checksum. Fewer bytes may have been captured.
    pub wire_length: u32,
    /// Receive time in nanoseconds since the epoch. In a history it is never less than that of the frame before.
    pub stamp_ns: u64,
    /// The checksum of TCP or UDP was left to the NIC, and contains the pseudo-header alone.
    pub unfinished_checksum: bool,
}

impl<'a> Frame<'a> {
    /// At most so many of its bytes, in the form for a disk.
    #[inline]
    pub fn packet(&self, snaplen: usize) -> Packet<'a> {
        Packet {
            stamp_ns: self.stamp_ns,
            wire_length: self.wire_length,
            queue: None,
            bytes: &self.bytes[..self.bytes.len().min(snaplen)],
        }
    }
}

impl<'a> From<&Packet<'a>> for Frame<'a> {
    #[inline]
    fn from(packet: &Packet<'a>) -> Self {
        Self {
            bytes: packet.bytes,
            wire_length: packet.wire_length,
            stamp_ns: packet.stamp_ns,
            unfinished_checksum: false,
        }
    }
}

/// Result of [`Ring::receive`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReceivedTotals {
    /// Frames that were passed to the history, also those that it excludes.
    pub frames: u64,
    /// Their bytes on the wire.
    pub bytes: u64,
}

impl ReceivedTotals {
    /// Passes a frame to the history, and counts it.
    #[inline]
    pub fn add(&mut self, frame: &Frame<'_>, history: &mut QueueHistory) {
        history.receive(frame);
        self.frames += 1;
        self.bytes += u64::from(frame.wire_length);
    }
}

/// Frames lost since the ring was opened. `None` means not measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Losses {
    /// Lost because the ring was full, no free buffer was left, or the receive queue has no ring. Includes `shunted`.
    pub ring: Option<u64>,
    /// Dropped by the [`Shunt`] under overload. `None` for a ring without one.
    pub shunted: Option<u64>,
    /// Dropped by the [`Shunt`] because nothing wanted them. They are no loss, and no part of `ring`.
    pub cut: ReceivedTotals,
    /// Lost in the NIC or its driver.
    pub nic: Option<u64>,
    /// What `nic` comes from. One queue of each interface has it, unless the driver is not measured.
    pub nic_reading: Option<NicReading>,
    /// Frames offered to this queue, as counted by the kernel or the XDP program: an independent count for the loss
    /// balance.
    pub offered: Option<u64>,
    /// Those of them that began with a VLAN tag.
    pub tagged: Option<u64>,
}

impl Losses {
    /// The losses of a NIC alone.
    #[must_use]
    pub fn of_nic(nic_reading: Option<NicReading>) -> Self {
        Self {
            nic: nic_reading.and_then(|reading| reading.total),
            nic_reading,
            ..Self::default()
        }
    }

    /// The losses of the ring that may be of any flow.
    #[must_use]
    pub fn unshunted_ring(&self) -> Option<u64> {
        Some(self.ring?.saturating_sub(self.shunted.unwrap_or(0)))
    }

    /// The time until which all losses of the NIC are counted, when these were read at `read_ns`.
    #[must_use]
    pub fn nic_counted_until_ns(&self, read_ns: u64) -> u64 {
        read_ns.saturating_sub(self.nic_reading.map_or(0, |reading| reading.age_ns))
    }

    /// Frames that the NIC has lost since an earlier reading. `None` when some may not have been counted.
    #[must_use]
    pub fn nic_since(&self, earlier: &Self) -> Option<u64> {
        self.nic_reading?.since(earlier.nic_reading?)
    }
}

/// How many frames wait in a ring, the least urgent level first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RingBacklogLevel {
    None,
    /// So few that the ring still has room for nearly any burst of one [`Ring::batch_delay`].
    Few,
    Due,
}

/// The ring of one receive queue of an interface. Owned by its receive thread.
pub trait Ring: std::fmt::Debug + Send {
    /// Copies arrived frames into the history, and returns their buffers to the kernel. Takes no more frames per call
    /// than stay in the CPU's cache until captures and feeds have read them. Never blocks.
    ///
    /// # Errors
    /// The ring reported an error; a later call may succeed.
    fn receive(&mut self, history: &mut QueueHistory) -> io::Result<ReceivedTotals>;

    /// The time since when it receives, in nanoseconds since the epoch.
    fn opened_ns(&self) -> u64;

    /// Memory that the kernel receives into, in bytes.
    fn buffer_bytes(&self) -> u64;

    /// Stamps the next frames by the new time, after the clock was set.
    fn follow_clock(&mut self) {}

    /// Reads the loss counters.
    ///
    /// # Errors
    /// The error of the system.
    fn losses(&mut self) -> io::Result<Losses>;

    /// `None` where the kernel cannot drop flows before this ring.
    fn shunt(&mut self) -> Option<&mut dyn Shunt> {
        None
    }

    /// How many frames wait. A ring that cannot tell is always due.
    fn backlog_level(&mut self) -> RingBacklogLevel {
        RingBacklogLevel::Due
    }

    /// False once the interface has left the network namespace. The ring then receives and counts nothing, even after the
    /// interface has returned.
    fn is_bound(&self) -> bool {
        true
    }

    /// A descriptor that becomes readable when frames arrive.
    fn poll_fd(&self) -> BorrowedFd<'_>;

    /// Name of the clock that stamps frames, for the capture file.
    fn clock_source(&self) -> &'static str;

    /// Time to sleep between two polls while frames keep arriving. A wake-up for every single frame costs more than
    /// the frame itself. Far below the time that fills the ring.
    fn batch_delay(&self) -> Option<Duration> {
        None
    }

    /// Whether [`Ring::receive`] polls the driver. Then nothing else does, and the thread must not sleep.
    fn polls_driver(&self) -> bool {
        false
    }

    /// Longest time between the stamp of a frame and its appearance in [`Ring::receive`], in nanoseconds.
    fn visibility_delay_ns(&self) -> u64;

    /// Time until which every frame was received, when the last [`Ring::receive`] returned none. `now` was read before
    /// that call.
    fn complete_until_ns(&mut self, now: u64) -> u64 {
        now.saturating_sub(self.visibility_delay_ns())
    }
}
