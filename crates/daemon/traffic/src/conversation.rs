//! TCP conversations, and the tags, tunnels and fragments in which they travel. For analyzers, which need more than
//! numbered datagrams. Only the checksums of IP headers are set.

use std::net::{Ipv4Addr, SocketAddrV4};

const FIN: u8 = 0x01;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const PSH: u8 = 0x08;
const ACK: u8 = 0x10;
const SERVER: Ipv4Addr = Ipv4Addr::new(198, 51, 100, 1);
/// Bytes of a frame before its TCP payload.
pub const HEADERS: usize = 54;

/// The sender of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Client,
    Server,
}

impl Side {
    #[must_use]
    pub fn other(self) -> Self {
        match self {
            Self::Client => Self::Server,
            Self::Server => Self::Client,
        }
    }
}

/// An IPv4 packet and its sender.
pub type Packet = (Side, Vec<u8>);

/// A conversation between a client and a server.
#[derive(Clone, Debug)]
pub struct Connection {
    /// Of client and server.
    hosts: [Ipv4Addr; 2],
    ports: [u16; 2],
    /// The next sequence number of client and server.
    next: [u32; 2],
    id: u16,
}

impl Connection {
    /// A connection to port 80. Connections differ in their client's port, and after 50,000 in its address.
    #[must_use]
    pub fn new(number: u32) -> Self {
        Self::to(SocketAddrV4::new(SERVER, 80), number)
    }

    /// The same with another server.
    #[must_use]
    pub fn to(server: SocketAddrV4, number: u32) -> Self {
        Self {
            hosts: [Ipv4Addr::from_bits(0x0a00_0001 + number / 50_000), *server.ip()],
            ports: [(10_000 + number % 50_000) as u16, server.port()],
            next: [1000, 5000],
            id: (number as u16).wrapping_mul(16),
        }
    }

    pub fn open(&mut self) -> [Packet; 3] {
        [
            (Side::Client, SYN),
            (Side::Server, SYN | ACK),
            (Side::Client, ACK),
        ]
        .map(|(side, flags)| self.segment(side, flags, &[]))
    }

    pub fn send(&mut self, side: Side, payload: &[u8]) -> Packet {
        self.segment(side, PSH | ACK, payload)
    }

    pub fn acknowledge(&mut self, side: Side) -> Packet {
        self.segment(side, ACK, &[])
    }

    pub fn finish(&mut self, side: Side) -> Packet {
        self.segment(side, FIN | ACK, &[])
    }

    pub fn reset(&mut self, side: Side) -> Packet {
        self.segment(side, RST | ACK, &[])
    }

    pub fn reset_without_acknowledgment(&mut self, side: Side) -> Packet {
        self.segment(side, RST, &[])
    }

    pub fn close(&mut self) -> [Packet; 3] {
        [
            self.finish(Side::Client),
            self.finish(Side::Server),
            self.acknowledge(Side::Client),
        ]
    }

    /// A UDP datagram between the same addresses and ports.
    pub fn datagram(&mut self, side: Side, payload: &[u8]) -> Packet {
        let ends = [side as usize, 1 - side as usize];
        let [source, destination] = ends.map(|end| self.ports[end]);
        let udp = [source, destination, 8 + payload.len() as u16, 0].map(u16::to_be_bytes);
        self.id = self.id.wrapping_add(1);
        let hosts = ends.map(|end| self.hosts[end]);
        (side, ip4(hosts, 17, [self.id, 0], &[udp.as_flattened(), payload]))
    }

    fn segment(&mut self, side: Side, flags: u8, payload: &[u8]) -> Packet {
        let (mut hosts, mut ports, mut numbers) = (self.hosts, self.ports, self.next);
        if side == Side::Server {
            hosts.reverse();
            ports.reverse();
            numbers.reverse();
        }
        if flags & ACK == 0 {
            numbers[1] = 0;
        }
        let length = payload.len() as u32 + u32::from(flags & (SYN | FIN) != 0);
        self.next[side as usize] = self.next[side as usize].wrapping_add(length);
        self.id = self.id.wrapping_add(1);
        let (ports, numbers) = (ports.map(u16::to_be_bytes), numbers.map(u32::to_be_bytes));
        let tcp = [
            ports.as_flattened(),
            numbers.as_flattened(),
            &[0x50, flags, 0xff, 0xff, 0, 0, 0, 0],
            payload,
        ];
        (side, ip4(hosts, 6, [self.id, 0], &tcp))
    }
}

fn ip4(hosts: [Ipv4Addr; 2], protocol: u8, [id, fragment]: [u16; 2], payload: &[&[u8]]) -> Vec<u8> {
    let length = 20 + payload.iter().map(|part| part.len()).sum::<usize>();
    let words = [
        0x4500,
        length as u16,
        id,
        fragment,
        0x4000 | u16::from(protocol),
        0,
    ];
    let mut packet = Vec::with_capacity(length);
    packet.extend(words.map(u16::to_be_bytes).as_flattened());
    packet.extend(hosts.map(|host| host.octets()).as_flattened());
    let sum: u32 = packet
        .as_chunks()
        .0
        .iter()
        .map(|word| u32::from(u16::from_be_bytes(*word)))
        .sum();
    let sum = (sum & 0xffff) + (sum >> 16);
    packet[10..12].copy_from_slice(&(!(sum + (sum >> 16)) as u16).to_be_bytes());
    for part in payload {
        packet.extend_from_slice(part);
    }
    packet
}

/// The Ethernet frame of an IPv4 packet, padded to the shortest one.
#[must_use]
pub fn ethernet(packet: &[u8]) -> Vec<u8> {
    let mut frame = [&[2, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 2, 8, 0], packet].concat();
    frame.resize(frame.len().max(60), 0);
    frame
}

/// Splits an IPv4 packet into fragments with so many bytes of payload, a multiple of 8.
#[must_use]
pub fn fragments(packet: &[u8], bytes: usize) -> Vec<Vec<u8>> {
    let host = |at: usize| Ipv4Addr::new(packet[at], packet[at + 1], packet[at + 2], packet[at + 3]);
    let (id, payload) = (u16::from_be_bytes([packet[4], packet[5]]), &packet[20..]);
    let fragment = |(number, part): (usize, &[u8])| {
        let has_more = (number + 1) * bytes < payload.len();
        let field = (number * bytes / 8) as u16 | u16::from(has_more) << 13;
        ip4([host(12), host(16)], packet[9], [id, field], &[part])
    };
    payload.chunks(bytes).enumerate().map(fragment).collect()
}

/// The outer packet of VXLAN, with a source port of its own for each direction.
#[must_use]
pub fn in_vxlan(side: Side, packet: &[u8]) -> Vec<u8> {
    let frame = ethernet(packet);
    let words = [
        50_000 + side as u16,
        4789,
        16 + frame.len() as u16,
        0,
        0x0800,
        0,
        0,
        0x0100,
    ];
    tunnel(
        side,
        17,
        packet,
        &[words.map(u16::to_be_bytes).as_flattened(), &frame].concat(),
    )
}

/// The outer packet of GRE, with a key of its own for each direction.
#[must_use]
pub fn in_gre(side: Side, packet: &[u8]) -> Vec<u8> {
    tunnel(
        side,
        47,
        packet,
        &[&[0x20, 0, 8, 0, 0, 0, 0, side as u8], packet].concat(),
    )
}

fn tunnel(side: Side, protocol: u8, inner: &[u8], payload: &[u8]) -> Vec<u8> {
    let hosts = [side as u8, 1 - side as u8].map(|end| Ipv4Addr::new(192, 0, 2, 1 + end));
    ip4(
        hosts,
        protocol,
        [u16::from_be_bytes([inner[4], inner[5]]), 0],
        &[payload],
    )
}
