//! Reads the packets of one ring. Whatever the memory holds, it reads nothing outside the ring.

use core::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};
use core::sync::atomic::{AtomicU64, fence};

use crate::format::{BLOCK_BYTES, END_OF_BLOCK, RECORD_HEADER, Ring, next_block, offset_of, record_bytes};

/// A packet in a ring. Its bytes stay valid until the next call of [`Reader::take`].
#[derive(Clone, Copy, Debug)]
pub struct Packet {
    /// Nanoseconds since the epoch.
    pub stamp_ns: u64,
    pub wire_length: u32,
    pub stored: u32,
    pub bytes: *const u8,
}

#[derive(Debug)]
pub struct Reader {
    ring: Ring,
    position: u64,
    /// The block that holds `position`.
    block: *const u8,
    /// The head as it was read last. Reading it for every packet would take its cache line from the writer.
    head: u64,
    packets: u64,
}

impl Reader {
    /// Continues after the last packet that an earlier reader was given, so a packet that crashed it comes only once.
    pub fn resume(ring: Ring) -> Self {
        let position = ring.cursor().position.load(Acquire);
        let tail = ring.header().tail.load(Acquire);
        let head = ring.header().head.load(Acquire);
        let mut reader = Self {
            ring,
            position: 0,
            block: ring.block(0),
            head,
            packets: ring.cursor().packets.load(Relaxed),
        };
        let is_valid = (tail..=head).contains(&position);
        reader.seek(if is_valid { position } else { tail.min(head) });
        reader
    }

    fn seek(&mut self, position: u64) {
        self.position = position - position % RECORD_HEADER as u64;
        self.block = self.ring.block(self.ring.table_entry(position).load(Relaxed));
    }

    /// Returns the next packet, and tells the writer that the one before it is no longer in use.
    #[inline]
    pub fn take(&mut self) -> Option<Packet> {
        let packet = self.peek();
        if let Some(packet) = &packet {
            self.position += record_bytes(packet.stored as usize) as u64;
            self.packets = self.packets.wrapping_add(1);
        }
        // Also without a packet, so that a cursor which something else has overwritten does not block the ring.
        self.ring.cursor().packets.store(self.packets, Relaxed);
        self.ring.cursor().position.store(self.position, Release);
        packet
    }

    /// Returns the next packet without taking it.
    #[inline]
    pub fn peek(&mut self) -> Option<Packet> {
        if self.position >= self.head {
            self.head = self.ring.header().head.load(Acquire);
        }
        // A block never begins with its end.
        for _ in 0..2 {
            if self.position >= self.head {
                return None;
            }
            let offset = offset_of(self.position);
            let record = self.block.wrapping_add(offset);
            // SAFETY: the offset is aligned to a record's header, so that lies in the block.
            let [stamp, lengths] = unsafe { &*record.cast::<[AtomicU64; 2]>() };
            let lengths = lengths.load(Relaxed);
            let stored = lengths as u32;
            if stored == END_OF_BLOCK {
                self.seek(next_block(self.position));
                continue;
            }
            let bytes = record_bytes(stored as usize);
            if offset + bytes >= BLOCK_BYTES || bytes as u64 > self.head - self.position {
                break;
            }
            return Some(Packet {
                stamp_ns: stamp.load(Relaxed),
                wire_length: (lengths >> 32) as u32,
                stored,
                bytes: record.wrapping_add(RECORD_HEADER),
            });
        }
        // The cursor of an earlier reader pointed into a packet.
        self.seek(self.head);
        None
    }

    /// Counts the last packet as one that the program was not given.
    pub fn count_discarded(&self) {
        let discarded = &self.ring.cursor().discarded;
        discarded.store(discarded.load(Relaxed).wrapping_add(1), Relaxed);
    }

    /// Asks for the doorbell when so many bytes are waiting. Returns false when they are already: it may not ring then.
    pub fn wake_after(&self, bytes: u64) -> bool {
        let wake_at = self.position.saturating_add(bytes);
        self.ring.cursor().wake_at.store(wake_at, Relaxed);
        // The writer stores the head and then loads `wake_at`. One of the two sees the other's store.
        fence(SeqCst);
        self.ring.header().head.load(Relaxed) < wake_at
    }

    /// Packets for which the ring had no room.
    pub fn dropped(&self) -> u64 {
        self.ring.header().dropped.load(Relaxed)
    }
}
