//! Returns the packets of pcapng (draft-ietf-opsawg-pcapng) and pcap (draft-ietf-opsawg-pcap) files one after the other.
//!
//! `pcap-file` splits a file into blocks or records. Its own readers refuse files that Wireshark reads, so the fields of a
//! pcapng block are read here (ADR 36). No length is trusted, and at most one block and one read are held.

mod pcap;
mod pcapng;
#[cfg(test)]
mod tests;

use std::io::{self, Read};
use std::ops::Range;

use crate::block::SECTION_HEADER;

/// Bytes that one read asks for. A `BufReader` whose buffer is no larger passes such a read on without a copy.
const READ_SIZE: usize = 64 << 10;

/// Why reading stopped. Offsets are bytes from the start of the file to the start of the block or record.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("cannot be read: {0}")]
    Io(#[from] io::Error),
    #[error("is neither a pcapng nor a pcap file")]
    UnknownFormat,
    #[error("is empty")]
    Empty,
    #[error("ends in the middle of a block that begins at byte {at}")]
    Incomplete { at: u64 },
    #[error("the block at byte {at} is damaged: {problem}")]
    Damaged { at: u64, problem: &'static str },
}

/// One packet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Packet {
    /// LINKTYPE value, which says with what header `data` begins; 1 is Ethernet.
    pub link_type: u16,
    /// Length on the wire, in bytes.
    pub wire_length: u32,
    /// The captured bytes.
    pub data: Vec<u8>,
    /// Time stamp in nanoseconds since the epoch; simple packets carry none.
    pub time_ns: Option<u64>,
    /// Comment of the packet.
    pub comment: Option<String>,
}

impl Packet {
    /// Whether it belongs to the context of an alert, and not to the alert's flow.
    #[must_use]
    pub fn is_context(&self) -> bool {
        self.comment.as_deref() == Some(crate::write::CONTEXT_COMMENT)
    }

    /// Replaces the packet with one that has neither a time nor a comment, and keeps its allocation.
    #[inline]
    fn replace(&mut self, link_type: u16, wire_length: u32, data: &[u8]) {
        (self.link_type, self.wire_length) = (link_type, wire_length);
        (self.time_ns, self.comment) = (None, None);
        self.data.clear();
        self.data.extend_from_slice(data);
    }
}

/// Reads the packets of a capture file.
pub struct PacketReader<R> {
    source: Source<R>,
    format: Format,
}

enum Format {
    Pcap(pcap::FileHeader),
    Pcapng(pcapng::Context),
}

impl<R: Read> PacketReader<R> {
    /// Recognises the format by the first bytes.
    pub fn open(reader: R) -> Result<Self, ReadError> {
        let mut source = Source {
            reader,
            buffer: Vec::new(),
            unparsed: 0..0,
            at: 0,
        };
        while source.unparsed.len() < 4 && source.read_more()? {}
        let magic: [u8; 4] = match source.bytes().first_chunk() {
            Some(magic) => *magic,
            None if source.unparsed.is_empty() => return Err(ReadError::Empty),
            None => return Err(ReadError::UnknownFormat),
        };
        let format = if magic == SECTION_HEADER.to_be_bytes() {
            let mut context = pcapng::Context::new();
            source.parse(|bytes| context.block(bytes, &mut Packet::default()))?;
            Format::Pcapng(context)
        } else {
            let header = source.parse(pcap::FileHeader::parse)?;
            Format::Pcap(header.ok_or(ReadError::Empty)?)
        };
        Ok(Self { source, format })
    }

    /// The next packet, or `None` after the last.
    pub fn next_packet(&mut self) -> Result<Option<Packet>, ReadError> {
        let mut packet = Packet::default();
        Ok(self.read_packet(&mut packet)?.then_some(packet))
    }

    /// Overwrites `packet` with the next one, which saves an allocation. Returns `false` after the last.
    #[inline]
    pub fn read_packet(&mut self, packet: &mut Packet) -> Result<bool, ReadError> {
        match &mut self.format {
            Format::Pcap(header) => Ok(self.source.parse(|bytes| header.record(bytes, packet))?.is_some()),
            Format::Pcapng(context) => {
                while let Some(is_packet) = self.source.parse(|bytes| context.block(bytes, packet))? {
                    if is_packet {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
        }
    }

    /// Offset of the first byte behind the last packet.
    pub fn position(&self) -> u64 {
        self.source.at
    }

    /// Comments of the interface statistics blocks read so far, the last 16.
    pub fn statistics_comments(&self) -> &[String] {
        match &self.format {
            Format::Pcap(_) => &[],
            Format::Pcapng(context) => context.statistics_comments(),
        }
    }
}

/// Why a parser has no value for the bytes that it was given.
enum ParseError {
    /// The block or record goes on behind these bytes.
    Incomplete,
    UnknownFormat,
    Damaged(&'static str),
}

/// The length of a block or record, and its content.
type Parsed<T> = Result<(usize, T), ParseError>;

/// The file, and the position in it.
struct Source<R> {
    reader: R,
    buffer: Vec<u8>,
    /// The part of the buffer that is read, but not yet parsed.
    unparsed: Range<usize>,
    /// Offset of the block or record that is parsed next.
    at: u64,
}

impl<R: Read> Source<R> {
    fn bytes(&self) -> &[u8] {
        &self.buffer[self.unparsed.clone()]
    }

    /// Parses the next block or record, or returns `None` at the end of the file.
    #[inline]
    fn parse<T>(&mut self, mut parser: impl FnMut(&[u8]) -> Parsed<T>) -> Result<Option<T>, ReadError> {
        let at = self.at;
        loop {
            match parser(self.bytes()) {
                Ok((length, value)) => {
                    self.unparsed.start += length;
                    self.at += length as u64;
                    return Ok(Some(value));
                }
                Err(ParseError::Incomplete) if self.read_more()? => {}
                Err(ParseError::Incomplete) if self.unparsed.is_empty() => return Ok(None),
                Err(ParseError::Incomplete) => return Err(ReadError::Incomplete { at }),
                Err(ParseError::UnknownFormat) => return Err(ReadError::UnknownFormat),
                Err(ParseError::Damaged(problem)) => return Err(ReadError::Damaged { at, problem }),
            }
        }
    }

    /// Reads once, and returns `false` at the end of the file. Memory grows with what the file holds, not with what it claims.
    #[cold]
    fn read_more(&mut self) -> io::Result<bool> {
        let kept = self.unparsed.len();
        if self.unparsed.start > 0 {
            self.buffer.copy_within(self.unparsed.clone(), 0);
            self.unparsed = 0..kept;
        }
        self.buffer.resize(self.buffer.len().max(kept + READ_SIZE), 0);
        loop {
            match self.reader.read(&mut self.buffer[kept..kept + READ_SIZE]) {
                Ok(count) => {
                    self.unparsed.end += count;
                    return Ok(count > 0);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }
}
