//! The packets of a block, as parts of the memory in which they wait.

use std::ops::{Deref, Range};

use crate::encryption::timed;
use crate::envelope::HEADER;
use crate::pages::{PAGE, Pages};
use crate::record::SectionHeader;
use crate::run::SharedBytes;

pub(crate) enum Part<'a> {
    Shared(SharedBytes, Range<usize>),
    Borrowed(&'a [u8]),
    Header([u8; SectionHeader::BYTES]),
}

impl Deref for Part<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Shared(memory, range) => &(**memory).as_ref()[range.clone()],
            Self::Borrowed(bytes) => bytes,
            Self::Header(bytes) => bytes,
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
        let length: usize = parts.iter().map(|part| part.len()).sum();
        if length == 0 {
            return;
        }
        let header = SectionHeader {
            queue,
            padding: 0,
            length: length as u32,
        };
        self.parts.push(Part::Header(header.to_bytes()));
        self.parts.extend(parts);
        self.bytes += SectionHeader::BYTES + length;
    }

    /// Copies it into a buffer, behind the room for the envelope's header. Without packets, the buffer is left empty.
    pub fn copy_to(self, buffer: &mut Pages) {
        buffer.resize(if self.bytes == 0 { 0 } else { HEADER });
        timed(|| self.parts.into_iter().for_each(|part| buffer.extend(&part)));
    }

    /// The room that its envelope takes in the file. An empty one is not written.
    pub fn padded_length(&self) -> u64 {
        match self.bytes {
            0 => 0,
            bytes => (HEADER + bytes).next_multiple_of(PAGE) as u64,
        }
    }
}
