//! Returns the packets of pcapng (draft-ietf-opsawg-pcapng) and pcap (draft-ietf-opsawg-pcap) files one after the other.
//!
//! No length is trusted, and at most one block is held.

mod pcap;
mod pcapng;
#[cfg(test)]
mod tests;

use std::io::{self, Read};

use crate::block::{ByteOrder, SECTION_HEADER};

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
#[derive(Clone, Debug, PartialEq, Eq)]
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
            order: ByteOrder::Little,
            at: 0,
        };
        let mut head = [0; 12];
        let got = source.fill(&mut head)?;
        let magic: [u8; 4] = match head[..got].first_chunk() {
            Some(magic) => *magic,
            None if got == 0 => return Err(ReadError::Empty),
            None => return Err(ReadError::UnknownFormat),
        };
        let is_pcapng = magic == SECTION_HEADER.to_be_bytes();
        let pcap = pcap::recognise(magic);
        if !is_pcapng && pcap.is_none() {
            return Err(ReadError::UnknownFormat);
        }
        if got < head.len() {
            return Err(ReadError::Incomplete { at: 0 });
        }
        let format = match pcap {
            Some(variant) => Format::Pcap(pcap::FileHeader::read(&mut source, variant)?),
            None => Format::Pcapng(pcapng::Context::read(&mut source, &head)?),
        };
        Ok(Self { source, format })
    }

    /// The next packet, or `None` after the last.
    pub fn next_packet(&mut self) -> Result<Option<Packet>, ReadError> {
        match &mut self.format {
            Format::Pcap(header) => header.next_packet(&mut self.source),
            Format::Pcapng(context) => context.next_packet(&mut self.source),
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

/// The file, its byte order, and the position in it.
struct Source<R> {
    reader: R,
    order: ByteOrder,
    /// Offset of the block or record that is read next.
    at: u64,
}

impl<R: Read> Source<R> {
    /// Reads until the buffer is full or the file ends.
    fn fill(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut got = 0;
        while got < buffer.len() {
            match self.reader.read(&mut buffer[got..]) {
                Ok(0) => break,
                Ok(count) => got += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(got)
    }

    /// The head of the next block or record, or `None` at the end of the file.
    fn head<const N: usize>(&mut self) -> Result<Option<[u8; N]>, ReadError> {
        let mut head = [0; N];
        match self.fill(&mut head)? {
            0 => Ok(None),
            got if got == N => Ok(Some(head)),
            _ => Err(ReadError::Incomplete { at: self.at }),
        }
    }

    /// The next `length` bytes, appended to `bytes`. Memory grows with what the file holds, not with what it claims.
    fn append(&mut self, length: u32, mut bytes: Vec<u8>) -> Result<Vec<u8>, ReadError> {
        bytes.reserve(length.min(u16::MAX.into()) as usize);
        let got = (&mut self.reader)
            .take(u64::from(length))
            .read_to_end(&mut bytes)?;
        if got < length as usize {
            return Err(ReadError::Incomplete { at: self.at });
        }
        Ok(bytes)
    }

    fn damaged(&self, problem: &'static str) -> ReadError {
        ReadError::Damaged { at: self.at, problem }
    }
}
