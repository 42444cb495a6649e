//! Neighbouring blocks that are read with one request. The blocks of a quiet link are small, and a disk needs about as
//! long for a small request as for a large one.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use crate::block::IndexEntry;
use crate::envelope::{EnvelopeFile, Kind};
use crate::huge_pages::HugePages;

const MAX_BYTES: u64 = <HugePages>::BYTES as u64;
/// What may lie between two blocks: a header, and small blocks that are not needed.
const MAX_GAP_BYTES: u64 = 64 << 10;

pub(super) struct Batch {
    file: Arc<EnvelopeFile>,
    /// Where the blocks are in the file, in ascending order.
    blocks: Vec<Range<u64>>,
}

/// A batch that was read and checked.
pub(super) struct LoadedBatch {
    pub buffer: HugePages,
    /// Where the packets of each block are in the buffer. `None` for one that was not read or is not valid.
    pub payloads: VecDeque<Option<Range<usize>>>,
}

impl Batch {
    pub fn new(file: &Arc<EnvelopeFile>) -> Self {
        Self {
            file: Arc::clone(file),
            blocks: Vec::new(),
        }
    }

    pub fn len(&self) -> usize {
        self.blocks.len()
    }

    /// Returns false when the block belongs into another batch. An empty one takes any, but only the beginning of a block
    /// that is too large, which is then not valid.
    pub fn add(&mut self, entry: &IndexEntry) -> bool {
        let block = entry.offset..entry.offset.saturating_add(entry.header.length.min(MAX_BYTES));
        let fits = self.span().is_none_or(|span| {
            let gap = block.start.checked_sub(span.end);
            gap.is_some_and(|gap| gap <= MAX_GAP_BYTES) && block.end - span.start <= MAX_BYTES
        });
        self.blocks.extend(fits.then_some(block));
        fits
    }

    fn span(&self) -> Option<Range<u64>> {
        Some(self.blocks.first()?.start..self.blocks.last()?.end)
    }

    pub fn load(self, mut buffer: HugePages) -> LoadedBatch {
        let span = self.span().unwrap_or_default();
        let within = |offset: u64| (offset - span.start) as usize;
        let bytes = &mut buffer.bytes_mut()[..within(span.end)];
        let is_read = self.file.read_at(span.start, bytes).unwrap_or(false);
        let payload = |block: &Range<u64>| {
            let start = is_read.then(|| within(block.start))?;
            let envelope = &mut bytes[start..within(block.end)];
            let payload = self.file.unprotect(Kind::Packets, block.start, envelope)?;
            Some(start + payload.start..start + payload.end)
        };
        let payloads = self.blocks.iter().map(payload).collect();
        LoadedBatch { buffer, payloads }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::block::{BlockHeader, Contents};

    #[test]
    fn takes_only_close_blocks_that_fit_its_buffer() {
        let file = Arc::new(EnvelopeFile::new(tempfile::tempfile().unwrap(), 1, None));
        let mut batch = Batch::new(&file);
        let mut add = |offset_kib: u64, length_kib: u64| {
            let (contents, offset, length) = (Contents::default(), offset_kib << 10, length_kib << 10);
            let header = BlockHeader { contents, length };
            batch.add(&IndexEntry { offset, header })
        };
        assert!(add(4, 4) && add(12, 4));
        assert!(!add(12, 4), "overlaps");
        assert!(!add(84, 4), "too far");
        assert!(!add(20, 2036), "too large");
        assert!(add(20, 2032));
        assert_eq!(batch.load(HugePages::new().unwrap()).payloads, [None, None, None]);
        assert_eq!(file.take_read_bytes(), MAX_BYTES);
    }
}
