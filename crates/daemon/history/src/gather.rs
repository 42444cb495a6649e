//! Lets the packets of a block be written from where they are in memory.
//!
//! Direct I/O takes only whole pages. Records that have the same place within a page in the file as in memory are written
//! in place, and only the pages at their ends are put together in a buffer.

use std::io::IoSlice;
use std::ops::{Deref, Range};

use crc32fast::Hasher;

use crate::envelope::HEADER;
use crate::pages::{PAGE, Pages};
use crate::record::SectionHeader;
use crate::run::SharedBytes;

/// A shorter section is copied, because aligning it takes half a page of the disk on average.
const MIN_ALIGNED_BYTES: usize = 32 << 10;
static ZEROS: [u8; PAGE] = [0; PAGE];

enum Memory<'a> {
    Shared(SharedBytes, Range<usize>),
    Borrowed(&'a [u8]),
    Header([u8; SectionHeader::BYTES]),
}

/// Some bytes, and their CRC-32 if it is known.
pub(crate) struct Part<'a> {
    memory: Memory<'a>,
    checksum: Option<u32>,
}

impl<'a> Part<'a> {
    pub fn shared(memory: SharedBytes, range: Range<usize>, checksum: Option<u32>) -> Self {
        let memory = Memory::Shared(memory, range);
        Self { memory, checksum }
    }

    pub fn borrowed(bytes: &'a [u8], checksum: Option<u32>) -> Self {
        let memory = Memory::Borrowed(bytes);
        Self { memory, checksum }
    }
}

impl Deref for Part<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match &self.memory {
            Memory::Shared(memory, range) => &(**memory).as_ref()[range.clone()],
            Memory::Borrowed(bytes) => bytes,
            Memory::Header(bytes) => bytes,
        }
    }
}

/// The payload of an envelope of packets.
#[derive(Default)]
pub(crate) struct Gather<'a> {
    pub parts: Vec<Part<'a>>,
    pub bytes: usize,
}

impl<'a> Gather<'a> {
    /// Adds the records of one queue.
    pub fn add_section(&mut self, queue: Option<u16>, parts: Vec<Part<'a>>) {
        let (mut length, mut longest, mut address) = (0, 0, 0);
        for part in &parts {
            if part.len() > longest {
                (longest, address) = (part.len(), part.as_ptr().addr().wrapping_sub(length));
            }
            length += part.len();
        }
        let padding = match length {
            0 => return,
            1..MIN_ALIGNED_BYTES => 0,
            _ => address.wrapping_sub(HEADER + self.bytes + SectionHeader::BYTES) % PAGE,
        };
        let header = SectionHeader {
            queue,
            padding: padding as u16,
            length: length as u32,
        };
        let memory = Memory::Header(header.to_bytes());
        self.parts.extend([
            Part {
                memory,
                checksum: None,
            },
            Part::borrowed(&ZEROS[..padding], None),
        ]);
        self.parts.extend(parts);
        self.bytes += SectionHeader::BYTES + padding + length;
    }

    /// The room that its envelope takes in the file. An empty one is not written.
    pub fn padded_length(&self) -> u64 {
        match self.bytes {
            0 => 0,
            bytes => (HEADER + bytes).next_multiple_of(PAGE) as u64,
        }
    }

    pub fn hash(&self, hasher: &mut Hasher) {
        for part in &self.parts {
            match part.checksum {
                Some(checksum) => hasher.combine(&Hasher::new_with_initial_len(checksum, part.len() as u64)),
                None => hasher.update(part),
            }
        }
    }

    /// Appends what is not a whole page to the buffer, and returns all pages in their order.
    pub fn slices<'b>(&'b self, buffer: &'b mut Pages) -> Vec<IoSlice<'b>> {
        let mut in_place = Vec::new();
        for part in &self.parts {
            let (head, rest) = part.split_at(part.len().min(buffer.len().wrapping_neg() % PAGE));
            let is_aligned = rest.as_ptr().addr().is_multiple_of(PAGE);
            let (pages, tail) = rest.split_at(if is_aligned { rest.len() / PAGE * PAGE } else { 0 });
            buffer.extend(head);
            if !pages.is_empty() {
                in_place.push((buffer.len(), pages));
            }
            buffer.extend(tail);
        }
        buffer.pad();
        let (mut slices, mut taken) = (Vec::new(), 0);
        for (copied, pages) in in_place {
            slices.extend([&buffer[std::mem::replace(&mut taken, copied)..copied], pages]);
        }
        slices.push(&buffer[taken..]);
        slices
            .into_iter()
            .filter(|slice| !slice.is_empty())
            .map(IoSlice::new)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_section_is_written_in_whole_pages_and_only_its_ends_are_copied() {
        let (mut memory, mut buffer, mut gather) = (Pages::default(), Pages::default(), Gather::default());
        memory.extend(&Vec::from_iter((0..1 << 20).map(|at| (at % 251) as u8)));
        let parts = [1234..16 << 10, 64 << 10..900_000].map(|range| Part::borrowed(&memory[range], None));
        gather.add_section(None, parts.into());
        buffer.resize(HEADER);
        let slices = gather.slices(&mut buffer);
        assert!(
            slices
                .iter()
                .all(|slice| (slice.as_ptr().addr() | slice.len()) % PAGE == 0)
        );
        let written = slices
            .iter()
            .flat_map(|slice| slice.iter())
            .skip(HEADER)
            .take(gather.bytes);
        assert!(written.eq(gather.parts.iter().flat_map(|part| part.iter())));
        assert_eq!(buffer.len(), 2 * PAGE);
    }
}
