//! Reads the `packet` of an alert.
//!
//! `packet_info.linktype` does not say how the packet begins. Suricata 7 states Ethernet for the bare IP packet that it
//! makes up at a flow's timeout, and raw IP for the payload of a tunnel that begins with a PPP or ERSPAN header. So the IP
//! header is searched for: it is the first one that agrees with the alert.

use std::borrow::Cow;
use std::fmt;
use std::net::IpAddr;

use base64::prelude::{BASE64_STANDARD, Engine};
use trawl_artifact::trigger_packet::digest;
use trawl_filter::decode::{Packet, Packets};

use crate::fields::Fields;
use crate::observation::Flow;
use crate::text::Text;

/// Longest packet in letters of base64: 96 KiB, which is more than Suricata reads of a frame.
const MAX_LETTERS: usize = 128 << 10;
const ETHERNET_BYTES: usize = 14;
const LINKTYPE_ETHERNET: u32 = 1;
/// Most bytes before the IP header of a packet that is no Ethernet frame.
const MAX_LINK_HEADER: usize = 96;

/// The packet of an alert as an Ethernet frame. It is payload and only for the archive, so it is no part of an observation
/// or an event, and can be neither serialized nor printed.
pub struct LoggedFrame(Vec<u8>);

impl LoggedFrame {
    pub fn into_bytes(self) -> Vec<u8> {
        self.0
    }

    pub(super) fn is_invented(&self) -> bool {
        trawl_inspection::is_invented(&self.0)
    }

    fn around(packet: Packet<'_>) -> Self {
        Self(packet.to_frame())
    }
}

impl fmt::Debug for LoggedFrame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LoggedFrame({} bytes)", self.0.len())
    }
}

pub(super) struct LoggedPacket {
    /// Sender and receiver. Absent when no IP header agrees with the alert.
    pub addresses: Option<[IpAddr; 2]>,
    /// The protocol number in that header.
    pub protocol: Option<u8>,
    /// Of the frame, or else of the packet from its IP header on.
    pub digest: Text<16>,
    /// Absent when the packet is neither Ethernet nor IP.
    pub frame: Option<LoggedFrame>,
}

impl LoggedPacket {
    pub fn of(record: &Fields, flow: Option<&Flow>) -> Option<Self> {
        let encoded: Cow<str> = record
            .if_valid("packet")
            .filter(|text: &Cow<str>| text.len() <= MAX_LETTERS)?;
        let bytes = BASE64_STANDARD
            .decode(encoded.as_bytes())
            .ok()
            .filter(|bytes| !bytes.is_empty())?;
        let is_in_tunnel = record.if_valid::<Fields>("tunnel").is_some();
        let in_frame = flow.and_then(|flow| Packets::of(&bytes).find(|packet| agrees(packet, flow)));
        let (packet, identifying) = match in_frame {
            Some(packet) if !is_in_tunnel => (Some(packet), &bytes[..]),
            _ => match in_frame.or_else(|| search(&bytes, flow?)) {
                Some(packet) => (Some(packet), packet.network()),
                None => (None, &bytes[..]),
            },
        };
        Some(Self {
            addresses: packet.and_then(|packet| packet.addresses()),
            protocol: packet.and_then(|packet| packet.protocol()),
            digest: digest(identifying).into(),
            frame: match packet {
                Some(_) if in_frame.is_some() => Some(LoggedFrame(bytes)),
                Some(packet) => Some(LoggedFrame::around(packet)),
                None => by_link_type(record, bytes),
            },
        })
    }
}

/// The frame of a packet in which no header agrees with the alert.
fn by_link_type(record: &Fields, bytes: Vec<u8>) -> Option<LoggedFrame> {
    let info = record.if_valid::<Fields>("packet_info");
    match info.and_then(|info| info.if_valid("linktype")) {
        None | Some(LINKTYPE_ETHERNET) => (bytes.len() >= ETHERNET_BYTES).then_some(LoggedFrame(bytes)),
        Some(_) => Packets::of_ip(&bytes)
            .next()
            .filter(|_| matches!(bytes[0] >> 4, 4 | 6))
            .map(LoggedFrame::around),
    }
}

fn search<'a>(bytes: &'a [u8], flow: &Flow) -> Option<Packet<'a>> {
    (0..bytes.len().min(MAX_LINK_HEADER))
        .filter_map(|offset| Packets::of_ip(&bytes[offset..]).next())
        .find(|packet| agrees(packet, flow))
}

/// Whether the packet has both addresses of the flow, or one of them and both ports.
fn agrees(packet: &Packet<'_>, flow: &Flow) -> bool {
    let Some([source, destination]) = packet.addresses() else {
        return false;
    };
    let equal = [
        flow.source.ip == source.into(),
        flow.destination.ip == destination.into(),
    ];
    let has_ports = flow.ports().is_some_and(|ports| packet.ports() == Some(ports));
    equal == [true; 2] || (has_ports && equal.contains(&true))
}
