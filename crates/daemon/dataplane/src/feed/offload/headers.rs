//! Finds the TCP or UDP header whose checksum is unfinished, also inside VXLAN, Geneve and IP in IP.

use trawl_inspection::checksums;

pub(super) const TCP: u8 = 6;
pub(super) const UDP: u8 = 17;
const IPV4_IN_IP: u8 = 4;
const IPV6_IN_IP: u8 = 41;
const UDP_HEADER: usize = 8;
const ETHER_TYPE: usize = 12;
const MAX_LAYERS: usize = 6;

/// A header around the payload that says its length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layer {
    Ipv4(usize),
    Ipv6(usize),
    /// The UDP header of a tunnel.
    Udp(usize),
}

/// The TCP or UDP header whose checksum is unfinished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Transport {
    pub protocol: u8,
    /// Offset of the header in the frame.
    pub at: usize,
}

impl Transport {
    /// Distance from the header to its checksum.
    pub fn checksum_offset(&self) -> usize {
        if self.protocol == TCP { 16 } else { 6 }
    }
}

/// The headers of a frame with an unfinished checksum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Headers {
    /// From the outermost to the innermost.
    pub layers: Vec<Layer>,
    pub transport: Transport,
}

impl Headers {
    /// Reads a frame. `None` when it has no unfinished checksum of TCP or UDP.
    pub fn read(frame: &[u8]) -> Option<Self> {
        let mut layers = Vec::with_capacity(MAX_LAYERS);
        let mut next = network(frame, 0)?;
        while layers.len() < MAX_LAYERS {
            let ip = Ip::read(frame, next.ether_type, next.at)?;
            layers.push(ip.layer);
            next = match ip.protocol {
                IPV4_IN_IP => Network {
                    ether_type: 0x0800,
                    at: ip.payload,
                },
                IPV6_IN_IP => Network {
                    ether_type: 0x86dd,
                    at: ip.payload,
                },
                TCP | UDP => {
                    let transport = Transport {
                        protocol: ip.protocol,
                        at: ip.payload,
                    };
                    let length = frame.len().checked_sub(ip.payload)?;
                    let found = u16_at(frame, transport.at + transport.checksum_offset())?;
                    // The checksum of a tunnel's own header is finished, or zero.
                    if is_equal_sum(found, pseudo_header_sum(frame, ip.layer, ip.protocol, length)) {
                        return Some(Self { layers, transport });
                    }
                    layers.push(Layer::Udp(ip.payload));
                    network(frame, tunneled(frame, transport)?)?
                }
                _ => return None,
            };
        }
        None
    }
}

/// Offset of the Ethernet frame in a VXLAN or Geneve packet.
fn tunneled(frame: &[u8], transport: Transport) -> Option<usize> {
    const GENEVE: u16 = 6081;
    const VXLAN: [u16; 2] = [4789, 8472];
    const TUNNEL_HEADER: usize = 8;
    let inside = transport.at + UDP_HEADER;
    match u16_at(frame, transport.at + 2)? {
        _ if transport.protocol != UDP => None,
        port if VXLAN.contains(&port) => Some(inside + TUNNEL_HEADER),
        GENEVE => Some(inside + TUNNEL_HEADER + 4 * usize::from(frame.get(inside)? & 0x3f)),
        _ => None,
    }
}

/// The header behind the Ethernet header or a tunnel.
struct Network {
    ether_type: u16,
    /// Offset of the header in the frame.
    at: usize,
}

/// Finds the network header, behind all VLAN tags.
fn network(frame: &[u8], start: usize) -> Option<Network> {
    let mut at = start + ETHER_TYPE;
    while let 0x8100 | 0x88a8 | 0x9100 = u16_at(frame, at)? {
        at += 4;
    }
    Some(Network {
        ether_type: u16_at(frame, at)?,
        at: at + 2,
    })
}

struct Ip {
    layer: Layer,
    protocol: u8,
    payload: usize,
}

impl Ip {
    fn read(frame: &[u8], ether_type: u16, at: usize) -> Option<Self> {
        match ether_type {
            0x0800 => {
                let header = 4 * usize::from(frame.get(at)? & 0xf);
                // A later fragment has no transport header.
                let is_fragment = u16_at(frame, at + 6)? & 0x3fff != 0;
                (header >= 20 && !is_fragment).then_some(())?;
                Some(Self {
                    layer: Layer::Ipv4(at),
                    protocol: *frame.get(at + 9)?,
                    payload: at + header,
                })
            }
            // A jumbogram has length 0.
            0x86dd if u16_at(frame, at + 4)? > 0 => Self::after_ipv6_options(frame, at),
            _ => None,
        }
    }

    /// Reads the IPv6 header at `start`, and skips its extension headers.
    fn after_ipv6_options(frame: &[u8], start: usize) -> Option<Self> {
        const HOP_BY_HOP: u8 = 0;
        const ROUTING: u8 = 43;
        const DESTINATION: u8 = 60;
        let mut protocol = *frame.get(start + 6)?;
        let mut at = start + 40;
        while let HOP_BY_HOP | ROUTING | DESTINATION = protocol {
            protocol = *frame.get(at)?;
            at += 8 + 8 * usize::from(*frame.get(at + 1)?);
        }
        Some(Self {
            layer: Layer::Ipv6(start),
            protocol,
            payload: at,
        })
    }
}

/// Sum over addresses, protocol and length, which an unfinished checksum consists of.
pub(super) fn pseudo_header_sum(frame: &[u8], ip: Layer, protocol: u8, length: usize) -> u16 {
    let addresses = match ip {
        Layer::Ipv4(at) => frame.get(at + 12..at + 20),
        Layer::Ipv6(at) => frame.get(at + 8..at + 40),
        Layer::Udp(_) => None,
    };
    checksums::pseudo_header_sum(addresses.unwrap_or_default(), protocol, length)
}

/// Zero has two representations.
fn is_equal_sum(one: u16, other: u16) -> bool {
    one % 0xffff == other % 0xffff
}

pub(super) fn u16_at(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_be_bytes(*bytes.get(at..)?.first_chunk()?))
}
