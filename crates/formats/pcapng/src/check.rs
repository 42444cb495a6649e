//! Checks every block of a pcapng file that arrives in pieces, and counts its packets.
//!
//! No length is trusted: whatever the file claims, at most [`MAX_BUFFERED_BLOCK`] bytes are held. Packet bytes are passed
//! over unread.

mod error;
#[cfg(test)]
mod tests;

pub use error::CheckError;

use crate::Interface;
use crate::block::{self, ByteOrder, MAX_BLOCK, Options, option};
use crate::interface::text;

/// Largest section header or interface description that is accepted, in bytes: these are held whole.
pub const MAX_BUFFERED_BLOCK: u32 = 64 * 1024;
/// Most interface descriptions that one section may hold.
pub const MAX_INTERFACES: usize = 256;
/// Most section comments that a summary keeps. Further comments are not an error.
pub const MAX_COMMENTS: usize = 160;
/// It keeps no further comments once it has so many bytes of them.
const MAX_COMMENT_BYTES: usize = 1 << 20;

/// Contents of a file as far as it was checked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileSummary {
    /// Packets of enhanced, simple and (obsolete) packet blocks.
    pub packets: u64,
    /// Packets that hold fewer bytes than were on the wire.
    pub truncated_packets: u64,
    /// Bytes from the start of the file to the end of the last whole block: where to cut a broken file.
    pub whole_bytes: u64,
    /// Time stamp of the first packet in the file, nanoseconds since the epoch. Simple packets carry none.
    pub first_packet_ns: Option<u64>,
    /// Time stamp of the last packet in the file, nanoseconds since the epoch.
    pub last_packet_ns: Option<u64>,
    /// The time that the packets span, whatever their order.
    pub span_ns: Option<TimeSpan>,
    /// Sections in the file.
    pub sections: u32,
    /// Interfaces of the last section.
    pub interfaces: Vec<Interface>,
    /// `shb_userappl` of the first section that has one.
    pub application: Option<String>,
    /// Comments of section headers, in order, at most [`MAX_COMMENTS`].
    pub comments: Vec<String>,
}

/// The smallest and the largest timestamp of a file, in nanoseconds since the epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeSpan {
    pub earliest: u64,
    pub latest: u64,
}

impl FileSummary {
    fn count(&mut self, packet: PacketInfo) {
        self.packets += 1;
        self.truncated_packets += u64::from(packet.truncated);
        if let Some(timestamp) = packet.timestamp_ns {
            self.first_packet_ns.get_or_insert(timestamp);
            self.last_packet_ns = Some(timestamp);
            let span = self.span_ns.get_or_insert(TimeSpan {
                earliest: timestamp,
                latest: timestamp,
            });
            span.earliest = span.earliest.min(timestamp);
            span.latest = span.latest.max(timestamp);
        }
    }
}

/// Checks a pcapng file that arrives in pieces of any size.
#[derive(Debug)]
pub struct Checker {
    summary: FileSummary,
    order: ByteOrder,
    /// The current block from its start, as far as it must be read.
    buffer: Vec<u8>,
    /// Bytes that `buffer` must hold before the next step.
    wanted: usize,
    /// Length of the current block; 0 while unknown.
    length: u32,
    /// Packet data and options still to be passed over.
    skip: u32,
    phase: Phase,
    /// The packet of the current block, counted once the block is whole.
    packet: Option<PacketInfo>,
    /// The first error, which ends the check.
    error: Option<CheckError>,
}

#[derive(Clone, Copy, Debug)]
struct PacketInfo {
    timestamp_ns: Option<u64>,
    truncated: bool,
}

/// Part of the block that comes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Type, length and, for a section header, the byte order.
    Head,
    /// As much of the body as is read.
    Body,
    /// The rest of the body.
    Skip,
    /// The repeated length.
    Tail,
}

/// Length of the shortest block. That of a section header includes its byte-order magic.
const HEAD: usize = 12;

impl Default for Checker {
    fn default() -> Self {
        Self::new()
    }
}

impl Checker {
    pub fn new() -> Self {
        Self {
            summary: FileSummary::default(),
            order: ByteOrder::Little,
            buffer: Vec::with_capacity(256),
            wanted: HEAD,
            length: 0,
            skip: 0,
            phase: Phase::Head,
            packet: None,
            error: None,
        }
    }

    /// Contents so far; after an error, all that precedes the block at fault.
    pub fn summary(&self) -> &FileSummary {
        &self.summary
    }

    /// Checks the next bytes of the file. Every call after an error returns that error.
    pub fn push(&mut self, mut bytes: &[u8]) -> Result<(), CheckError> {
        if let Some(error) = &self.error {
            return Err(error.clone());
        }
        while !bytes.is_empty() {
            if let Err(error) = self.step(&mut bytes) {
                self.error = Some(error.clone());
                return Err(error);
            }
        }
        Ok(())
    }

    /// Ends the check. A file that is empty or ends inside a block is an error.
    pub fn finish(self) -> Result<FileSummary, CheckError> {
        if let Some(error) = self.error {
            return Err(error);
        }
        if self.phase != Phase::Head || !self.buffer.is_empty() {
            return Err(CheckError::Incomplete {
                at: self.summary.whole_bytes,
            });
        }
        if self.summary.sections == 0 {
            return Err(CheckError::Empty);
        }
        Ok(self.summary)
    }

    fn step(&mut self, bytes: &mut &[u8]) -> Result<(), CheckError> {
        if self.phase == Phase::Skip {
            let n = (self.skip as usize).min(bytes.len());
            *bytes = &bytes[n..];
            self.skip -= n as u32;
            if self.skip == 0 {
                self.expect_tail();
            }
            return Ok(());
        }
        let n = (self.wanted - self.buffer.len()).min(bytes.len());
        self.buffer.extend_from_slice(&bytes[..n]);
        *bytes = &bytes[n..];
        if self.buffer.len() < self.wanted {
            return Ok(());
        }
        match self.phase {
            Phase::Head => self.head(),
            Phase::Body => self.body(),
            Phase::Tail => self.tail(),
            Phase::Skip => Ok(()),
        }
    }

    /// Offset of the current block.
    fn at(&self) -> u64 {
        self.summary.whole_bytes
    }

    fn block_type(&self) -> u32 {
        self.order.u32(&self.buffer, 0)
    }

    /// Checks type and length, and decides how much of the body is read.
    fn head(&mut self) -> Result<(), CheckError> {
        let at = self.at();
        let raw_type = self.buffer.get(..4).unwrap_or_default();
        if raw_type == block::SECTION_HEADER.to_be_bytes() {
            let magic = self.buffer.get(8..12).unwrap_or_default();
            self.order = ByteOrder::from_magic(magic).ok_or(CheckError::BadByteOrder { at })?;
        } else if self.summary.sections == 0 {
            return Err(CheckError::NotPcapng);
        }
        self.length = self.order.u32(&self.buffer, 4);
        let length = self.length;
        // Bytes to read, the shortest legal block of the type, and the longest.
        let (wanted, shortest, longest) = match self.block_type() {
            block::SECTION_HEADER => (length.saturating_sub(4), 28, MAX_BUFFERED_BLOCK),
            block::INTERFACE_DESCRIPTION => (length.saturating_sub(4), 20, MAX_BUFFERED_BLOCK),
            block::ENHANCED_PACKET | block::OBSOLETE_PACKET => (28, 32, MAX_BLOCK),
            block::SIMPLE_PACKET => (12, 16, MAX_BLOCK),
            _ => (8, 12, MAX_BLOCK),
        };
        if !length.is_multiple_of(4) || length < shortest {
            return Err(CheckError::BadLength { at, length });
        }
        if length > longest {
            return Err(CheckError::TooLarge { at, length });
        }
        self.wanted = wanted as usize;
        if self.buffer.len() < self.wanted {
            self.phase = Phase::Body;
            return Ok(());
        }
        self.body()
    }

    /// Checks what was read of the body and passes over the rest.
    fn body(&mut self) -> Result<(), CheckError> {
        match self.block_type() {
            block::SECTION_HEADER => self.section()?,
            block::INTERFACE_DESCRIPTION => self.interface()?,
            block::ENHANCED_PACKET => {
                let interface = self.order.u32(&self.buffer, 8);
                self.packet(interface)?;
            }
            block::OBSOLETE_PACKET => {
                let interface = u32::from(self.order.u16(&self.buffer, 8));
                self.packet(interface)?;
            }
            block::SIMPLE_PACKET => self.simple_packet()?,
            _ => {}
        }
        // The head of the shortest blocks includes their trailing length.
        if self.buffer.len() > self.length as usize - 4 {
            self.phase = Phase::Tail;
            self.buffer.drain(..self.buffer.len() - 4);
            return self.tail();
        }
        self.skip = self.length - 4 - self.buffer.len() as u32;
        if self.skip == 0 {
            self.expect_tail();
        } else {
            self.phase = Phase::Skip;
        }
        Ok(())
    }

    fn expect_tail(&mut self) {
        self.phase = Phase::Tail;
        self.buffer.clear();
        self.wanted = 4;
    }

    fn tail(&mut self) -> Result<(), CheckError> {
        let (at, leading) = (self.at(), self.length);
        let trailing = self.order.u32(&self.buffer, 0);
        if trailing != leading {
            return Err(CheckError::LengthMismatch {
                at,
                leading,
                trailing,
            });
        }
        self.summary.whole_bytes += u64::from(leading);
        if let Some(packet) = self.packet.take() {
            self.summary.count(packet);
        }
        self.phase = Phase::Head;
        self.buffer.clear();
        self.wanted = HEAD;
        Ok(())
    }

    fn section(&mut self) -> Result<(), CheckError> {
        let at = self.at();
        let (major, minor) = (self.order.u16(&self.buffer, 12), self.order.u16(&self.buffer, 14));
        if major != 1 || !matches!(minor, 0 | 2) {
            return Err(CheckError::BadVersion { at, major, minor });
        }
        let summary = &mut self.summary;
        summary.sections = summary.sections.saturating_add(1);
        summary.interfaces.clear();
        for option in Options::new(self.order, &self.buffer[24..]) {
            let (code, value) = option.map_err(|code| CheckError::BadOption { at, code })?;
            match code {
                option::COMMENT if summary.comments.len() < MAX_COMMENTS => {
                    let kept: usize = summary.comments.iter().map(String::len).sum();
                    summary
                        .comments
                        .extend((kept < MAX_COMMENT_BYTES).then(|| text(value)));
                }
                option::SHB_USERAPPL => {
                    summary.application.get_or_insert_with(|| text(value));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn interface(&mut self) -> Result<(), CheckError> {
        let at = self.at();
        if self.summary.interfaces.len() == MAX_INTERFACES {
            return Err(CheckError::TooManyInterfaces { at });
        }
        let interface = Interface::parse(self.order, &self.buffer[8..]);
        let interface = interface.map_err(|code| CheckError::BadOption { at, code })?;
        self.summary.interfaces.push(interface);
        Ok(())
    }

    /// An enhanced or obsolete packet block: both have the same fields after the interface.
    fn packet(&mut self, interface: u32) -> Result<(), CheckError> {
        let at = self.at();
        let described = usize::try_from(interface)
            .ok()
            .and_then(|i| self.summary.interfaces.get(i));
        let described = described.ok_or(CheckError::UnknownInterface { at, interface })?;
        let word = |at| self.order.u32(&self.buffer, at);
        let (ticks, captured) = (u64::from(word(12)) << 32 | u64::from(word(16)), word(20));
        if captured > self.length - 32 {
            return Err(CheckError::PacketTooLong { at, captured });
        }
        let timestamp = described
            .nanoseconds(ticks)
            .ok_or(CheckError::BadTimestamp { at })?;
        self.packet = Some(PacketInfo {
            timestamp_ns: Some(timestamp),
            truncated: captured < word(24),
        });
        Ok(())
    }

    fn simple_packet(&mut self) -> Result<(), CheckError> {
        let at = self.at();
        let interface = self.summary.interfaces.first();
        let interface = interface.ok_or(CheckError::UnknownInterface { at, interface: 0 })?;
        let original = self.order.u32(&self.buffer, 8);
        let captured = interface.captured(original);
        if captured > self.length - 16 {
            return Err(CheckError::PacketTooLong { at, captured });
        }
        self.packet = Some(PacketInfo {
            timestamp_ns: None,
            truncated: captured < original,
        });
        Ok(())
    }
}
