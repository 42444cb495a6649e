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

    /// Parses the block at the start of `bytes`, and returns the packet that it holds.
    pub(super) fn block(&mut self, bytes: &[u8]) -> Parsed<Option<Packet>> {
        let order = self.order;
        let raw = match order {
            ByteOrder::Little => RawBlock::from_slice::<LittleEndian>(bytes),
            ByteOrder::Big => RawBlock::from_slice::<BigEndian>(bytes),
        };
        let (_, raw) = raw.map_err(parse_error)?;
        let body = &raw.body[..];
        let packet = match raw.type_ {
            block::SECTION_HEADER => {
                let magic = body.first_chunk::<16>().map(|fields| &fields[..4]);
                let order = magic.and_then(ByteOrder::from_magic);
                self.order = order.ok_or(Damaged("a section header that is too short"))?;
                self.interfaces.clear();
                None
            }
            block::INTERFACE_DESCRIPTION => {
                if body.len() < 8 || self.interfaces.len() == MAX_INTERFACES {
                    return Err(Damaged("it describes no interface that can be used"));
                }
                self.interfaces.push(interface(order, body));
                None
            }
            block::INTERFACE_STATISTICS => {
                if self.statistics.len() == MAX_STATISTICS {
                    self.statistics.remove(0);
                }
                self.statistics.extend(comment(order, body, 12));
                None
            }
            block::ENHANCED_PACKET => Some(self.packet(order.u32(body, 0), body)?),
            block::OBSOLETE_PACKET => Some(self.packet(order.u16(body, 0).into(), body)?),
            block::SIMPLE_PACKET => Some(self.simple_packet(body)?),
            _ => None,
        };
        Ok((raw.initial_len as usize, packet))
    }

    /// An enhanced or obsolete packet block: both have the same fields after the interface.
    fn packet(&self, interface: u32, body: &[u8]) -> Result<Packet, ParseError> {
        let order = self.order;
        let interface = usize::try_from(interface)
            .ok()
            .and_then(|n| self.interfaces.get(n));
        let captured = order.u32(body, 12);
        let packet = packet(interface, body, 20, captured, order.u32(body, 16))?;
        let ticks = u64::from(order.u32(body, 4)) << 32 | u64::from(order.u32(body, 8));
        Ok(Packet {
            time_ns: interface.and_then(|interface| interface.nanoseconds(ticks)),
            comment: comment(order, body, 20 + packet.data.len().next_multiple_of(4)),
            ..packet
        })
    }

    fn simple_packet(&self, body: &[u8]) -> Result<Packet, ParseError> {
        let interface = self.interfaces.first();
        let wire_length = self.order.u32(body, 0);
        let captured = interface.map_or(0, |interface| interface.captured(wire_length));
        packet(interface, body, 4, captured, wire_length)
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

/// A packet whose bytes begin at `start` of the body. `captured` is its length in the file.
fn packet(
    interface: Option<&Interface>,
    body: &[u8],
    start: usize,
    captured: u32,
    wire_length: u32,
) -> Result<Packet, ParseError> {
    let interface = interface.ok_or(Damaged("its interface is not described"))?;
    let length = usize::try_from(captured).unwrap_or(usize::MAX);
    let data = body.get(start..start.saturating_add(length));
    let data = data.ok_or(Damaged("its packet is longer than the block"))?;
    Ok(Packet {
        link_type: interface.link_type,
        wire_length: wire_length.max(captured),
        data: data.to_vec(),
        time_ns: None,
        comment: None,
    })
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
