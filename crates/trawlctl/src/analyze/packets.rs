//! Rewrites a capture as one pcapng file of Ethernet frames, and notes what limits an analysis of it.
//!
//! Suricata reads files with libpcap, which knows no compression and stops at the first interface of a pcapng file
//! whose link type or snaplen differs from the others. Suricata itself decodes few link types, and no TZSP.
//! The output is not pcap, because libpcap reads the seconds of that format as signed, so that times end in 2038.
//! The frames then pass the same steps as on their way to a sensor's Suricata.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufWriter, Read, Seek};
use std::time::Duration;

use pcap_file::DataLink;
use pcap_file::pcapng::blocks::enhanced_packet::EnhancedPacketBlock;
use pcap_file::pcapng::blocks::interface_description::InterfaceDescriptionBlock;
use pcap_file::pcapng::{PcapNgWriteError, PcapNgWriter};
use trawl_decompress::Decompressor;
use trawl_filter::TzspUnwrapper;
use trawl_filter::decode::unknown_tunnel_port;
use trawl_inspection::bridge::Cut;
use trawl_inspection::gaps::{GapCounter, Gaps};
use trawl_inspection::{Frame, Pipeline, is_invented};
use trawl_pcapng::{PacketReader, ReadError};
use trawl_view::UnknownEtherTypes;
use trawl_view::flow::{self, FlowKey};
use trawl_view::link::{self, LinkCounts};

use super::networks::{Addresses, Networks};
use super::no_temporary_file;
use trawl_client::Failure;
use trawl_client::search::describe::visible;

/// The longest packet that libpcap reads.
const SNAPLEN: u32 = 262_144;
/// Bounds the memory for the directions of connections.
const MAX_CONNECTIONS: usize = 500_000;
pub const TCP: u8 = 6;
/// Follows a number of packets in a warning.
pub const UNDATED: &str =
    "without a time between 1970 and 2554, and so with the time of the packet before, or of 1970";

/// What the packets of a capture are like.
#[derive(Debug, Default)]
pub struct PacketSummary {
    /// Counted after TZSP is unwrapped.
    pub packets: u64,
    /// Packets that Ethernet cannot carry, and that Suricata therefore does not get.
    pub untranslated: LinkCounts,
    /// The frames that Suricata gets, also those that were unwrapped from a tunnel or invented to bridge a gap.
    pub written: u64,
    pub wrong_checksums: u64,
    pub gaps: Gaps,
    pub truncated: u64,
    pub undated: u64,
    /// Of TZSP and of the tunnels that Suricata does not decode.
    pub tunnel_errors: u64,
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

    fn add(&mut self, frame: &[u8], wire_length: u32, networks: &Networks) {
        self.packets += 1;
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
    if summary.written == 0 {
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
    let mut pcap = PcapNgWriter::new(BufWriter::new(file)).map_err(io_error)?;
    let interface = InterfaceDescriptionBlock {
        linktype: DataLink::ETHERNET,
        snaplen: SNAPLEN,
        options: Vec::new(),
    };
    pcap.write_pcapng_block(interface).map_err(io_error)?;
    let (mut summary, mut micros) = (PacketSummary::default(), 0);
    let (mut tzsp, mut pipeline) = (TzspUnwrapper::default(), Pipeline::for_file());
    let (mut gaps, mut written, mut result) = (GapCounter::default(), 0, Ok(()));
    let mut deliver = |frame: Frame<'_>, ()| {
        if !is_invented(frame.bytes) {
            gaps.push(frame);
        }
        if result.is_ok() {
            result = pcap.write_pcapng_block(packet_block(frame)).map(drop);
            written += 1;
        }
        true
    };
    summary.damage = loop {
        let packet = match reader.next_packet() {
            Ok(Some(packet)) => packet,
            Ok(None) => break None,
            Err(error) => break Some(error.to_string()),
        };
        let Some(frame) = link::to_ethernet(packet.link_type, &packet.data) else {
            summary.packets += 1;
            summary.untranslated.add(packet.link_type);
            continue;
        };
        summary.undated += u64::from(packet.time_ns.is_none());
        // An alert at the time 0 would be invalid.
        micros = packet.time_ns.map_or(micros, |ns| ns / 1000).max(1);
        let stamp_ns = micros * 1000;
        pipeline.expire(stamp_ns, &mut deliver);
        let unwrapped = tzsp.push(&frame.bytes, stamp_ns);
        let original = (&frame.bytes[..], flow::wire_length(&packet, &frame.bytes));
        let mirrored = unwrapped.mirrored.map(|frame| (frame.bytes, frame.wire_length));
        for (bytes, wire_length) in unwrapped
            .keeps_original
            .then_some(original)
            .into_iter()
            .chain(mirrored)
        {
            summary.add(bytes, wire_length, networks);
            let frame = Frame {
                bytes,
                wire_length,
                stamp_ns,
            };
            pipeline.push(frame, Cut::Before, (), &mut deliver);
        }
    };
    pipeline.finish(&mut deliver);
    result.map_err(io_error)?;
    let counts = pipeline.take_counts(u64::MAX);
    (summary.written, summary.gaps) = (written, gaps.finish());
    summary.wrong_checksums = counts.wrong_checksums;
    summary.tunnel_errors = tzsp.take_errors(u64::MAX) + counts.tunnel_errors;
    let mut file = pcap.into_inner().into_inner()?;
    file.rewind()?;
    Ok((file, summary))
}

fn packet_block(frame: Frame<'_>) -> EnhancedPacketBlock<'_> {
    let kept = (frame.bytes.len() as u32).min(SNAPLEN);
    EnhancedPacketBlock {
        interface_id: 0,
        timestamp: Duration::from_micros(frame.stamp_ns / 1000),
        original_len: frame.wire_length.max(kept),
        data: frame.bytes[..kept as usize].into(),
        options: Vec::new(),
    }
}

/// The message of `pcap-file` lacks the cause, such as a full disk.
fn io_error(error: PcapNgWriteError) -> io::Error {
    match error {
        PcapNgWriteError::Io(cause) => cause,
        other => io::Error::other(other),
    }
}
