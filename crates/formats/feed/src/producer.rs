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

    /// Appends a frame to a ring. Returns false when that is full.
    #[inline]
    pub fn push(&mut self, ring: usize, stamp_ns: u64, wire_length: u32, frame: &[u8]) -> bool {
        self.rings[ring].0.push(stamp_ns, wire_length, frame)
    }

    /// Counts a frame as dropped if more than so many eighths of its ring are unread. Returns whether it has done that.
    #[inline]
    pub fn shed_above(&mut self, ring: usize, eighths: u8) -> bool {
        let writer = &mut self.rings[ring].0;
        let is_shed = writer.is_fuller_than(eighths);
        if is_shed {
            writer.count_drop();
        }
        is_shed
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

/// Tells another thread how far the readers of a feed are, by their own account.
#[derive(Clone, Debug)]
pub struct Gauge(Weak<FeedMemory>);

impl Gauge {
    /// The memory of all rings in bytes; 0 when the feed has ended.
    pub fn bytes(&self) -> u64 {
        self.0.upgrade().map_or(0, |memory| memory.bytes() as u64)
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
