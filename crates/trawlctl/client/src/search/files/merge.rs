//! Several captures as one, in the order of time. A connection can continue in the next file of a rotation, and a network
//! tap can write each direction to a file of its own.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read};
use std::time::Duration;

use pcap_file::pcapng::PcapNgWriter;
use pcap_file::pcapng::blocks::enhanced_packet::EnhancedPacketBlock;
use pcap_file::pcapng::blocks::interface_description::{
    InterfaceDescriptionBlock, InterfaceDescriptionOption, InterfaceTsResolution,
};
use trawl_decompress::Decompressor;
use trawl_pcapng::{Packet, PacketReader, ReadError};
use trawl_transcript::Capture;

use super::{Content, Span};
use crate::progress::Meter;

pub struct Packets {
    /// Each with the time of its first packet in nanoseconds. The earliest comes first.
    captures: Vec<(u64, Content)>,
    meter: Meter,
}

impl Packets {
    pub fn new(captures: impl IntoIterator<Item = (Content, Option<Span>)>) -> Self {
        let start = |span: Span| span.start().as_nanosecond() as u64;
        let mut all = Vec::from_iter(
            captures
                .into_iter()
                .map(|(content, span)| (span.map_or(0, start), content)),
        );
        all.sort_by_key(|(start, _)| *start);
        Self {
            captures: all,
            meter: Meter::hidden(),
        }
    }

    /// Shows the progress of one pass.
    #[must_use]
    pub fn with_progress(self, what: &'static str) -> Self {
        let bytes = self.captures.iter().map(|(_, content)| content.size).sum();
        Self {
            meter: Meter::new(what, bytes),
            ..self
        }
    }

    pub fn files(&self) -> usize {
        self.captures.len()
    }
}

impl Capture for Packets {
    fn reader(&self) -> Box<dyn Read + '_> {
        match &self.captures[..] {
            // A single capture keeps its comments, and the numbers of its packets.
            [(_, only)] => Box::new(self.meter.count(only.reader())),
            all => Box::new(Merge {
                unopened: all,
                meter: &self.meter,
                open: BTreeMap::new(),
                pcapng: PcapNgWriter::new(VecDeque::new()).expect("memory takes every write"),
            }),
        }
    }
}

type Reader = PacketReader<Decompressor<Box<dyn Read>>>;

/// Only files whose periods overlap are open at once.
struct Merge<'a> {
    unopened: &'a [(u64, Content)],
    meter: &'a Meter,
    /// Each file with its next packet, by the time of that packet and then by the order of the files.
    open: BTreeMap<(u64, isize), (Packet, Box<Reader>)>,
    pcapng: PcapNgWriter<VecDeque<u8>>,
}

impl Merge<'_> {
    fn next_packet(&mut self) -> io::Result<Option<(u64, Packet)>> {
        while let [(start, content), later @ ..] = self.unopened
            && self
                .open
                .first_key_value()
                .is_none_or(|((next, _), _)| start <= next)
        {
            self.unopened = later;
            let failed =
                |error: &dyn std::fmt::Display| io::Error::other(format!("{}: {error}", content.name));
            let bytes = Decompressor::new(Box::new(self.meter.count(content.reader())) as Box<dyn Read>);
            let reader = bytes.map_err(ReadError::Io).and_then(PacketReader::open);
            self.advance(
                (*start, -later.len().cast_signed()),
                Box::new(reader.map_err(|error| failed(&error))?),
            );
        }
        let Some((key, (packet, reader))) = self.open.pop_first() else {
            return Ok(None);
        };
        // The contexts of two alerts overlap, and a packet that both files have was sent once.
        let is_copy = |other: &Packet| other.time_ns.is_some() && other.data == packet.data;
        let same_time = (key.0, isize::MIN)..=(key.0, isize::MAX);
        for (key, (_, reader)) in
            Vec::from_iter(self.open.extract_if(same_time, |_, (other, _)| is_copy(other)))
        {
            self.advance(key, reader);
        }
        self.advance(key, reader);
        Ok(Some((key.0, packet)))
    }

    /// A damaged file ends at its damage, of which the import has warned.
    fn advance(&mut self, (time, order): (u64, isize), mut reader: Box<Reader>) {
        if let Ok(Some(packet)) = reader.next_packet() {
            self.open
                .insert((packet.time_ns.unwrap_or(time), order), (packet, reader));
        }
    }

    fn write(&mut self, time_ns: u64, packet: Packet) -> io::Result<()> {
        let (linktype, known) = (u32::from(packet.link_type).into(), self.pcapng.interfaces());
        let (found, count) = (
            known.iter().position(|known| known.linktype == linktype),
            known.len(),
        );
        if found.is_none() {
            let interface = InterfaceDescriptionBlock {
                linktype,
                snaplen: 0,
                options: vec![InterfaceDescriptionOption::IfTsResol(InterfaceTsResolution::NANO)],
            };
            self.pcapng
                .write_pcapng_block(interface)
                .map_err(io::Error::other)?;
        }
        let block = EnhancedPacketBlock {
            interface_id: found.unwrap_or(count) as u32,
            timestamp: Duration::from_nanos(time_ns),
            original_len: packet.wire_length.max(packet.data.len() as u32),
            data: packet.data.into(),
            options: Vec::new(),
        };
        self.pcapng
            .write_pcapng_block(block)
            .map(drop)
            .map_err(io::Error::other)
    }
}

impl Read for Merge<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.pcapng.get_ref().len() < buffer.len()
            && let Some((time_ns, packet)) = self.next_packet()?
        {
            self.write(time_ns, packet)?;
        }
        self.pcapng.get_mut().read(buffer)
    }
}
