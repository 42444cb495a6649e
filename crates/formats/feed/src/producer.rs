//! The daemon's side of a feed: its rings, their doorbells, and how far the readers are.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};

use rustix::net::{AddressFamily, SendFlags, Shutdown, SocketFlags, SocketType};
use trawl_control::RingStatus;

use crate::format::Geometry;
use crate::memory::{FeedFiles, FeedMemory};
use crate::reader::Reader;
use crate::writer::Writer;

/// Writes the rings of a feed. No call waits for a reader.
#[derive(Debug)]
pub struct Producer {
    rings: Vec<(Writer, OwnedFd)>,
    memory: Arc<FeedMemory>,
}

impl Producer {
    /// Takes over the memory. Also returns the readers' ends of the doorbells, which close when this is dropped.
    ///
    /// # Errors
    /// The files are not as [`FeedFiles::allocate`] makes them, or the process is out of descriptors.
    pub fn open(files: &FeedFiles, geometry: Geometry) -> io::Result<(Self, Vec<OwnedFd>)> {
        let memory = Arc::new(FeedMemory::map(files, geometry)?);
        let (mut rings, mut doorbells) = (Vec::new(), Vec::new());
        // SAFETY: the producer keeps the memory for as long as its writers.
        for ring in unsafe { memory.rings() } {
            let (own, other) = rustix::net::socketpair(
                AddressFamily::UNIX,
                SocketType::STREAM,
                SocketFlags::CLOEXEC,
                None,
            )?;
            // Otherwise a reader could send descriptors, whose closing can block.
            rustix::net::shutdown(&own, Shutdown::Read)?;
            rings.push((Writer::new(ring), own));
            doorbells.push(other);
        }
        Ok((Self { rings, memory }, doorbells))
    }

    pub fn rings(&self) -> usize {
        self.rings.len()
    }

    /// The size of each ring.
    pub fn ring_bytes(&self) -> u64 {
        self.memory.geometry.ring_bytes()
    }

    /// Appends a frame to a ring. Drops it, and returns false, when that is full or more than `max_unread` bytes are unread.
    #[inline]
    pub fn push(
        &mut self,
        ring: usize,
        stamp_ns: u64,
        wire_length: u32,
        frame: &[u8],
        max_unread: u64,
    ) -> bool {
        self.rings[ring].0.push(stamp_ns, wire_length, frame, max_unread)
    }

    /// Whether more than `max_unread` bytes of a ring are unread. A frame then counts as dropped.
    #[inline]
    pub fn sheds(&mut self, ring: usize, max_unread: u64) -> bool {
        self.rings[ring].0.sheds(max_unread)
    }

    /// Shows the new packets to the readers.
    #[inline]
    pub fn publish(&mut self) {
        for (writer, doorbell) in &mut self.rings {
            if writer.publish() {
                // A doorbell that is full is ringing already.
                let _ = rustix::net::send(&*doorbell, &[0], SendFlags::DONTWAIT | SendFlags::NOSIGNAL);
            }
        }
    }

    pub fn gauge(&self) -> Gauge {
        Gauge(Arc::downgrade(&self.memory))
    }
}

/// How far the reader of one ring is behind, as its writer has last seen that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RingBacklog {
    /// Since the feed began.
    pub read_bytes: u64,
    pub unread_bytes: u64,
    pub ring_bytes: u64,
}

/// Tells another thread how far the readers of a feed are, by their own account.
#[derive(Clone, Debug)]
pub struct Gauge(Weak<FeedMemory>);

impl Gauge {
    /// The memory of all rings in bytes; 0 when the feed has ended.
    pub fn bytes(&self) -> u64 {
        self.0.upgrade().map_or(0, |memory| memory.bytes() as u64)
    }

    /// The ring with the most unread bytes. `None` when the feed has ended.
    pub fn fullest_ring(&self) -> Option<RingBacklog> {
        let memory = self.0.upgrade()?;
        let ring_bytes = memory.geometry.ring_bytes();
        // SAFETY: the rings are used only here.
        let backlogs = unsafe { memory.rings() }.map(|ring| {
            let [read_bytes, head] = [&ring.header().tail, &ring.header().head].map(|at| at.load(Relaxed));
            RingBacklog {
                read_bytes,
                unread_bytes: head.saturating_sub(read_bytes),
                ring_bytes,
            }
        });
        backlogs.max_by_key(|backlog| backlog.unread_bytes)
    }

    /// `written` is the number of packets in all rings so far. `None` when the feed has ended.
    pub fn status(&self, written: u64) -> Option<RingStatus> {
        let memory = self.0.upgrade()?;
        let mut status = RingStatus::default();
        // SAFETY: the rings are used only here.
        for ring in unsafe { memory.rings() } {
            let cursor = ring.cursor();
            let [read, discarded] = [&cursor.packets, &cursor.discarded].map(|count| count.load(Relaxed));
            status.count += 1;
            status.read = status.read.saturating_add(read).min(written);
            status.discarded = status.discarded.saturating_add(discarded).min(status.read);
            let waiting = Reader::resume(ring).peek().map(|packet| packet.stamp_ns);
            status.oldest_unread_ns = status.oldest_unread_ns.into_iter().chain(waiting).min();
        }
        Some(status)
    }
}
