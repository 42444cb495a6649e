//! Rewrites a capture as one pcap file of Ethernet frames, and notes what limits an analysis of it.
//!
//! Suricata reads files with libpcap, which knows no compression and stops at the first interface of a pcapng file
//! whose link type or snaplen differs from the others. Suricata itself decodes few link types, and no TZSP.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufWriter, Read, Seek};

use pcap_file::pcap::{PcapHeader, PcapWriteError, PcapWriter, RawPcapPacket};
use trawl_decompress::Decompressor;
use trawl_filter::decode::{Packets, configured_ports, unknown_tunnel_port};
use trawl_filter::{Conversation, TzspUnwrapper, mirrored_frame};
use trawl_pcapng::{PacketReader, ReadError};
use trawl_view::flow::{self, FlowKey};
use trawl_view::link::{self, LinkCounts};

use super::networks::Networks;
use super::no_temporary_file;
use trawl_client::Failure;
use trawl_client::search::describe::visible;

/// The longest packet that libpcap reads.
const SNAPLEN: u32 = 262_144;
/// Bounds the memory for the directions of connections.
const MAX_CONNECTIONS: usize = 500_000;
const TCP: u8 = 6;

/// What the packets of a capture are like.
#[derive(Debug, Default)]
pub struct PacketSummary {
    /// Counted after TZSP is unwrapped.
    pub packets: u64,
    /// Packets that Ethernet cannot carry, and that Suricata therefore does not get.
    pub untranslated: LinkCounts,
    pub truncated: u64,
    pub tzsp_errors: u64,
    /// Packets that seem to be in a tunnel on a port that was not given.
    pub in_unknown_tunnel: u64,
    pub unicast_ip: u64,
    /// Of those, to or from a home network.
    pub home: u64,
    /// Of those, between a home network and an external one.
    pub crossing: u64,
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
            return;
        };
        let (from, to) = (sender.0, key.peer(sender).0);
        // Every link has multicast, whatever its networks are.
        if !to.is_multicast() {
            let crosses = |home, external| networks.is_home(home) && networks.is_external(external);
            self.unicast_ip += 1;
            self.home += u64::from(networks.is_home(from) || networks.is_home(to));
            self.crossing += u64::from(crosses(from, to) || crosses(to, from));
        }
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
    let pcap = tempfile::tempfile().and_then(|file| write_pcap(&mut reader, file, networks));
    let (pcap, summary) = pcap.map_err(no_temporary_file)?;
    // Suricata 7.0.10 never ends on a file without packets.
    if summary.packets == summary.untranslated.total() {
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

fn write_pcap(
    reader: &mut PacketReader<impl Read>,
    file: File,
    networks: &Networks,
) -> io::Result<(File, PacketSummary)> {
    let header = PcapHeader {
        snaplen: SNAPLEN,
        ..PcapHeader::default()
    };
    let mut pcap = PcapWriter::with_header(BufWriter::new(file), header).map_err(io_error)?;
    let (mut summary, mut micros) = (PacketSummary::default(), 0);
    let mut tzsp = TzspUnwrapper::default();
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
        // An alert at the time 0 would be invalid.
        micros = packet.time_ns.map_or(micros, |ns| ns / 1000).max(1);
        let unwrapped = tzsp.push(&frame.bytes, micros * 1000);
        let original = (&frame.bytes[..], flow::wire_length(&packet, &frame.bytes));
        let mirrored = unwrapped.mirrored.map(|frame| (frame.bytes, frame.wire_length));
        for (frame, wire_length) in unwrapped
            .keeps_original
            .then_some(original)
            .into_iter()
            .chain(mirrored)
        {
            let inner = inside_undecoded_tunnel(frame).unwrap_or(frame);
            let wire_length = wire_length.saturating_sub((frame.len() - inner.len()) as u32);
            summary.add(inner, wire_length, networks);
            pcap.write_raw_packet(&record(inner, wire_length, micros))
                .map_err(io_error)?;
        }
    };
    summary.tzsp_errors = tzsp.take_errors(u64::MAX);
    let mut file = pcap.into_inner().into_inner()?;
    file.rewind()?;
    Ok((file, summary))
}

/// The frame in a tunnel that Suricata does not open: ERSPAN type III, or one on a port of `--tunnel-port`.
fn inside_undecoded_tunnel(frame: &[u8]) -> Option<&[u8]> {
    const ERSPAN_3: &[u8] = &[0x22, 0xeb];
    let mut packets = Packets::of(frame);
    let (outer, inner) = (packets.next()?, packets.next()?);
    let is_undecoded = match (outer.ports(), outer.network()) {
        (Some([_, port]), _) => configured_ports().contains(&port),
        (None, ip) => {
            let gre_at = if ip.first()? >> 4 == 6 {
                40
            } else {
                4 * usize::from(ip[0] & 0xf)
            };
            mirrored_frame(frame).is_some() && ip.get(gre_at + 2..gre_at + 4)? == ERSPAN_3
        }
    };
    inner
        .ethernet()
        .filter(|_| is_undecoded && !Conversation::of(frame).is_fragment)
}

fn record(frame: &[u8], wire_length: u32, micros: u64) -> RawPcapPacket<'_> {
    let kept = (frame.len() as u32).min(SNAPLEN);
    RawPcapPacket {
        ts_sec: u32::try_from(micros / 1_000_000).unwrap_or(u32::MAX),
        ts_frac: (micros % 1_000_000) as u32,
        incl_len: kept,
        orig_len: wire_length,
        data: frame[..kept as usize].into(),
    }
}

/// The message of `pcap-file` lacks the cause, such as a full disk.
fn io_error(error: PcapWriteError) -> io::Error {
    match error {
        PcapWriteError::Io(cause) | PcapWriteError::FieldWriteFailed(_, cause) => cause,
        PcapWriteError::Validation(cause) => io::Error::other(cause),
    }
}
