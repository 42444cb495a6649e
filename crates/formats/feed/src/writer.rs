//! Writes the packets of one ring. It never waits, and its own state is in no shared memory.

use std::collections::VecDeque;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};
use std::sync::atomic::{AtomicU64, fence};

use crate::format::{
    BLOCK_BYTES, END_OF_BLOCK, MAX_FRAME_BYTES, RECORD_HEADER, Ring, next_block, offset_of, record_bytes,
};

/// How far ahead of the head the writer takes cache lines back from the core of the reader.
const PREFETCH_AHEAD: usize = 4096;

#[derive(Debug)]
pub struct Writer {
    ring: Ring,
    head: u64,
    published: u64,
    tail: u64,
    /// The block that holds the head.
    block: *mut u8,
    /// Blocks from that of the tail to that of the head.
    used: VecDeque<u32>,
    free: Vec<u32>,
    dropped: u64,
    /// The request of the reader that the doorbell has answered.
    woken_at: u64,
    /// Whether a frame of this batch has checked its limit against the reader's cursor.
    has_read_cursor: bool,
}

// SAFETY: as for the ring, into which `block` points.
unsafe impl Send for Writer {}

impl Writer {
    /// Begins an empty ring, which must be mapped for writing and have no other writer.
    pub fn new(ring: Ring) -> Self {
        let header = ring.header();
        for counter in [&header.head, &header.tail, &header.dropped] {
            counter.store(0, Relaxed);
        }
        ring.table_entry(0).store(0, Relaxed);
        let mut used = VecDeque::with_capacity(ring.blocks() as usize);
        used.push_back(0);
        Self {
            ring,
            head: 0,
            published: 0,
            tail: 0,
            block: ring.block(0),
            used,
            free: (1..ring.blocks()).rev().collect(),
            dropped: 0,
            woken_at: 0,
            has_read_cursor: false,
        }
    }

    /// Appends a frame. Drops it, and returns false, when the ring is full or more than `max_unread` bytes are unread.
    #[inline]
    pub fn push(&mut self, stamp_ns: u64, wire_length: u32, frame: &[u8], max_unread: u64) -> bool {
        let stored = frame.len().min(MAX_FRAME_BYTES);
        let bytes = record_bytes(stored);
        if self.sheds(max_unread) {
            return false;
        }
        if offset_of(self.head) + bytes >= BLOCK_BYTES && !self.begin_block() {
            self.count_drop();
            return false;
        }
        self.write_header(stamp_ns, stored as u32, wire_length);
        let at = offset_of(self.head) + RECORD_HEADER;
        // SAFETY: the record fits into the block, and the frame has at least `stored` bytes.
        unsafe {
            self.block
                .add(at)
                .copy_from_nonoverlapping(frame.as_ptr(), stored);
        }
        self.head += bytes as u64;
        prefetch_for_writing(
            self.block.wrapping_add(offset_of(self.head) + PREFETCH_AHEAD),
            bytes,
        );
        true
    }

    /// Whether more than `max_unread` bytes are unread. A frame then counts as dropped.
    #[inline]
    pub fn sheds(&mut self, max_unread: u64) -> bool {
        let is_behind = self.has_more_unread_than(max_unread);
        if is_behind {
            self.count_drop();
        }
        is_behind
    }

    #[inline]
    fn count_drop(&mut self) {
        self.dropped += 1;
        self.ring.header().dropped.store(self.dropped, Relaxed);
    }

    #[inline]
    fn has_more_unread_than(&mut self, bytes: u64) -> bool {
        // While frames are dropped, no new block begins, and so nothing else looks at the reader's cursor.
        if self.head - self.tail > bytes && !std::mem::replace(&mut self.has_read_cursor, true) {
            self.reclaim();
        }
        self.head - self.tail > bytes
    }

    #[inline]
    fn write_header(&self, stamp_ns: u64, stored: u32, wire_length: u32) {
        let record = self.block.wrapping_add(offset_of(self.head));
        // SAFETY: the head is aligned to a record's header, so that lies in the block.
        let [stamp, lengths] = unsafe { &*record.cast::<[AtomicU64; 2]>() };
        stamp.store(stamp_ns, Relaxed);
        lengths.store(u64::from(wire_length) << 32 | u64::from(stored), Relaxed);
    }

    #[cold]
    fn begin_block(&mut self) -> bool {
        self.reclaim();
        let Some(number) = self.free.pop() else {
            return false;
        };
        self.write_header(0, END_OF_BLOCK, 0);
        self.head = next_block(self.head);
        self.ring.table_entry(self.head).store(number, Relaxed);
        self.block = self.ring.block(number);
        self.used.push_back(number);
        true
    }

    /// Frees the blocks that the reader has left. A cursor that goes back or beyond the head is ignored.
    fn reclaim(&mut self) {
        let position = self.ring.cursor().position.load(Acquire);
        if !(self.tail..=self.published).contains(&position) {
            return;
        }
        let left = position / BLOCK_BYTES as u64 - self.tail / BLOCK_BYTES as u64;
        self.free.extend(self.used.drain(..left as usize));
        self.tail = position;
        self.ring.header().tail.store(position, Release);
    }

    /// Shows the new packets to the reader. Returns whether it has to be woken.
    #[inline]
    pub fn publish(&mut self) -> bool {
        self.has_read_cursor = false;
        if self.head == self.published {
            return false;
        }
        self.published = self.head;
        self.ring.header().head.store(self.head, Release);
        fence(SeqCst);
        let wake_at = self.ring.cursor().wake_at.load(Relaxed);
        wake_at <= self.head && std::mem::replace(&mut self.woken_at, wake_at) != wake_at
    }
}

/// Starts loading these cache lines for writing. The address need not be valid.
#[inline]
fn prefetch_for_writing(start: *const u8, bytes: usize) {
    #[cfg(target_arch = "x86_64")]
    for line in (0..bytes).step_by(64).map(|offset| start.wrapping_add(offset)) {
        // SAFETY: a prefetch is a hint without effect on the program, whatever the address.
        unsafe {
            std::arch::asm!("prefetchw [{}]", in(reg) line, options(nostack, readonly, preserves_flags));
        }
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = (start, bytes);
}
