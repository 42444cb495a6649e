//! Builds TCP segments, for the tests and the benchmark.

use etherparse::{PacketBuilder, TcpHeader};

pub const CLIENT: usize = 0;
pub const SERVER: usize = 1;

/// From 192.0.2.1 to port 80 of 198.51.100.1.
pub struct Connection {
    pub port: u16,
    /// The next sequence number of each side.
    pub next: [u32; 2],
}

impl Connection {
    pub fn handshake(&mut self) -> Vec<Vec<u8>> {
        vec![
            self.send(CLIENT, "S", b""),
            self.send(SERVER, "SA", b""),
            self.send(CLIENT, "A", b""),
        ]
    }

    pub fn send(&mut self, side: usize, flags: &str, payload: &[u8]) -> Vec<u8> {
        let frame = self.ahead(side, 0, flags, payload);
        self.next[side] =
            self.next[side].wrapping_add(payload.len() as u32 + u32::from(flags.contains(['S', 'F'])));
        frame
    }

    /// A segment at this distance from the next sequence number, which stays as it is.
    pub fn ahead(&self, side: usize, distance: i32, flags: &str, payload: &[u8]) -> Vec<u8> {
        let (hosts, ports, peer) = ([[192, 0, 2, 1], [198, 51, 100, 1]], [self.port, 80], 1 - side);
        let mut tcp = TcpHeader::new(
            ports[side],
            ports[peer],
            self.next[side].wrapping_add_signed(distance),
            u16::MAX,
        );
        [tcp.syn, tcp.ack, tcp.fin, tcp.rst] = ['S', 'A', 'F', 'R'].map(|flag| flags.contains(flag));
        tcp.acknowledgment_number = if tcp.ack { self.next[peer] } else { 0 };
        let mut frame = Vec::new();
        let ip = PacketBuilder::ethernet2([2; 6], [4; 6]).ipv4(hosts[side], hosts[peer], 64);
        ip.tcp_header(tcp)
            .write(&mut frame, payload)
            .expect("a payload that fits");
        frame
    }
}
