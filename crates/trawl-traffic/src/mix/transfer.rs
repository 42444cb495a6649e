//! One request and its response, in the protocol that its size suggests.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddrV4};

use super::Random;
use crate::conversation::Side::{Client, Server};
use crate::conversation::{Connection, Packet, Side};

const MAX_DNS_BYTES: u64 = 700;
const MIN_ENCRYPTED_BYTES: u64 = 4000;
const SERVERS: u64 = 2000;
/// Packets of a response that follow each other.
const TRAIN: usize = 8;
const SEGMENT_BYTES: u64 = 1460;
const DATAGRAM_BYTES: u64 = 1350;
const DNS_QUESTION: &[u8] = b"\0\x01\0\0\0\0\0\0\x03www\x07example\x03com\0\0\x10\0\x01";
const HTTP_REQUEST: &[u8] = b"GET /index.html HTTP/1.1\r\nHost: www.example.com\r\n\r\n";
/// The first byte and the version of an Initial packet of QUIC 1.
const QUIC_INITIAL: &[u8] = &[0xc0, 0, 0, 0, 1];
const TLS_HANDSHAKE: u8 = 22;
const TLS_DATA: u8 = 23;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Protocol {
    Dns,
    Http,
    Tls,
    Quic,
}

/// What responses are filled with.
#[derive(Debug)]
pub(super) struct Payloads {
    text: Vec<u8>,
    noise: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct Transfer {
    protocol: Protocol,
    connection: Connection,
    needs_handshake: bool,
    has_begun: bool,
    /// For HTTP the rest of the body, and otherwise the rest of the bytes on the wire.
    left_bytes: u64,
}

impl Payloads {
    pub fn new(random: &mut Random) -> Self {
        let noise = Vec::from_iter((0..SEGMENT_BYTES).map(|_| random.next() as u8));
        Self {
            text: Vec::from_iter(
                noise
                    .iter()
                    .map(|byte| b"etaoin shrdlu cm"[usize::from(byte % 16)]),
            ),
            noise,
        }
    }

    /// So many bytes that begin with `head`.
    fn noise_after(&self, head: &[u8], length: usize) -> Vec<u8> {
        [head, &self.noise[head.len()..length.max(head.len())]].concat()
    }

    /// A TLS record of so many bytes.
    fn record(&self, kind: u8, first: &[u8], length: usize) -> Vec<u8> {
        let length = length.max(32);
        let [high, low] = (length as u16 - 5).to_be_bytes();
        self.noise_after(&[&[kind, 3, 3, high, low], first].concat(), length)
    }
}

fn server(port: u16, random: &mut Random) -> SocketAddrV4 {
    // The addresses for benchmarks, 198.18.0.0/15.
    SocketAddrV4::new(
        Ipv4Addr::from_bits(0xc612_0001 + random.below(SERVERS) as u32),
        port,
    )
}

pub(super) fn http_connection(number: u32, random: &mut Random) -> Connection {
    Connection::to(server(80, random), number)
}

pub(super) fn frame_bytes((_, packet): &Packet) -> u64 {
    (packet.len() as u64 + 14).max(60)
}

impl Transfer {
    /// A transfer of about so many bytes. HTTP continues the oldest of the `idle` connections, if they are given.
    pub fn new(
        number: u32,
        bytes: u64,
        idle: Option<&mut VecDeque<Connection>>,
        random: &mut Random,
    ) -> Self {
        let (protocol, port) = match (bytes, random.below(100)) {
            (..=MAX_DNS_BYTES, _) => (Protocol::Dns, 53),
            (..MIN_ENCRYPTED_BYTES, _) | (_, 0..15) => (Protocol::Http, 80),
            (_, 15..40) => (Protocol::Quic, 443),
            _ => (Protocol::Tls, 443),
        };
        let reused = idle
            .filter(|_| protocol == Protocol::Http)
            .and_then(VecDeque::pop_front);
        Self {
            protocol,
            needs_handshake: reused.is_none() && matches!(protocol, Protocol::Http | Protocol::Tls),
            connection: reused.unwrap_or_else(|| Connection::to(server(port, random), number)),
            has_begun: false,
            left_bytes: bytes,
        }
    }

    pub fn is_done(&self) -> bool {
        self.has_begun && self.left_bytes == 0
    }

    /// Whether it is TLS, and its connection. `None` for UDP.
    pub fn into_idle(self) -> Option<(bool, Connection)> {
        matches!(self.protocol, Protocol::Http | Protocol::Tls)
            .then_some((self.protocol == Protocol::Tls, self.connection))
    }

    /// Adds the request, or a train of the response. Returns their bytes on the wire.
    pub fn advance(&mut self, payloads: &Payloads, out: &mut VecDeque<Packet>) -> u64 {
        let first = out.len();
        if std::mem::replace(&mut self.has_begun, true) {
            self.respond(payloads, out);
        } else {
            self.begin(payloads, out);
        }
        let bytes = out.range(first..).map(frame_bytes).sum();
        if self.protocol != Protocol::Http {
            self.left_bytes = self.left_bytes.saturating_sub(bytes);
        }
        bytes
    }

    fn begin(&mut self, payloads: &Payloads, out: &mut VecDeque<Packet>) {
        if self.needs_handshake {
            out.extend(self.connection.open());
        }
        let messages = match self.protocol {
            Protocol::Dns => {
                let query = [b"\x12\x34\x01\0", DNS_QUESTION].concat();
                let answer = [b"\x12\x34\x81\x80", DNS_QUESTION].concat();
                let length = std::mem::take(&mut self.left_bytes).saturating_sub(117) as usize;
                vec![(Client, query), (Server, payloads.noise_after(&answer, length))]
            }
            Protocol::Http => {
                // The handshake, the headers and the closing packets take the rest.
                self.left_bytes = (self.left_bytes * 94 / 100).saturating_sub(600);
                let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", self.left_bytes);
                vec![(Client, HTTP_REQUEST.into()), (Server, head.into())]
            }
            Protocol::Tls => vec![
                (
                    Client,
                    payloads.record(TLS_HANDSHAKE, &[1, 0, 1, 0xfc, 3, 3], 517),
                ),
                (Server, payloads.record(TLS_HANDSHAKE, &[2, 0, 0, 118, 3, 3], 127)),
                (Server, payloads.record(TLS_DATA, &[], 1400)),
                (Client, payloads.record(TLS_DATA, &[], 300)),
            ],
            Protocol::Quic => {
                Vec::from([Client, Server].map(|side| (side, payloads.noise_after(QUIC_INITIAL, 1200))))
            }
        };
        out.extend(messages.iter().map(|(side, payload)| self.send(*side, payload)));
    }

    fn respond(&mut self, payloads: &Payloads, out: &mut VecDeque<Packet>) {
        let mut left = self.left_bytes;
        for number in 0..TRAIN {
            let most = if self.protocol == Protocol::Quic {
                DATAGRAM_BYTES
            } else {
                SEGMENT_BYTES
            };
            let length = left.min(most) as usize;
            let payload = match self.protocol {
                Protocol::Tls => payloads.record(TLS_DATA, &[], length),
                Protocol::Quic => payloads.noise_after(&[0x40], length),
                Protocol::Http | Protocol::Dns => payloads.text[..length].into(),
            };
            out.push_back(self.send(Server, &payload));
            left -= length as u64;
            if number % 2 == 1 || left == 0 {
                out.push_back(match self.protocol {
                    Protocol::Quic => self.send(Client, &payloads.noise_after(&[0x40], 33)),
                    _ => self.connection.acknowledge(Client),
                });
            }
            if left == 0 {
                break;
            }
        }
        if self.protocol == Protocol::Http {
            self.left_bytes = left;
        }
    }

    fn send(&mut self, side: Side, payload: &[u8]) -> Packet {
        match self.protocol {
            Protocol::Dns | Protocol::Quic => self.connection.datagram(side, payload),
            Protocol::Http | Protocol::Tls => self.connection.send(side, payload),
        }
    }
}
