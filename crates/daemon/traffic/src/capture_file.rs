//! Reads packets from pcapng and pcap files of any byte order and timestamp resolution. Safe on untrusted files.
//!
//! This reader shares no code with `trawl-pcapng`, on purpose: it checks the files that Trawl's programs write, and a
//! shared bug would hide itself.

mod pcap;
mod pcapng;

use std::io::{self, Read};
use std::time::Duration;

/// Largest block or record that is read, in bytes.
pub const MAX_BLOCK: u32 = 16 << 20;

/// Why a file cannot be read further. Offsets are bytes from its start.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file has neither magic number.
    #[error("this is neither a pcapng nor a pcap file")]
    Unknown,
    /// The file ends inside a block or record.
    #[error("the file ends inside the block or record at byte {0}")]
    Truncated(u64),
    /// An invalid length.
    #[error("the block or record at byte {at} has the invalid length {length}")]
    Length {
        /// Where it begins.
        at: u64,
        /// The invalid length.
        length: u32,
    },
    /// Fields that contradict each other or the format.
    #[error("the block at byte {at} is invalid: {what}")]
    Invalid {
        /// Where it begins.
        at: u64,
        /// The problem.
        what: &'static str,
    },
    /// The error of the system.
    #[error("cannot read the file: {0}")]
    Io(#[from] io::Error),
}

/// One packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Packet<'a> {
    /// Which interface of its section it came in by; always 0 in pcap.
    pub interface: u32,
    /// `epb_queue`, when there.
    pub queue: Option<u32>,
    /// Nanoseconds since the epoch, when the block carries a stamp.
    pub stamp_ns: Option<u64>,
    /// Length on the wire.
    pub wire_length: u32,
    /// What is there of it.
    pub bytes: &'a [u8],
}

/// A pcap file of Ethernet frames that follow each other with this pause.
#[must_use]
pub fn pcap_of(frames: &[Vec<u8>], pause: Duration) -> Vec<u8> {
    const HEADER: [u32; 6] = [0xa1b2_c3d4, 0x0004_0002, 0, 0, 65_535, 1];
    let mut file = HEADER.map(u32::to_le_bytes).concat();
    for (frame, number) in frames.iter().zip(0..) {
        let (time, length) = (
            Duration::from_secs(1_800_000_000) + pause * number,
            frame.len() as u32,
        );
        file.extend(
            [time.as_secs() as u32, time.subsec_micros(), length, length]
                .map(u32::to_le_bytes)
                .concat(),
        );
        file.extend(frame);
    }
    file
}

/// The byte order of numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ByteOrder {
    Little,
    Big,
}

impl ByteOrder {
    /// `at + 2` must lie within `bytes`.
    fn u16(self, bytes: &[u8], at: usize) -> u16 {
        let two = [bytes[at], bytes[at + 1]];
        match self {
            Self::Little => u16::from_le_bytes(two),
            Self::Big => u16::from_be_bytes(two),
        }
    }

    /// `at + 4` must lie within `bytes`.
    fn u32(self, bytes: &[u8], at: usize) -> u32 {
        let four = [bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]];
        match self {
            Self::Little => u32::from_le_bytes(four),
            Self::Big => u32::from_be_bytes(four),
        }
    }
}

/// A reader that counts its bytes.
#[derive(Debug)]
pub(crate) struct ByteReader<R> {
    reader: R,
    /// Bytes read so far.
    at: u64,
}

impl<R: Read> ByteReader<R> {
    /// Fills the buffer; `false` when the file ends before its first byte. `start` is where the block began.
    fn fill(&mut self, buffer: &mut [u8], start: u64) -> Result<bool, FileError> {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.reader.read(&mut buffer[filled..]) {
                Ok(0) if filled == 0 => return Ok(false),
                Ok(0) => return Err(FileError::Truncated(start)),
                Ok(n) => filled += n,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.at += filled as u64;
        Ok(true)
    }

    /// As [`ByteReader::fill`], inside a block, where the file must not end.
    fn fill_all(&mut self, buffer: &mut [u8], start: u64) -> Result<(), FileError> {
        if buffer.is_empty() || self.fill(buffer, start)? {
            Ok(())
        } else {
            Err(FileError::Truncated(start))
        }
    }
}

#[derive(Debug)]
enum Format<R> {
    Pcapng(pcapng::Reader<R>),
    Pcap(pcap::Reader<R>),
}

/// Reads packets in file order.
#[derive(Debug)]
pub struct PacketReader<R>(Format<R>);

impl<R: Read> PacketReader<R> {
    /// Detects the format and reads the header.
    ///
    /// # Errors
    /// The file has neither format, or an invalid header.
    pub fn new(reader: R) -> Result<Self, FileError> {
        let mut source = ByteReader { reader, at: 0 };
        let mut magic = [0; 4];
        source.fill_all(&mut magic, 0).map_err(|error| match error {
            FileError::Truncated(_) => FileError::Unknown,
            other => other,
        })?;
        if magic == pcapng::MAGIC {
            return Ok(Self(Format::Pcapng(pcapng::Reader::new(source)?)));
        }
        Ok(Self(Format::Pcap(pcap::Reader::new(source, magic)?)))
    }

    /// The next packet; `None` at the end of the file.
    ///
    /// # Errors
    /// The file is invalid from here on; the packets before were whole.
    pub fn next_packet(&mut self) -> Result<Option<Packet<'_>>, FileError> {
        match &mut self.0 {
            Format::Pcapng(reader) => reader.next_packet(),
            Format::Pcap(reader) => reader.next_packet(),
        }
    }
}

#[cfg(test)]
mod tests;
