//! Blocks of a capture file, little-endian with nanosecond timestamps.
//!
//! A file is [`header`], packets, [`interface_statistics`]. The bytes of a packet go between [`packet_head`] and
//! [`packet_tail`], so that a writer may leave them where they were received.

use std::net::IpAddr;

use crate::block::{
    BYTE_ORDER_MAGIC, ENHANCED_PACKET, INTERFACE_DESCRIPTION, INTERFACE_STATISTICS, LINKTYPE_ETHERNET,
    NAME_RESOLUTION, SECTION_HEADER, option,
};

/// `if_tsresol` of nanoseconds.
const NANOSECONDS: u8 = 9;
/// Bytes of an enhanced packet block without its padded data and options.
const PACKET_OVERHEAD: usize = 32;
/// Bytes of `epb_queue` and the end of the options.
const QUEUE_OPTIONS: usize = 12;
const FILLER_COMMENT: &str = "trawl: this capture was not finished";
/// Bytes of a [`filler`] without its comment.
const FILLER_OVERHEAD: usize = 24;
/// Length of the shortest [`filler`].
pub const MIN_FILLER: usize = FILLER_OVERHEAD + FILLER_COMMENT.len();

/// Contents of the section header and the interface description.
#[derive(Clone, Debug, Default)]
pub struct FileHeader<'a> {
    /// Program and version.
    pub application: &'a str,
    /// Operating system and its version.
    pub os: &'a str,
    /// Comments of the section: requester, reason.
    pub comments: &'a [String],
    /// Interface name.
    pub interface: &'a str,
    /// Bits per second, when known.
    pub speed: Option<u64>,
    /// The filter as it was requested.
    pub filter: &'a str,
    /// Bytes kept of each packet; 0 is no limit.
    pub snaplen: u32,
}

/// Contents of the interface statistics block at the end of a file.
#[derive(Clone, Copy, Debug, Default)]
pub struct InterfaceStatistics<'a> {
    /// The loss balance as text, with the counters that have no option of their own.
    pub comment: &'a str,
    /// Start of the capture, nanoseconds since the epoch.
    pub start_ns: u64,
    /// End of the capture.
    pub end_ns: u64,
    /// Frames that reached the interface, as far as known.
    pub received: u64,
    /// Frames that the filter accepted.
    pub accepted: u64,
    /// Packets in the file.
    pub delivered: u64,
    /// Frames that the interface dropped, when measured.
    pub interface_dropped: Option<u64>,
    /// Frames that the receive ring dropped, when measured.
    pub os_dropped: Option<u64>,
}

/// A block under construction.
struct Block {
    bytes: Vec<u8>,
}

impl Block {
    fn new(kind: u32) -> Self {
        let mut bytes = kind.to_le_bytes().to_vec();
        bytes.extend([0; 4]);
        Self { bytes }
    }

    fn put(mut self, bytes: &[u8]) -> Self {
        self.bytes.extend(bytes);
        self
    }

    fn option(mut self, code: u16, value: &[u8]) -> Self {
        let value = &value[..value.len().min(usize::from(u16::MAX))];
        self.bytes.extend(code.to_le_bytes());
        self.bytes.extend((value.len() as u16).to_le_bytes());
        self.bytes.extend(value);
        self.bytes.resize(self.bytes.len().next_multiple_of(4), 0);
        self
    }

    fn text(self, code: u16, text: &str) -> Self {
        if text.is_empty() {
            self
        } else {
            self.option(code, text.as_bytes())
        }
    }

    fn number(self, code: u16, number: Option<u64>) -> Self {
        match number {
            Some(n) => self.option(code, &n.to_le_bytes()),
            None => self,
        }
    }

    fn time(self, code: u16, ns: u64) -> Self {
        let value = [((ns >> 32) as u32).to_le_bytes(), (ns as u32).to_le_bytes()].concat();
        self.option(code, &value)
    }

    fn finish(self) -> Vec<u8> {
        let mut bytes = self.option(option::END, &[]).bytes;
        let length = (bytes.len() as u32 + 4).to_le_bytes();
        bytes[4..8].copy_from_slice(&length);
        bytes.extend(length);
        bytes
    }
}

/// Section header block and interface description block.
#[must_use]
pub fn header(header: &FileHeader<'_>) -> Vec<u8> {
    let mut section = Block::new(SECTION_HEADER)
        .put(&BYTE_ORDER_MAGIC.to_le_bytes())
        .put(&1u16.to_le_bytes())
        .put(&0u16.to_le_bytes())
        .put(&u64::MAX.to_le_bytes());
    for comment in header.comments {
        section = section.text(option::COMMENT, comment);
    }
    let section = section
        .text(option::SHB_OS, header.os)
        .text(option::SHB_USERAPPL, header.application);
    let mut interface = Block::new(INTERFACE_DESCRIPTION)
        .put(&LINKTYPE_ETHERNET.to_le_bytes())
        .put(&[0; 2])
        .put(&header.snaplen.to_le_bytes())
        .text(option::IF_NAME, header.interface)
        .number(option::IF_SPEED, header.speed)
        .option(option::IF_TSRESOL, &[NANOSECONDS]);
    if !header.filter.is_empty() {
        interface = interface.option(option::IF_FILTER, &[b"\0", header.filter.as_bytes()].concat());
    }
    let interface = interface.text(option::IF_OS, header.os);
    [section.finish(), interface.finish()].concat()
}

/// Length of the enhanced packet block for a packet with this captured length.
#[must_use]
#[inline]
pub fn packet_length(captured: usize, queue: Option<u32>) -> usize {
    let options = if queue.is_some() { QUEUE_OPTIONS } else { 0 };
    PACKET_OVERHEAD + captured.next_multiple_of(4) + options
}

/// Appends the part of an enhanced packet block before the packet bytes.
#[inline]
pub fn packet_head(
    out: &mut Vec<u8>,
    timestamp_ns: u64,
    captured: usize,
    wire_length: u32,
    queue: Option<u32>,
) {
    let length = packet_length(captured, queue) as u32;
    let mut head = [0u8; PACKET_OVERHEAD - 4];
    head[0..4].copy_from_slice(&ENHANCED_PACKET.to_le_bytes());
    head[4..8].copy_from_slice(&length.to_le_bytes());
    head[12..16].copy_from_slice(&((timestamp_ns >> 32) as u32).to_le_bytes());
    head[16..20].copy_from_slice(&(timestamp_ns as u32).to_le_bytes());
    head[20..24].copy_from_slice(&(captured as u32).to_le_bytes());
    head[24..28].copy_from_slice(&wire_length.to_le_bytes());
    out.extend_from_slice(&head);
}

/// Appends the part of an enhanced packet block after the packet bytes: padding, `epb_queue`, block length.
#[inline]
pub fn packet_tail(out: &mut Vec<u8>, captured: usize, queue: Option<u32>) {
    let padding = captured.next_multiple_of(4) - captured;
    out.extend_from_slice(&[0; 3][..padding]);
    if let Some(queue) = queue {
        let mut options = [0u8; QUEUE_OPTIONS];
        options[0..2].copy_from_slice(&option::EPB_QUEUE.to_le_bytes());
        options[2..4].copy_from_slice(&4u16.to_le_bytes());
        options[4..8].copy_from_slice(&queue.to_le_bytes());
        out.extend_from_slice(&options);
    }
    out.extend_from_slice(&(packet_length(captured, queue) as u32).to_le_bytes());
}

/// Marks the packets of an alert's context, so that readers can tell them from those of its flow.
pub const CONTEXT_COMMENT: &str = "context";
/// What that comment adds to a packet's block.
pub const CONTEXT_COMMENT_BYTES: usize = 16;

/// An enhanced packet block with [`CONTEXT_COMMENT`].
#[must_use]
pub fn context_packet(timestamp_ns: u64, frame: &[u8], wire_length: u32) -> Vec<u8> {
    let mut head = Vec::new();
    packet_head(&mut head, timestamp_ns, frame.len(), wire_length, None);
    Block::new(ENHANCED_PACKET)
        .put(&head[8..])
        .put(frame)
        .put(&[0; 3][..frame.len().next_multiple_of(4) - frame.len()])
        .text(option::COMMENT, CONTEXT_COMMENT)
        .finish()
}

/// A block that [`packet_head`] and [`packet_tail`] have written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WrittenPacket {
    /// Of the block, in bytes.
    pub length: usize,
    /// Nanoseconds since the epoch.
    pub timestamp_ns: u64,
    /// Whether it has fewer bytes than were on the wire.
    pub is_truncated: bool,
}

impl WrittenPacket {
    /// Each of consecutive blocks.
    pub fn each(mut blocks: &[u8]) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || {
            let word = |index: usize| Some(u32::from_le_bytes(*blocks.get(4 * index..)?.first_chunk()?));
            let packet = Self {
                length: word(1)? as usize,
                timestamp_ns: u64::from(word(3)?) << 32 | u64::from(word(4)?),
                is_truncated: word(5)? < word(6)?,
            };
            blocks = blocks.get(packet.length.max(PACKET_OVERHEAD)..)?;
            Some(packet)
        })
    }
}

/// A block of this length that readers pass over: a name resolution block without names. The length is a multiple of 4, from
/// [`MIN_FILLER`] to 64 KiB.
#[must_use]
pub fn filler(length: usize) -> Vec<u8> {
    const END_OF_NAMES: [u8; 4] = [0; 4];
    let mut comment = FILLER_COMMENT.as_bytes().to_vec();
    comment.resize(length - FILLER_OVERHEAD, b' ');
    Block::new(NAME_RESOLUTION)
        .put(&END_OF_NAMES)
        .option(option::COMMENT, &comment)
        .finish()
}

/// A name resolution block with the first names that fit into `max_bytes`, and their number. Empty without a name.
#[must_use]
pub fn name_resolution(names: &[(IpAddr, String)], max_bytes: usize) -> (Vec<u8>, usize) {
    const IPV4_RECORD: u16 = 1;
    const IPV6_RECORD: u16 = 2;
    /// The header of a record, the end of the records, and the trailing length.
    const OVERHEAD: usize = 12;
    /// Far below what the checker and Wireshark accept.
    const MAX_BYTES: usize = 1 << 20;
    let (mut block, mut count) = (Block::new(NAME_RESOLUTION), 0);
    for (address, name) in names {
        let (kind, mut record) = match address {
            IpAddr::V4(address) => (IPV4_RECORD, address.octets().to_vec()),
            IpAddr::V6(address) => (IPV6_RECORD, address.octets().to_vec()),
        };
        record.extend(name.bytes().chain([0]));
        if block.bytes.len() + record.len().next_multiple_of(4) + OVERHEAD > max_bytes.min(MAX_BYTES) {
            break;
        }
        // Records and their end have the layout of options.
        (block, count) = (block.option(kind, &record), count + 1);
    }
    (if count == 0 { Vec::new() } else { block.finish() }, count)
}

/// The length of the [`filler`] with which these bytes end; 0 when they end otherwise.
#[must_use]
pub fn filler_at_end(bytes: &[u8]) -> usize {
    let length = bytes
        .last_chunk()
        .map_or(0, |word| u32::from_le_bytes(*word) as usize);
    let is_filler = (MIN_FILLER..=bytes.len()).contains(&length) && bytes.ends_with(&filler(length));
    if is_filler { length } else { 0 }
}

/// Interface statistics block. Its length depends only on the comment's length and on which losses were measured.
#[must_use]
pub fn interface_statistics(s: &InterfaceStatistics<'_>) -> Vec<u8> {
    Block::new(INTERFACE_STATISTICS)
        .put(&0u32.to_le_bytes())
        .put(&((s.end_ns >> 32) as u32).to_le_bytes())
        .put(&(s.end_ns as u32).to_le_bytes())
        .text(option::COMMENT, s.comment)
        .time(option::ISB_STARTTIME, s.start_ns)
        .time(option::ISB_ENDTIME, s.end_ns)
        .number(option::ISB_IFRECV, Some(s.received))
        .number(option::ISB_IFDROP, s.interface_dropped)
        .number(option::ISB_FILTERACCEPT, Some(s.accepted))
        .number(option::ISB_OSDROP, s.os_dropped)
        .number(option::ISB_USRDELIV, Some(s.delivered))
        .finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write_packet(out: &mut Vec<u8>, bytes: &[u8], queue: Option<u32>) {
        packet_head(out, 1_700_000_000_123_456_789, bytes.len(), 1500, queue);
        out.extend_from_slice(bytes);
        packet_tail(out, bytes.len(), queue);
    }

    #[test]
    fn blocks_are_aligned_and_repeat_their_length() {
        let mut file = header(&FileHeader {
            application: "trawl",
            os: "Linux",
            comments: &["why".into()],
            interface: "eth1",
            speed: Some(10_000_000_000),
            filter: "tcp",
            snaplen: 0,
        });
        write_packet(&mut file, b"12345", Some(3));
        file.extend(interface_statistics(&InterfaceStatistics::default()));
        let mut rest = &file[..];
        let mut kinds = Vec::new();
        while !rest.is_empty() {
            let length = u32::from_le_bytes(rest[4..8].try_into().unwrap()) as usize;
            assert_eq!(length % 4, 0);
            assert_eq!(rest[length - 4..length], rest[4..8]);
            kinds.push(u32::from_le_bytes(rest[..4].try_into().unwrap()));
            rest = &rest[length..];
        }
        assert_eq!(
            kinds,
            [
                SECTION_HEADER,
                INTERFACE_DESCRIPTION,
                ENHANCED_PACKET,
                INTERFACE_STATISTICS
            ]
        );
    }

    #[test]
    fn fillers_have_their_length_and_leave_a_file_whole() {
        for length in (MIN_FILLER..8200).step_by(4) {
            let mut file = header(&FileHeader::default());
            write_packet(&mut file, b"frame", None);
            let before = file.len();
            file.extend(filler(length));
            assert_eq!(file.len() - before, length);
            assert_eq!(
                (filler_at_end(&file), filler_at_end(&file[..before])),
                (length, 0)
            );
            let mut checker = crate::check::Checker::new();
            checker.push(&file).unwrap();
            assert_eq!(checker.finish().unwrap().packets, 1);
        }
    }

    #[test]
    fn packet_length_equals_the_written_length() {
        for (captured, queue) in (0..70).flat_map(|captured| [(captured, None), (captured, Some(1))]) {
            let mut out = Vec::new();
            write_packet(&mut out, &vec![7; captured], queue);
            assert_eq!(out.len(), packet_length(captured, queue));
        }
    }
}
