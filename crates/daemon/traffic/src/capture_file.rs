//! Reads the packets of pcapng and pcap files with the readers of `pcap-file`.
//!
//! `trawl-pcapng` is not used, on purpose: this reader checks the files that Trawl's programs write, and a shared bug would
//! hide itself.

use std::error::Error;
use std::io::{self, Chain, Cursor, Read};
use std::time::Duration;

use pcap_file::Endianness;
use pcap_file::pcap::{
    PcapPacket, PcapReadError, PcapReader, PcapTsResolution, PcapValidationError, PcapWriter,
};
use pcap_file::pcapng::blocks::SECTION_HEADER_BLOCK;
use pcap_file::pcapng::blocks::enhanced_packet::EnhancedPacketOption;
use pcap_file::pcapng::blocks::opt_common::CommonOption;
use pcap_file::pcapng::{Block, PcapNgReadError, PcapNgReader};

const EPB_QUEUE: u16 = 6;

/// Why a file cannot be read further.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file has neither magic number.
    #[error("this is neither a pcapng nor a pcap file")]
    Unknown,
    /// The file ends inside a block or record, or that has a length of more than 8 MB.
    #[error("the file ends inside a block or record, or has one of more than 8 MB")]
    Truncated,
    /// Fields that contradict each other or the format.
    #[error("the file is invalid: {0}")]
    Invalid(String),
    /// The error of the system.
    #[error("cannot read the file: {0}")]
    Io(io::Error),
}

impl FileError {
    /// With every cause, because the outer errors of `pcap-file` name only the step.
    fn invalid(error: &dyn Error) -> Self {
        let causes = std::iter::successors(Some(error), |&error| error.source());
        Self::Invalid(causes.map(ToString::to_string).collect::<Vec<_>>().join(": "))
    }
}

impl From<io::Error> for FileError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::Truncated,
            _ => Self::Io(error),
        }
    }
}

impl From<PcapNgReadError> for FileError {
    fn from(error: PcapNgReadError) -> Self {
        match error {
            PcapNgReadError::Io(error) => error.into(),
            other => Self::invalid(&other),
        }
    }
}

impl From<PcapReadError> for FileError {
    fn from(error: PcapReadError) -> Self {
        match error {
            PcapReadError::Io(error) => error.into(),
            PcapReadError::Validation(PcapValidationError::InvalidMagicNumber(_)) => Self::Unknown,
            other => Self::invalid(&other),
        }
    }
}

/// One packet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Packet<'a> {
    /// Which interface of its section it came in by; always 0 in pcap.
    pub interface: u32,
    /// `epb_queue`, when there.
    pub queue: Option<u32>,
    /// Nanoseconds since the epoch, when the block carries a stamp before the year 2554.
    pub stamp_ns: Option<u64>,
    /// Length on the wire.
    pub wire_length: u32,
    /// What is there of it.
    pub bytes: &'a [u8],
}

/// A pcap file of Ethernet frames that follow each other with this pause.
///
/// # Panics
/// A frame has more than 65,535 bytes.
#[must_use]
pub fn pcap_of(frames: &[Vec<u8>], pause: Duration) -> Vec<u8> {
    let mut writer = PcapWriter::new(Vec::new()).expect("memory can be written");
    for (frame, number) in frames.iter().zip(0..) {
        let time = Duration::from_secs(1_800_000_000) + pause * number;
        let packet = PcapPacket::new(time, frame.len() as u32, frame).expect("the time is before 2106");
        writer.write_packet(&packet).expect("the frame fits the snaplen");
    }
    writer.into_inner()
}

/// The magic number that was read to choose the format, and the rest of the file.
type Rejoined<R> = Chain<Cursor<[u8; 4]>, R>;

#[derive(Debug)]
enum Format<R: Read> {
    Pcapng(PcapNgReader<Rejoined<R>>),
    Pcap(PcapReader<Rejoined<R>>),
}

/// Reads packets in file order.
#[derive(Debug)]
pub struct PacketReader<R: Read> {
    format: Format<R>,
    /// The bytes of the last packet. A loop that skips other blocks cannot lend them from the reader of `pcap-file`.
    bytes: Vec<u8>,
}

impl<R: Read> PacketReader<R> {
    /// Detects the format and reads the header.
    ///
    /// # Errors
    /// The file has neither format, or an invalid header.
    pub fn new(mut reader: R) -> Result<Self, FileError> {
        let mut magic = [0; 4];
        reader
            .read_exact(&mut magic)
            .map_err(|error| match error.into() {
                FileError::Truncated => FileError::Unknown,
                other => other,
            })?;
        let file = Cursor::new(magic).chain(reader);
        let format = if magic == SECTION_HEADER_BLOCK.to_be_bytes() {
            Format::Pcapng(PcapNgReader::new(file)?)
        } else {
            Format::Pcap(PcapReader::new(file)?)
        };
        Ok(Self {
            format,
            bytes: Vec::new(),
        })
    }

    /// The next packet; `None` at the end of the file.
    ///
    /// # Errors
    /// The file is invalid from here on; the packets before were whole.
    pub fn next_packet(&mut self) -> Result<Option<Packet<'_>>, FileError> {
        let bytes = &mut self.bytes;
        let packet = match &mut self.format {
            Format::Pcapng(reader) => next_of_pcapng(reader, bytes)?,
            Format::Pcap(reader) => next_of_pcap(reader, bytes)?,
        };
        Ok(packet.map(|packet| Packet { bytes, ..packet }))
    }
}

/// Returns the next packet without its bytes, which replace those of `bytes`.
fn next_of_pcapng(
    reader: &mut PcapNgReader<impl Read>,
    bytes: &mut Vec<u8>,
) -> Result<Option<Packet<'static>>, FileError> {
    while let Some((block, state)) = reader.next_block().transpose()? {
        return Ok(Some(match block {
            Block::EnhancedPacket(p) => Packet {
                queue: queue(&p.options, state.endianness()),
                ..split_off_bytes(p.interface_id, Some(p.timestamp), p.original_len, &p.data, bytes)
            },
            Block::Packet(p) => split_off_bytes(
                p.interface_id.into(),
                Some(p.timestamp),
                p.original_len,
                &p.data,
                bytes,
            ),
            Block::SimplePacket(p) => split_off_bytes(0, None, p.original_len, &p.data, bytes),
            _ => continue,
        }));
    }
    Ok(None)
}

/// As [`next_of_pcapng`]. Records are read raw, because some programs write packets beyond their file's snaplen.
fn next_of_pcap(
    reader: &mut PcapReader<impl Read>,
    bytes: &mut Vec<u8>,
) -> Result<Option<Packet<'static>>, FileError> {
    let tick = match reader.header().ts_resolution {
        PcapTsResolution::MicroSecond => Duration::from_micros(1),
        PcapTsResolution::NanoSecond => Duration::from_nanos(1),
    };
    Ok(reader.next_raw_packet().transpose()?.map(|record| {
        let time = Duration::from_secs(record.ts_sec.into()) + tick * record.ts_frac;
        split_off_bytes(0, Some(time), record.orig_len, &record.data, bytes)
    }))
}

/// Copies `data` to `bytes`, and returns the other fields as a packet.
fn split_off_bytes(
    interface: u32,
    time: Option<Duration>,
    wire_length: u32,
    data: &[u8],
    bytes: &mut Vec<u8>,
) -> Packet<'static> {
    data.clone_into(bytes);
    Packet {
        interface,
        stamp_ns: time.and_then(|time| time.as_nanos().try_into().ok()),
        wire_length,
        ..Packet::default()
    }
}

fn queue(options: &[EnhancedPacketOption<'_>], order: Endianness) -> Option<u32> {
    let value = options.iter().find_map(|option| match option {
        EnhancedPacketOption::Common(CommonOption::Unknown(option)) if option.code == EPB_QUEUE => {
            option.value[..].try_into().ok()
        }
        _ => None,
    })?;
    Some(match order {
        Endianness::Little => u32::from_le_bytes(value),
        Endianness::Big => u32::from_be_bytes(value),
    })
}

#[cfg(test)]
mod tests;
