//! Packets on their way from a receive thread to the writer of a capture: pcapng blocks.

use std::ops::Range;

use trawl_history::Packet;
use trawl_pcapng::write;

use super::merge::Run;
use crate::ring::queue::Frame;

/// Number of bytes after which blocks are passed to the writer.
pub(crate) const FULL_BYTES: usize = 256 << 10;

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

    /// Appends the block of a packet, and counts it.
    pub fn encode(&mut self, packet: &Packet<'_>, blocks: &mut Vec<u8>) {
        let (length, queue) = (packet.bytes.len(), packet.queue.map(u32::from));
        write::packet_head(blocks, packet.stamp_ns, length, packet.wire_length, queue);
        blocks.extend_from_slice(packet.bytes);
        write::packet_tail(blocks, length, queue);
        self.count(packet.stamp_ns, length < packet.wire_length as usize);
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
    truncated: u32,
}

/// Complete blocks of one queue, in order.
#[derive(Debug, Default)]
pub(crate) struct PacketBlocks {
    pub bytes: Vec<u8>,
    pub summary: PacketSummary,
    /// The end of each packet. Empty when the interface has a single queue, whose blocks are never divided.
    ends: Vec<PacketEnd>,
}

impl PacketBlocks {
    /// Whether the blocks should be written now.
    pub fn is_full(&self) -> bool {
        self.bytes.len() >= FULL_BYTES
    }

    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Clears the blocks for reuse.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.ends.clear();
        self.summary = PacketSummary::default();
    }

    /// Adds the first `kept` bytes of a frame as a packet.
    #[inline]
    pub fn push(&mut self, frame: &Frame<'_>, kept: usize, queue: Option<u32>) {
        write::packet_head(&mut self.bytes, frame.stamp_ns, kept, frame.wire_length, queue);
        self.bytes.extend_from_slice(&frame.bytes[..kept]);
        write::packet_tail(&mut self.bytes, kept, queue);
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
        self.blocks(packets).len()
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

    /// The blocks of these packets.
    pub fn blocks(&self, packets: &Range<usize>) -> &[u8] {
        &self.bytes[self.end_of(packets.start).bytes as usize..self.end_of(packets.end).bytes as usize]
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
