//! Frames that must not enter the history. They wait here until the feeds have them, and nothing else can read them.

use std::fmt;

use trawl_history::RecordHeader;

use super::record::{self, HEADER_BYTES, header_at};
use crate::ring::queue::Frame;

/// Whether the next frame of a queue is excluded.
pub type ExclusionTest = Box<dyn FnMut(&Frame<'_>) -> bool + Send>;

/// The excluded frames of one call to a ring.
#[derive(Debug, Default)]
pub struct ExcludedFrames {
    records: Vec<u8>,
    /// For each frame: the number of the next frame of the history, and the offset of its record.
    places: Vec<(u64, usize)>,
}

impl ExcludedFrames {
    #[must_use]
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// The frame at this index, with the number of the frame of the history that follows it.
    #[must_use]
    #[inline]
    pub fn get(&self, index: usize) -> Option<(u64, Frame<'_>)> {
        let (number, offset) = *self.places.get(index)?;
        let header = header_at(&self.records, offset);
        let bytes = &self.records[offset + HEADER_BYTES..][..header.length];
        Some((number, record::frame(header, bytes)))
    }

    pub(super) fn push(&mut self, next_number: u64, frame: &Frame<'_>) {
        let header = RecordHeader {
            stamp_ns: frame.stamp_ns,
            wire_length: frame.wire_length,
            length: frame.bytes.len(),
            padding: 0,
            unfinished_checksum: frame.unfinished_checksum,
            marks_bulk: false,
        };
        self.places.push((next_number, self.records.len()));
        self.records.extend_from_slice(&header.to_bytes());
        self.records.extend_from_slice(frame.bytes);
    }

    pub(super) fn clear(&mut self) {
        self.records.clear();
        self.places.clear();
    }
}

/// What a queue excludes.
#[derive(Default)]
pub(super) struct QueueExclusion {
    pub test: Option<ExclusionTest>,
    pub frames: ExcludedFrames,
    /// The stamp of the newest excluded frame.
    pub newest_ns: u64,
}

impl fmt::Debug for QueueExclusion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueueExclusion").finish_non_exhaustive()
    }
}
