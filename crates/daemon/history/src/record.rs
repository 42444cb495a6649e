//! The record of a frame. The histories in memory and on disk share it, so that the disk is written from the memory's blocks.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use crate::block::{NO_QUEUE, Packet};

const LENGTH_BITS: u32 = 24;
const UNFINISHED_CHECKSUM: u32 = 1 << 31;
const MARKS_BULK: u32 = 1 << 30;

/// Precedes the bytes of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    pub stamp_ns: u64,
    pub wire_length: u32,
    /// The captured bytes, below 16 MiB.
    pub length: usize,
    /// Unused bytes behind them, fewer than a header has.
    pub padding: usize,
    /// The checksum of TCP or UDP was left to the NIC.
    pub unfinished_checksum: bool,
    /// It has only its headers, and says that its flow lacks frames from here to the end of the second.
    pub marks_bulk: bool,
}

impl RecordHeader {
    pub const BYTES: usize = 16;

    #[must_use]
    #[inline]
    pub fn from_bytes(bytes: [u8; Self::BYTES]) -> Self {
        let all = u128::from_le_bytes(bytes);
        let word = (all >> 96) as u32;
        Self {
            stamp_ns: all as u64,
            wire_length: (all >> 64) as u32,
            length: word as usize % (1 << LENGTH_BITS),
            padding: (word >> LENGTH_BITS) as usize % Self::BYTES,
            unfinished_checksum: word & UNFINISHED_CHECKSUM != 0,
            marks_bulk: word & MARKS_BULK != 0,
        }
    }

    #[must_use]
    #[inline]
    pub fn to_bytes(self) -> [u8; Self::BYTES] {
        let flag = (u32::from(self.unfinished_checksum) * UNFINISHED_CHECKSUM)
            | (u32::from(self.marks_bulk) * MARKS_BULK);
        let word = (self.length | self.padding << LENGTH_BITS) as u32 | flag;
        (u128::from(self.stamp_ns) | u128::from(self.wire_length) << 64 | u128::from(word) << 96)
            .to_le_bytes()
    }
}

/// Precedes the records that one queue has in a block.
pub(crate) struct SectionHeader {
    pub queue: Option<u16>,
    /// Unused bytes before the records, which give them the same place within a page as they had in memory.
    pub padding: u16,
    pub length: u32,
}

impl SectionHeader {
    pub const BYTES: usize = 8;

    pub fn to_bytes(&self) -> [u8; Self::BYTES] {
        let queue = u64::from(self.queue.unwrap_or(NO_QUEUE));
        (queue | u64::from(self.padding) << 16 | u64::from(self.length) << 32).to_le_bytes()
    }
}

/// The records of one queue that have not been read.
struct Section<'a> {
    queue: Option<u16>,
    records: &'a [u8],
}

impl<'a> Section<'a> {
    fn split_off(block: &mut &'a [u8]) -> Option<Self> {
        let header = u64::from_le_bytes(*block.first_chunk()?);
        block.split_off(..SectionHeader::BYTES + usize::from((header >> 16) as u16))?;
        Some(Self {
            queue: Some(header as u16).filter(|queue| *queue != NO_QUEUE),
            records: block.split_off(..(header >> 32) as usize)?,
        })
    }

    #[inline]
    fn peek(&self) -> Option<RecordHeader> {
        self.records.first_chunk().copied().map(RecordHeader::from_bytes)
    }
}

/// Merges the sections of a block in the order of their stamps. Ends at the first incomplete record.
pub(crate) struct MergedSections<'a> {
    sections: Vec<Section<'a>>,
    /// The next stamp of each section that has records left, and its place.
    heads: BinaryHeap<Reverse<(u64, usize)>>,
}

impl<'a> MergedSections<'a> {
    pub fn new(mut block: &'a [u8]) -> Self {
        let sections = Vec::from_iter(std::iter::from_fn(|| Section::split_off(&mut block)));
        let head = |place: usize| Some(Reverse((sections[place].peek()?.stamp_ns, place)));
        let heads = (0..sections.len()).filter_map(head).collect();
        Self { sections, heads }
    }
}

impl<'a> Iterator for MergedSections<'a> {
    /// With whether it only marks bulk.
    type Item = (Packet<'a>, bool);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let mut head = self.heads.peek_mut()?;
        let Reverse((_, place)) = *head;
        let section = &mut self.sections[place];
        let header = section.peek()?;
        let record = section
            .records
            .split_off(..RecordHeader::BYTES + header.length + header.padding)?;
        match section.peek() {
            Some(next) => *head = Reverse((next.stamp_ns, place)),
            None => drop(PeekMut::pop(head)),
        }
        let packet = Packet {
            stamp_ns: header.stamp_ns,
            wire_length: header.wire_length,
            queue: section.queue,
            bytes: &record[RecordHeader::BYTES..][..header.length],
        };
        Some((packet, header.marks_bulk))
    }
}
