//! One request and its response, in the protocol that its size suggests.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddrV4};

use super::payloads::Payloads;
use super::{NEEDLE_NAME, NEEDLE_PATH, Random, dns};
use crate::conversation::Side::{Client, Server};
use crate::conversation::{Connection, Packet, Side};
use crate::recorded::Dialogue;

const MAX_DNS_BYTES: u64 = 700;
/// The sizes of the recorded conversations.
const MIN_ENCRYPTED_BYTES: u64 = 8000;
const MIN_SSH_BYTES: u64 = 14_000;
const SERVERS: u64 = 2000;
/// Packets of a response that follow each other.
const TRAIN: usize = 8;
const SEGMENT_BYTES: u64 = 1460;
const DATAGRAM_BYTES: u64 = 1350;
/// Bytes of a frame before its UDP payload.
const UDP_HEADERS: usize = 42;
/// One in so many transfers of DNS and HTTP asks for the needle.
const NEEDLE_EVERY: u32 = 199;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Protocol {
    Dns,
    Http,
    /// TLS or SSH, which begin with this dialogue.
    Encrypted(Dialogue),
    Quic,
}

#[derive(Debug)]
pub(super) struct Transfer {
    number: u32,
    protocol: Protocol,
    connection: Connection,
    needs_handshake: bool,
    has_begun: bool,
    /// For HTTP the rest of the body, and otherwise the rest of the bytes on the wire.
    left_bytes: u64,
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
            (MIN_SSH_BYTES.., 40..43) => (Protocol::Encrypted(Dialogue::Ssh), 22),
            (_, 40..55) => (Protocol::Encrypted(Dialogue::Tls12), 443),
            _ => (Protocol::Encrypted(Dialogue::Tls13), 443),
        };
        let reused = idle
            .filter(|_| protocol == Protocol::Http)
            .and_then(VecDeque::pop_front);
        Self {
            number,
            protocol,
            needs_handshake: reused.is_none() && matches!(protocol, Protocol::Http | Protocol::Encrypted(_)),
            connection: reused.unwrap_or_else(|| Connection::to(server(port, random), number)),
            has_begun: false,
            left_bytes: bytes,
        }
    }

    pub fn is_done(&self) -> bool {
        self.has_begun && self.left_bytes == 0
    }

    /// Whether it is encrypted, and its connection. `None` for UDP.
    pub fn into_idle(self) -> Option<(bool, Connection)> {
        matches!(self.protocol, Protocol::Http | Protocol::Encrypted(_))
            .then_some((self.protocol != Protocol::Http, self.connection))
    }

    /// Adds the request, or a train of the response. Returns their bytes on the wire.
    pub fn advance(&mut self, payloads: &mut Payloads, out: &mut VecDeque<Packet>) -> u64 {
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

    fn begin(&mut self, payloads: &mut Payloads, out: &mut VecDeque<Packet>) {
        if self.needs_handshake {
            out.extend(self.connection.open());
        }
        let (site, is_needle) = (
            payloads.site(self.number),
            self.number.is_multiple_of(NEEDLE_EVERY),
        );
        let in_turn = |[request, response]: [Vec<u8>; 2]| vec![(Client, request), (Server, response)];
        let messages = match self.protocol {
            Protocol::Dns => {
                let name = if is_needle { NEEDLE_NAME } else { &site.name }.to_owned();
                let bytes = (std::mem::take(&mut self.left_bytes) as usize).saturating_sub(2 * UDP_HEADERS);
                in_turn(dns::exchange(
                    self.number as u16,
                    &name,
                    bytes,
                    payloads.text(bytes),
                ))
            }
            Protocol::Http => {
                // The handshake, the headers and the closing packets take the rest.
                self.left_bytes = (self.left_bytes * 94 / 100).saturating_sub(600);
                let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", self.left_bytes);
                let path = if is_needle { NEEDLE_PATH } else { "/index.html" };
                let recorded = Dialogue::Http.segments_for(&site.name).swap_remove(0).1;
                let headers = recorded.split_inclusive(|byte| *byte == b'\n').skip(1).flatten();
                let request = format!("GET {path} HTTP/1.1\r\n").into_bytes();
                in_turn([request.iter().chain(headers).copied().collect(), head.into()])
            }
            Protocol::Encrypted(dialogue) => dialogue.segments_for(&site.name),
            Protocol::Quic => in_turn(site.quic.clone()),
        };
        out.extend(messages.iter().map(|(side, payload)| self.send(*side, payload)));
    }

    fn respond(&mut self, payloads: &mut Payloads, out: &mut VecDeque<Packet>) {
        let mut left = self.left_bytes;
        for number in 0..TRAIN {
            let most = if self.protocol == Protocol::Quic {
                DATAGRAM_BYTES
            } else {
                SEGMENT_BYTES
            };
            let length = left.min(most) as usize;
            let payload: &[u8] = match self.protocol {
                Protocol::Encrypted(Dialogue::Ssh) => payloads.ciphertext(length),
                Protocol::Encrypted(_) => &payloads.tls_record(length),
                Protocol::Quic => &payloads.quic_packet(self.number, Server, length),
                Protocol::Http | Protocol::Dns => payloads.text(length),
            };
            out.push_back(self.send(Server, payload));
            left -= length as u64;
            if number % 2 == 1 || left == 0 {
                out.push_back(match self.protocol {
                    Protocol::Quic => self.send(Client, &payloads.quic_packet(self.number, Client, 33)),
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
            Protocol::Http | Protocol::Encrypted(_) => self.connection.send(side, payload),
        }
    }
}
