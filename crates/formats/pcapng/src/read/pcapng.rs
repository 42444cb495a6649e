//! pcapng (draft-ietf-opsawg-pcapng).

use byteorder::{BigEndian, LittleEndian};
use pcap_file::pcapng::{PcapNgFormatError, RawBlock, RawBlockParseError};

use super::ParseError::{self, Damaged};
use super::{Packet, Parsed};
use crate::block::{self, ByteOrder, MAX_BLOCK, Options, option};
use crate::{Interface, TimestampResolution};

/// Most interfaces that one section may describe.
const MAX_INTERFACES: usize = 4096;
/// Bytes kept of a comment; an option may have 64 KiB.
const MAX_COMMENT_BYTES: usize = 4096;
/// Most comments of interface statistics that are kept.
pub(super) const MAX_STATISTICS: usize = 16;

/// What the blocks before a packet say.
pub(super) struct Context {
    /// Byte order of the current section.
    order: ByteOrder,
    /// Interfaces of the current section.
    interfaces: Vec<Interface>,
    /// Comments of interface statistics, the last ones.
    statistics: Vec<String>,
}

impl Context {
    pub(super) fn new() -> Self {
        Self {
            order: ByteOrder::Little,
            interfaces: Vec::new(),
            statistics: Vec::new(),
        }
    }

    pub(super) fn statistics_comments(&self) -> &[String] {
        &self.statistics
    }

    /// Parses the block at the start of `bytes`. Returns whether it holds a packet, which then overwrites `packet`.
    pub(super) fn block(&mut self, bytes: &[u8], packet: &mut Packet) -> Parsed<bool> {
        let order = self.order;
        let raw = match order {
            ByteOrder::Little => RawBlock::from_slice::<LittleEndian>(bytes),
            ByteOrder::Big => RawBlock::from_slice::<BigEndian>(bytes),
        };
        let (_, raw) = raw.map_err(parse_error)?;
        let (length, body) = (raw.initial_len as usize, &raw.body[..]);
        match raw.type_ {
            block::ENHANCED_PACKET => self.packet(order.u32(body, 0), body, packet)?,
            block::OBSOLETE_PACKET => self.packet(order.u16(body, 0).into(), body, packet)?,
            block::SIMPLE_PACKET => self.simple_packet(body, packet)?,
            other => return self.other_block(other, body).map(|()| (length, false)),
        }
        Ok((length, true))
    }

    #[cold]
    fn other_block(&mut self, block_type: u32, body: &[u8]) -> Result<(), ParseError> {
        match block_type {
            block::SECTION_HEADER => {
                let magic = body.first_chunk::<16>().map(|fields| &fields[..4]);
                let order = magic.and_then(ByteOrder::from_magic);
                self.order = order.ok_or(Damaged("a section header that is too short"))?;
                self.interfaces.clear();
            }
            block::INTERFACE_DESCRIPTION => {
                if body.len() < 8 || self.interfaces.len() == MAX_INTERFACES {
                    return Err(Damaged("it describes no interface that can be used"));
                }
                self.interfaces.push(interface(self.order, body));
            }
            block::INTERFACE_STATISTICS => {
                if self.statistics.len() == MAX_STATISTICS {
                    self.statistics.remove(0);
                }
                self.statistics.extend(comment(self.order, body, 12));
            }
            _ => {}
        }
        Ok(())
    }

    /// An enhanced or obsolete packet block: both have the same fields after the interface.
    #[inline(always)]
    fn packet(&self, interface: u32, body: &[u8], packet: &mut Packet) -> Result<(), ParseError> {
        let (order, interface) = (self.order, self.interface(interface)?);
        let captured = order.u32(body, 12);
        let data = packet_bytes(body, 20, captured)?;
        packet.replace(interface.link_type, order.u32(body, 16).max(captured), data);
        let ticks = u64::from(order.u32(body, 4)) << 32 | u64::from(order.u32(body, 8));
        packet.time_ns = interface.nanoseconds(ticks);
        let options = 20 + data.len().next_multiple_of(4);
        if options < body.len() {
            packet.comment = comment(order, body, options);
        }
        Ok(())
    }

    fn simple_packet(&self, body: &[u8], packet: &mut Packet) -> Result<(), ParseError> {
        let (interface, wire_length) = (self.interface(0)?, self.order.u32(body, 0));
        let data = packet_bytes(body, 4, interface.captured(wire_length))?;
        packet.replace(interface.link_type, wire_length, data);
        Ok(())
    }

    fn interface(&self, number: u32) -> Result<&Interface, ParseError> {
        let interface = usize::try_from(number).ok().and_then(|n| self.interfaces.get(n));
        interface.ok_or(Damaged("its interface is not described"))
    }
}

fn parse_error(error: RawBlockParseError) -> ParseError {
    /// `pcap-file` counts the bytes that a block needs without its type and its first length.
    const MAX_NEEDED: usize = MAX_BLOCK as usize - 8;
    match error {
        RawBlockParseError::IncompleteBuffer(..=MAX_NEEDED, _) => ParseError::Incomplete,
        RawBlockParseError::IncompleteBuffer(..) => Damaged("it is larger than 16 MiB"),
        RawBlockParseError::InvalidFormat(error) => Damaged(match error {
            PcapNgFormatError::InvalidMagicNumber(_) => "a section header without a byte order",
            PcapNgFormatError::BlockLengthMismatch(..) => "its two lengths differ",
            _ => "its length is no length of a block",
        }),
    }
}

/// The bytes of a packet that begins at `start` of the body. `captured` is its length in the file.
fn packet_bytes(body: &[u8], start: usize, captured: u32) -> Result<&[u8], ParseError> {
    let length = usize::try_from(captured).unwrap_or(usize::MAX);
    let data = body.get(start..start.saturating_add(length));
    data.ok_or(Damaged("its packet is longer than the block"))
}

/// An interface description without its name, of which this reader has no use. Malformed options are ignored.
fn interface(order: ByteOrder, body: &[u8]) -> Interface {
    let option = |code| Options::new(order, &body[8..]).find(code);
    let resolution = option(option::IF_TSRESOL).and_then(TimestampResolution::from_option);
    let offset_secs = option(option::IF_TSOFFSET).and_then(|value| order.i64(value));
    Interface {
        link_type: order.u16(body, 0),
        snaplen: order.u32(body, 4),
        name: None,
        resolution: resolution.unwrap_or_default(),
        filter: None,
        offset_secs: offset_secs.unwrap_or_default(),
    }
}

/// The comment among the options from `start` of the body on.
fn comment(order: ByteOrder, body: &[u8], start: usize) -> Option<String> {
    let options = Options::new(order, body.get(start..).unwrap_or_default());
    let value = options.find(option::COMMENT)?;
    let value = &value[..value.len().min(MAX_COMMENT_BYTES)];
    Some(String::from_utf8_lossy(value).into_owned())
}
