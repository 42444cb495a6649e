//! Headers of Ethernet, IP, TCP and UDP, with their lengths and checksums.

use std::net::{IpAddr, SocketAddr};

pub(super) const IP4: u16 = 0x0800;
pub(super) const IP6: u16 = 0x86dd;
/// The type of a whole Ethernet frame.
pub(super) const ETHERNET: u16 = 0x6558;

/// Bytes, and the EtherType that announces them.
pub(super) struct Payload {
    pub ethertype: u16,
    pub bytes: Vec<u8>,
}

impl Payload {
    pub fn new(ethertype: u16, parts: &[&[u8]]) -> Self {
        Self {
            ethertype,
            bytes: parts.concat(),
        }
    }

    /// The payload behind its EtherType.
    pub fn with_ethertype(&self) -> Vec<u8> {
        [&self.ethertype.to_be_bytes(), self.bytes.as_slice()].concat()
    }

    pub fn into_frame(self) -> Vec<u8> {
        match self.ethertype {
            ETHERNET => self.bytes,
            _ => [
                &[2, 0, 0, 0, 0, 2, 2, 0, 0, 0, 0, 1],
                self.with_ethertype().as_slice(),
            ]
            .concat(),
        }
    }

    pub fn ip(ends: [IpAddr; 2], protocol: u8, payload: &[u8]) -> Self {
        let addresses = address_bytes(ends);
        if ends[0].is_ipv6() {
            let length = (payload.len() as u16).to_be_bytes();
            return Self::new(
                IP6,
                &[&[0x60, 0, 0, 0], &length, &[protocol, 64], &addresses, payload],
            );
        }
        let length = (20 + payload.len() as u16).to_be_bytes();
        let mut header = [
            &[0x45, 0][..],
            &length,
            &[0, 1, 0, 0, 64, protocol, 0, 0],
            &addresses,
        ]
        .concat();
        let sum = checksum(&header);
        header[10..12].copy_from_slice(&sum);
        Self::new(IP4, &[&header, payload])
    }

    /// `numbers` are those of sequence and acknowledgment.
    pub fn tcp(ends: [SocketAddr; 2], numbers: [u32; 2], flags: u8, payload: &[u8]) -> Self {
        let numbers = numbers.map(u32::to_be_bytes);
        let rest = [
            numbers.as_flattened(),
            &[0x50, flags, 0xfd, 0xe8, 0, 0, 0, 0],
            payload,
        ];
        Self::transport(ends, 6, 16, &rest.concat())
    }

    pub fn udp(ends: [SocketAddr; 2], payload: &[u8]) -> Self {
        let length = (8 + payload.len() as u16).to_be_bytes();
        Self::transport(ends, 17, 6, &[&length, &[0, 0], payload].concat())
    }

    /// `rest` follows the ports.
    fn transport(ends: [SocketAddr; 2], protocol: u8, checksum_at: usize, rest: &[u8]) -> Self {
        let (hosts, ports) = (ends.map(|end| end.ip()), ends.map(|end| end.port().to_be_bytes()));
        let mut segment = [ports.as_flattened(), rest].concat();
        let length = (segment.len() as u16).to_be_bytes();
        let sum = checksum(&[&address_bytes(hosts)[..], &[0, protocol], &length, &segment].concat());
        segment[checksum_at..checksum_at + 2].copy_from_slice(&sum);
        Self::ip(hosts, protocol, &segment)
    }
}

fn address_bytes(ends: [IpAddr; 2]) -> Vec<u8> {
    let octets = |address| match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };
    ends.map(octets).concat()
}

pub(super) fn checksum(bytes: &[u8]) -> [u8; 2] {
    let word = |pair: &[u8]| u32::from(pair[0]) << 8 | u32::from(pair.get(1).copied().unwrap_or(0));
    let sum: u32 = bytes.chunks(2).map(word).sum();
    // The ones' complement of the sum. It is never 0, which UDP reads as no checksum.
    (0xffff - (sum % 0xffff) as u16).to_be_bytes()
}
