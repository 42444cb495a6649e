//! Rewrites a capture as one pcapng file of Ethernet frames, and notes what limits an analysis of it.
//!
//! Suricata reads files with libpcap, which knows no compression and stops at the first interface of a pcapng file
//! whose link type or snaplen differs from the others. Suricata itself decodes few link types, and no TZSP.

use std::fs::File;
use std::io::{self, BufWriter, Read, Seek};

use ahash::HashMap;
use trawl_analyzer::replay::packets::{Replay, Replayed, SharedGaps};
use trawl_decompress::Decompressor;
use trawl_filter::decode::unknown_tunnel_port;
use trawl_inspection::Frame;
use trawl_inspection::gaps::Gaps;
use trawl_pcapng::{Packet, PacketReader, ReadError};
use trawl_view::UnknownEtherTypes;
use trawl_view::flow::{self, FlowKey};
use trawl_view::link::{self, LinkCounts};

use super::networks::{Addresses, Networks};
use super::no_temporary_file;
use trawl_client::Failure;
use trawl_client::search::describe::visible;

/// Bounds the memory for the directions of connections.
const MAX_CONNECTIONS: usize = 500_000;
const TCP: u8 = 6;
const WRITE_BYTES: usize = 256 << 10;
/// Follows a number of packets in a warning.
pub const UNDATED: &str =
    "without a time between 1970 and 2554, and so with the time of the packet before, or of 1970";

/// What the packets of a capture are like.
#[derive(Debug, Default)]
pub struct PacketSummary {
    /// Counted after TZSP is unwrapped.
    pub packets: u64,
    pub bytes: u64,
    /// Packets that Ethernet cannot carry, and that Suricata therefore does not get.
    pub untranslated: LinkCounts,
    pub replayed: Replayed,
    pub gaps: Gaps,
    pub truncated: u64,
    pub undated: u64,
    /// Packets that seem to be in a tunnel on a port that was not given.
    pub in_unknown_tunnel: u64,
    pub unknown_ether_types: UnknownEtherTypes,
    pub addresses: Addresses,
    /// Why the file could not be read to its end.
    pub damage: Option<String>,
    /// For each TCP connection, whether its lower and its higher endpoint sent a packet.
    senders: HashMap<FlowKey, [bool; 2]>,
}

impl PacketSummary {
    pub fn one_sided_connections(&self) -> u64 {
        self.senders.values().filter(|sent| **sent != [true; 2]).count() as u64
    }

    fn add(
        &mut self,
        Frame {
            bytes: frame,
            wire_length,
            ..
        }: Frame<'_>,
        networks: &Networks,
    ) {
        self.packets += 1;
        self.bytes += frame.len() as u64;
        self.in_unknown_tunnel += u64::from(unknown_tunnel_port(frame).is_some());
        self.truncated += u64::from(frame.len() < wire_length as usize);
        let Some((key, sender)) = flow::decode(frame).flow else {
            return self.unknown_ether_types.add(frame);
        };
        self.addresses.add([sender.0, key.peer(sender).0], networks);
        if key.protocol == TCP && (self.senders.len() < MAX_CONNECTIONS || self.senders.contains_key(&key)) {
            self.senders.entry(key).or_default()[usize::from(sender == key.high)] = true;
        }
    }
}

/// The file has no name, so that no packet is left however the process ends.
pub fn convert(
    name: &str,
    content: impl Read,
    networks: &Networks,
) -> Result<(File, PacketSummary), Failure> {
    let mut reader = Decompressor::new(content)
        .map_err(ReadError::Io)
        .and_then(PacketReader::open)
        .map_err(|source| trawl_view::Error::Format {
            file: visible(name),
            source,
        })?;
    let pcap = tempfile::tempfile().and_then(|file| write_pcapng(&mut reader, file, networks));
    let (pcap, summary) = pcap.map_err(no_temporary_file)?;
    // Suricata 7.0.10 never ends on a file without packets.
    if summary.replayed.frames == 0 {
        let cause = match (&summary.damage, summary.packets) {
            (Some(damage), _) => damage.clone(),
            (None, 0) => "the capture has no packets".into(),
            (None, _) => format!(
                "the link type of its packets is not decoded: {}",
                summary.untranslated
            ),
        };
        return Err(Failure::new(visible(&format!(
            "{name}: nothing was analyzed: {cause}"
        ))));
    }
    Ok((pcap, summary))
}

fn write_pcapng(
    reader: &mut PacketReader<impl Read>,
    file: File,
    networks: &Networks,
) -> io::Result<(File, PacketSummary)> {
    let (mut summary, gaps, mut stamp_ns) = (PacketSummary::default(), SharedGaps::default(), 0);
    let mut replay = Replay::new(BufWriter::with_capacity(WRITE_BYTES, file), gaps.clone())?;
    let mut packet = Packet::default();
    summary.damage = loop {
        match reader.read_packet(&mut packet) {
            Ok(true) => {}
            end => break end.err().map(|error| error.to_string()),
        }
        let Some(frame) = link::to_ethernet(packet.link_type, &packet.data) else {
            summary.packets += 1;
            summary.untranslated.add(packet.link_type);
            continue;
        };
        summary.undated += u64::from(packet.time_ns.is_none());
        stamp_ns = packet.time_ns.unwrap_or(stamp_ns);
        let frame = Frame {
            bytes: &frame.bytes,
            wire_length: flow::wire_length(&packet, &frame.bytes),
            stamp_ns,
        };
        replay.push(frame, |frame| summary.add(frame, networks))?;
    };
    let (output, replayed) = replay.finish()?;
    (summary.replayed, summary.gaps) = (replayed, std::mem::take(&mut *gaps.lock()).finish());
    let mut file = output.into_inner()?;
    file.rewind()?;
    Ok((file, summary))
}
