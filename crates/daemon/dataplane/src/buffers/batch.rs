//! Frames on their way from a receive thread to the sender of a feed.

use std::ops::Range;

use trawl_filter::flow_table::FlowMark;

use super::merge::Run;
use crate::ring::queue::Frame;

/// One packet of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Packet {
    /// Nanoseconds since the epoch.
    pub stamp_ns: u64,
    /// Length on the wire in bytes.
    pub wire_length: u32,
    /// Captured length in bytes.
    pub kept: u32,
    /// The checksum of TCP or UDP was left to the NIC, and contains the pseudo-header alone.
    pub unfinished_checksum: bool,
    /// Offset of the captured bytes in [`Batch::copied`].
    pub offset: usize,
    /// What the flow table knows of the packet.
    pub mark: FlowMark,
}

/// Packets of one queue, in order.
#[derive(Debug, Default)]
pub struct Batch {
    /// The packets.
    pub packets: Vec<Packet>,
    /// The bytes of the packets.
    pub copied: Vec<u8>,
}

/// A packet with the batch that contains its bytes.
#[derive(Clone, Copy, Debug)]
pub struct BatchedPacket<'a> {
    /// The packet.
    pub packet: &'a Packet,
    batch: &'a Batch,
}

impl<'a> BatchedPacket<'a> {
    /// The captured bytes.
    #[must_use]
    pub fn bytes(&self) -> &'a [u8] {
        &self.batch.copied[self.packet.offset..][..self.packet.kept as usize]
    }
}

impl Batch {
    /// Appends a copy of a frame.
    #[inline]
    pub fn push(&mut self, frame: &Frame<'_>, mark: FlowMark) {
        self.packets.push(Packet {
            stamp_ns: frame.stamp_ns,
            wire_length: frame.wire_length,
            kept: frame.bytes.len() as u32,
            unfinished_checksum: frame.unfinished_checksum,
            offset: self.copied.len(),
            mark,
        });
        self.copied.extend_from_slice(frame.bytes);
    }

    /// Some of the packets.
    pub fn slice(&self, packets: Range<usize>) -> impl Iterator<Item = BatchedPacket<'_>> {
        let packets = self.packets[packets].iter();
        packets.map(|packet| BatchedPacket { packet, batch: self })
    }
}

impl Run for Batch {
    fn packets(&self) -> usize {
        self.packets.len()
    }

    fn stamp_ns(&self, packet: usize) -> u64 {
        self.packets[packet].stamp_ns
    }
}
