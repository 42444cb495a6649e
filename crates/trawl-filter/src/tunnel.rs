//! The packet inside VXLAN (RFC 7348), GRE (RFC 2784, 2890) and Geneve (RFC 8926).

use crate::view::{GRE, IP4, IP6, Layers, UDP, be16};

/// VXLAN's registered port, and the older default of Linux that overlay networks still use.
const VXLAN_PORTS: [u16; 2] = [4789, 8472];
const GENEVE_PORT: u16 = 6081;
/// The EtherType of bridged Ethernet in GRE and Geneve.
const BRIDGED: u16 = 0x6558;

/// The packet inside a tunnel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Inner {
    /// VXLAN, GRE or Geneve.
    pub(crate) tunnel: &'static str,
    /// Offset of the packet in the frame.
    pub(crate) at: usize,
    /// The EtherType when it is a packet without Ethernet header.
    pub(crate) ethertype: Option<u16>,
}

/// Finds the packet inside the tunnel of a frame.
pub(crate) fn inner(frame: &[u8], layers: &Layers) -> Option<Inner> {
    let (protocol, at) = layers.transport(frame)?;
    match protocol {
        GRE => gre(frame, at),
        UDP => match be16(frame, at + 2)? {
            port if VXLAN_PORTS.contains(&port) => vxlan(frame, at + 8),
            GENEVE_PORT => geneve(frame, at + 8),
            _ => None,
        },
        _ => None,
    }
}

/// Whether UDP to this port can be a tunnel that [`inner`] opens.
#[inline]
pub(crate) fn has_port(port: u16) -> bool {
    VXLAN_PORTS.contains(&port) || port == GENEVE_PORT
}

fn vxlan(frame: &[u8], at: usize) -> Option<Inner> {
    let has_network_id = frame.get(at)? & 0x08 != 0;
    has_network_id.then_some(Inner {
        tunnel: "VXLAN",
        at: at + 8,
        ethertype: None,
    })
}

fn geneve(frame: &[u8], at: usize) -> Option<Inner> {
    let first = frame.get(at)?;
    let version = first >> 6;
    let options = usize::from(first & 0x3f) * 4;
    (version == 0).then_some(())?;
    with_ethertype("Geneve", be16(frame, at + 2)?, at + 8 + options)
}

fn gre(frame: &[u8], at: usize) -> Option<Inner> {
    let header = GreHeader::at(frame, at)?;
    with_ethertype("GRE", header.protocol, header.end)
}

/// A header of GRE version 0 without source routing.
pub(crate) struct GreHeader {
    /// The EtherType of what follows.
    pub(crate) protocol: u16,
    pub(crate) has_sequence: bool,
    /// The first byte behind the header and its optional words.
    pub(crate) end: usize,
}

impl GreHeader {
    pub(crate) fn at(frame: &[u8], at: usize) -> Option<Self> {
        const CHECKSUM: u16 = 0x8000;
        const KEY: u16 = 0x2000;
        const SEQUENCE: u16 = 0x1000;
        let flags = be16(frame, at)?;
        (flags & 0x4007 == 0).then_some(())?;
        let words = (flags & (CHECKSUM | KEY | SEQUENCE)).count_ones() as usize;
        Some(Self {
            protocol: be16(frame, at + 2)?,
            has_sequence: flags & SEQUENCE != 0,
            end: at + 4 + 4 * words,
        })
    }
}

fn with_ethertype(tunnel: &'static str, ethertype: u16, at: usize) -> Option<Inner> {
    let ethertype = match ethertype {
        IP4 | IP6 => Some(ethertype),
        BRIDGED => None,
        _ => return None,
    };
    Some(Inner {
        tunnel,
        at,
        ethertype,
    })
}

#[cfg(test)]
mod tests;
