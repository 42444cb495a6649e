//! How frames lie in blocks: a header and the bytes of the frame. The bytes may continue in the next blocks of the queue, so
//! that no room is lost whatever their length. A header is never divided: the record before it is padded instead.

use trawl_history::RecordHeader;

use crate::ring::queue::Frame;

pub(super) const HEADER_BYTES: usize = RecordHeader::BYTES;

#[inline]
pub(super) fn header_at(block: &[u8], offset: usize) -> RecordHeader {
    let mut bytes = [0; HEADER_BYTES];
    bytes.copy_from_slice(&block[offset..offset + HEADER_BYTES]);
    RecordHeader::from_bytes(bytes)
}

/// The padding of a record whose frame ends so many bytes after the start of the block with its header.
#[inline]
pub(super) fn padding(end: usize, block_bytes: usize) -> usize {
    let rest = block_bytes
        .checked_sub(end)
        .unwrap_or_else(|| end.next_multiple_of(block_bytes) - end);
    if rest < HEADER_BYTES { rest } else { 0 }
}

#[inline]
pub(super) fn frame(header: RecordHeader, bytes: &[u8]) -> Frame<'_> {
    Frame {
        bytes,
        wire_length: header.wire_length,
        stamp_ns: header.stamp_ns,
        unfinished_checksum: header.unfinished_checksum,
    }
}

/// Which frames have their header in a block.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct BlockIndex {
    /// Number of the block in its queue.
    pub number: u64,
    /// Number among the sealed blocks of all queues, once it is sealed.
    pub sequence: u64,
    /// Number of the first of these frames, and offset of its header.
    pub first_frame: u64,
    pub first_offset: usize,
    /// Number behind the last of them.
    pub end_frame: u64,
    /// Stamp of the frame before `end_frame`; 0 when there is none.
    pub last_ns: u64,
}

impl BlockIndex {
    /// The index of the following block, while that is empty.
    pub fn next(self) -> Self {
        Self {
            number: self.number + 1,
            first_frame: self.end_frame,
            first_offset: 0,
            ..self
        }
    }
}
