//! Reads the `packet` of an alert.
//!
//! `packet_info.linktype` does not say how the packet begins. Suricata 7 states Ethernet for the bare IP packet that it
//! makes up at a flow's timeout, and raw IP for the payload of a tunnel that begins with a PPP or ERSPAN header. So the IP
//! header is searched for: it is the first one that agrees with the alert.

use std::borrow::Cow;
use std::net::IpAddr;

use base64::prelude::{BASE64_STANDARD, Engine};
use trawl_artifact::trigger_packet::digest;
use trawl_filter::decode::{Packet, Packets};

use crate::fields::Fields;
use crate::observation::Flow;
use crate::text::Text;
use crate::values::Port;

/// Letters of base64 that are decoded: 1,536 bytes, which hold all headers.
const MAX_LETTERS: usize = 2048;
/// Most bytes before the IP header of a packet that is no Ethernet frame.
const MAX_LINK_HEADER: usize = 96;

pub(super) struct LoggedPacket {
    /// Sender and receiver. Absent when no IP header agrees with the alert.
    pub addresses: Option<[IpAddr; 2]>,
    /// The protocol number in that header.
    pub protocol: Option<u8>,
    /// Of the frame, or else of the packet from its IP header on.
    pub digest: Text<16>,
}

impl LoggedPacket {
    pub fn of(record: &Fields, flow: &Flow) -> Option<Self> {
        let encoded: Cow<str> = record.if_valid("packet")?;
        let bytes = BASE64_STANDARD
            .decode(encoded.get(..MAX_LETTERS).unwrap_or(&encoded))
            .ok()
            .filter(|bytes| !bytes.is_empty())?;
        let is_in_tunnel = record.if_valid::<Fields>("tunnel").is_some();
        let in_frame = Packets::of(&bytes).find(|packet| agrees(packet, flow));
        let (packet, identifying) = match in_frame {
            Some(packet) if !is_in_tunnel => (Some(packet), &bytes[..]),
            _ => match in_frame.or_else(|| search(&bytes, flow)) {
                Some(packet) => (Some(packet), packet.network()),
                None => (None, &bytes[..]),
            },
        };
        Some(Self {
            addresses: packet.and_then(|packet| packet.addresses()),
            protocol: packet.and_then(|packet| packet.protocol()),
            digest: digest(identifying).into(),
        })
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
    let ports = flow.source.port.zip(flow.destination.port);
    let has_ports =
        ports.is_some_and(|ports| packet.ports() == Some(<[Port; 2]>::from(ports).map(Port::get)));
    equal == [true; 2] || (has_ports && equal.contains(&true))
}
