//! How frames lie in blocks: a header and the bytes of the frame, without padding. The bytes may continue in the next
//! blocks of the queue, so that no room is lost whatever their length. A header is never divided.

use crate::ring::queue::Frame;

pub(super) const HEADER_BYTES: usize = 16;
/// A flag in the word of the length.
const UNFINISHED_CHECKSUM: u32 = 1 << 31;

#[derive(Clone, Copy, Debug)]
pub(super) struct Header {
    stamp_ns: u64,
    wire_length: u32,
    length_and_flag: u32,
}

impl Header {
    #[inline]
    pub fn new(frame: &Frame<'_>, stamp_ns: u64) -> Self {
        let flag = u32::from(frame.unfinished_checksum) * UNFINISHED_CHECKSUM;
        Self {
            stamp_ns,
            wire_length: frame.wire_length,
            length_and_flag: frame.bytes.len() as u32 | flag,
        }
    }

    #[inline]
    pub fn read(block: &[u8], offset: usize) -> Self {
        let mut bytes = [0; HEADER_BYTES];
        bytes.copy_from_slice(&block[offset..offset + HEADER_BYTES]);
        let all = u128::from_ne_bytes(bytes);
        Self {
            stamp_ns: all as u64,
            wire_length: (all >> 64) as u32,
            length_and_flag: (all >> 96) as u32,
        }
    }

    #[inline]
    pub fn write(self, block: &mut [u8], offset: usize) {
        let all = u128::from(self.stamp_ns)
            | u128::from(self.wire_length) << 64
            | u128::from(self.length_and_flag) << 96;
        block[offset..offset + HEADER_BYTES].copy_from_slice(&all.to_ne_bytes());
    }

    /// Number of bytes that follow.
    #[inline]
    pub fn length(self) -> usize {
        (self.length_and_flag & !UNFINISHED_CHECKSUM) as usize
    }

    #[inline]
    pub fn frame(self, bytes: &[u8]) -> Frame<'_> {
        Frame {
            bytes,
            wire_length: self.wire_length,
            stamp_ns: self.stamp_ns,
            unfinished_checksum: self.length_and_flag & UNFINISHED_CHECKSUM != 0,
        }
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
