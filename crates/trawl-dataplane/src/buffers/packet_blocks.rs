//! Packets on their way from a receive thread to the writer of a capture: pcapng blocks, in which the bytes of held
//! packets are still in their receive buffers.

use std::ops::Range;

use trawl_pcapng::write;

use super::merge::Run;
use crate::ring::memory::{CACHE_LINE, FrameMemory, HeldBuffer, prefetch};
use crate::ring::queue::Frame;

/// Number of bytes after which blocks are passed to the writer.
pub(crate) const FULL_BYTES: usize = 256 << 10;
/// Number of held buffers after which they are too.
const FULL_HELD: usize = 1024;
/// Held buffers that are prefetched ahead of the one that is copied. The CPU does not foresee them, as they have gaps between
/// them.
const PREFETCH_DISTANCE: usize = 2;

/// Totals of the packets in a file or in a part of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PacketSummary {
    pub packets: u64,
    pub truncated: u64,
    pub first_ns: Option<u64>,
    pub last_ns: Option<u64>,
}

impl PacketSummary {
    pub fn count(&mut self, stamp_ns: u64, truncated: bool) {
        self.packets += 1;
        self.truncated += u64::from(truncated);
        self.first_ns.get_or_insert(stamp_ns);
        self.last_ns = Some(stamp_ns);
    }

    /// Adds the totals of later packets. The stamps of several queues interleave.
    pub fn add(&mut self, more: Self) {
        self.packets += more.packets;
        self.truncated += more.truncated;
        self.first_ns = [self.first_ns, more.first_ns].into_iter().flatten().min();
        self.last_ns = self.last_ns.max(more.last_ns);
    }
}

/// Where a packet ends, counted from the first of its [`PacketBlocks`].
#[derive(Clone, Copy, Debug, Default)]
struct PacketEnd {
    stamp_ns: u64,
    /// Offset in [`PacketBlocks::bytes`].
    bytes: u32,
    /// Number of held buffers.
    held: u32,
    /// Length in the file.
    length: u32,
    truncated: u32,
}

/// Complete blocks of one queue, in order.
#[derive(Debug, Default)]
pub(crate) struct PacketBlocks {
    /// The blocks, without the bytes of held packets.
    pub bytes: Vec<u8>,
    /// Buffers of held packets.
    pub held: Vec<HeldBuffer>,
    /// Offset in `bytes` at which each held buffer belongs.
    pub held_offsets: Vec<u32>,
    /// Total bytes in `held`.
    pub payload: usize,
    /// The memory of the held buffers, if there are any.
    pub memory: Option<FrameMemory>,
    pub summary: PacketSummary,
    /// The end of each packet. Empty when the interface has a single queue, whose blocks are never divided.
    ends: Vec<PacketEnd>,
}

impl PacketBlocks {
    /// Whether the blocks should be written now.
    pub fn is_full(&self) -> bool {
        self.bytes.len() + self.payload >= FULL_BYTES || self.held.len() >= FULL_HELD
    }

    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Clears the blocks for reuse. Held buffers must have been released before.
    pub fn clear(&mut self) {
        debug_assert!(self.held.is_empty(), "held buffers were not released");
        self.bytes.clear();
        self.held_offsets.clear();
        self.ends.clear();
        self.payload = 0;
        self.memory = None;
        self.summary = PacketSummary::default();
    }

    /// Adds a packet by copy.
    #[inline]
    pub fn copy(&mut self, frame: &Frame<'_>, kept: usize, queue: Option<u32>) {
        write::packet_head(&mut self.bytes, frame.stamp_ns, kept, frame.wire_length, queue);
        frame.copy(kept, &mut self.bytes);
        write::packet_tail(&mut self.bytes, kept, queue);
        self.count(frame, kept, queue);
    }

    /// Adds a packet by reference. Returns false and does nothing when the frame cannot be held.
    #[inline]
    pub fn hold(&mut self, frame: &Frame<'_>, kept: usize, queue: Option<u32>, memory: &FrameMemory) -> bool {
        if !frame.hold(kept, &mut self.held) {
            return false;
        }
        write::packet_head(&mut self.bytes, frame.stamp_ns, kept, frame.wire_length, queue);
        self.held_offsets.resize(self.held.len(), self.bytes.len() as u32);
        write::packet_tail(&mut self.bytes, kept, queue);
        self.payload += kept;
        self.memory.get_or_insert_with(|| memory.clone());
        self.count(frame, kept, queue);
        true
    }

    #[inline]
    fn count(&mut self, frame: &Frame<'_>, kept: usize, queue: Option<u32>) {
        self.summary
            .count(frame.stamp_ns, kept < frame.wire_length as usize);
        if queue.is_some() {
            self.ends.push(self.last_end());
        }
    }

    fn last_end(&self) -> PacketEnd {
        PacketEnd {
            stamp_ns: self.summary.last_ns.unwrap_or(0),
            bytes: self.bytes.len() as u32,
            held: self.held.len() as u32,
            length: (self.bytes.len() + self.payload) as u32,
            truncated: self.summary.truncated as u32,
        }
    }

    /// Where the first `packets` packets end.
    fn end_of(&self, packets: usize) -> PacketEnd {
        match packets {
            0 => PacketEnd::default(),
            all if all == self.packets() => self.last_end(),
            some => self.ends[some - 1],
        }
    }

    /// Length of these packets in the file.
    pub fn length(&self, packets: &Range<usize>) -> usize {
        (self.end_of(packets.end).length - self.end_of(packets.start).length) as usize
    }

    /// Totals of these packets.
    pub fn summary(&self, packets: &Range<usize>) -> PacketSummary {
        let (start, end) = (self.end_of(packets.start), self.end_of(packets.end));
        PacketSummary {
            packets: packets.len() as u64,
            truncated: u64::from(end.truncated - start.truncated),
            first_ns: Some(self.stamp_ns(packets.start)),
            last_ns: Some(end.stamp_ns),
        }
    }

    /// The blocks of these packets, when none of them is held.
    pub fn contiguous(&self, packets: &Range<usize>) -> Option<&[u8]> {
        let (start, end) = (self.end_of(packets.start), self.end_of(packets.end));
        (start.held == end.held).then(|| &self.bytes[start.bytes as usize..end.bytes as usize])
    }

    /// Appends the blocks of these packets to `out`.
    pub fn gather(&self, packets: &Range<usize>, out: &mut Vec<u8>) {
        let (start, end) = (self.end_of(packets.start), self.end_of(packets.end));
        let mut from = start.bytes as usize;
        for index in start.held as usize..end.held as usize {
            let ahead = self.held_bytes(index + PREFETCH_DISTANCE);
            ahead.chunks(CACHE_LINE).for_each(|line| prefetch(line.as_ptr()));
            let offset = self.held_offsets[index] as usize;
            out.extend_from_slice(&self.bytes[from..offset]);
            out.extend_from_slice(self.held_bytes(index));
            from = offset;
        }
        out.extend_from_slice(&self.bytes[from..end.bytes as usize]);
    }

    /// The bytes of a held buffer. Empty behind the last one.
    fn held_bytes(&self, index: usize) -> &[u8] {
        let held = self.memory.as_ref().zip(self.held.get(index));
        held.map_or(&[], |(memory, held)| memory.bytes(held))
    }
}

impl Run for PacketBlocks {
    fn packets(&self) -> usize {
        self.summary.packets as usize
    }

    fn stamp_ns(&self, packet: usize) -> u64 {
        match packet {
            0 => self.summary.first_ns.unwrap_or(0),
            later => self.end_of(later + 1).stamp_ns,
        }
    }
}
