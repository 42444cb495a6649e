//! pcapng (draft-ietf-opsawg-pcapng).

use std::io::Read;

use super::{Packet, ReadError, Source};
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
    /// Interfaces of the current section.
    interfaces: Vec<Interface>,
    /// Comments of interface statistics, the last ones.
    statistics: Vec<String>,
}

impl Context {
    /// Reads the first section header after its first 12 bytes.
    pub(super) fn read(source: &mut Source<impl Read>, head: &[u8; 12]) -> Result<Self, ReadError> {
        let mut context = Self {
            interfaces: Vec::new(),
            statistics: Vec::new(),
        };
        context.block(source, head)?;
        Ok(context)
    }

    pub(super) fn statistics_comments(&self) -> &[String] {
        &self.statistics
    }

    pub(super) fn next_packet(
        &mut self,
        source: &mut Source<impl Read>,
    ) -> Result<Option<Packet>, ReadError> {
        while let Some(head) = source.head()? {
            let packet = self.block(source, &head)?;
            if packet.is_some() {
                return Ok(packet);
            }
        }
        Ok(None)
    }

    /// Reads a block after its first 12 bytes, and returns the packet that it holds.
    fn block(
        &mut self,
        source: &mut Source<impl Read>,
        head: &[u8; 12],
    ) -> Result<Option<Packet>, ReadError> {
        // The type of a section header is the same in both byte orders.
        let block_type = source.order.u32(head, 0);
        if block_type == block::SECTION_HEADER {
            self.begin_section(source, head)?;
        }
        let body = read_body(source, head)?;
        let order = source.order;
        let packet = match block_type {
            block::INTERFACE_DESCRIPTION => {
                if body.len() < 8 || self.interfaces.len() == MAX_INTERFACES {
                    return Err(source.damaged("it describes no interface that can be used"));
                }
                self.interfaces.push(interface(order, &body));
                None
            }
            block::INTERFACE_STATISTICS => {
                if self.statistics.len() == MAX_STATISTICS {
                    self.statistics.remove(0);
                }
                self.statistics.extend(comment(order, &body, 12));
                None
            }
            block::ENHANCED_PACKET => Some(self.packet(source, order.u32(&body, 0), &body)?),
            block::OBSOLETE_PACKET => Some(self.packet(source, order.u16(&body, 0).into(), &body)?),
            block::SIMPLE_PACKET => Some(self.simple_packet(source, &body)?),
            _ => None,
        };
        source.at += 12 + body.len() as u64;
        Ok(packet)
    }

    /// Each section has a byte order and interfaces of its own.
    fn begin_section(&mut self, source: &mut Source<impl Read>, head: &[u8; 12]) -> Result<(), ReadError> {
        let order = ByteOrder::from_magic(&head[8..]);
        source.order = order.ok_or_else(|| source.damaged("a section header without a byte order"))?;
        self.interfaces.clear();
        if source.order.u32(head, 4) < 28 {
            return Err(source.damaged("a section header that is too short"));
        }
        Ok(())
    }

    /// An enhanced or obsolete packet block: both have the same fields after the interface.
    fn packet(&self, source: &Source<impl Read>, interface: u32, body: &[u8]) -> Result<Packet, ReadError> {
        let order = source.order;
        let interface = usize::try_from(interface)
            .ok()
            .and_then(|n| self.interfaces.get(n));
        let captured = order.u32(body, 12);
        let packet = packet(source, interface, body, 20, captured, order.u32(body, 16))?;
        let ticks = u64::from(order.u32(body, 4)) << 32 | u64::from(order.u32(body, 8));
        Ok(Packet {
            time_ns: interface.and_then(|interface| interface.nanoseconds(ticks)),
            comment: comment(order, body, 20 + packet.data.len().next_multiple_of(4)),
            ..packet
        })
    }

    fn simple_packet(&self, source: &Source<impl Read>, body: &[u8]) -> Result<Packet, ReadError> {
        let interface = self.interfaces.first();
        let wire_length = source.order.u32(body, 0);
        let captured = interface.map_or(0, |interface| interface.captured(wire_length));
        packet(source, interface, body, 4, captured, wire_length)
    }
}

/// The rest of a block without its two lengths, which are compared.
fn read_body(source: &mut Source<impl Read>, head: &[u8; 12]) -> Result<Vec<u8>, ReadError> {
    let length = source.order.u32(head, 4);
    if length < 12 || !length.is_multiple_of(4) {
        return Err(source.damaged("its length is no length of a block"));
    }
    if length > MAX_BLOCK {
        return Err(source.damaged("it is larger than 16 MiB"));
    }
    let mut body = source.append(length - 12, head[8..].to_vec())?;
    let trailer = body.split_off(body.len() - 4);
    if source.order.u32(&trailer, 0) != length {
        return Err(source.damaged("its two lengths differ"));
    }
    Ok(body)
}

/// A packet whose bytes begin at `start` of the body. `captured` is its length in the file.
fn packet(
    source: &Source<impl Read>,
    interface: Option<&Interface>,
    body: &[u8],
    start: usize,
    captured: u32,
    wire_length: u32,
) -> Result<Packet, ReadError> {
    let interface = interface.ok_or_else(|| source.damaged("its interface is not described"))?;
    let length = usize::try_from(captured).unwrap_or(usize::MAX);
    let data = body.get(start..start.saturating_add(length));
    let data = data.ok_or_else(|| source.damaged("its packet is longer than the block"))?;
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
