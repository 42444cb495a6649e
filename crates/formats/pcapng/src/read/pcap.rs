//! Classic pcap (draft-ietf-opsawg-pcap), and the modified pcap that FRITZ!Box routers write.

use byteorder::{BigEndian, LittleEndian};
use pcap_file::Endianness;
use pcap_file::pcap::{PcapHeader, PcapParseError, PcapTsResolution, RawPcapPacket};

use super::{Packet, ParseError, Parsed};
use crate::block::MAX_BLOCK;

const FILE_HEADER_BYTES: usize = 24;
const RECORD_HEADER_BYTES: usize = 16;
/// Modified pcap has interface, protocol and packet type between the header of a record and its packet.
const MODIFIED_EXTRA_BYTES: usize = 8;

/// What the file header says about all packets.
pub(super) struct FileHeader {
    header: PcapHeader,
    /// Offset of the packet in a record.
    packet_start: usize,
}

impl FileHeader {
    /// Parses the start of a file, which has at least four bytes.
    pub(super) fn parse(bytes: &[u8]) -> Parsed<Self> {
        // Zeros stand in for missing bytes, so that a short file of another format is not called incomplete.
        let mut head = [0; FILE_HEADER_BYTES];
        let present = bytes.len().min(FILE_HEADER_BYTES);
        head[..present].copy_from_slice(&bytes[..present]);
        // `pcap-file` lacks the magic number of modified pcap, whose file header is otherwise the usual one.
        let (magic, extra_bytes) = match [head[0], head[1], head[2], head[3]] {
            [0xA1, 0xB2, 0xCD, 0x34] => ([0xA1, 0xB2, 0xC3, 0xD4], MODIFIED_EXTRA_BYTES),
            [0x34, 0xCD, 0xB2, 0xA1] => ([0xD4, 0xC3, 0xB2, 0xA1], MODIFIED_EXTRA_BYTES),
            magic => (magic, 0),
        };
        head[..4].copy_from_slice(&magic);
        let (_, header) = PcapHeader::from_slice(&head).map_err(|_| ParseError::UnknownFormat)?;
        if present < FILE_HEADER_BYTES {
            return Err(ParseError::Incomplete);
        }
        let packet_start = RECORD_HEADER_BYTES + extra_bytes;
        Ok((FILE_HEADER_BYTES, Self { header, packet_start }))
    }

    /// Parses the record at the start of `bytes` into `packet`, which may be longer than the file's snaplen.
    pub(super) fn record(&self, bytes: &[u8], packet: &mut Packet) -> Parsed<()> {
        let record = match self.header.endianness {
            Endianness::Little => RawPcapPacket::from_slice::<LittleEndian>(bytes),
            Endianness::Big => RawPcapPacket::from_slice::<BigEndian>(bytes),
        };
        let (_, record) = record.map_err(|error| match error {
            PcapParseError::IncompleteBuffer(captured, _) if captured <= MAX_BLOCK as usize => {
                ParseError::Incomplete
            }
            _ => ParseError::Damaged("its length is larger than any packet"),
        })?;
        let end = self.packet_start + record.data.len();
        let data = bytes.get(self.packet_start..end).ok_or(ParseError::Incomplete)?;
        let tick_ns = match self.header.ts_resolution {
            PcapTsResolution::MicroSecond => 1000,
            PcapTsResolution::NanoSecond => 1,
        };
        // The upper half says whether frames end in a frame check sequence.
        let link_type = u32::from(self.header.datalink) as u16;
        packet.replace(link_type, record.orig_len.max(record.incl_len), data);
        packet.time_ns = Some(u64::from(record.ts_sec) * 1_000_000_000 + u64::from(record.ts_frac) * tick_ns);
        Ok((end, ()))
    }
}
